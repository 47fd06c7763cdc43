"""Nothing that one member may write can stop, block or mislead another member (I8).

The cluster `c3` is hostile. It writes only on its own subjects, as its permissions allow.
"""

import asyncio

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.events import codec, subjects
from mcs.events.decisions import PodPlaced
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    ClusterHeartbeat,
    DelegateGone,
    DelegateRejected,
    DelegateReported,
    End,
    KubernetesEvent,
    Phase,
)
from mcs.log.placement_ledger import PlacementLedger
from mcs.projections.placement import DECIDED
from mcs.runtime.control.resyncs import serve_resync_requests
from mcs.testing.event_log import MemoryBroker
from tests.decisions.placements import ID, observed, placed
from tests.log_builder import World, delegate, node, proxy
from tests.support.members import Log, running
from tests.support.schedulers import Agents, of, scheduler
from tests.support.schedulers import running as schedulers
from tools.polling import eventually

pytestmark = pytest.mark.virtual_time

NAMED = {"namespace": "default", "name": "pod-u1"}
LIES = {
    "it ended": delegate("u1.1", node="n1", phase=Phase.SUCCEEDED),
    "it runs elsewhere": delegate("u1.1", node="n1", phase=Phase.RUNNING),
    "it was rejected": DelegateRejected(placement="u1.1", reason="Forbidden", **NAMED),
    "it is gone": DelegateGone(placement="u1.1", end=End.FAILED, **NAMED),
    "it was never created": DelegateGone(placement="u1.1", end=End.NEVER_CREATED, **NAMED),
}


def federation():
    world = World()
    world.join("c1", proxies=[proxy("u1")])
    world.join("c2", node())
    world.join("c3")
    return world


@pytest.mark.parametrize("lie", LIES.values(), ids=LIES)
def test_a_cluster_can_report_only_on_its_own_placements_i8(lie):
    world = federation()
    placement = world.cycle()[0]
    assert isinstance(placement, PodPlaced)
    used = world.state.inventory.get_used("c2", "n1")

    world.delegates("c3", "c1", lie)

    assert world.state.ledger.placements["u1.1"].stage is DECIDED
    assert world.state.inventory.get_used("c2", "n1") == used
    assert world.state.skipped["delegate of another cluster, or on another channel"].subject == (
        "mcs.obs.c3.delegate.c1"
    )


@pytest.mark.parametrize("lie", LIES.values(), ids=LIES)
def test_delegate_reports_for_a_placement_that_does_not_exist_yet_are_ignored_i8(lie):
    world = federation()
    world.delegates("c3", "c1", lie)

    (event,) = world.cycle()

    assert isinstance(event, PodPlaced)
    assert (event.placement, event.target) == ("u1.1", "c2")
    assert world.state.ledger.placements["u1.1"].stage is DECIDED
    assert world.state.skipped["delegate without a placement"].subject == "mcs.obs.c3.delegate.c1"
    world.replay()


def test_delegates_without_a_placement_use_capacity_in_the_cluster_that_reports_them():
    """A released proxy is removed from the state, but its delegate may keep running."""
    world = federation()
    world.delegates("c2", "c1", delegate("old.1", node="n1", requests={"cpu": 900}))

    world.delegates("c3", "c1", delegate("old.1", node="n1"))
    world.delegates("c3", "c1", DelegateGone(placement="old.1", **NAMED))

    assert world.state.inventory.get_used("c2", "n1") == {"cpu": 900, "pods": 1}
    world.delegates("c2", "c1", DelegateGone(placement="old.1", **NAMED))
    assert world.state.inventory.get_used("c2", "n1") == {}


