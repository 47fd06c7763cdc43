"""Check that the NATS credentials have the permissions that a command or process needs.

Without this check, missing permissions would only show up as requests that get no response.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from mcs.adapters.nats.credentials import NatsCredentials, read_nats_user_from_certificate
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import JetStream
from mcs.deployment.nats_accounts import LOG_ACCOUNT, NatsMember, NatsRole, has_permissions_of
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.errors import BadSettings, LogError

_WHO_AM_I: Final = "$SYS.REQ.USER.INFO"
_TIMEOUT_S: Final = 2.0
_ACTIONS: Final = {
    NatsRole.CLUSTER: "act as the agent of {}",
    NatsRole.SCHEDULER: "place pods",
    NatsRole.OPERATOR: "run operator commands",
    NatsRole.AUDITOR: "read the whole log",
    NatsRole.ADMIN: "create and change streams",
}


async def check_nats_permissions(
    log: JetStream, credentials: NatsCredentials, needed: NatsMember
) -> None:
    """Check that the NATS user in the client certificate has all permissions of user `needed`.

    Raises:
        BadSettings: The member lacks the permissions. The message says whose credentials were used,
            and which credentials to use instead.
    """
    member = read_nats_user_from_certificate(credentials.tls_cert)
    if member is None or has_permissions_of(member, needed) or not await _has_account(log, member):
        return
    directory = Path(credentials.tls_cert).parent
    raise BadSettings(
        f"{directory} has the credentials of {member.role} {member.name}, which may not "
        f"{_ACTIONS[needed.role].format(needed.name)}: {_suggest_remedy(directory, needed)}"
    )


async def _has_account(log: JetStream, member: NatsMember) -> bool:
    """Return whether the NATS server is configured with the accounts that mcs generates.

    A server without these accounts may allow everything.
    """
    # The request below queries the NATS server for the user's account. Users in the account that
    # holds the event log have no permission to send that request, so skip the check for them.
    if member.account == LOG_ACCOUNT:
        return True
    return await _fetch_account(log) in {member.account, member.shared_account}


async def has_outdated_account(log: JetStream, credentials: NatsCredentials) -> bool:
    """Return whether the NATS server has the accounts of an earlier version of mcs.

    The result is False unless the credentials belong to an operator or an auditor.
    """
    member = read_nats_user_from_certificate(credentials.tls_cert)
    if member is None or member.account == LOG_ACCOUNT:
        return False
    return await _fetch_account(log) == member.shared_account


async def _fetch_account(log: JetStream) -> str:
    """Return the NATS account of a connection, or "" if the server does not report it.

    A NATS server that mcs configured always reports the account.
    """
    try:
        reply = await log.connection.request(_WHO_AM_I, timeout_s=_TIMEOUT_S)
        return str(msgspec.json.decode(reply.data)["data"]["account"])
    except (LogError, msgspec.DecodeError, KeyError):
        return ""


def _suggest_remedy(directory: Path, needed: NatsMember) -> str:
    """Return advice on which NATS credentials to use, preferring those in the same folder."""
    folder = CredentialsFolder(directory.parent.parent)
    members = folder.list_members() if folder.exists() else {}
    # Do not suggest the powerful scheduler or admin credentials merely to read the log.
    excluded_roles = {NatsRole.SCHEDULER, NatsRole.ADMIN} - {needed.role}
    candidates = [
        member
        for member in members
        if has_permissions_of(member, needed) and member.role not in excluded_roles
    ]
    if candidates:
        best = max(candidates, key=lambda member: member.name == DEFAULT_MEMBER_NAME)
        return f"use --nats-dir {folder.get_member_path(best)}"
    if needed.role is NatsRole.CLUSTER:
        return f"create suitable credentials with `mcs nats add {needed.name}`"
    return f"create suitable credentials with `mcs nats add NAME --role {needed.role}`"
