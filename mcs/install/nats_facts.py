"""Collects the facts about nats-server for `mcs check`."""

from __future__ import annotations

import statistics
import time
from pathlib import Path

import msgspec

from mcs.adapters.certificates import get_days_until_expiry
from mcs.adapters.nats.consumer_listing import count_consumers
from mcs.adapters.nats.credentials_folder import CredentialsFolder, get_default_credentials_folder
from mcs.adapters.nats.event_log import JetStream, is_remote_server_without_auth
from mcs.adapters.nats.server_stats import (
    fetch_account_storage_usage,
    fetch_server_stats,
    get_server_certificate,
)
from mcs.adapters.nats.streams import (
    check_nats_server_support,
    compare_stream_configs,
    list_outdated_streams,
)
from mcs.app.log_source import LogSource, find_nats_login
from mcs.app.member_permissions import has_outdated_account
from mcs.errors import BadSettings
from mcs.install.checks.nats import JetStreamStorageUsage, NatsFacts
from mcs.kubernetes.kinds import CERTIFICATE
from mcs.ports import Stream


async def collect_nats_facts(log: JetStream, source: LogSource) -> tuple[NatsFacts, float | None]:
    """Collect the status of the NATS servers and their streams.

    Returns:
        The facts, and the number of seconds by which the servers' clocks are ahead. The latter is
        None if the server is unsuitable or this user may not query its statistics.

    Raises:
        Unavailable: NATS does not respond.
    """
    certificates = read_certificate_expiries(source)
    if served := get_server_certificate(log.connection):
        certificates["nats-server"] = get_days_until_expiry(served)
    facts = NatsFacts(
        is_open=is_remote_server_without_auth(log.connection.client), certificates=certificates
    )
    try:
        await check_nats_server_support(log.connection)
    except BadSettings as error:
        return msgspec.structs.replace(facts, unsuitable=str(error)), None
    before_s = time.time()
    servers = await fetch_server_stats(log.connection)
    local_s = (before_s + time.time()) / 2
    account = await fetch_account_storage_usage(log.connection)
    streams = await compare_stream_configs(log)
    has_old_account = await has_outdated_account(log, find_nats_login(source)[1])
    facts = msgspec.structs.replace(
        facts,
        is_outdated=has_old_account or bool(await list_outdated_streams(log)),
        consumers={
            stream: await count_consumers(log.connection, stream)
            for stream in Stream
            if streams[stream] is not None
        },
        disks=(
            *(
                JetStreamStorageUsage(f"nats-server {each.name}", each.used, each.limit)
                for each in servers
            ),
            JetStreamStorageUsage("the account of the log", account.used, account.limit),
        ),
        missing=tuple(name for name, differences in streams.items() if differences is None),
        different=tuple(
            f"{name}: {each.field} is {each.found}, and should be {each.wanted}"
            for name, differences in streams.items()
            for each in differences or ()
        ),
    )
    times = [each.time_s for each in servers]
    return facts, statistics.median(times) - local_s if times else None


def read_certificate_expiries(source: LogSource) -> dict[str, float]:
    """Return the days until each NATS client certificate on this machine expires, by owner.

    This covers all members if the folder from `mcs nats init` exists, and otherwise only this user.

    Raises:
        BadSettings: The credentials cannot be read.
    """
    folder = CredentialsFolder(
        Path(source.nats_dir) if source.nats_dir else get_default_credentials_folder()
    )
    if folder.exists() and (folder.server / CERTIFICATE).exists():
        return {
            f"{member.role} {member.name}": get_days_until_expiry(
                (folder.get_member_path(member) / CERTIFICATE).read_bytes()
            )
            for member in folder.list_members()
        }
    own = find_nats_login(source)[1].tls_cert
    return {"this user": get_days_until_expiry(Path(own).read_bytes())} if own else {}
