"""The NATS permissions of each role, and probes that show whether a client has them.

`docs/reference/permissions.md` contains the same table.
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
        "Write the observations of cluster1",
        "cluster1",
        *map(append, ("mcs.obs.cluster1.cluster", "mcs.obs.cluster1.capacity")),
        *map(append, ("mcs.obs.cluster1.proxy", "mcs.obs.cluster1.delegate.cluster2")),
    ),
    right("Write decisions", "scheduler", *map(append, ("mcs.dec._._", "mcs.dec.cluster1.c"))),
    right(
        "Write the clock events that drive the scheduler's timeouts",
        "scheduler",
        append("mcs.obs._clock"),
    ),
    right(
        "Write operator commands, such as cordoning a cluster",
        "operator",
        append("mcs.obs._operator.cordon"),
    ),
    right(
        "Store snapshots",
        "scheduler",
        *map(append, ("$O.mcs-snapshots.C.x", "$O.mcs-snapshots.M.x")),
    ),
    right(
        "Read the join events and heartbeats of all clusters",
        "cluster1 cluster2 scheduler operator auditor admin",
        *read(OBS, "mcs.obs.*.cluster", "mcs.obs.cluster3.cluster"),
    ),
    right(
        "Read decisions that concern the whole federation",
        "cluster1 cluster2 scheduler operator auditor admin",
        *read(DEC, "mcs.dec._._"),
    ),
    right(
        "Read the nodes and pods of cluster1",
        "cluster1 scheduler operator auditor admin",
        *read(OBS, "mcs.obs.cluster1.capacity", "mcs.obs.cluster1.proxy", "mcs.obs.cluster1.>"),
    ),
    right(
        "Read decisions about pods whose source or target is cluster1",
        "cluster1 scheduler operator auditor admin",
        *read(DEC, "mcs.dec.*.cluster1", "mcs.dec.cluster1.*", "mcs.dec.cluster1.cluster3"),
    ),
    right(
        "Read the status of pods that were created in cluster1 and run elsewhere",
        "cluster1 scheduler operator auditor admin",
        *read(OBS, "mcs.obs.*.delegate.cluster1", "mcs.obs.cluster3.delegate.cluster1"),
    ),
    right(
        "Read the whole event log and its snapshots",
        "scheduler operator auditor admin",
        *(consume(stream) for stream in (OBS, DEC)),
        *read(OBS, "mcs.obs.>", "mcs.obs.*.*"),
        *read(DEC, "mcs.dec.>", "mcs.dec.cluster3.cluster3"),
        *(api(f"STREAM.MSG.GET.{stream}", {"seq": 1}) for stream in (OBS, DEC, SNAPSHOTS)),
        api(f"STREAM.INFO.{SNAPSHOTS}"),
    ),
    right(
        "Read the number of messages on each NATS subject",
        "cluster1 cluster2 scheduler operator auditor admin",
        *(api(f"STREAM.INFO.{stream}", {"subjects_filter": ">"}) for stream in (OBS, DEC)),
    ),
    right("Send requests as cluster1", "cluster1", ask("mcs.ctl.cluster3.cluster1.resync")),
    right("Send requests as the scheduler", "scheduler", ask("mcs.ctl.cluster3._scheduler.resync")),
    right(
        "Delete old events from the event log",
        "scheduler admin",
        *(api(f"STREAM.PURGE.{stream}", {"seq": 1}) for stream in (OBS, DEC)),
    ),
    right(
        "Create, change, back up, restore and delete streams",
        "admin",
        *(
            api(f"STREAM.{verb}.{stream}", WRONG)
            for verb in ("CREATE", "UPDATE", "DELETE", "SNAPSHOT", "RESTORE", "MSG.DELETE")
            for stream in (OBS, DEC, SNAPSHOTS)
        ),
    ),
    right(
        "Use consumers whose names do not begin with `mcs-`",
        "scheduler operator auditor admin",
        consume(OBS, "mcs.obs.*.cluster", "debug"),
        consume(DEC, "mcs.dec._._", "debug"),
    ),
    right(
        "Use the consumers that another auditor or operator owns",
        "scheduler admin",
        *(consume(DEC, name=f"{role}-other:feed") for role in ("auditor", "operator")),
    ),
    right(
        "Look up consumers by name",
        "operator auditor admin",
        api(f"CONSUMER.DURABLE.CREATE.{DEC}.x", WRONG),
        api(f"CONSUMER.INFO.{DEC}.x"),
    ),
    right(
        "List streams",
        "scheduler operator auditor admin",
        *(api(f"STREAM.{verb}") for verb in ("NAMES", "LIST")),
    ),
    right("Create consumers of the snapshots", "admin", consume(SNAPSHOTS)),
    right("List consumers", "scheduler admin", api(f"CONSUMER.LIST.{DEC}")),
    right(
        "Use the rest of the consumer API, such as pausing a consumer",
        "admin",
        api(f"CONSUMER.NAMES.{DEC}"),
        api(f"CONSUMER.PAUSE.{DEC}.x"),
    ),
    right(
        "List the connections of the member's own NATS account",
        "cluster1 cluster2 operator auditor",
        own_connections,
    ),
    right(
        "Read the storage usage and load of the NATS servers",
        "operator",
        ask("$SYS.REQ.SERVER.PING.STATSZ"),
    ),
    right(
        "Read any other monitoring data of the NATS servers",
        "",
        *(ask(f"$SYS.REQ.SERVER.PING.{what}") for what in ("JSZ", "VARZ", "SUBSZ", "ACCOUNTZ")),
        *(ask(f"$SYS.REQ.ACCOUNT.{name}.CONNZ") for name in ("LOG", "cluster1")),
    ),
)


def table() -> str:
    """Format the permissions as a Markdown table."""
    header = ["Permission", *(name.capitalize() for name in COLUMNS)]
    rows = [
        [row.what, *("yes" if one in row.holders else "no" for one in COLUMNS)] for row in RIGHTS
    ]
    lines = [header, ["---"] * len(header), *rows]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)
