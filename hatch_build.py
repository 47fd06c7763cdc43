"""A Hatch build hook that compiles the C kernel with which the scheduler places pods.

The library goes into the wheel, and into the source tree for an editable installation. Without a C
compiler, mcs uses an equivalent Python implementation, which is slower.
"""

import os
import re
import shlex
import subprocess
import sys
import sysconfig
from importlib.util import find_spec
from pathlib import Path
from typing import Any
from zlib import crc32

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

FOLDER = Path("mcs/decisions/capacity")
ZIG_COMPILER = (sys.executable, "-m", "ziglang", "cc", "-mcpu=baseline")
"""The pinned compiler for releases and images, set to support every CPU of the platform."""


class KernelHook(BuildHookInterface):
    """The build hook that compiles `kernel.c` and adds the library to the wheel."""

    def initialize(self, _version: str, build_data: dict[str, Any]) -> None:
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
