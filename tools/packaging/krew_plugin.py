"""Builds `kubectl mcs` for Krew: `python -m tools.packaging.krew_plugin URL`.

PyInstaller puts mcs and Python into one archive, for the platform that it runs on. The manifest,
`dist/mcs.yaml`, has every archive in `dist`, so run it on each platform, and upload all to URL.
"""

import hashlib
import os
import platform
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import yaml

from mcs import __version__
from tools.packaging.archives import pack

DIST: Final = Path(__file__).parents[2] / "dist"
PROGRAM: Final = "kubectl-mcs"
_ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64"}
_COLLECTED: Final = ("mcs", "kubernetes_asyncio.config", "rich")
"""Packages that import modules by name, which PyInstaller does not see."""


def build(folder: Path) -> Path:
    """Write the archive for this platform into ``folder``; returns its path."""
    system, machine = platform.system().lower(), platform.machine()
    start = folder / "build" / f"{PROGRAM}.py"
    start.parent.mkdir(parents=True, exist_ok=True)
    start.write_text("from mcs.cli import main\n\nmain()\n")
    subprocess.run(
        [
            *(sys.executable, "-m", "PyInstaller"),
            *("--noconfirm", "--log-level=WARN", f"--name={PROGRAM}"),
            *(f"--collect-all={each}" for each in _COLLECTED),
            "--exclude-module=PIL",  # Pygments draws pictures with it
            "--exclude-module=pyarrow",  # larger than all the rest
            start.name,
        ],
        cwd=start.parent,  # mcs is the installed one, with what its wheel compiled
        env={**os.environ, "PYTHONHASHSEED": "0"},  # or sets change the order of bytecode
        check=True,
    )
    for record in start.parent.glob("dist/**/*.dist-info/RECORD"):
        record.unlink()  # it has the hashes of scripts, which name the folder of the build
    path = folder / f"{PROGRAM}_{system}_{_ARCHITECTURES.get(machine, machine)}.tar.gz"
    pack(start.parent / "dist" / PROGRAM, path)  # Krew knows no links
    return path


def manifest(folder: Path, url: str) -> dict[str, Any]:
    """The manifest for all archives in ``folder``, which users download from below ``url``."""
    return {
        "apiVersion": "krew.googlecontainertools.github.com/v1alpha2",
        "kind": "Plugin",
        "metadata": {"name": "mcs"},
        "spec": {
            "version": f"v{__version__}",
            "homepage": url,
            "shortDescription": "Run pods in other clusters",
            "description": "Installs mcs, a multi-cluster scheduler, and shows what it does.\n",
            "platforms": list(_platforms(folder, url)),
        },
    }


def _platforms(folder: Path, url: str) -> Iterator[dict[str, Any]]:
    for path in sorted(folder.glob(f"{PROGRAM}_*.tar.gz")):
        _, system, architecture = path.name.removesuffix(".tar.gz").split("_")
        yield {
            "selector": {"matchLabels": {"os": system, "arch": architecture}},
            "uri": f"{url}/{path.name}",
            "sha256": hashlib.sha256(path.read_bytes()).hexdigest(),
            "bin": f"{PROGRAM}/{PROGRAM}",
        }


def main() -> None:
    """Build, and write the manifest."""
    url = sys.argv[1]
    print(build(DIST))
    (DIST / "mcs.yaml").write_text(yaml.safe_dump(manifest(DIST, url), sort_keys=False))
    print(DIST / "mcs.yaml")


if __name__ == "__main__":
    main()
