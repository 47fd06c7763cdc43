"""Access to the event log in NATS, in an exported folder, or in the folder of a demo."""

from __future__ import annotations

import contextlib
import functools
import os
import socket
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

import msgspec

from mcs.adapters.archive.reader import ExportedEventLog, open_exported_log
from mcs.adapters.nats.credentials import NatsCredentials, read_nats_user_from_certificate
from mcs.adapters.nats.credentials_folder import CredentialsFolder, get_default_credentials_folder
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.tls import read_certificate_expiry
from mcs.adapters.process.clock import SystemClock
from mcs.app.member_permissions import check_nats_permissions
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.errors import NoStream, NotInstalled, Unavailable
from mcs.ports import Stream
from mcs.runtime.retry import retry

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

Log = JetStream | ExportedEventLog
"""A live log in NATS, or an exported log in a folder."""
DEFAULT_URL: Final = "nats://127.0.0.1:4222"
DEFAULT_OPERATOR: Final = NatsMember(NatsRole.OPERATOR, DEFAULT_MEMBER_NAME)
_PROBE_TIMEOUT_S: Final = 0.5


class LogSource(msgspec.Struct, frozen=True, kw_only=True):
    """The location of the log, and the credentials for NATS.

    `folder` takes precedence over `demo_dir`, which takes precedence over `url`.

    Attributes:
        url: The URLs of the NATS servers. The default is the URL that is stored in `nats_dir`.
        nats_dir: The folder of credentials. If both this and `url` are empty, the default folder is
            used if it exists.
        member: The member whose credentials are taken from `nats_dir`.
        needs: The role whose permissions the caller needs. Most commands only read.
        folder: The folder of an exported log.
        demo_dir: The folder of `mcs demo`, whose newest run is opened.
        credentials: Explicit credentials, which take precedence over those in `nats_dir`.
    """

    url: str = ""
    nats_dir: str = ""
    member: NatsMember = DEFAULT_OPERATOR
    needs: NatsRole = NatsRole.AUDITOR
    folder: str = ""
    demo_dir: str = ""
    credentials: NatsCredentials = NatsCredentials()


@contextlib.asynccontextmanager
async def open_log(source: LogSource, *, name: str) -> AsyncGenerator[Log, None]:
    """Open the log in NATS or in an export folder, while the context is open.

    `name` is the connection name that NATS monitoring shows.

    Raises:
        BadSettings: The source or the credentials are invalid, or the folder contains no export.
        LogLost: The exported log is damaged.
        Unavailable: NATS is unavailable.
    """
    if not source.folder:
        async with open_nats(source, name=name) as live:
            yield live
        return
    log = open_exported_log(Path(source.folder))
    try:
        yield log
    finally:
        await log.close()


@contextlib.asynccontextmanager
async def open_nats(source: LogSource, *, name: str) -> AsyncGenerator[JetStream, None]:
    """Connect to the log in NATS. `name` is the connection name that NATS monitoring shows.

    Raises:
        BadSettings: A URL, file or folder is invalid, or the credentials are rejected or lack the
            required permissions.
        Unavailable: NATS is unavailable.
    """
    async with contextlib.AsyncExitStack() as stack:
        if source.demo_dir:
            # This import is deferred because the demo depends on an optional extra.
            from mcs.demo.folder import (
                find_newest_demo_run,
                get_demo_credentials_folder,
                serve_demo_log,
            )

            run = find_newest_demo_run(Path(source.demo_dir))
            url = await stack.enter_async_context(serve_demo_log(run))
            credentials = get_demo_credentials_folder(run).get_login(source.member).credentials
        else:
            require_installation(source)
            url, credentials = find_nats_login(source)
        url = await stack.enter_async_context(forward_port_if_needed(url))
        log = await connect(url, credentials=credentials, name=name)
        try:
            await check_nats_permissions(
                log, credentials, NatsMember(source.needs, source.member.name)
            )
            yield log
        finally:
            await log.close()


