"""Generation of the go.mod that builds the Kubernetes binaries.

    python -m tools.installation.kubernetes_module v1.34.3

The upstream go.mod replaces the staging modules with folders in the Kubernetes repository, which
other modules cannot use. The generated go.mod replaces each k8s.io/X with its published version
instead, such as v0.34.3 for Kubernetes v1.34.3.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tools.installation.go_toolchain import locate_go
from tools.installation.parts import MODULES, PARTS, get_cache_folder


def generate_go_mod(version: str, upstream: str) -> str:
    """Return a go.mod that builds this Kubernetes version, given the upstream go.mod."""
    staging = re.findall(r"^\s+(k8s\.io/\S+) => \./staging/", upstream, re.MULTILINE)
    go = re.search(r"^go \S+$", upstream, re.MULTILINE)
    if not staging or go is None:
        raise ValueError(
            f"the go.mod of Kubernetes {version} has no staging modules or no go directive"
        )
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


def find_newest_patch(minor: str) -> str:
    """Look up the newest patch release of a minor version, such as `v1.33`."""
    listed = _run_go(["list", "-m", "-versions", "-json", "k8s.io/kubernetes"], Path("/"))
    patches = [
        version
        for version in json.loads(listed)["Versions"]
        if re.match(rf"{minor}\.\d+$", version)
    ]
    if not patches:
        raise ValueError(f"the Go module proxy has no release of Kubernetes {minor}")
    # `go list` sorts the versions in ascending order.
    return str(patches[-1])


def write_module(version: str, folder: Path) -> None:
    """Write the go.mod for a Kubernetes version, and complete it and go.sum with `go mod tidy`."""
    download = _run_go(["mod", "download", "-json", f"k8s.io/kubernetes@{version}"], Path("/"))
    upstream = Path(json.loads(download)["GoMod"]).read_text()
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "go.mod").write_text(generate_go_mod(version, upstream))
    _run_go(["mod", "tidy"], folder)


def _run_go(arguments: list[str], folder: Path) -> str:
    environment = {**os.environ, "GOFLAGS": "-mod=mod", "GOWORK": "off"}
    command = [str(locate_go(get_cache_folder())), *arguments]
    return subprocess.run(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def main() -> None:
    """Update `tools/go/kubernetes` to the version given on the command line."""
    write_module(sys.argv[1], MODULES / "kubernetes")


if __name__ == "__main__":
    main()
