"""Starts and questions about the present read no more from an old log than from a young one."""

import asyncio
import contextlib
import copy
import time
from functools import partial
from unittest.mock import AsyncMock

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.app import log_source
from mcs.install.checks.collectors.log import collect_event_log_health_data
from mcs.log.positions import StreamPositions
from mcs.names import PodKey
from mcs.query.errors import NotInLog
from mcs.query.history import History
from mcs.query.listings.pods import PodFilter
from mcs.query.pods.references import PodOrWorkload
from mcs.query.reader import StateReader
from mcs.query.scoped.client import ScopedQueryClient
from mcs.query.scoped.server import QueryServer
from mcs.runtime.control.queries import forward_query
from mcs.scheduler.name_indexer import update_name_index
from mcs.scheduler.rehearsal import rehearse_policy
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.snapshots import MemorySnapshots
from mcs.testing.virtual_time import EPOCH_S
from tests.planning.ask.manifests import job
from tests.support.aged_log import age_log
from tests.support.clocks import LeapingClock
from tests.support.command_line import default_address, run  # noqa: F401 (fixtures)
from tests.support.log_traffic import CountedLog
from tools.aging.history import LogAge
from tools.polling import eventually

YOUNG, OLD, TRIMMED = 1, 60, 80
MANIFEST = "{kind: Pod, apiVersion: v1, metadata: {name: p}, spec: {containers: [{name: c}]}}"


class FixedClock(LeapingClock):
    def now(self):
        return EPOCH_S


@pytest.fixture(scope="module")
def aged_logs():
    """Return the streams and the snapshots of a log for each age in hours."""
    logs = {}
    for hours in YOUNG, OLD, TRIMMED:
        broker, snapshots = MemoryBroker(FixedClock()), MemorySnapshots()
        age = LogAge(hours=hours, heartbeat_s=60, pods_per_hour=12, long_running_pods=2)
        asyncio.run(age_log(broker, snapshots, age=age))
        logs[hours] = broker.streams, snapshots.bucket
    return logs


@pytest.fixture
def connect(aged_logs, monkeypatch):
    """Return a function that connects to a private copy of a log, at the time when it ends."""
    monkeypatch.setattr(time, "time", lambda: EPOCH_S)

    def connect(hours):
        streams, bucket = aged_logs[hours]
        broker = MemoryBroker(SystemClock())
        for name, stream in streams.items():
            broker.streams[name] = copy.copy(stream)
            broker.streams[name].messages = list(stream.messages)
        log = CountedLog(broker.connect())
        log.snapshots = MemorySnapshots(dict(bucket))
        return log

    return connect


def check_traffic(traffic):
    """Compare the traffic by age, allowing for longer numbers and for other steps in a search."""
    young = traffic[YOUNG]
    assert young.messages
    for old in traffic[OLD], traffic[TRIMMED]:
        assert old.requests <= young.requests + 3, traffic
        assert old.messages <= young.messages + 3, traffic
        assert old.bytes <= 1.2 * young.bytes, traffic


@pytest.mark.parametrize(
    "command",
    [
        "status",
        "status -o wide",
        "status --at 2m",
        "status --since 10m",
        "get pods -A",
        "get pods -A --at 2m",
        "get pods -A --since 10m",
        "get pods -A --node c1/n0",
        "get nodes",
        "get clusters",
        "get claims -A",
        "ask -f {manifest} --cluster c1",
        "usage --since 10m",
        "version",
        "cluster cordon c1",
        "release default/service-1",
    ],
)
def test_a_command_reads_no_more_from_an_old_log(run, connect, monkeypatch, tmp_path, command):  # noqa: F811
    (tmp_path / "pod.yaml").write_text(MANIFEST)
    arguments = command.format(manifest=tmp_path / "pod.yaml").split()
    monkeypatch.setattr(log_source, "check_nats_permissions", AsyncMock())
    traffic = {}
    for hours in YOUNG, OLD, TRIMMED:
        log = connect(hours)
        # A command can connect twice, and closing the first connection must not break the second.
        log.close = AsyncMock()
        monkeypatch.setattr(log_source, "connect", AsyncMock(return_value=log))

        code, _, errors = run(*arguments, "--nats", "nats://127.0.0.1:1")

        assert code == 0, errors
        traffic[hours] = log.traffic
    check_traffic(traffic)


def open_history(log):
    return History(StateReader(log=log, snapshots=log.snapshots, clock=SystemClock()), InlineFork())


@contextlib.asynccontextmanager
async def run_in_background(coroutine):
    task = asyncio.create_task(coroutine)
    try:
        yield
        assert not task.done()
    finally:
        task.cancel()
        await asyncio.wait([task])


@contextlib.asynccontextmanager
async def serve_queries(log):
    """Run a query server, and yield a client in cluster c1."""
    requests = log.broker.connect()
    async with run_in_background(QueryServer(open_history(log), requests, InlineFork()).run()):
        await eventually(lambda: requests.answering)
        yield ScopedQueryClient(partial(forward_query, log.broker.connect(), "c1"))


async def start_query_server(log):
    async with serve_queries(log) as client:
        assert (await client.pods(PodFilter(namespace="default"))).pods
        assert (await client.pods(PodFilter(namespace="default"), "2m")).pods
        assert (await client.why(PodOrWorkload(namespace="default", name="service-1"))).pod
        await client.ask([job()], namespace="default")
        await asyncio.sleep(30)