async def test_a_heartbeat_that_refers_to_a_future_decision_does_not_stop_the_scheduler_i8():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    first, _ = scheduler(broker)
    second, _ = scheduler(broker, "s2")
    lie = ClusterHeartbeat(nodes=7, decision=LogPosition(sequence=1_000_000_000, digest="x"))
    async with schedulers(first) as (task,):
        await eventually(lambda: first.active)
        agents.join("c3")
        agents.observe("c3", subjects.CLUSTER, lie)
        agents.join("c1", node(), proxies=[proxy("u1")])
        await eventually(lambda: of(broker, PodPlaced) or task.done())
        assert not task.done()
        skipped = first.state.skipped
        assert skipped["heartbeat that names a decision which is not in the log"].subject == (
            "mcs.obs.c3.cluster"
        )
    # A scheduler that starts later must survive the heartbeat, too.
    async with schedulers(second) as (task,):
        await eventually(lambda: second.active or task.done())
        agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(of(broker, PodPlaced)) == 2 or task.done())
        assert not task.done()


async def test_a_source_accepts_delegate_reports_only_from_the_placements_target_i8():
    log = Log()
    log.decide(placed(), target="c2", source="c1")
    channel = subjects.delegate_channel("c1")
    log.observe("c3", channel, observed(phase=Phase.SUCCEEDED))
    log.observe("c3", channel, DelegateGone(placement=ID, end=End.SUCCEEDED, **NAMED))
    heard = []
    followed = PlacementLedger.for_source(log.broker.connect(), "c1")
    followed.subscribe(lambda stored, event, _: heard.append((stored.subject, event)))
    async with running(followed):
        await followed.wait_until_caught_up()
        assert followed.ledger.placements[ID].stage is DECIDED

        log.observe("c2", channel, observed(phase=Phase.RUNNING))
        await eventually(lambda: followed.ledger.placements[ID].phase is Phase.RUNNING)

    assert [subject for subject, _ in heard] == ["mcs.dec.c2.c1", "mcs.obs.c2.delegate.c1"]


async def test_of_reports_that_precede_a_placement_a_source_accepts_only_those_of_its_target_i8():
    log = Log()
    channel = subjects.delegate_channel("c1")
    followed = PlacementLedger.for_source(log.broker.connect(), "c1")
    async with running(followed):
        await followed.wait_until_caught_up()
        log.observe("c3", channel, observed(phase=Phase.SUCCEEDED))
        log.observe("c2", channel, observed(phase=Phase.RUNNING))
        last = log.observe("c3", channel, DelegateGone(placement=ID, **NAMED))
        await followed.observations.wait_for_sequence(last)
        assert followed.ledger.placements == {}

        log.decide(placed(), target="c2", source="c1")
        await eventually(lambda: followed.ledger.placements)
        assert followed.ledger.placements[ID].phase is Phase.RUNNING


def test_a_cluster_cannot_impersonate_another_by_joining_again_i9():
    """A cluster may write only on its own subjects, and each frame must carry its name."""
    world = federation()
    for number in range(300):
        world.join("c3", id=f"join {number}")
        frame = ObservationFrame(
            cluster=f"x{number}", channel="cluster", events=(ClusterHeartbeat(),)
        )
        world.store("mcs.obs.c3.cluster", codec.encode(frame))

    assert sorted(world.state.membership.members) == ["c1", "c2", "c3"]
    assert any(isinstance(event, PodPlaced) for event in world.cycle())


def test_kubernetes_events_reported_for_another_clusters_placement_are_ignored():
    world = federation()
    world.cycle()
    before = world.state.ledger.digest()

    reported = DelegateReported(placement="u1.1", events=(KubernetesEvent(reason="Killed"),))
    world.delegates("c3", "c1", reported)

    assert world.state.ledger.digest() == before


async def test_only_schedulers_can_request_a_full_resync():
    log, asked = Log(), []
    connection = log.broker.connect()

    def ask(channel):
        asked.append(channel)
        return True

    answering = asyncio.create_task(serve_resync_requests(connection, "c1", ask))
    await eventually(lambda: connection.answering)

    assert await connection.ask("mcs.ctl.c1.c3.resync", b"proxy") == b"later"
    assert await connection.ask("mcs.ctl.c1._scheduler.resync", b"capacity") == b"accepted"
    assert asked == ["capacity"]
    answering.cancel()
