"""Reloads the configuration of running NATS servers after members or certificates changed."""

from __future__ import annotations

import contextlib
import logging
import shutil
import tempfile
from collections.abc import AsyncGenerator, Iterator
from pathlib import Path
from typing import Final

from cryptography import x509

from mcs.adapters.nats.connection import logger as connection_logger
from mcs.adapters.nats.credentials_files import translate_os_errors
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import CredentialsRejected, JetStream, connect
from mcs.adapters.nats.server_reload import reload_server
from mcs.adapters.nats.server_stats import (
    ServerStats,
    fetch_server_stats,
    get_server_certificate,
    get_server_id,
)
from mcs.adapters.nats.streams import list_outdated_streams, upgrade_streams
from mcs.app.log_source import forward_port_if_needed
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import BadSettings, LogError, McsError, Uncertain
from mcs.kubernetes.kinds import CERTIFICATE, KEY
from mcs.ports import Stream

# A load balancer chooses the server, so reaching each server can take several connections.
_CONNECTIONS_PER_SERVER: Final = 5
RELOAD_ROLES: Final = (NatsRole.ADMIN, NatsRole.OPERATOR)
"""An admin reloads the servers, and an operator lists them and verifies the result."""


def list_usable_members(folder: CredentialsFolder, role: NatsRole) -> list[NatsMember]:
    """Return the members with a role, except those whose private key was moved elsewhere."""
    return [
        member
        for member in folder.list_members()
        if member.role is role and (folder.get_member_path(member) / KEY).exists()
    ]


@contextlib.contextmanager
def copy_reload_credentials(folder: CredentialsFolder) -> Iterator[CredentialsFolder]:
    """Keep a private, temporary copy of the credentials that can reload NATS."""
    with contextlib.ExitStack() as stack:
        with translate_os_errors(folder.path):
            path = stack.enter_context(tempfile.TemporaryDirectory(prefix=".", dir=folder.path))
            copy = CredentialsFolder(Path(path))
            for role in RELOAD_ROLES:
                for member in list_usable_members(folder, role):
                    shutil.copytree(folder.get_member_path(member), copy.get_member_path(member))
        yield copy


async def reload_nats(folder: CredentialsFolder, previous: CredentialsFolder | None = None) -> None:
    """Reload all NATS servers, and verify that they use the members and certificate in `folder`.

    `previous` has the credentials from before the change. Pass it if the change replaced an admin
    or an operator, because the servers accept the new credentials only after the reload.

    Raises:
        BadSettings: A server has a different configuration, or rejects the new one.
        Unavailable, Uncertain: No server responds.
        ClusterError: Port forwarding through the API server failed.
    """
    async with forward_port_if_needed(folder.local_url) as url:
        if previous:
            # A server disconnects a revoked admin before it responds. The result is verified below.
            with contextlib.suppress(BadSettings, LogError), _hide_connection_warnings():
                await _reload_with_revoked_credentials(previous, url)
        reload_error: McsError | None = None
        try:
            await _reload(folder, url)
        except (BadSettings, Uncertain) as error:
            # A failed reload is harmless if the server already has the new configuration, for
            # example after a restart. Save the error, and report it only if the check below finds a
            # server with an outdated configuration.
            reload_error = error
        servers = await _fetch_servers(folder, url)
        outdated = [
            server.name for server in servers if folder.server_config_tag not in server.tags
        ]
        if outdated or not servers:
            names = f"nats-server {', '.join(outdated)}" if len(servers) > 1 else folder.url
            raise reload_error or BadSettings(
                f"{names} has a different list of members than the credentials folder"
            )
        await _check_certificates(folder, url, {server.id for server in servers})


async def upgrade_streams_as_admin(folder: CredentialsFolder) -> list[Stream]:
    """Upgrade the streams that an earlier version created, and return them.

    Raises:
        BadSettings: A stream is outdated, but the folder has no working credentials of an admin.
        Unavailable: No server responds.
        ClusterError: Port forwarding through the API server failed.
    """
    async with forward_port_if_needed(folder.local_url) as url:
        # The admin's credentials may be stored elsewhere, so use them only if necessary.
        async with _connect_as(folder, url, NatsRole.OPERATOR) as operator:
            if not await list_outdated_streams(operator):
                return []
        async with _connect_as(folder, url, NatsRole.ADMIN) as admin:
            return await upgrade_streams(admin)


