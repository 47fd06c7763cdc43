"""A small image layer that can run stand-in pods, and nothing else.

The containerd of a test node copies all files of an image for each container. With the layer of
`tools.cluster.mcs_image`, every stand-in would take seconds to start. This layer has only the
Python interpreter and the modules that `mcs.stand_in` imports:

    programs = {"mcs-stand-in": stand_in_image.write_layer(folder / "mcs-stand-in.tar")}
"""

import importlib.util
import shutil
import subprocess
import sys
import sysconfig
import tarfile
from collections.abc import Iterator
from pathlib import Path

from tools.cluster.mcs_image import find_shared_libraries

_ROOT = Path(__file__).parents[2]
_VERSION = f"python{sys.version_info.major}.{sys.version_info.minor}"
_INTERPRETER = f"opt/python/bin/{_VERSION}"
_LIBRARY = Path("opt/python/lib") / _VERSION
_START_SCRIPT = f"""#!/bin/sh
export LD_LIBRARY_PATH=/lib64
exec /{_INTERPRETER} "$@"
"""
# Python imports some modules only when it runs a module or resolves a host name.
_PRINT_MODULE_FILES = """
import concurrent.futures.thread, encodings.ascii, encodings.idna, runpy, sys
import mcs.stand_in
for module in list(sys.modules.values()):
    print(getattr(module, "__file__", None) or "")
"""


def write_layer(path: Path) -> Path:
    """Write the image layer as a tar file, and return its path."""
    files = {_INTERPRETER: Path(sys.executable).resolve(), **dict(_list_modules())}
    programs = [files[_INTERPRETER], *(file for file in files.values() if file.suffix == ".so")]
    for library in find_shared_libraries(programs):
        files[f"lib64/{library.name}"] = library
        if library.name.startswith("libpython") and shutil.which("strip"):
            # Debug symbols can make up half of the layer.
            stripped = files[f"lib64/{library.name}"] = path.with_suffix(".so")
            subprocess.run(["strip", "-o", stripped, library], check=True)
    start = files["bin/python"] = path.with_suffix(".sh")
    start.write_text(_START_SCRIPT)
    start.chmod(0o755)
    with tarfile.open(path, "w") as tar:
        for name, file in files.items():
            # Keep the modification time, or Python would treat the cached bytecode as stale.
            tar.add(file.resolve(), name)
    return path


def _list_modules() -> Iterator[tuple[str, Path]]:
    """Yield the image path and local path of each module of a stand-in, and of its bytecode."""
    command = [sys.executable, "-S", "-c", _PRINT_MODULE_FILES]
    output = subprocess.run(command, cwd=_ROOT, capture_output=True, text=True, check=True).stdout
    standard = Path(sysconfig.get_path("stdlib"))
    for module in filter(None, output.splitlines()):
        for file in Path(module), Path(importlib.util.cache_from_source(module)):
            if not file.exists():
                continue
            if file.is_relative_to(standard):
                yield str(_LIBRARY / file.relative_to(standard)), file
            else:
                yield str(_LIBRARY / "site-packages" / file.relative_to(_ROOT)), file
