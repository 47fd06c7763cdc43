"""Measures how many bytes real agents and a real scheduler add to the log, for `bench.sizing`.

Two clusters run real kubelets, because a kubelet reports more and larger changes of a pod's status
than KWOK. Each pod belongs to a Job of its own, runs to completion and is deleted. About one Job
starts per second, so that few events share a message. Pods that arrive in bursts take less space.

Sizes are those that NATS counts against its storage limit, which are uncompressed. To measure the
space on disk, the recorded messages are appended many times to new servers.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

from bench.kubernetes_client import AdminClient, PodKind, run_concurrently
from bench.report import Report, print_progress
from bench.sizing_pods import (
    JOBS,
    PODS,
    build_job,
    build_minimal_template,
    build_typical_template,
    create_dependencies,
    list_objects,
)
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.decisions.upkeep.compaction import EVENTS_PER_RESTATEMENT
from mcs.errors import McsError
from mcs.events import codec, subjects
from mcs.events.decisions import (
    CompactionCompleted,
    CompactionStarted,
    PlacementRestated,
    SchedulerHeartbeat,
)
from mcs.events.observations import ClusterHeartbeat, Ticked
from mcs.log.ranges import read_message_range
from mcs.ports import StoredMessage, Stream
from tools.cluster.api import Object
from tools.cluster.commands import BARE
from tools.cluster.kubelet import NodeOptions, install
from tools.federation import Federation
from tools.polling import eventually
from tools.servers.nats import NatsServer
from tools.servers.nats_cluster import NatsCluster

_DAY_S = 86_400
_KINDS: dict[PodKind, str] = {"plain": "other", "at home": "local", "elsewhere": "remote"}
_TEMPLATES = {"minimal": build_minimal_template, "typical": build_typical_template}
_JOB_INTERVAL_S = 1.0
_SETTLE_S = 3.0
# The scheduler appends less often after a minute without activity.
_UNTIL_IDLE_S = 70.0
_TIMEOUT_S = 600.0
_RANDOM_TEXT = re.compile(rb"[0-9a-f]{8,}")


class LogMeter:
    """A reader that divides the growth of the log by its cause.

    Attributes:
        messages: All messages that were read so far.
    """

    def __init__(self, log: JetStream) -> None:
        self.messages: list[StoredMessage] = []
        self._log = log
        self._positions: dict[Stream, int] = {}
        self._used = dict.fromkeys(Stream, 0)

    async def read_growth(self) -> Counter[str]:
        """Return the bytes that were added since the last call, by cause."""
        growth: Counter[str] = Counter()
        for stream in Stream:
            last, used = await self._read_end(stream)
            position = self._positions.get(stream, (await self._log.info(stream)).first - 1)
            new = read_message_range(self._log, stream, after=position, upto=last)
            messages = [stored async for stored in new]
            # NATS also stores the subject, headers and a checksum of each message.
            overhead = used - self._used[stream] - sum(len(stored.data) for stored in messages)
            for stored in messages:
                growth[_find_cause(stream, stored)] += len(stored.data) + overhead // len(messages)
            self.messages += messages
            self._positions[stream] = last
            self._used[stream] = used
        return growth

    async def _read_end(self, stream: Stream) -> tuple[int, int]:
        """Return the last sequence and the size of a stream, both at the same moment."""
        while True:
            last = (await self._log.info(stream)).last
            used = await self._log.used(stream)
            if (await self._log.info(stream)).last == last:
                return last, used


def _find_cause(stream: Stream, stored: StoredMessage) -> str:
    decode = codec.decode_decision if stream is Stream.DECISIONS else codec.decode_observation
    types = {type(event) for event in decode(stored.subject, stored.data)[0].events}
    if types <= {Ticked, SchedulerHeartbeat}:
        return "scheduler"
    if types == {ClusterHeartbeat}:
        return "clusters"
    # The cost of compactions depends on the size of the federation, and is reported separately.
    if types & {CompactionStarted, PlacementRestated, CompactionCompleted}:
        return "compactions"
    return "pods"


async def measure_log(report: Report, *, short: bool) -> None:
    """Report the log's growth for each pod and for each day, and the log's size on disk."""
    install()
    async with AsyncExitStack() as stack:
        federation = Federation("c1", "c2", options=BARE, node=NodeOptions())
        await stack.enter_async_context(federation)
        log = await federation.connect()
        stack.push_async_callback(log.close)
        clients = [
            await stack.enter_async_context(AdminClient(plane))
            for plane in federation.planes.values()
        ]
        await create_dependencies(clients[0])
        # The first pods pull the image, which later pods do not.
        for kind in _KINDS:
            await _run_jobs(clients, build_typical_template(kind), 1)
        meter = LogMeter(log)
        await meter.read_growth()
        events = await _measure_pods(report, meter, clients, 4 if short else 10)
        if not short:
            await _measure_idle_scheduler(report, meter)
        restated_kb = await _measure_compaction(federation, log, clients[0]) / 1000
        report.add("log: running typical pod, per compaction", restated_kb, "kB")
        for name, count in events.items():
            share_kb = restated_kb * count / EVENTS_PER_RESTATEMENT
            report.add(f"log: extra compactions for a {name} pod, at most", share_kb, "kB")
    for servers in (1, 3):
        ratio = await _measure_disk(meter.messages, servers, (30 if short else 120) * 10**6)
        report.add(f"disk of each server with {servers}, as a share of the log", 100 * ratio, "%")


async def _measure_pods(
    report: Report, meter: LogMeter, clients: Sequence[AdminClient], count: int
) -> dict[str, float]:
    """Report the size of each kind of pod, and return its events that count toward a compaction."""
    events = {}
    total: Counter[str] = Counter()
    began_s = time.monotonic()
    for size, build_template in _TEMPLATES.items():
        for kind, name in _KINDS.items():
            await _run_jobs(clients, build_template(kind), count)
            known = len(meter.messages)
            growth = await meter.read_growth()
            if kind == "elsewhere":
                events[f"{size} {name}"] = _count_pod_events(meter.messages[known:]) / count
            report.add(f"log: {size} {name} pod", growth["pods"] / count / 1000, "kB")
            total += growth
    days = (time.monotonic() - began_s) / _DAY_S
    report.add("log: cluster, per day", total["clusters"] / len(clients) / days / 10**6, "MB")
    report.add("log: busy scheduler, per day", total["scheduler"] / days / 10**6, "MB")
    return events


def _count_pod_events(messages: Sequence[StoredMessage]) -> int:
    """Count the decisions about pods and the reports about delegates."""
    count = 0
    for stored in messages:
        if not subjects.matches(subjects.DECISIONS, stored.subject):
            frame, _ = codec.decode_observation(stored.subject, stored.data)
            if subjects.delegate_source(frame.channel) is not None:
                count += len(frame.events)
        elif _find_cause(Stream.DECISIONS, stored) == "pods":
            count += len(codec.decode_decision(stored.subject, stored.data)[0].events)
    return count


async def _measure_compaction(federation: Federation, log: JetStream, source: AdminClient) -> float:
    """Return the bytes that a compaction writes for each running pod."""
    count = 8
    template = build_typical_template("elsewhere")
    for container in template["spec"]["containers"]:
        container["command"] = ["sleep", "3600"]
    await source.ask("POST", JOBS, build_job("long-running", template, count))

    async def are_pods_running() -> bool:
        phases = [pod["status"]["phase"] for pod in await list_objects(source, PODS)]
        return phases.count("Running") == count

    await eventually(are_pods_running, timeout_s=_TIMEOUT_S, interval_s=1)
    await federation.mcs("erase", "--confirm")
    await asyncio.sleep(_SETTLE_S)
    return (await LogMeter(log).read_growth())["compactions"] / count


async def _measure_idle_scheduler(report: Report, meter: LogMeter) -> None:
    await asyncio.sleep(_UNTIL_IDLE_S)
    await meter.read_growth()
    seconds = 30
    await asyncio.sleep(seconds)
    size = (await meter.read_growth())["scheduler"]
    report.add("log: idle scheduler, per day", size * _DAY_S / seconds / 10**6, "MB")


async def _run_jobs(clients: Sequence[AdminClient], template: Object, count: int) -> None:
    """Run Jobs in the first cluster until they are complete, and delete them with their pods."""
    source = clients[0]
    names = [f"train-recommendations-{number}" for number in range(count)]

    async def are_jobs_complete() -> bool:
        return all(job["status"].get("completionTime") for job in await list_objects(source, JOBS))

    async def are_pods_deleted() -> bool:
        return not any([await list_objects(client, PODS) for client in clients])

    for name in names:
        await source.ask("POST", JOBS, build_job(name, template))
        await asyncio.sleep(_JOB_INTERVAL_S)
    await eventually(are_jobs_complete, timeout_s=_TIMEOUT_S, interval_s=1)
    # A kubelet reports a pod once more after it has stopped the pod's sandbox.
    await asyncio.sleep(_SETTLE_S)
    for name in names:
        await source.ask("DELETE", f"{JOBS}/{name}", {"propagationPolicy": "Background"})
        await asyncio.sleep(_JOB_INTERVAL_S / 4)
    await eventually(are_pods_deleted, timeout_s=_TIMEOUT_S, interval_s=1)
    await asyncio.sleep(_SETTLE_S)


async def _measure_disk(messages: Sequence[StoredMessage], servers: int, size: int) -> float:
    """Fill new NATS servers with copies of messages, and return a disk's usage per byte of log."""
    print_progress(f"appending {size / 10**6:.0f} MB to {servers} NATS servers")
    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        nats = NatsServer(folder) if servers == 1 else NatsCluster(folder, size=servers)
        await stack.enter_async_context(nats)
        log = await connect(nats.url)
        stack.push_async_callback(log.close)
        await eventually(partial(_try_creating_streams, log, servers), timeout_s=_TIMEOUT_S)
        used = 0
        while used < size:
            await run_concurrently(
                partial(log.append, [(stored.subject, _vary(stored.data, used))])
                for stored in messages
            )
            used = sum([await log.used(stream) for stream in Stream])
        await asyncio.sleep(_SETTLE_S)
        return _sum_message_files(folder) / servers / used


def _sum_message_files(folder: Path) -> int:
    # The folders `_js_` hold the Raft logs, whose size does not grow with the streams.
    files = (path for path in folder.rglob("*.blk") if "_js_" not in path.parts)
    return sum(path.stat().st_size for path in files)


async def _try_creating_streams(log: JetStream, replicas: int) -> bool:
    try:
        await create_or_validate_streams(log, replicas=replicas)
    except McsError:
        # The servers reject the request until they have elected a leader.
        return False
    return True


def _vary(data: bytes, salt: int) -> bytes:
    """Replace UIDs and digests, so that copies do not compress better than new messages would."""

    def replace(match: re.Match[bytes]) -> bytes:
        text = hashlib.shake_128(b"%d%s" % (salt, match[0])).hexdigest(len(match[0]))
        return text[: len(match[0])].encode()

    return _RANDOM_TEXT.sub(replace, data)