async def _check_certificates(folder: CredentialsFolder, url: str, unchecked: set[str]) -> None:
    """Check that the NATS servers behind `url` present the certificate in `folder`.

    A load balancer may choose any server, so this connects several times. The ID of each server
    that responds is removed from `unchecked`.
    """
    wanted = x509.load_pem_x509_certificate((folder.server / CERTIFICATE).read_bytes())
    for _ in range(_CONNECTIONS_PER_SERVER * len(unchecked)):
        async with _connect_as(folder, url, NatsRole.OPERATOR) as operator:
            pem = get_server_certificate(operator.connection)
            unchecked.discard(get_server_id(operator.connection))
        if pem and (served := x509.load_pem_x509_certificate(pem)) != wanted:
            raise BadSettings(
                f"{folder.url} still presents its previous certificate, which expires on "
                f"{served.not_valid_after_utc:%Y-%m-%d}"
            )
        if not unchecked:
            return


def format_nats_update_instructions(folder: CredentialsFolder) -> str:
    """Return instructions for updating a NATS server by hand when `reload_nats` has failed."""
    apply = f"kubectl apply -f {folder.server}/secret.json --server-side"
    try:
        folder.read_server_secret()
    except BadSettings as error:
        apply = str(error)
    return (
        f"- with one server in Kubernetes: {apply}\n"
        f"- with the Helm chart: helm upgrade … --values {folder.server}/values.json, then "
        "apply the same Secret, and run kubectl rollout restart statefulset nats\n"
        f"- otherwise: copy the files in {folder.server} to the server, and (re)start it\n"
        "Wait a minute, then run `mcs nats renew` to check the server again."
    )


async def _reload(folder: CredentialsFolder, url: str) -> None:
    async with _connect_as(folder, url, NatsRole.ADMIN) as admin:
        await reload_server(admin.connection)
        for server in await _fetch_servers(folder, url):
            # A server with the current members may still need to load a renewed certificate.
            if server.id != get_server_id(admin.connection):
                await reload_server(admin.connection, server.id)


@contextlib.contextmanager
def _hide_connection_warnings() -> Iterator[None]:
    level = connection_logger.level
    connection_logger.setLevel(logging.ERROR)
    try:
        yield
    finally:
        connection_logger.setLevel(level)


async def _reload_with_revoked_credentials(previous: CredentialsFolder, url: str) -> None:
    servers = await _fetch_servers(previous, url)
    async with _connect_as(previous, url, NatsRole.ADMIN) as admin:
        # The connected server comes last, because its reload can close this connection.
        for server in {each.id for each in servers} - {get_server_id(admin.connection)}:
            await reload_server(admin.connection, server)
        await reload_server(admin.connection)


async def _fetch_servers(folder: CredentialsFolder, url: str) -> tuple[ServerStats, ...]:
    """Return the statistics of all NATS servers, or () if the operator role may not query them."""
    async with _connect_as(folder, url, NatsRole.OPERATOR) as operator:
        return await fetch_server_stats(operator.connection)


@contextlib.asynccontextmanager
async def _connect_as(
    folder: CredentialsFolder, url: str, role: NatsRole
) -> AsyncGenerator[JetStream, None]:
    """Connect to NATS with any credentials in `folder` that have the given role."""
    members = list_usable_members(folder, role)
    if not members:
        raise BadSettings(
            f"{folder.path} has no credentials for the role {role}: run "
            f"`mcs nats add default --role {role}`"
        )
    for member in members:
        # The server rejects a member that was added after its last reload, so try the next member.
        with contextlib.suppress(CredentialsRejected):
            credentials = folder.get_login(member).credentials
            log = await connect(url, credentials=credentials, name="mcs nats")
            break
    else:
        raise BadSettings(
            f"the server rejects every {role} in the credentials folder, so mcs cannot reload it "
            "(restart nats-server after you update its files)"
        )
    try:
        yield log
    finally:
        await log.close()
