"""The NATS permissions of each role, and probes that show whether a client has them.

`docs/security.md` contains the same table.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from tests.attacks.federation import Attacker

Attempt = Callable[[Attacker], Awaitable[bool]]

COLUMNS: Final = ("cluster1", "cluster2", "scheduler", "operator", "auditor", "admin")


class Right(NamedTuple):
    """A NATS permission. `holders` lists the roles in `COLUMNS` that have it."""

    what: str
    holders: frozenset[str]
    attempts: tuple[Attempt, ...]


def append(subject: str) -> Attempt:
    """Append a message to a stream."""

    async def attempt(client: Attacker) -> bool:
        reply = await client.ask(subject, b"{}")
        return reply is not None and "seq" in json.loads(reply.data)

    return attempt


def consume(stream: str, subject: str = "", name: str = "mcs-x") -> Attempt:
    """Read messages through a consumer."""

    async def attempt(client: Attacker) -> bool:
        config = {"name": name, "ack_policy": "none", "deliver_policy": "all", "mem_storage": True}
        endpoint = f"$JS.API.CONSUMER.CREATE.{stream}.{name}"
        if subject:
            config["filter_subject"] = subject
            endpoint += f".{subject}"
        reply = await client.ask(endpoint, encode({"stream_name": stream, "config": config}))
        if reply is None:
            return False
        assert "error" not in json.loads(reply.data), reply.data
        assert await client.ask(f"$JS.API.CONSUMER.DELETE.{stream}.{name}") is not None
        return True

    return attempt


def last(stream: str, subject: str) -> Attempt:
    """Read the last message on a subject."""

    async def attempt(client: Attacker) -> bool:
        reply = await client.ask(f"$JS.API.DIRECT.GET.{stream}.{subject}")
        return reply is not None

    return attempt


def api(endpoint: str, request: object = None) -> Attempt:
    """Return a probe that calls the JetStream API. Even an error response proves permission."""

    async def attempt(client: Attacker) -> bool:
        data = b"" if request is None else encode(request)
        return await client.ask(f"$JS.API.{endpoint}", data) is not None

    return attempt


def ask(subject: str) -> Attempt:
    """Send a request that cluster3 answers if it arrives."""

    async def attempt(client: Attacker) -> bool:
        return await client.ask(subject) is not None

    return attempt


async def own_connections(client: Attacker) -> bool:
    """List the server's connections, which must not include those of other accounts."""
    reply = await client.ask("$SYS.REQ.SERVER.PING.CONNZ")
    if reply is None:
        return False
    (connection,) = json.loads(reply.data)["data"]["connections"]
    assert connection["cid"] == client.client.client_id
    return True


def encode(request: object) -> bytes:
    """Encode a request to the JetStream API."""
    return json.dumps(request).encode()


def right(what: str, holders: str, *attempts: Attempt) -> Right:
    """Build a row of the permission table. `holders` is a space-separated list of roles."""
    return Right(what, frozenset(holders.split()), attempts)


def read(stream: str, *found: str) -> tuple[Attempt, ...]:
    """Return a probe for each way to read the given subjects."""
    return tuple(way(stream, subject) for subject in found for way in (consume, last))


OBS: Final = "OBSERVATIONS"
DEC: Final = "DECISIONS"
SNAPSHOTS: Final = "OBJ_mcs-snapshots"
WRONG: Final = {"wrong": True}

RIGHTS: Final = (
    right(
        "append observations of cluster1",
        "cluster1",
        *map(append, ("mcs.obs.cluster1.cluster", "mcs.obs.cluster1.capacity")),
        *map(append, ("mcs.obs.cluster1.proxy", "mcs.obs.cluster1.delegate.cluster2")),
    ),
    right("append decisions", "scheduler", *map(append, ("mcs.dec._._", "mcs.dec.cluster1.c"))),
    right("append the time", "scheduler", append("mcs.obs._clock")),
    right("append operators' commands", "operator", append("mcs.obs._operator.cordon")),
    right(
        "save snapshots",
        "scheduler",
        *map(append, ("$O.mcs-snapshots.C.x", "$O.mcs-snapshots.M.x")),
    ),
    right(
        "read joins and heartbeats of all clusters",
        "cluster1 cluster2 scheduler operator auditor admin",
        *read(OBS, "mcs.obs.*.cluster", "mcs.obs.cluster3.cluster"),
    ),
    right(
        "read decisions for all clusters",
        "cluster1 cluster2 scheduler operator auditor admin",
        *read(DEC, "mcs.dec._._"),
    ),
    right(
        "read nodes, pods and proxies of cluster1",
        "cluster1 scheduler operator auditor admin",
        *read(OBS, "mcs.obs.cluster1.capacity", "mcs.obs.cluster1.proxy", "mcs.obs.cluster1.>"),
    ),
    right(
        "read decisions about pods of cluster1, and about pods placed there",
        "cluster1 scheduler operator auditor admin",
        *read(DEC, "mcs.dec.*.cluster1", "mcs.dec.cluster1.*", "mcs.dec.cluster1.cluster3"),
    ),
    right(
        "read reports about delegates of cluster1",
        "cluster1 scheduler operator auditor admin",
        *read(OBS, "mcs.obs.*.delegate.cluster1", "mcs.obs.cluster3.delegate.cluster1"),
    ),
    right(
        "read everything",
        "scheduler operator auditor admin",
        *(consume(stream) for stream in (OBS, DEC)),
        *read(OBS, "mcs.obs.>", "mcs.obs.*.*"),
        *read(DEC, "mcs.dec.>", "mcs.dec.cluster3.cluster3"),
        *(api(f"STREAM.MSG.GET.{stream}", {"seq": 1}) for stream in (OBS, DEC, SNAPSHOTS)),
        api(f"STREAM.INFO.{SNAPSHOTS}"),
    ),
    right(
        "read how many messages the log has, and on which subjects",
        "cluster1 cluster2 scheduler operator auditor admin",
        *(api(f"STREAM.INFO.{stream}", {"subjects_filter": ">"}) for stream in (OBS, DEC)),
    ),
    right("send requests as cluster1", "cluster1", ask("mcs.ctl.cluster3.cluster1.resync")),
    right("send requests as the scheduler", "scheduler", ask("mcs.ctl.cluster3._scheduler.resync")),
    right(
        "trim the log",
        "scheduler admin",
        *(api(f"STREAM.PURGE.{stream}", {"seq": 1}) for stream in (OBS, DEC)),
    ),
    right(
        "create, change, back up, restore and delete streams",
        "admin",
        *(
            api(f"STREAM.{verb}.{stream}", WRONG)
            for verb in ("CREATE", "UPDATE", "DELETE", "SNAPSHOT", "RESTORE", "MSG.DELETE")
            for stream in (OBS, DEC, SNAPSHOTS)
        ),
    ),
    right(
        "use consumers whose names do not begin with `mcs-`",
        "scheduler operator auditor admin",
        consume(OBS, "mcs.obs.*.cluster", "debug"),
        consume(DEC, "mcs.dec._._", "debug"),
    ),
    right(
        "list streams and consumers",
        "admin",
        *(api(f"STREAM.{verb}") for verb in ("NAMES", "LIST")),
        *(api(f"CONSUMER.{verb}.{DEC}") for verb in ("NAMES", "LIST")),
        api(f"CONSUMER.DURABLE.CREATE.{DEC}.x", WRONG),
        api(f"CONSUMER.INFO.{DEC}.x"),
    ),
    right(
        "ask the server about its own account's connections",
        "cluster1 cluster2 operator auditor",
        own_connections,
    ),
    right(
        "ask the server how full and how busy it is",
        "operator",
        ask("$SYS.REQ.SERVER.PING.STATSZ"),
    ),
    right(
        "ask the server about anything else",
        "",
        *(ask(f"$SYS.REQ.SERVER.PING.{what}") for what in ("JSZ", "VARZ", "SUBSZ", "ACCOUNTZ")),
        *(ask(f"$SYS.REQ.ACCOUNT.{name}.CONNZ") for name in ("LOG", "cluster1")),
    ),
)


def table() -> str:
    """Format the permissions as a Markdown table."""
    header = ["", "cluster1", "cluster2", *(f"{name}s" for name in COLUMNS[2:])]
    rows = [
        [row.what, *("yes" if one in row.holders else "no" for one in COLUMNS)] for row in RIGHTS
    ]
    lines = [header, ["---"] * len(header), *rows]
    return "".join(f"| {' | '.join(line)} |\n".replace("|  |", "| |") for line in lines)
