"""An image layer with the mcs code of this checkout and the running Python interpreter.

It needs neither an image builder nor a base image. `tools.cluster.registry` serves the layer:

    programs = {"mcs": mcs_image.write_layer(folder / "mcs.tar")}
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
"""Python's folders and files that mcs does not need. Names are compared up to the first dash."""
_START_SCRIPT = f"""#!/bin/sh
export LD_LIBRARY_PATH=/lib64 PYTHONDONTWRITEBYTECODE=1
exec /{_PYTHON}/bin/{_VERSION} {{arguments}} "$@"
"""
_PROGRAMS = {"mcs": "-m mcs", "python": ""}
"""The programs in /bin, each with the arguments that it passes to Python."""


def write_layer(path: Path, tree: Path = _ROOT) -> Path:
    """Write the image layer as a tar file of about 180 MB, and return its path.

    Args:
        path: The file to write. For `NAME.tar`, the program `/bin/NAME` also starts mcs.
        tree: The source tree with the version of mcs.
    """
    files = dict(_list_files(tree))
    libraries = [Path(sys.executable).resolve(), *(p for p in files.values() if ".so" in p.name)]
    for library in find_shared_libraries(libraries):
        files[f"lib64/{library.name}"] = library
    for program, arguments in ({path.stem: _PROGRAMS["mcs"]} | _PROGRAMS).items():
        start = files[f"bin/{program}"] = path.with_suffix(f".{program}.sh")
        start.write_text(_START_SCRIPT.format(arguments=arguments))
        start.chmod(0o755)
    with tarfile.open(path, "w") as tar:
        for name, file in files.items():
            # Keep the modification time, or Python would treat the cached bytecode as stale.
            tar.add(file.resolve(), name)
    return path


def _list_files(tree: Path) -> Iterator[tuple[str, Path]]:
    """Yield the image path and local path of each file of Python, mcs and its dependencies."""
    library = _PYTHON / "lib" / _VERSION
    yield str(_PYTHON / "bin" / _VERSION), Path(sys.executable).resolve()
    standard = Path(sysconfig.get_path("stdlib"))
    yield from _list_folder(standard, library)
    yield from _list_folder(tree / "mcs", library / "site-packages" / "mcs")
    for name in sorted(_collect_dependencies("mcs", set())):
        for file in importlib.metadata.files(name) or ():
            if "tests" not in file.parts and ".." not in file.parts:
                yield str(library / "site-packages" / file), Path(str(file.locate()))


def _list_folder(folder: Path, destination: Path) -> Iterator[tuple[str, Path]]:
    for file in folder.rglob("*"):
        relative = file.relative_to(folder)
        names = {part.partition("-")[0] for part in relative.parts}
        if file.is_file() and not _UNUSED & names and ".opt-" not in file.name:
            yield str(destination / relative), file


def _collect_dependencies(name: str, seen: set[str]) -> set[str]:
    """Add the installed transitive dependencies of a package to `seen`, and return that set.

    Extras are ignored.
    """
    for requirement in importlib.metadata.requires(name) or ():
        match = re.match(r"[\w.-]+", requirement)
        assert match
        dependency = re.sub(r"[-_.]+", "-", match[0]).lower()
        if dependency in seen or "extra ==" in requirement:
            continue
        try:
            importlib.metadata.distribution(dependency)
        except importlib.metadata.PackageNotFoundError:
            # The requirement applies only to another Python version or platform.
            continue
        seen.add(dependency)
        _collect_dependencies(dependency, seen)
    return seen


def find_shared_libraries(programs: Iterable[Path]) -> set[Path]:
    """Return the shared libraries that these programs load, including the dynamic loader."""
    command = ["ldd", *map(str, programs)]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    libraries = map(Path, re.findall(r"(/\S+\.so\S*) \(0x", output))
    return {path for path in libraries if not path.is_relative_to(sys.prefix)}
