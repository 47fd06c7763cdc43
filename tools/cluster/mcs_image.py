"""Packs mcs, as it is in this folder, with this Python into the layer of an image.

No builder of images is needed, nor a base image. `tools.cluster.registry` serves the layer:

    programs = {"mcs": mcs_image.write(folder / "mcs.tar")}
"""

import importlib.metadata
import re
import subprocess
import sys
import sysconfig
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path

_ROOT = Path(__file__).parents[2]
_PYTHON = Path("opt/python")
_VERSION = f"python{sys.version_info.major}.{sys.version_info.minor}"
_UNUSED = {
    *("config", "ensurepip", "idlelib", "lib2to3", "site", "test", "tests"),
    *("_tkinter.cpython", "tkinter"),
}
"""Folders and files of Python without which mcs runs, up to a dash in their names."""
_START = f"""#!/bin/sh
export LD_LIBRARY_PATH=/lib64 PYTHONDONTWRITEBYTECODE=1
exec /{_PYTHON}/bin/{_VERSION} -m mcs "$@"
"""


def write(path: Path) -> Path:
    """Write the layer, some 180 MB, as a tar file; returns its path."""
    files = dict(_files())
    libraries = [Path(sys.executable).resolve(), *(p for p in files.values() if ".so" in p.name)]
    for library in _linked(libraries):
        files[f"lib64/{library.name}"] = library
    start = path.with_suffix(".sh")
    start.write_text(_START)
    start.chmod(0o755)
    files["bin/mcs"] = start
    with tarfile.open(path, "w") as tar:
        for name, file in files.items():
            tar.add(file.resolve(), name)  # with its time, or compiled modules would not be used
    return path


def _files() -> Iterator[tuple[str, Path]]:
    """All files of Python and of the packages that mcs needs, by their names in the image."""
    library = _PYTHON / "lib" / _VERSION
    yield str(_PYTHON / "bin" / _VERSION), Path(sys.executable).resolve()
    standard = Path(sysconfig.get_path("stdlib"))
    yield from _below(standard, library)
    yield from _below(_ROOT / "mcs", library / "site-packages" / "mcs")
    for name in sorted(_needed("mcs", set())):
        for file in importlib.metadata.files(name) or ():
            if "tests" not in file.parts and ".." not in file.parts:
                yield str(library / "site-packages" / file), Path(str(file.locate()))


def _below(folder: Path, place: Path) -> Iterator[tuple[str, Path]]:
    for file in folder.rglob("*"):
        relative = file.relative_to(folder)
        names = {part.partition("-")[0] for part in relative.parts}
        if file.is_file() and not _UNUSED & names and ".opt-" not in file.name:
            yield str(place / relative), file


def _needed(name: str, found: set[str]) -> set[str]:
    """The installed packages that this one needs, without extras."""
    for requirement in importlib.metadata.requires(name) or ():
        match = re.match(r"[\w.-]+", requirement)
        assert match
        other = re.sub(r"[-_.]+", "-", match[0]).lower()
        if other in found or "extra ==" in requirement:
            continue
        try:
            importlib.metadata.distribution(other)
        except importlib.metadata.PackageNotFoundError:
            continue  # for another version of Python
        found.add(other)
        _needed(other, found)
    return found


def _linked(programs: Iterable[Path]) -> set[Path]:
    """The shared libraries that these load, with the loader."""
    command = ["ldd", *map(str, programs)]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    found = map(Path, re.findall(r"(/\S+\.so\S*) \(0x", output))
    return {path for path in found if not path.is_relative_to(sys.prefix)}
