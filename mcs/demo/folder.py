"""Manages the demo directory, in which each run of `mcs demo` has a folder and an event log.

    mcs-demo/run-1/demo.json     marks the folder as created by mcs, and gives its format
                   nats/…        certificates and accounts, as `mcs nats init` creates them
                   nats/server/  the server's working directory and log file
                   nats/data/    the event log
                   mcs.log       the log messages of mcs
                   url           the server's address, while it runs
                   lock          locked by the process that runs the server

The lock prevents a second server from using the same files. Other processes connect to the running
server instead. Unrelated folders may also be named `run-N`, so a folder is only read or deleted
after a check that mcs created it.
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
_RUN_PREFIX: Final = "run-"
_MARKER_FILE: Final = "demo.json"
_FORMAT: Final = "mcs-demo"
VERSION: Final = 1
"""The format version of a run folder. It has been 1 since commit 5ecdc32, which had no marker."""
_STORE: Final = "nats"
# The files and folders that mcs creates in each directory of a demo run's folder.
_EXPECTED_ENTRIES: Final = {
    "": {_MARKER_FILE, _STORE, "mcs.log", "url", "lock"},
    _STORE: {*("ca.crt", "ca.key", "url", "lock", "server", "data"), *(f"{r}s" for r in NatsRole)},
}
_TAIL_LINES: Final = 3
_URL_TIMEOUT_S: Final = 10.0
_POLL_S: Final = 0.05


class _RunMarker(msgspec.Struct):
    format: str = _FORMAT
    version: int = VERSION
    mcs: str = mcs.__version__


def create_run_folder(folder: Path, *, fresh: bool) -> Path:
    """Create the folder for a new demo run. If `fresh` is true, delete earlier runs first.

    Raises:
        BadSettings: The directory cannot be used. With `fresh`, also if a demo is still running in
            it or a run contains files that mcs did not create.
    """
    with translate_file_errors(folder):
        if fresh:
            for run in list_demo_runs(folder):
                check_demo_run_folder(run)
            for run in list_demo_runs(folder):
                with _try_lock(run) as held:
                    if not held:
                        raise BadSettings(f"a demo is running in {run}: stop it first")
                    shutil.rmtree(run)
        last = max((_parse_run_number(run) for run in list_demo_runs(folder)), default=0)
        run = folder / f"{_RUN_PREFIX}{last + 1}"
        run.mkdir(parents=True)
        (run / _MARKER_FILE).write_bytes(msgspec.json.encode(_RunMarker()))
    return run


def check_demo_run_folder(run_folder: Path) -> None:
    """Check that a demo run's folder has only files that mcs created, in a supported format.

    Raises:
        BadSettings: The folder has other contents or a newer format. The message says which.
    """
    for directory, expected in _EXPECTED_ENTRIES.items():
        entries = (
            {path.name for path in (run_folder / directory).iterdir()}
            if (run_folder / directory).is_dir()
            else set()
        )
        if unexpected := sorted(entries - expected):
            raise BadSettings(
                f"{run_folder / directory / unexpected[0]} was not created by `mcs demo`: "
                "move it, or use another --dir"
            )
    if not any(run_folder.iterdir()):
        # A demo that was interrupted right at its start leaves an empty folder.
        return
    try:
        mark = msgspec.json.decode((run_folder / _MARKER_FILE).read_bytes(), type=_RunMarker)
    except FileNotFoundError:
        mark = _RunMarker(format=_FORMAT if _is_unmarked(run_folder) else "")
    except msgspec.MsgspecError:
        mark = _RunMarker(format="")
    if mark.format != _FORMAT:
        raise BadSettings(
            f"{run_folder} was not created by `mcs demo`: move it, or use another --dir"
        )
    if mark.version > VERSION:
        raise BadSettings(
            f"{run_folder} was written by a newer mcs: format {mark.version}; "
            f"use mcs {mark.mcs} or later"
        )


@contextlib.contextmanager
def translate_file_errors(folder: Path) -> Iterator[None]:
    """Convert file system errors, such as a full disk, to `BadSettings`."""
    try:
        yield
    except OSError as error:
        raise BadSettings(f"cannot use the folder {folder}: {error}; use another --dir") from (
            error
        )


def read_server_log_tail(run_folder: Path) -> str:
    """Return the last lines that nats-server logged during a demo run."""
    log = get_demo_credentials_folder(run_folder).server / SERVER_LOG
    with contextlib.suppress(OSError):
        return "\n".join(log.read_text(errors="replace").splitlines()[-_TAIL_LINES:])
    return ""


def get_demo_credentials_folder(run_folder: Path) -> CredentialsFolder:
    """Return the folder with the NATS credentials of a demo run."""
    return CredentialsFolder(run_folder / _STORE)


def list_demo_runs(folder: Path) -> list[Path]:
    """Return the folders of all demo runs in a demo directory, oldest first."""
    folders = [
        path for path in folder.glob(f"{_RUN_PREFIX}*") if _parse_run_number(path) and path.is_dir()
    ]
    return sorted(folders, key=_parse_run_number)


def _is_unmarked(run: Path) -> bool:
    """Return whether a demo run's folder is from an old mcs version that wrote no marker file.

    Such a folder has the credentials of the demo's members, or only the event log if it is from
    `make demo-kubernetes`, or only `mcs.log` if nats-server was not found.
    """
    store = run / _STORE
    if not store.exists():
        return (run / "mcs.log").exists()
    is_log = (
        any(store.glob("data/jetstream/*/streams/DECISIONS")) and not (store / "ca.crt").exists()
    )
    return is_log or get_demo_credentials_folder(run).get_member_path(MEMBERS[-1]).exists()


def find_newest_demo_run(folder: Path) -> Path:
    """Return the folder of the newest demo run in `folder`, or `folder` if it holds a run itself.

    Raises:
        BadSettings: There is no run, or the run is not valid.
    """
    if (folder / _STORE).is_dir():
        check_demo_run_folder(folder)
        return folder
    for run in reversed(list_demo_runs(folder)):
        if (run / _STORE).is_dir():
            check_demo_run_folder(run)
            return run
    raise BadSettings(f"{folder} contains no demo: run `mcs demo --dir {folder}` first")


@contextlib.asynccontextmanager
async def serve_demo_log(run_folder: Path) -> AsyncGenerator[str, None]:
    """Start a nats-server on a demo run's data, or reuse the running one, and yield its URL.

    Raises:
        BadSettings: nats-server is not installed, or the directory cannot be used.
        Unavailable: The server does not start.
    """
    with _try_lock(run_folder) as held:
        if not held:
            yield await _wait_for_server_url(run_folder)
            return
        url_file = run_folder / "url"
        try:
            nats = get_demo_credentials_folder(run_folder)
            nats.update(dt.datetime.now(dt.UTC), add=MEMBERS)
            config = nats.server / CONFIGURATION_FILE
            async with embedded_server(nats.server, config=config) as server:
                with translate_file_errors(run_folder):
                    url_file.write_text(server.url)
                yield server.url
        finally:
            with contextlib.suppress(OSError):
                url_file.unlink()


async def _wait_for_server_url(run: Path) -> str:
    """Wait for the process that locked a demo run to write its nats-server URL, and return it."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_URL_TIMEOUT_S):
            while True:
                with contextlib.suppress(FileNotFoundError):
                    return (run / "url").read_text()
                await asyncio.sleep(_POLL_S)
    raise BadSettings(f"{run} is in use by another process")


@contextlib.contextmanager
def _try_lock(run: Path) -> Iterator[bool]:
    """Try to lock a demo run's folder without blocking, and yield whether that succeeded."""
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


def _parse_run_number(run: Path) -> int:
    digits = run.name.removeprefix(_RUN_PREFIX)
    return int(digits) if digits.isdecimal() else 0
