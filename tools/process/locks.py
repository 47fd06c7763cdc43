"""A file lock between processes, which is released when its holder exits."""

import fcntl
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def lock_exclusively(target: Path) -> Iterator[None]:
    """Hold an exclusive lock on a path, and print a message if another process holds it first.

    The lock is on a separate file, `<target>.lock`, so the target itself need not exist.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    with target.with_name(target.name + ".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            text = f"{target.name}: waiting for another process to finish installing it"
            print(text, file=sys.stderr, flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield
