"""Reads what ``mcs check`` needs to know of nats-server."""

from __future__ import annotations

import statistics
import time
from pathlib import Path

import msgspec

from mcs.adapters.certificates import days_left
from mcs.adapters.nats.credentials_folder import CredentialsFolder, default_folder
from mcs.adapters.nats.event_log import JetStream, is_open
from mcs.adapters.nats.server_stats import account_space, served_certificate, server_stats
from mcs.adapters.nats.streams import check_server, compare_streams
from mcs.app.log_source import LogSource, find_login
from mcs.errors import BadSettings
from mcs.install.checks.nats import Disk, NatsFacts
from mcs.kubernetes.kinds import CERTIFICATE


async def read_server(log: JetStream, source: LogSource) -> tuple[NatsFacts, float | None]:
    """The state of servers and streams, and by how many seconds the servers' clocks are ahead; None
    if this user may not ask them. Raises Unavailable.
    """
    certificates = known_certificates(source)
    if served := served_certificate(log.connection):
        certificates["nats-server"] = days_left(served)
    facts = NatsFacts(is_open=is_open(log.connection.client), certificates=certificates)
    try:
        await check_server(log.connection)
    except BadSettings as error:
        return msgspec.structs.replace(facts, unsuitable=str(error)), None
    before_s = time.time()
    servers = await server_stats(log.connection)
    here_s = (before_s + time.time()) / 2
    account = await account_space(log.connection)
    streams = await compare_streams(log)
    facts = msgspec.structs.replace(
        facts,
        disks=(
            *(Disk(f"nats-server {each.name}", each.used, each.limit) for each in servers),
            Disk("the account of the log", account.used, account.limit),
        ),
        missing=tuple(name for name, found in streams.items() if found is None),
        different=tuple(
            f"{name}: {each.field} is {each.found}, and should be {each.wanted}"
            for name, found in streams.items()
            for each in found or ()
        ),
    )
    times = [each.time_s for each in servers]
    return facts, statistics.median(times) - here_s if times else None


def known_certificates(source: LogSource) -> dict[str, float]:
    """The days until certificates expire: those of all members in the folder of `mcs nats init`,
    or else that of this user. Raises BadSettings.
    """
    folder = CredentialsFolder(Path(source.nats_dir) if source.nats_dir else default_folder())
    if folder.exists() and (folder.server / CERTIFICATE).exists():
        return {
            f"{member.role} {member.name}": days_left(
                (folder.place(member) / CERTIFICATE).read_bytes()
            )
            for member in folder.members()
        }
    own = find_login(source)[1].tls_cert
    return {"this user": days_left(Path(own).read_bytes())} if own else {}
