"""Reproducible archives: the same files always produce the same bytes."""

import gzip
import os
import tarfile
from pathlib import Path


def write_archive(folder: Path, path: Path) -> None:
    """Write a folder to a reproducible .tar.gz file, replacing symbolic links with their targets.

    All files belong to root, and their modification time is `SOURCE_DATE_EPOCH`, or zero if it is
    unset.
    """
    time = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))

    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.mtime, entry.uid, entry.gid, entry.uname, entry.gname = time, 0, 0, "", ""
        entry.mode = 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
        return entry

    with (
        path.open("wb") as file,
        gzip.GzipFile("", "wb", fileobj=file, mtime=time) as data,
        tarfile.open(fileobj=data, mode="w", dereference=True) as archive,
    ):
        archive.add(folder, folder.name, filter=normalize)
