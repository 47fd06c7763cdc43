"""Check that the NATS credentials have the permissions that a command or process needs.

Without this check, missing permissions would only show up as requests that get no response.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from mcs.adapters.nats.credentials import Credentials, member_of
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import JetStream
from mcs.deployment.nats_accounts import LOG, Member, Role, suffices
from mcs.deployment.nats_server import DEFAULT
from mcs.errors import BadSettings, LogError

_WHO_AM_I: Final = "$SYS.REQ.USER.INFO"
_TIMEOUT_S: Final = 2.0
_ACTIONS: Final = {
    Role.CLUSTER: "act as the agent of {}",
    Role.SCHEDULER: "place pods",
    Role.OPERATOR: "run operator commands",
    Role.AUDITOR: "read the whole log",
    Role.ADMIN: "create and change streams",
}


async def check_rights(log: JetStream, credentials: Credentials, needed: Member) -> None:
    """Check that the member named in the client certificate has the permissions of `needed`.

    Raises:
        BadSettings: The member lacks the permissions. The message says whose credentials were used,
            and which credentials to use instead.
    """
    member = member_of(credentials.tls_cert)
    if member is None or suffices(member, needed) or not await _has_account(log, member):
        return
    directory = Path(credentials.tls_cert).parent
    raise BadSettings(
        f"{directory} has the credentials of {member.role} {member.name}, which may not "
        f"{_ACTIONS[needed.role].format(needed.name)}: {_suggest_remedy(directory, needed)}"
    )


async def _has_account(log: JetStream, member: Member) -> bool:
    """Return whether the server uses the accounts of mcs. Otherwise, it may allow everything."""
    # Members of the log's account are not allowed to request their user information.
    if member.account == LOG:
        return True
    try:
        reply = await log.connection.request(_WHO_AM_I, timeout_s=_TIMEOUT_S)
        return bool(msgspec.json.decode(reply.data)["data"]["account"] == member.account)
    except (LogError, msgspec.DecodeError, KeyError):
        # The server was not configured by mcs.
        return False


def _suggest_remedy(directory: Path, needed: Member) -> str:
    """Return advice on which credentials to use, preferably a member in the same folder."""
    folder = CredentialsFolder(directory.parent.parent)
    members = folder.members() if folder.exists() else {}
    # Do not suggest the powerful scheduler or admin credentials merely to read the log.
    excluded_roles = {Role.SCHEDULER, Role.ADMIN} - {needed.role}
    candidates = [
        member
        for member in members
        if suffices(member, needed) and member.role not in excluded_roles
    ]
    if candidates:
        best = max(candidates, key=lambda member: member.name == DEFAULT)
        return f"use --nats-dir {folder.place(best)}"
    if needed.role is Role.CLUSTER:
        return f"create suitable credentials with `mcs nats add {needed.name}`"
    return f"create suitable credentials with `mcs nats add NAME --role {needed.role}`"
