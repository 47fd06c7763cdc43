"""Opens the event log that a command reads or writes: in NATS, in an exported folder, or in the
folder of a demo.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from mcs.adapters.archive.reader import FolderLog, open_folder
from mcs.adapters.nats.credentials import Credentials, read_member
from mcs.adapters.nats.credentials_folder import CredentialsFolder, get_default_folder
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.tls import read_certificate_expiry
from mcs.adapters.process.clock import SystemClock
from mcs.app.member_permissions import check_permissions
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.errors import NoStream, Unavailable
from mcs.ports import Stream
from mcs.runtime.retry import retry

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

Log = JetStream | FolderLog
"""A live log, or an exported one."""
DEFAULT_URL: Final = "nats://127.0.0.1:4222"
OPERATOR: Final = NatsMember(NatsRole.OPERATOR, DEFAULT_MEMBER_NAME)


class LogSource(msgspec.Struct, frozen=True, kw_only=True):
    """Where the log is, and the credentials for NATS. An exported ``folder`` takes precedence over
    ``demo_dir``, and that over ``url``.

    Without a ``url``, it is that of ``nats_dir``, whose credentials for ``member`` are used unless
    others are given. Without a ``nats_dir``, the default one is used if it exists.
    """

    url: str = ""
    nats_dir: str = ""
    member: NatsMember = OPERATOR
    needs: NatsRole = NatsRole.AUDITOR
    """Whose rights are needed; most commands only read."""
    folder: str = ""
    demo_dir: str = ""
    credentials: Credentials = Credentials()


@contextlib.asynccontextmanager
async def open_log(source: LogSource, *, name: str) -> AsyncGenerator[Log, None]:
    """The log to read, live or exported. ``name`` identifies the connection in NATS' monitoring.

    Raises:
        BadSettings, Unavailable: as ``open_nats``; or the folder holds no exported log.
        LogLost: the exported log is damaged.
    """
    if not source.folder:
        async with open_nats(source, name=name) as live:
            yield live
        return
    log = open_folder(Path(source.folder))
    try:
        yield log
    finally:
        await log.close()


@contextlib.asynccontextmanager
async def open_nats(source: LogSource, *, name: str) -> AsyncGenerator[JetStream, None]:
    """A connection to the live log. ``name`` identifies it in NATS' monitoring.

    Raises:
        BadSettings: a wrong URL, file or folder, or credentials that are refused or do not suffice.
        Unavailable: NATS does not answer.
    """
    async with contextlib.AsyncExitStack() as stack:
        if source.demo_dir:
            from mcs.demo.folder import credentials_of, newest_run, serve_run  # an extra

            run = newest_run(Path(source.demo_dir))
            url = await stack.enter_async_context(serve_run(run))
            credentials = credentials_of(run).get_login(source.member).credentials
        else:
            url, credentials = find_login(source)
        url = await stack.enter_async_context(reached(url))
        log = await connect(url, credentials=credentials, name=name)
        try:
            await check_permissions(log, credentials, NatsMember(source.needs, source.member.name))
            yield log
        finally:
            await log.close()


@contextlib.asynccontextmanager
async def reached(url: str) -> AsyncGenerator[str, None]:
    """``url``, or an address of this machine that leads there."""
    if not url.startswith("kubernetes://"):
        yield url
        return
    from mcs.adapters.kubernetes.port_forward import (
        open_port_forward,  # half a second, and few need it
    )

    async with open_port_forward(url) as near:
        yield near


def find_login(source: LogSource) -> tuple[str, Credentials]:
    """The URL of NATS, and the credentials. Raises BadSettings."""
    folder = Path(source.nats_dir) if source.nats_dir else get_default_folder()
    if not source.nats_dir and (source.url or not folder.exists()):
        return source.url or DEFAULT_URL, source.credentials
    login = CredentialsFolder(folder).get_login(source.member)
    credentials = login.credentials if source.credentials == Credentials() else source.credentials
    return source.url or login.url or DEFAULT_URL, credentials


def reader_of(source: LogSource) -> str:
    """Whose credentials read the log, such as ``auditor default``; empty if it needs none. Raises
    BadSettings.
    """
    if source.folder:
        return ""
    login = source.credentials if source.demo_dir else find_login(source)[1]
    member = source.member if source.demo_dir else read_member(login.tls_cert)
    if member is not None:
        return f"{member.role} {member.name}"
    return login.user or login.creds_file or login.nkey_file or login.tls_cert


def meter_certificate(source: LogSource, registry: CollectorRegistry) -> None:
    """Report when the certificate for NATS expires, if there is one. Raises BadSettings."""
    from mcs.adapters.process.metrics import (
        register_certificate_expiry_metric,  # only processes have metrics
    )

    certificate = find_login(source)[1].tls_cert
    if certificate:
        register_certificate_expiry_metric(
            lambda: read_certificate_expiry(certificate).timestamp(), registry
        )


async def wait_for_log(stack: contextlib.AsyncExitStack, source: LogSource, name: str) -> JetStream:
    """Connect to the log, retrying until NATS answers and both streams exist: processes may be
    started in any order.

    Raises:
        BadSettings: no retry can help.
        LogLost: a stream is incomplete.
    """
    wait = functools.partial(
        retry, clock=SystemClock(), on=(Unavailable, NoStream), what="waiting for NATS", wait_s=1.0
    )
    log = await wait(lambda: stack.enter_async_context(open_nats(source, name=name)))
    for stream in Stream:
        await wait(functools.partial(log.info, stream))
    return log
