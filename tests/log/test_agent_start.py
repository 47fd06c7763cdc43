"""Readers that begin at the newest summary reach the same state as readers of the whole log."""

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.events import codec, subjects
from mcs.events.decisions import (
    ClusterLost,
    CompactionCompleted,
    CompactionStarted,
    PlacementRestated,
    Policy,
    SchedulerHeartbeat,
)
from mcs.events.event import LogPosition
from mcs.events.observations import OperatorAction
from mcs.events.summaries import FederationSummary, KnownCluster
from mcs.log import agent_start
from mcs.log.agent_start import WHOLE_LOG, find_agent_start
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.log.positions import StreamPositions
from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.snapshots import MemorySnapshots
from tests.decisions.placements import ID, placed, updated, withdrawn
from tests.log_builder import World
from tests.support.aged_log import age_log
from tests.support.log_traffic import CountedLog
from tests.support.logs import WorldLog
from tests.support.members import Log, running
from tools.aging.history import LogAge

pytestmark = pytest.mark.virtual_time

CLUSTERS = (KnownCluster(name="c2", uid="u"),)


async def build_old_log(**age):
    broker = MemoryBroker(SystemClock())
    defaults = {"hours": 30, "heartbeat_s": 150, "pods_per_hour": 20, "long_running_pods": 6}
    await age_log(broker, MemorySnapshots(), age=LogAge(**defaults | age))
    return broker


async def read_live_placements(ledger):
    async with running(ledger):
        await ledger.wait_until_caught_up()
    return {id: each for id, each in ledger.ledger.placements.items() if each.live}


@pytest.mark.parametrize("create", [PlacementLedger.for_source, PlacementLedger.for_target])
async def test_the_placements_equal_those_from_the_whole_log(create):
    log = (await build_old_log()).connect()
    start = await find_agent_start(log)

    placements = await read_live_placements(create(log, "c1", start))

    assert start.pods.decisions > max(each.decided for each in placements.values())
    assert placements == await read_live_placements(create(log, "c1"))


async def test_a_short_log_is_read_from_its_beginning_without_a_search():
    broker = await build_old_log(hours=1)
    log = CountedLog(broker.connect())

    start = await find_agent_start(log)

    assert start.federation == start.pods == StreamPositions(0, 0)
    assert log.traffic.messages == 0


async def test_with_schema_20_an_agent_starts_at_the_daily_compaction():
    broker = await build_old_log(schema=20)

    start = await find_agent_start(broker.connect())

    first = broker.streams[Stream.DECISIONS].get(start.federation.decisions + 1)
    assert b"compaction.started" in first.data
    assert [cluster.name for cluster in start.clusters] == ["c1", "c2"]
    assert start.pods == start.federation


@pytest.mark.parametrize("schema", [10, 20])
@pytest.mark.parametrize("create", [PlacementLedger.for_source, PlacementLedger.for_target])
async def test_with_a_held_schema_an_older_log_costs_no_more(schema, create):
    traffic = []
    for hours in (26, 50):
        broker = await build_old_log(schema=schema, hours=hours)
        log = CountedLog(broker.connect())
        placements = await read_live_placements(create(log, "c1", await find_agent_start(log)))
        traffic.append(log.traffic)

        control = await read_live_placements(create(broker.connect(), "c1"))
        assert control
        assert placements.keys() == control.keys()

    young, old = traffic
    assert old.messages <= 1.1 * young.messages
    assert old.requests <= young.requests


