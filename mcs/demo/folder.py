"""The directory of a demo: numbered runs, each with the log of its nats-server.

    mcs-demo/run-1/demo.json     says that mcs made this folder, and in which form
                   nats/…        certificates and accounts, as of `mcs nats init`
                   nats/server/  where the server runs, with the file that it logs to
                   nats/data/    the log
                   mcs.log       what mcs wrote to its own log
                   url           the server's address, while it runs
                   lock          held by the process that runs the server

The lock keeps a second server off the same files: other processes use the running one.
Folders of others may be called like runs: only a run that mcs made is read, or deleted.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import fcntl
import os
import shutil
from collections.abc import AsyncGenerator, Iterator
from pathlib import Path
from typing import Final

import msgspec

import mcs
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import CONFIGURATION_FILE, DEFAULT_MEMBER_NAME
from mcs.errors import BadSettings
from mcs.testing.nats_server import SERVER_LOG, embedded_server

CLUSTERS: Final = ("cluster1", "cluster2")
ADMIN: Final = NatsMember(NatsRole.ADMIN, DEFAULT_MEMBER_NAME)
AUDITOR: Final = NatsMember(NatsRole.AUDITOR, DEFAULT_MEMBER_NAME)
SCHEDULER: Final = NatsMember(NatsRole.SCHEDULER, DEFAULT_MEMBER_NAME)
MEMBERS: Final = (
    *(ADMIN, AUDITOR, SCHEDULER, NatsMember(NatsRole.OPERATOR, DEFAULT_MEMBER_NAME)),
    *(NatsMember(NatsRole.CLUSTER, name) for name in CLUSTERS),
)
_RUN: Final = "run-"
_MARK: Final = "demo.json"
_FORMAT: Final = "mcs-demo"
VERSION: Final = 1
"""Of what a run holds: 1 since commit 5ecdc32, whose runs have no mark."""
_STORE: Final = "nats"
_OWN: Final = {
    "": {_MARK, _STORE, "mcs.log", "url", "lock"},
    _STORE: {*("ca.crt", "ca.key", "url", "lock", "server", "data"), *(f"{r}s" for r in NatsRole)},
}
_TAIL_LINES: Final = 3
_SERVED_S: Final = 10.0
_LOOK_S: Final = 0.05


class _Mark(msgspec.Struct):
    format: str = _FORMAT
    version: int = VERSION
    mcs: str = mcs.__version__


def new_run(folder: Path, *, fresh: bool) -> Path:
    """Create the directory of the next run; with ``fresh``, remove all others first.

    Raises:
        BadSettings: the directory cannot be used, a demo is running in it, or it has something that
            ``fresh`` would delete although mcs did not make it.
    """
    with usable(folder):
        if fresh:
            for run in runs(folder):
                check_run(run)
            for run in runs(folder):
                with _locked(run) as held:
                    if not held:
                        raise BadSettings(f"a demo is running in {run}: end it first")
                    shutil.rmtree(run)
        last = max((_number(run) for run in runs(folder)), default=0)
        run = folder / f"{_RUN}{last + 1}"
        run.mkdir(parents=True)
        (run / _MARK).write_bytes(msgspec.json.encode(_Mark()))
    return run


def check_run(run: Path) -> None:
    """Check that mcs made this folder, and all that is in it, in a form that this version knows.

    Raises:
        BadSettings: it did not; the message says what is there.
    """
    for place, own in _OWN.items():
        found = {path.name for path in (run / place).iterdir()} if (run / place).is_dir() else set()
        if others := sorted(found - own):
            raise BadSettings(
                f"{run / place / others[0]} is not of `mcs demo`: move it, or use another --dir"
            )
    if not any(run.iterdir()):
        return  # a demo ended at once
    try:
        mark = msgspec.json.decode((run / _MARK).read_bytes(), type=_Mark)
    except FileNotFoundError:
        mark = _Mark(format=_FORMAT if _is_unmarked(run) else "")
    except msgspec.MsgspecError:
        mark = _Mark(format="")
    if mark.format != _FORMAT:
        raise BadSettings(f"{run} is not a folder of `mcs demo`: move it, or use another --dir")
    if mark.version > VERSION:
        raise BadSettings(
            f"{run} was written by a newer mcs: format {mark.version}; use mcs {mark.mcs} or later"
        )


@contextlib.contextmanager
def usable(folder: Path) -> Iterator[None]:
    """Translate errors of the file system (full disk, no permission) to BadSettings."""
    try:
        yield
    except OSError as error:
        raise BadSettings(f"cannot use the folder {folder}: {error}; give another by --dir") from (
            error
        )


def log_tail(run: Path) -> str:
    """The last lines of the log of a run's nats-server."""
    log = credentials_of(run).server / SERVER_LOG
    with contextlib.suppress(OSError):
        return "\n".join(log.read_text(errors="replace").splitlines()[-_TAIL_LINES:])
    return ""


