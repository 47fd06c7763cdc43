"""An agent starts from the end of an old log, and acts as if it had read all of the log."""

import contextlib
import dataclasses

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.agent.membership import check_cluster_name, fetch_cluster_uid
from mcs.errors import BadSettings
from mcs.events import codec
from mcs.events.decisions import CompactionCompleted, Policy
from mcs.kubernetes.kinds import EVENTS, LEASES, NODES, PODS
from mcs.log import agent_start
from mcs.log.agent_start import find_agent_start
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.ports import Stream
from mcs.relay.service_connections import ServiceConnector
from mcs.settings import LeaseSettings, SchedulerSettings
from mcs.testing.event_log import MemoryBroker
from mcs.testing.snapshots import MemorySnapshots
from tests.relay.service_relays import Relays
from tests.scenarios import federation as scenario_federation
from tests.scenarios.interpreter import Interpreter
from tests.support.aged_log import age_log
from tests.support.log_traffic import CountedLog
from tests.support.members import running
from tools.aging.history import LogAge
from tools.polling import eventually

YOUNG = LogAge(hours=6, heartbeat_s=60, pods_per_hour=20)
OLD = LogAge(hours=60, heartbeat_s=60, pods_per_hour=20)
# A start reads up to one interval of summaries and one of compactions, depending on its moment.
MAX_START_MESSAGES = 2500


class OldFederation:
    """The clusters c1 and c2 with a scheduler and agents, which continue an old log."""

    def __init__(self):
        self._interpreter = Interpreter()
        self.federation = self._interpreter.federation
        self._pods = 0

    async def start(self, age):
        await self.do("cluster c1: 1 node of 4 cpu", "cluster c2: 1 node of 100 cpu")
        self.source, self.target = (each.api for each in self.federation.clusters.values())
        uids = {each.name: await fetch_cluster_uid(each) for each in (self.source, self.target)}
        await age_log(self.federation.broker, MemorySnapshots(), age=age, uids=uids)
        await self.do("all start", "wait 10s")

    async def do(self, *commands):
        for command in commands:
            await self._interpreter._do(command)

    async def restart(self, *clusters):
        await self.do(*(f"kill agent {name}" for name in clusters))
        await self.do(*(f"start agent {name}" for name in clusters), "wait 30s")

    async def run_until_compacted(self):
        """Run and delete local pods of c2 until the scheduler has compacted the log again."""
        before = self._count_compactions()
        while self._count_compactions() == before:
            names = [f"default/churn-{self._pods + number}" for number in range(40)]
            self._pods += len(names)
            await self.do(*(f"create c2 {name} only=c2" for name in names), "wait 1s")
            await self.do(*(f"delete c2 {name} grace=0s" for name in names), "wait 1s")
        await self.do("wait 3s")

    def _count_compactions(self):
        return sum(
            isinstance(event, CompactionCompleted)
            for message in self.federation.broker.streams[Stream.DECISIONS].messages
            if b"compaction.completed" in message.data
            for event in codec.decode_decision(message.subject, message.data)[0].events
        )

    def get_context(self, cluster):
        return self.federation.processes[f"agent {cluster}"].service.context


@contextlib.asynccontextmanager
async def old_federation(age=YOUNG):
    old = OldFederation()
    await old.start(age)
    try:
        yield old
    finally:
        await old.federation.close()


async def list_names(cluster):
    return [pod.metadata.name for pod in (await cluster.list(PODS)).items]


async def test_the_start_of_an_agent_costs_the_same_with_a_log_of_any_age(monkeypatch):
    connect = scenario_federation.LogConnection
    monkeypatch.setattr(scenario_federation, "LogConnection", lambda *a: CountedLog(connect(*a)))
    traffic = []
    for age in (YOUNG, OLD):
        async with old_federation(age) as old:
            await old.restart("c1")
            await old.do("create c1 default/web only=c2", "wait 5s")
            assert (
                await old.source.get(PODS, "web", namespace="default")
            ).status.phase == "Running"
            traffic.append(old.federation.processes["agent c1"].log.traffic)

    young, aged = traffic
    assert aged.requests <= young.requests + 5
    assert aged.messages < MAX_START_MESSAGES


async def measure_relay_start(age):
    relays = Relays()
    await age_log(relays.log.broker, MemorySnapshots(), age=age)
    context = relays.contexts["c1"]
    context.log = CountedLog(context.log)
    connector = ServiceConnector(context)
    async with running(connector):
        await eventually(connector._has_read_log.is_set)
    return context.log.traffic, connector._ledger


@pytest.mark.parametrize("hours", [60, 84])
async def test_a_relay_reads_only_the_end_of_the_log_and_knows_pods_from_its_beginning(hours):
    age = LogAge(hours=hours, heartbeat_s=300, pods_per_hour=20, long_running_pods=4)

    traffic, ledger = await measure_relay_start(age)

    live = {each.name for each in ledger.placements.values() if each.live}
    assert live == {"service-1", "service-3"}
    assert traffic.messages < MAX_START_MESSAGES
    assert traffic.requests < 20