async def test_with_a_held_schema_a_target_knows_the_node_of_a_pod_that_has_not_started(
    monkeypatch,
):
    """The compactions of that schema omit the node, which tells the target how to scale up."""
    monkeypatch.setattr(agent_start, "SHORT_LOG_MESSAGES", 0)
    log = Log()
    original = msgspec.structs.replace(placed(), node="node-1", requests={"cpu": 1000})
    decided = log.decide(original, target="c2", source="c1")
    started = log.decide(CompactionStarted(schema=20, clusters=CLUSTERS))
    names = ("placement", "uid", "source", "target", "namespace", "name", "delegate", "digest")
    restated = PlacementRestated(decided=decided, **{key: getattr(original, key) for key in names})
    log.decide(restated, target="c2", source="c1")
    log.decide(CompactionCompleted(started=started))
    connection = log.broker.connect()

    start = await find_agent_start(connection)
    placements = await read_live_placements(PlacementLedger.for_target(connection, "c2", start))

    assert start.pods.decisions == decided
    assert placements == await read_live_placements(PlacementLedger.for_target(connection, "c2"))


@pytest.mark.parametrize(("schema", "is_completed"), [(20, False), (6, True)])
async def test_a_compaction_that_leaves_out_pods_is_no_start_for_them(
    monkeypatch, schema, is_completed
):
    monkeypatch.setattr(agent_start, "SHORT_LOG_MESSAGES", 0)
    log = Log()
    log.decide(placed(), target="c2", source="c1")
    started = log.decide(CompactionStarted(schema=schema, clusters=CLUSTERS))
    log.decide(CompactionCompleted(started=started) if is_completed else SchedulerHeartbeat())
    log.decide(SchedulerHeartbeat())

    start = await find_agent_start(log.broker.connect())

    assert start.pods == StreamPositions(0, 0)


@pytest.mark.parametrize("copies", [1, 2])
async def test_a_foreign_summary_is_ignored_i8(copies):
    broker = await build_old_log()
    genuine = await find_agent_start(broker.connect())
    last = broker.streams[Stream.DECISIONS].last_on(subjects.GLOBAL_DECISIONS)
    summary = FederationSummary(schema=21, compaction=last.sequence)
    frame, _ = codec.decode_decision(last.subject, last.data)
    forged = msgspec.structs.replace(frame, events=(SchedulerHeartbeat(summary=summary),))

    broker.store([(last.subject, codec.encode(forged))] * copies)

    assert await find_agent_start(broker.connect()) == genuine


async def test_a_foreign_decision_is_skipped_if_it_is_the_first_that_a_reader_sees_i8():
    log = Log()
    after = log.decide(placed(), target="c2", source="c1")
    message = log.broker.streams[Stream.DECISIONS].get(after)
    frame, _ = codec.decode_decision(message.subject, message.data)
    forged = msgspec.structs.replace(
        frame, events=(withdrawn(),), previous_on_subject=LogPosition()
    )
    log.broker.store([(message.subject, codec.encode(forged))])
    log.decide(placed(), target="c2", source="c1")
    log.decide(updated("d2"), target="c2", source="c1")
    start = WHOLE_LOG._replace(pods=StreamPositions(after, 0))

    placements = await read_live_placements(
        PlacementLedger.for_target(log.broker.connect(), "c2", start)
    )

    assert placements[ID].should_delegate_run


async def test_a_compaction_does_not_undo_the_loss_of_a_cluster_in_the_same_cycle():
    log = Log()
    compaction = CompactionStarted(schema=20, clusters=CLUSTERS)
    log.decide(ClusterLost(cluster="c2"), compaction)
    status = ClusterStatus(log.broker.connect())

    await status.run(follow=False)

    assert status.lost == {"c2"}


async def test_a_summary_does_not_make_a_removed_cluster_lost_again():
    """No decision would end that status, because a cluster that rejoins starts as a new member."""
    world = World(Policy(summary_messages=1))
    world.join("c2")
    world.cycle()
    world.tick(5, times=30)
    assert any(isinstance(each, ClusterLost) for each in world.cycle())
    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c2")
    events = []
    for _ in range(3):
        world.tick(0.01, times=20)
        events += world.cycle()
    assert events[-1].summary.clusters[0].removed
    status = ClusterStatus(WorldLog(world).connection)

    await status.run(follow=False)

    assert status.lost == set()
    assert status.removed.keys() == {"c2"}
