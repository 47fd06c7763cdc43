"""Writes archives that are the same whenever their files are."""

import gzip
import os
import tarfile
from pathlib import Path


def pack(folder: Path, path: Path) -> None:
    """Write ``folder`` into a .tar.gz, with files in the place of links.

    Times are those of ``SOURCE_DATE_EPOCH``, else zero; files belong to root.
    """
    time = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))

    def same(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.mtime, entry.uid, entry.gid, entry.uname, entry.gname = time, 0, 0, "", ""
        entry.mode = 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
        return entry

    with (
        path.open("wb") as file,
        gzip.GzipFile("", "wb", fileobj=file, mtime=time) as data,
        tarfile.open(fileobj=data, mode="w", dereference=True) as archive,
    ):
        archive.add(folder, folder.name, filter=same)