@contextlib.asynccontextmanager
async def forward_port_if_needed(url: str) -> AsyncGenerator[str, None]:
    """Yield a URL to connect to, after starting a port forward if `url` is `kubernetes://`.

    Any other URL is yielded unchanged.
    """
    if not url.startswith("kubernetes://"):
        yield url
        return
    # This import takes half a second, and most connections do not need it.
    from mcs.adapters.kubernetes.port_forward import open_port_forward

    async with open_port_forward(url) as local_url:
        yield local_url


def is_log_available(source: LogSource) -> bool:
    """Return whether a log is configured, or else a server listens on the default address."""
    if source.url or source.nats_dir or source.folder or source.demo_dir:
        return True
    if source.credentials != NatsCredentials() or _has_default_credentials():
        return True
    address = urlsplit(DEFAULT_URL)
    try:
        socket.create_connection((address.hostname, address.port or 0), _PROBE_TIMEOUT_S).close()
    except OSError:
        return False
    return True


def _has_default_credentials() -> bool:
    # `Path.exists` would raise an error in a container whose user may not read its home folder.
    return os.path.exists(get_default_credentials_folder())  # noqa: PTH110


def require_installation(source: LogSource) -> None:
    """Fail at once if an operator has no log to connect to, instead of after a timeout.

    Raises:
        NotInstalled: No log is configured, and no server listens on the default address.
    """
    # Schedulers, agents and `mcs streams apply` are often started together with NATS, so they wait.
    if source.member.role is NatsRole.OPERATOR and not is_log_available(source):
        raise NotInstalled(
            f"no installation found: there are no NATS credentials in "
            f"{get_default_credentials_folder()}, and no server listens on {DEFAULT_URL}"
        )


def find_nats_login(source: LogSource) -> tuple[str, NatsCredentials]:
    """Return the URL of NATS and the credentials to connect with.

    Raises:
        BadSettings: The folder is invalid or has no credentials for the member.
    """
    folder = Path(source.nats_dir) if source.nats_dir else get_default_credentials_folder()
    # Do not use the default credentials folder if it does not exist or if the user gave a NATS URL.
    # That URL might belong to another federation, which must not receive the default credentials.
    if not source.nats_dir and (source.url or not _has_default_credentials()):
        return source.url or DEFAULT_URL, source.credentials
    login = CredentialsFolder(folder).get_login(source.member)
    credentials = (
        login.credentials if source.credentials == NatsCredentials() else source.credentials
    )
    return source.url or login.url or DEFAULT_URL, credentials


def describe_nats_user(source: LogSource) -> str:
    """Return the NATS user as whom the log is read, such as "auditor default", or else "".

    Raises:
        BadSettings: The credentials cannot be read.
    """
    if source.folder:
        return ""
    login = source.credentials if source.demo_dir else find_nats_login(source)[1]
    member = source.member if source.demo_dir else read_nats_user_from_certificate(login.tls_cert)
    if member is not None:
        return f"{member.role} {member.name}"
    return login.user or login.creds_file or login.nkey_file or login.tls_cert


def register_certificate_metric(source: LogSource, registry: CollectorRegistry) -> None:
    """Register a metric for the expiry time of the NATS client certificate, if there is one.

    Raises:
        BadSettings: The credentials cannot be read.
    """
    # This import is deferred because only long-running processes have metrics.
    from mcs.adapters.process.metrics import register_certificate_expiry_metric

    certificate = find_nats_login(source)[1].tls_cert
    if certificate:
        register_certificate_expiry_metric(
            lambda: read_certificate_expiry(certificate).timestamp(), registry
        )


async def wait_for_log(stack: contextlib.AsyncExitStack, source: LogSource, name: str) -> JetStream:
    """Connect to the log, and retry until NATS is available and both streams exist.

    This allows the processes of a federation to start in any order.

    Raises:
        BadSettings: The source or the credentials are invalid, so a retry cannot succeed.
        LogLost: A stream is incomplete.
    """
    wait = functools.partial(
        retry, clock=SystemClock(), on=(Unavailable, NoStream), what="waiting for NATS", wait_s=1.0
    )
    log = await wait(lambda: stack.enter_async_context(open_nats(source, name=name)))
    for stream in Stream:
        await wait(functools.partial(log.info, stream))
    return log
