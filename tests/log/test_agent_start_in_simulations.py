"""At any point of a simulated log, summaries say the same as the events that they replace."""

import itertools

import pytest

from mcs.log import agent_start, cluster_status
from mcs.log.agent_start import WHOLE_LOG, find_agent_start
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock, run_virtually
from simulator.campaign import suppress_logging
from simulator.plan import RemoveCluster
from simulator.plan_generator import SUMMARIES_OFFSET, generate_plan
from simulator.runner import run
from tests.support.members import running

POINTS_PER_LOG = 12
LOST_AFTER_S = 7


def removes_a_lost_cluster(plan):
    removals = (each for each in plan.workload if isinstance(each, RemoveCluster))
    return any(each.silent_s > LOST_AFTER_S for each in removals)


def list_plans(count, schema):
    plans = filter(removes_a_lost_cluster, map(generate_plan, itertools.count(SUMMARIES_OFFSET)))
    return [
        plan.replace(faults=(), trims=False, lost_after_s=LOST_AFTER_S, schema=schema)
        for plan in itertools.islice(plans, count)
    ]


async def read_view(log, start, clusters):
    """Return what the agents of some clusters know after they have read the log from `start`."""
    status, targets = ClusterStatus(log, start), TargetHeartbeats(log, start)
    await status.run(follow=False)
    async with running(targets):
        await targets.caught_up.wait()
    view = {
        "lost": status.lost,
        "policy": (status.schema, status.grow_after_s, status.fair_sharing),
        "targets": targets.get_current_targets(status.removed),
    }
    for name in clusters:
        for create in PlacementLedger.for_source, PlacementLedger.for_target:
            placements = create(log, name, start)
            async with running(placements):
                await placements.wait_until_caught_up()
            view[name, create.__name__] = {
                id: (each.stage, each.should_delegate_run, each.digest)
                for id, each in placements.ledger.placements.items()
                if each.live
            }
        view[name, "bookings"] = {
            id: (each.node, each.requests)
            for id, each in placements.ledger.placements.items()
            if each.holds_capacity and not each.started
        }
    return view


async def compare_views(messages, clusters):
    broker = MemoryBroker(VirtualClock())
    for each in messages:
        broker.streams[Stream.of(each.subject)].add(each.subject, each.data, each.time_ns)
    log = broker.connect()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cluster_status, "get_summary", lambda _: None)
        control = await read_view(log, WHOLE_LOG, clusters)
    assert await read_view(log, WHOLE_LOG, clusters) == control
    start = await find_agent_start(log)
    assert await read_view(log, start, clusters) == control
    return start


@pytest.mark.parametrize("schema", [0, 20], ids=["newest schema", "held schema"])
@pytest.mark.parametrize("count", [3, pytest.param(60, marks=pytest.mark.soak)])
def test_agents_know_the_same_with_and_without_summaries(count, schema, monkeypatch):
    monkeypatch.setattr(agent_start, "SHORT_LOG_MESSAGES", 0)
    for plan in list_plans(count, schema):
        with suppress_logging():
            messages = run(plan, keep_trace=True).log
        clusters = [each.name for each in plan.clusters]
        times_ns = sorted(each.time_ns for each in messages)
        step = len(times_ns) // POINTS_PER_LOG
        for until_ns in times_ns[step::step]:
            earlier = [each for each in messages if each.time_ns <= until_ns]
            start = run_virtually(compare_views(earlier, clusters))
        assert start.federation.decisions > 0
        assert start.pods.decisions > 0