def credentials_of(run: Path) -> CredentialsFolder:
    """The credentials of a run's members."""
    return CredentialsFolder(run / _STORE)


def runs(folder: Path) -> list[Path]:
    """All runs in a demo's directory, oldest first."""
    found = [path for path in folder.glob(f"{_RUN}*") if _number(path) and path.is_dir()]
    return sorted(found, key=_number)


def _is_unmarked(run: Path) -> bool:
    """Whether a version without marks made this run: with its members, or by ``make
    demo-kubernetes`` with the log alone; or it found no nats-server.
    """
    store = run / _STORE
    if not store.exists():
        return (run / "mcs.log").exists()
    is_log = (
        any(store.glob("data/jetstream/*/streams/DECISIONS")) and not (store / "ca.crt").exists()
    )
    return is_log or credentials_of(run).get_member_path(MEMBERS[-1]).exists()


def newest_run(folder: Path) -> Path:
    """``folder`` itself if it is a run, or the newest run in it.

    Raises:
        BadSettings: there is none.
    """
    if (folder / _STORE).is_dir():
        check_run(folder)
        return folder
    for run in reversed(runs(folder)):
        if (run / _STORE).is_dir():
            check_run(run)
            return run
    raise BadSettings(f"{folder} holds no demo: run `mcs demo --dir {folder}` first")


@contextlib.asynccontextmanager
async def serve_run(run: Path) -> AsyncGenerator[str, None]:
    """Run a nats-server on a run's files, or use the one that runs already; yields its URL.

    Raises:
        BadSettings: there is no nats-server binary, or the directory cannot be used.
        Unavailable: it does not start.
    """
    with _locked(run) as held:
        if not held:
            yield await _served_by_another(run)
            return
        place = run / "url"
        try:
            nats = credentials_of(run)
            nats.update(dt.datetime.now(dt.UTC), add=MEMBERS)
            config = nats.server / CONFIGURATION_FILE
            async with embedded_server(nats.server, config=config) as server:
                with usable(run):
                    place.write_text(server.url)
                yield server.url
        finally:
            with contextlib.suppress(OSError):
                place.unlink()


async def _served_by_another(run: Path) -> str:
    """The URL of the running server; its process needs a moment to write it."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_SERVED_S):
            while True:
                with contextlib.suppress(FileNotFoundError):
                    return (run / "url").read_text()
                await asyncio.sleep(_LOOK_S)
    raise BadSettings(f"{run} is in use by another process")


@contextlib.contextmanager
def _locked(run: Path) -> Iterator[bool]:
    """Try to get the lock; yields whether it was free."""
    descriptor = os.open(run / "lock", os.O_CREAT | os.O_RDWR, 0o644)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
            return
        yield True
    finally:
        os.close(descriptor)


def _number(run: Path) -> int:
    digits = run.name.removeprefix(_RUN)
    return int(digits) if digits.isdecimal() else 0
