"""The build of `kubectl mcs` as a Krew plugin.

    python -m tools.packaging.krew_plugin URL

PyInstaller bundles mcs and Python into one archive for the current platform. The Krew manifest,
`dist/mcs.yaml`, lists every archive in `dist`. Run this command on each platform, and upload all
archives to URL.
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
from tools.packaging.archives import write_archive

DIST: Final = Path(__file__).parents[2] / "dist"
PROGRAM: Final = "kubectl-mcs"
_ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64"}
_COLLECTED_PACKAGES: Final = ("mcs", "kubernetes_asyncio.config", "rich")
"""Packages that import modules dynamically, which PyInstaller cannot detect."""


def build_plugin_archive(folder: Path) -> Path:
    """Build the plugin archive for the current platform in `folder`, and return its path."""
    system, machine = platform.system().lower(), platform.machine()
    entry_script = folder / "build" / f"{PROGRAM}.py"
    entry_script.parent.mkdir(parents=True, exist_ok=True)
    entry_script.write_text("from mcs.cli import main\n\nmain()\n")
    subprocess.run(
        [
            *(sys.executable, "-m", "PyInstaller"),
            *("--noconfirm", "--log-level=WARN", f"--name={PROGRAM}"),
            *(f"--collect-all={package}" for package in _COLLECTED_PACKAGES),
            # Pygments imports PIL only to render images, which mcs does not do.
            "--exclude-module=PIL",
            # pyarrow is larger than everything else together.
            "--exclude-module=pyarrow",
            entry_script.name,
        ],
        # Run outside the source tree to bundle the installed mcs, with its compiled extension.
        cwd=entry_script.parent,
        # Without a fixed seed, the order of sets would change the bytecode between builds.
        env={**os.environ, "PYTHONHASHSEED": "0"},
        check=True,
    )
    for record in entry_script.parent.glob("dist/**/*.dist-info/RECORD"):
        # RECORD is not reproducible, because it has hashes of scripts that contain the build path.
        record.unlink()
    path = folder / f"{PROGRAM}_{system}_{_ARCHITECTURES.get(machine, machine)}.tar.gz"
    # Krew does not support symbolic links, so the archive contains their targets instead.
    write_archive(entry_script.parent / "dist" / PROGRAM, path)
    return path


def build_krew_manifest(folder: Path, url: str) -> dict[str, Any]:
    """Return the Krew manifest for all archives in `folder`, with downloads under `url`."""
    return {
        "apiVersion": "krew.googlecontainertools.github.com/v1alpha2",
        "kind": "Plugin",
        "metadata": {"name": "mcs"},
        "spec": {
            "version": f"v{__version__}",
            "homepage": url,
            "shortDescription": "Run pods in other clusters",
            "description": "Installs mcs, a multi-cluster scheduler, and shows what it does.\n",
            "platforms": list(_list_platforms(folder, url)),
        },
    }


def _list_platforms(folder: Path, url: str) -> Iterator[dict[str, Any]]:
    for path in sorted(folder.glob(f"{PROGRAM}_*.tar.gz")):
        _, system, architecture = path.name.removesuffix(".tar.gz").split("_")
        yield {
            "selector": {"matchLabels": {"os": system, "arch": architecture}},
            "uri": f"{url}/{path.name}",
            "sha256": hashlib.sha256(path.read_bytes()).hexdigest(),
            "bin": f"{PROGRAM}/{PROGRAM}",
        }


def main() -> None:
    """Build the plugin archive for the current platform, and write the Krew manifest."""
    url = sys.argv[1]
    print(build_plugin_archive(DIST))
    (DIST / "mcs.yaml").write_text(yaml.safe_dump(build_krew_manifest(DIST, url), sort_keys=False))
    print(DIST / "mcs.yaml")


if __name__ == "__main__":
    main()