async def start_web_ui(log):
    cached = open_history(log).cached()
    async with run_in_background(cached.follow()):
        await cached.current_state()
        await cached.timeline()
        await cached.timeline(("10m", ""))
        await cached.web_view("2m")
        await cached.explain("default/service-1", with_evidence=True)
        await cached.list_other_pods("c1", "n0", "")
        assert (await cached.usage("10m", "")).rows
        await asyncio.sleep(30)


async def start_scheduler(log):
    scheduler = Scheduler(
        log, log, SystemClock(), SchedulerSettings(), draw_id=lambda: "s", snapshots=log.snapshots
    )
    async with run_in_background(scheduler.run()):
        await eventually(lambda: scheduler.active)


async def start_rehearsal(log):
    async with run_in_background(rehearse_policy(log, log.snapshots, SystemClock(), "spread")):
        await asyncio.sleep(30)


async def check_installation(log):
    assert not (await collect_event_log_health_data(open_history(log), EPOCH_S)).error


async def watch(log):
    history = open_history(log)
    await history.catch_up(await history.at())


@pytest.mark.parametrize(
    "read",
    [start_query_server, start_web_ui, start_scheduler, start_rehearsal, check_installation, watch],
)
async def test_a_process_reads_no_more_from_an_old_log(connect, read):
    traffic = {}
    for hours in YOUNG, OLD, TRIMMED:
        log = connect(hours)
        await read(log)
        traffic[hours] = log.traffic
    check_traffic(traffic)


def refer_to(name, kind=""):
    return PodOrWorkload(namespace="default", name=name, kind=kind)


@pytest.mark.parametrize("hours", [OLD, TRIMMED])
async def test_the_query_server_searches_the_log_only_once_for_mistyped_names(connect, hours):
    log = connect(hours)
    async with serve_queries(log) as client:
        with pytest.raises(NotInLog):
            await client.why(refer_to("servise-1"))
        before = log.traffic.messages
        for name in "servise-1", "servise-2":
            with pytest.raises(NotInLog):
                await client.why(refer_to(name))

    assert log.traffic.messages - before <= 2


async def add_name_index(log):
    await update_name_index(log.broker.connect(), log.snapshots.name_index, LeapingClock())


async def mistype_on_query_server(log):
    async with serve_queries(log) as client:
        # The last pod exists, but a tenant must not notice that from the cost of a query.
        elsewhere = PodOrWorkload(namespace="other", name="job-3")
        for reference in refer_to("servise-1"), refer_to("trian", "job"), elsewhere:
            with pytest.raises(NotInLog, match="no elected pod"):
                await client.why(reference)


async def mistype_in_web_ui(log):
    cached = open_history(log).cached()
    async with run_in_background(cached.follow()):
        with pytest.raises(NotInLog, match="similar pod names: default/service-1"):
            await cached.explain("default/servise-1")


@pytest.mark.parametrize("mistype", [mistype_on_query_server, mistype_in_web_ui])
async def test_a_server_reads_no_more_from_an_old_log_for_a_mistyped_name(connect, mistype):
    traffic = {}
    for hours in YOUNG, OLD, TRIMMED:
        log = connect(hours)
        await add_name_index(log)
        await mistype(log)
        traffic[hours] = log.traffic
    check_traffic(traffic)


async def test_the_name_index_hides_no_deleted_pod_from_the_servers(connect):
    log = connect(OLD)
    await add_name_index(log)
    cached = open_history(log).cached()
    async with serve_queries(log) as client, run_in_background(cached.follow()):
        assert (await client.why(refer_to("job-701"))).pod.cluster
        assert await cached.explain("default/job-701", cluster="c1")


async def test_the_web_ui_does_not_rule_out_a_pod_whose_reports_were_trimmed(connect):
    log = connect(TRIMMED)
    await add_name_index(log)
    is_absent = open_history(log).cached()._is_absent_before
    ends = await StreamPositions.from_log(log)

    assert not await is_absent(PodKey("default", "service-1"), "", ends)
    assert await is_absent(PodKey("default", "servise-1"), "", ends)


async def test_the_query_server_reads_back_only_to_a_deleted_pod(connect):
    log = connect(OLD)
    total = sum(len(stream.messages) for stream in log.broker.streams.values())
    async with serve_queries(log) as client:
        assert (await client.why(refer_to("job-701"))).pod.cluster
        assert log.traffic.messages < total / 4

        assert (await client.why(refer_to("job-3"))).pod.cluster


async def test_the_web_ui_reads_back_only_to_a_deleted_pod_or_an_earlier_decision(connect):
    log = connect(OLD)
    total = sum(len(stream.messages) for stream in log.broker.streams.values())
    cached = open_history(log).cached()
    async with run_in_background(cached.follow()):
        assert await cached.next_decision("c1", "30m", backward=True)
        (pod,) = await cached.explain("default/job-701")
        assert pod.explanation.last_decision
        assert log.traffic.messages < total / 3

        (pod,) = await cached.explain("default/job-3")
        assert pod.explanation.last_decision


async def test_a_distant_query_server_says_that_it_still_searches_for_a_deleted_pod(connect):
    near = connect(OLD)
    log = CountedLog(near, round_trip_s=0.3)
    async with serve_queries(log) as client:
        with pytest.raises(
            NotInLog, match=r"(?s)no elected pod.*repeat the command.*still reading"
        ):
            await client.why(refer_to("job-3"))

        async def is_found():
            with contextlib.suppress(NotInLog):
                return (await client.why(refer_to("job-3"))).pod.cluster

        await eventually(is_found, timeout_s=60)
