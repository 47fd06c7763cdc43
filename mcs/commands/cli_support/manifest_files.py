"""Finds and reads the files that `--filename` names, in the same way as kubectl.

The rules follow `Builder.FilenameParam` in k8s.io/cli-runtime.
"""

from __future__ import annotations

import glob
import os
import sys
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Final

from mcs.errors import BadSettings
from mcs.kubernetes.json_data import Json
from mcs.planning.workloads.manifest_reader import ManifestReader, describe_kustomization

MAX_FILES: Final = 10_000
_EXTENSIONS: Final = (".json", ".yaml", ".yml")
_KUSTOMIZATIONS: Final = frozenset({"kustomization.yaml", "kustomization.yml", "Kustomization"})
_STANDARD_INPUT: Final = "-"


def read_manifest_files(arguments: Sequence[str], *, recursive: bool) -> list[Json]:
    """Return the Kubernetes objects in the files, folders and patterns that the arguments name.

    Args:
        arguments: The values of `--filename`, each of which may be a comma-separated list.
        recursive: Whether to read subfolders too.

    Raises:
        BadSettings: A file cannot be read.
        BadManifest: A file is invalid, or the input exceeds a limit.
    """
    reader = ManifestReader()
    try:
        names = list(islice(_find_files(arguments, recursive=recursive), MAX_FILES + 1))
        if len(names) > MAX_FILES:
            raise BadSettings(f"the input has more than {MAX_FILES:,} files: pass fewer files")
        # Applying a file twice creates its objects only once.
        return [item for name in dict.fromkeys(names) for item in _read_file(reader, name)]
    except OSError as error:
        name = error.filename or "standard input"
        raise BadSettings(f"{name} cannot be read: {error.strerror}") from error


def _read_file(reader: ManifestReader, name: str) -> list[Json]:
    # One byte more than the limit is enough to detect that the input is too large.
    size = reader.remaining_bytes + 1
    if name == _STANDARD_INPUT:
        return reader.read(sys.stdin.buffer.read(size), "standard input")
    with Path(name).open("rb") as file:
        return reader.read(file.read(size), name)


def _find_files(arguments: Sequence[str], *, recursive: bool) -> Iterator[str]:
    for name in (name for argument in arguments for name in _expand_argument(argument)):
        if name == _STANDARD_INPUT:
            yield name
        elif Path(name).is_dir():
            files = _list_folder(Path(name), recursive=recursive)
            first = next(files, None)
            if first is None:
                hint = "" if recursive else ". To read its subfolders, add --recursive"
                raise BadSettings(f"folder {name} has no .json, .yaml or .yml file{hint}")
            yield first
            yield from files
        else:
            yield str(Path(name))


def _expand_argument(argument: str) -> Iterator[str]:
    """Split an argument at its commas and expand its patterns, unless it names an existing file."""
    if not argument:
        raise BadSettings("--filename is empty: pass a file, a folder, or - for standard input")
    if argument.startswith(("http://", "https://")):
        raise BadSettings(
            "mcs does not download manifests. Run `curl --fail --location URL | mcs ask -f -`"
        )
    if os.path.lexists(argument):
        yield argument
    elif "," in argument:
        for part in argument.split(","):
            yield from _expand_argument(part)
    else:
        # Go's patterns negate a character class with ^, and they also match hidden files.
        matches = glob.iglob(argument.replace("[^", "[!"), include_hidden=True)  # noqa: PTH207
        yield from sorted(islice(matches, MAX_FILES + 1)) or [argument]


def _list_folder(folder: Path, *, recursive: bool) -> Iterator[str]:
    """Yield the manifests in a folder in alphabetical order, without following links to folders."""
    entries = sorted(folder.iterdir())
    names = {entry.name for entry in entries}
    if names & _KUSTOMIZATIONS:
        raise BadSettings(describe_kustomization(str(folder)))
    if "Chart.yaml" in names:
        raise BadSettings(
            f"mcs does not render Helm charts. Run `helm template {folder} | mcs ask -f -`"
        )
    for entry in entries:
        if not entry.is_dir():
            if entry.name.endswith(_EXTENSIONS):
                yield str(entry)
        elif recursive and not entry.is_symlink():
            yield from _list_folder(entry, recursive=True)