async def test_refusing_the_name_of_another_cluster_reads_only_the_end_of_the_log():
    broker = MemoryBroker(SystemClock())
    await age_log(broker, MemorySnapshots(), age=OLD)
    log = CountedLog(broker.connect())

    with pytest.raises(BadSettings, match="the name c1 belongs to"):
        await check_cluster_name(log, "c1", "another-uid")
    assert log.traffic.messages < MAX_START_MESSAGES


async def test_a_restarted_agent_changes_nothing_about_running_and_waiting_pods():
    async with old_federation() as old:
        await old.do("create c1 default/web only=c2", "create c1 default/huge cpu=1000", "wait 60s")
        await old.run_until_compacted()
        before = await old.source.list(PODS)
        (placement,) = [
            each
            for each in old.get_context("c2").placements.ledger.placements.values()
            if each.name == "web"
        ]

        await old.restart("c1", "c2")
        await old.do("wait 600s")

        restated = old.get_context("c2").placements.ledger.placements[placement.id]
        assert old.get_context("c2").log_start.pods.decisions > placement.decided
        assert restated == placement
        assert (await old.source.list(PODS)).items == before.items
        assert await list_names(old.target) == ["c1-default-web"]


async def test_a_restarted_agent_knows_why_a_pod_has_been_waiting_since_before_a_compaction():
    async with old_federation() as old:
        await old.do("create c1 default/huge cpu=1000 only=c2", "wait 10s")
        await old.run_until_compacted()
        await old.do("kill agent c1")
        erased = {"status": {"conditions": None}}
        await old.source.patch(PODS, "huge", erased, namespace="default", subresource="status")

        await old.do("start agent c1", "wait 30s")

        pod = await old.source.get(PODS, "huge", namespace="default")
        assert any("c2" in each.message for each in pod.status.conditions)


async def test_agents_that_start_at_a_compaction_of_a_held_schema_know_all_pods(monkeypatch):
    settings = SchedulerSettings(hold_schema=20, policy=Policy(compact_every_s=300))
    monkeypatch.setattr(scenario_federation, "SchedulerSettings", lambda: settings)
    async with old_federation(dataclasses.replace(YOUNG, schema=20)) as old:
        await old.do("create c1 default/web only=c2", "create c1 default/huge cpu=1000", "wait 5s")
        (web,) = [
            each
            for each in old.get_context("c2").placements.ledger.placements.values()
            if each.name == "web"
        ]
        await old.do("wait 400s", "kill agent c1")
        before = await old.target.list(PODS)
        erased = {"status": {"conditions": None}}
        await old.source.patch(PODS, "huge", erased, namespace="default", subresource="status")

        await old.do("kill agent c2", "start agent c1", "start agent c2", "wait 60s")

        for name in ("c1", "c2"):
            assert old.get_context(name).log_start.pods.decisions > web.decided
        assert (await old.target.list(PODS)).items == before.items
        huge = await old.source.get(PODS, "huge", namespace="default")
        assert any("c2" in each.message for each in huge.status.conditions)
        await old.do("delete c1 default/web grace=0s", "wait 10s")
        assert await list_names(old.target) == []


async def test_a_delegate_is_deleted_if_its_proxy_was_released_long_before_the_agent_returns(
    monkeypatch,
):
    monkeypatch.setattr(agent_start, "MAX_MISSED_DECISIONS", 0)
    async with old_federation() as old:
        await old.do("create c2 default/web only=c1", "wait 5s", "kill agent c1")
        await old.do("delete c2 default/web", "wait 5s", "mcs release c2/default/web", "wait 5s")
        assert await list_names(old.target) == []
        await old.run_until_compacted()
        assert await list_names(old.source) == ["c2-default-web"]

        await old.do("start agent c1", "wait 40s")

        assert await list_names(old.source) == []


async def test_the_last_heartbeat_of_a_cluster_that_has_long_been_silent_is_still_known():
    async with old_federation() as old:
        await old.do("stop agent c2", "wait 3600s")
        log = old.federation.broker.connect()
        whole, short = TargetHeartbeats(log), TargetHeartbeats(log, await find_agent_start(log))
        async with running(whole, short):
            await eventually(lambda: whole.caught_up.is_set() and short.caught_up.is_set())

        assert short.get_heartbeat("c2").allocatable["cpu"] == 100_000
        assert short.get_current_targets({}) == whole.get_current_targets({})
        assert short.format_last_seen("c2") == whole.format_last_seen("c2")


async def test_a_compaction_during_a_takeover_hides_no_event_from_users():
    async with old_federation() as old:
        await old.do("kill scheduler-1", "create c1 default/web only=c2", "wait 1s")
        await old.do("kill agent c1", "start scheduler-1", "wait 10s")
        await old.run_until_compacted()

        await old.do("start agent c1", "wait 30s")

        assert "Placed" in [event.reason for event in (await old.source.list(EVENTS)).items]


async def test_a_removed_cluster_loses_its_virtual_node_if_the_source_missed_the_removal():
    async with old_federation() as old:
        await old.do("kill agent c1", "kill agent c2", "wait 60s", "mcs cluster remove c2")
        await old.do("wait 3600s")
        lease = LeaseSettings()
        await old.source.delete(LEASES, lease.name, namespace=lease.namespace)

        await old.do("start agent c1", "wait 60s")

        assert "mcs-c2" not in [node.metadata.name for node in (await old.source.list(NODES)).items]
