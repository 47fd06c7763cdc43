"""Writes the go.mod that builds Kubernetes: `python -m tools.installation.kubernetes_module
v1.34.3`.

Kubernetes' own go.mod replaces its staging modules with folders of its repository, which other
modules cannot use. So each k8s.io/X is replaced with its published version, v0.34.3 for v1.34.3.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tools.installation.go_toolchain import go_command
from tools.installation.parts import MODULES, PARTS, cache_folder


def go_mod(version: str, upstream: str) -> str:
    """Our go.mod, from the text of Kubernetes' own."""
    staging = re.findall(r"^\s+(k8s\.io/\S+) => \./staging/", upstream, re.MULTILINE)
    go = re.search(r"^go \S+$", upstream, re.MULTILINE)
    if not staging or go is None:
        raise ValueError(f"the go.mod of Kubernetes {version} is not as it used to be")
    published = "v0." + version.removeprefix("v1.")
    lines = [
        "module mcs.local/tools/kubernetes\n",
        f"{go.group()}\n",
        "tool (",
        *(f"\t{package}" for package in PARTS["kubernetes"].packages.values()),
        ")\n",
        f"require k8s.io/kubernetes {version}\n",
        "replace (",
        *(f"\t{module} => {module} {published}" for module in staging),
        ")\n",
    ]
    return "\n".join(lines)


def newest_patch(minor: str) -> str:
    """The newest version of this minor one (v1.33) that the module proxy has."""
    listed = _go(["list", "-m", "-versions", "-json", "k8s.io/kubernetes"], Path("/"))
    found = [each for each in json.loads(listed)["Versions"] if re.match(rf"{minor}\.\d+$", each)]
    if not found:
        raise ValueError(f"there is no Kubernetes {minor}")
    return str(found[-1])  # they are in order


def write_module(version: str, folder: Path) -> None:
    """Write go.mod and let Go complete it and go.sum."""
    answer = _go(["mod", "download", "-json", f"k8s.io/kubernetes@{version}"], Path("/"))
    upstream = Path(json.loads(answer)["GoMod"]).read_text()
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "go.mod").write_text(go_mod(version, upstream))
    _go(["mod", "tidy"], folder)


def _go(arguments: list[str], folder: Path) -> str:
    environment = {**os.environ, "GOFLAGS": "-mod=mod", "GOWORK": "off"}
    command = [str(go_command(cache_folder())), *arguments]
    return subprocess.run(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def main() -> None:
    """Write the module that the tests use."""
    write_module(sys.argv[1], MODULES / "kubernetes")


if __name__ == "__main__":
    main()
