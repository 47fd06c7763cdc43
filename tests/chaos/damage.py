"""Truncates the files of a stopped nats-server, as a lost sync or a partial write does.

The result in nats-server 2.15 depends on how it ended. After `kill -9` there is no index: the
server reads the blocks, drops the partial message, and the stream ends earlier. After an orderly
stop there is an index: the server keeps its count, reports the missing messages ("Stream state
outdated"), and stores the next message after a gap.
"""

import shutil
from pathlib import Path

# The overhead of a record is its header, a length and a checksum (see server/filestore.go in
# nats-server).
_RECORD = 22 + 4 + 8


def stream_folder(server, stream):
    """Return the folder of a stream's blocks."""
    return next(Path(server.store).glob(f"jetstream/*/streams/{stream}/msgs"))


def backup(server):
    """Copy the store of a stopped server; `restore` puts it back."""
    copy = server.store.with_name(server.store.name + "-backup")
    shutil.copytree(server.store / "jetstream", copy)
    return copy


def restore(server, copy):
    """Replace the store with the copy."""
    shutil.rmtree(server.store / "jetstream")
    shutil.move(copy, server.store / "jetstream")


def cut(server, stream, messages):
    """Truncate a stream inside a message, so that at least its last `messages` are lost."""
    sizes = [_RECORD + len(each.subject) + len(each.data) for each in messages]
    left = sum(sizes) - sizes[0] // 2
    for block in sorted(stream_folder(server, stream).glob("*.blk"), key=_number, reverse=True):
        size = block.stat().st_size
        with block.open("r+b") as file:
            file.truncate(max(0, size - left))
        left -= size
        if left <= 0:
            return
    raise AssertionError(f"{stream} is smaller than the part to remove")


def _number(block):
    return int(block.stem)
