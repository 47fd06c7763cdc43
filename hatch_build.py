"""A Hatch build hook that records the Git commit, and compiles the scheduler's C kernel.

The compiled kernel goes into the wheel, and into the source tree for an editable installation.
Without a C compiler, mcs uses an equivalent Python implementation, which is slower.
"""

import os
import re
import runpy
import shlex
import subprocess
import sys
import sysconfig
import tempfile
from importlib.util import find_spec
from pathlib import Path
from typing import Any
from zlib import crc32

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

FOLDER = Path("mcs/decisions/capacity")
COMMIT_MODULE = "mcs/adapters/process/source_commit.py"
ZIG_COMPILER = (sys.executable, "-m", "ziglang", "cc", "-mcpu=baseline")
"""The pinned compiler for releases and images, set to support every CPU of the platform."""


def identify_commit(root: Path) -> str:
    """Return the label of the commit in a source tree, or "" if the commit is unknown."""
    module = runpy.run_path(str(root / COMMIT_MODULE))
    label: str = module["identify_commit"]()
    if label or not (root / ".git").is_dir() or not find_spec("dulwich"):
        return label
    # The base image of the Dockerfile has no `git`, so its locked build tools include Dulwich.
    from dulwich import porcelain
    from dulwich.repo import Repo

    with Repo(str(root)) as repository:
        status = porcelain.status(repository, untracked_files="all")
        commit = repository.head().decode()
    staged = [path for paths in status.staged.values() for path in paths]
    paths = (*staged, *status.unstaged, *status.untracked)
    is_modified = any(Path(os.fsdecode(each)).parts[0] in module["SOURCE_PATHS"] for each in paths)
    return str(module["format_commit"](commit, is_modified=is_modified))


class PackageHook(BuildHookInterface):
    """The build hook that adds the commit to a package, and the compiled `kernel.c` to a wheel."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Add the generated files to the package."""
        self._temporary = tempfile.TemporaryDirectory()
        # An editable installation asks Git each time, because its source code keeps changing.
        if version != "editable":
            self._record_commit(build_data)
        if self.target_name == "wheel":
            self._compile_kernel(build_data)

    def finalize(self, _version: str, _build_data: dict[str, Any], _artifact_path: str) -> None:
        """Delete the temporary files."""
        self._temporary.cleanup()

    def _record_commit(self, build_data: dict[str, Any]) -> None:
        """Package a copy of `COMMIT_MODULE` that contains the commit."""
        commit = identify_commit(Path(self.root))
        if not commit:
            self.app.display_warning(
                "cannot find the Git commit, so `mcs version` will not show it: build mcs in a "
                "clone, or from the output of `git archive`"
            )
            return
        source = (Path(self.root) / COMMIT_MODULE).read_text()
        line = f'_RECORDED_COMMIT: Final = "{commit}"'
        copy = Path(self._temporary.name) / "source_commit.py"
        copy.write_text(re.sub(r"(?m)^_RECORDED_COMMIT: .*$", line, source))
        build_data["force_include"][str(copy)] = COMMIT_MODULE

    def _compile_kernel(self, build_data: dict[str, Any]) -> None:
        """Compile the kernel, and tag the wheel for this platform and any Python version.

        `make wheel` cross-compiles for other platforms by setting `_PYTHON_HOST_PLATFORM`.
        """
        platform = sysconfig.get_platform().replace("-", "_").replace(".", "_")
        folder = Path(self.root) / FOLDER
        source = folder / "kernel.c"
        # kernel.py derives the same name from the source, so it never loads an outdated library.
        library = folder / f"kernel-{crc32(source.read_bytes()):08x}.bin"
        compiler = ZIG_COMPILER if find_spec("ziglang") else shlex.split(os.environ.get("CC", "cc"))
        options = ["-O2", "-shared", "-fPIC", "-s", "-o", library.name, source.name]
        if manylinux := re.fullmatch(r"manylinux_(\d+)_(\d+)_(\w+)", platform):
            options += ["-target", f"{manylinux[3]}-linux-gnu.{manylinux[1]}.{manylinux[2]}"]
        try:
            subprocess.run([*compiler, *options], cwd=folder, check=True, capture_output=True)  # noqa: S603 (no untrusted input)
        except (OSError, subprocess.CalledProcessError) as error:
            reason = (getattr(error, "stderr", None) or str(error).encode()).decode(
                errors="replace"
            )
            self.app.display_warning(
                f"cannot compile the C kernel, so mcs will place pods more slowly: {reason}"
            )
            return
        for old in {*folder.glob("kernel-*.bin")} - {library}:
            old.unlink()
        build_data["artifacts"].append(str(FOLDER / library.name))
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{platform}"
