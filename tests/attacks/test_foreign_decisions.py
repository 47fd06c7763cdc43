"""A forged message in DECISIONS has no effect and stops no member (decision 0031)."""

import asyncio

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import LogLost
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterRemoved
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame, digest
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.ports import Stream
from mcs.query.audit.findings import LogDifferenceKind
from mcs.query.audit.verify import verify_streams
from mcs.testing.event_log import MemoryBroker
from tests.decisions.placements import ID, placed
from tests.log_builder import node, proxy
from tests.support.members import Log, running
from tests.support.schedulers import Agents, scheduler
from tests.support.schedulers import running as schedulers
from tools.polling import eventually

pytestmark = pytest.mark.virtual_time

FRAME = DecisionFrame(
    term=1,
    cycle=99,
    based_on=1,
    previous="",
    observations_digest="",
    state_digest="",
    events=(ClusterRemoved(cluster="c1"),),
)
FOREIGN = {
    "not JSON": b"{",
    "deep": b"[" * 100_000,
    "well formed": codec.encode(FRAME),
    "of another chain": codec.encode(msgspec.structs.replace(FRAME, previous="x" * 32)),
    "of no observations": codec.encode(msgspec.structs.replace(FRAME, based_on=10**9)),
    "huge": codec.encode(FRAME).replace(b'"cycle":99', b'"cycle":' + b"9" * 400),
}


@pytest.mark.parametrize("data", FOREIGN.values(), ids=FOREIGN)
async def test_a_forged_decision_in_the_log_stops_neither_schedulers_nor_agents_i8(data):
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    first, _ = scheduler(broker)
    agent = ClusterStatus(broker.connect())
    async with schedulers(first, agent) as tasks:
        await eventually(lambda: first.active)
        agents.join("c1", node(), proxies=[proxy("u1")])
        await eventually(lambda: first.state.ledger.placements)
        sequence = broker.store([(subjects.GLOBAL_DECISIONS, data)])
        agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(first.state.ledger.placements) == 2 or tasks[0].done())
        await eventually(
            lambda: agent.last_decision_position.sequence > sequence + 1 or tasks[1].done()
        )
        assert [task.exception() for task in tasks if task.done()] == []
        assert agent.removed == {}
        assert first.state.skipped["foreign decision"].sequence == sequence
    second, _ = scheduler(broker, "s2")
    async with schedulers(second) as (task,):
        await eventually(lambda: second.active or task.done())
        assert sorted(second.state.ledger.placements) == ["u1.1", "u2.1"]

    found = await verify_streams(broker.connect(), now_s=0)
    assert [(each.flaw, each.sequence) for each in found.differences] == [
        (LogDifferenceKind.FOREIGN, sequence)
    ]


async def test_a_scheduler_can_become_active_even_if_the_last_decision_in_the_log_is_forged():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    agents.join("c1", node(), proxies=[proxy("u1")])
    broker.store([(subjects.GLOBAL_DECISIONS, FOREIGN["of another chain"])])
    subject, _ = scheduler(broker)
    async with schedulers(subject) as (task,):
        await eventually(lambda: subject.state.ledger.placements or task.done())
        assert not task.done()


async def test_a_scheduler_reports_data_loss_if_a_stored_decision_was_modified_i6():
    """If the chain continues from the frame, an earlier message was lost or changed."""
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    first, _ = scheduler(broker)
    async with schedulers(first):
        await eventually(lambda: first.active)
        agents.join("c1", node(), proxies=[proxy("u1")])
        await eventually(lambda: len(broker.streams[Stream.DECISIONS].messages) > 6)
    messages = broker.streams[Stream.DECISIONS].messages
    changed = messages[3].data.replace(b'"state_digest":"', b'"state_digest":"0')
    messages[3] = msgspec.structs.replace(messages[3], data=changed)
    second, _ = scheduler(broker, "s2")

    with pytest.raises(LogLost, match="chain of digests is broken"):
        await second.run()


def forged(log, subject, *events, follows=None):
    """Store a decision that no scheduler wrote, with `follows` as its predecessor."""
    frame = msgspec.structs.replace(
        FRAME, events=events, previous_on_subject=follows or LogPosition(sequence=7, digest="x")
    )
    data = codec.encode(frame)
    return LogPosition(sequence=log.broker.store([(subject, data)]), digest=digest(subject, data))


async def test_a_target_ignores_a_forged_placement():
    log = Log()
    log.decide(placed(), target="c2", source="c1")
    forged(log, "mcs.dec.c2.c1", placed(2))
    log.decide(placed(3), target="c2", source="c1")
    followed = PlacementLedger.for_target(log.broker.connect(), "c2")
    async with running(followed):
        await followed.wait_until_caught_up()

    assert list(followed.ledger.placements) == [ID, placed(3).placement]


@pytest.mark.parametrize("earlier", [True, False])
async def test_of_two_conflicting_placements_a_target_keeps_the_one_that_later_decisions_chain_to(
    earlier,
):
    log = Log()
    if earlier:
        forged(log, "mcs.dec.c2.c1", placed(2), follows=LogPosition())
    log.decide(placed(), target="c2", source="c1")
    if not earlier:
        forged(log, "mcs.dec.c2.c1", placed(2), follows=LogPosition())
    log.decide(placed(3), target="c2", source="c1")
    followed = PlacementLedger.for_target(log.broker.connect(), "c2")
    async with running(followed):
        await followed.wait_until_caught_up()

    assert list(followed.ledger.placements) == [ID, placed(3).placement]


async def test_an_agent_that_accepted_a_forged_placement_stops_and_recovers_on_restart():
    log = Log()
    followed = PlacementLedger.for_target(log.broker.connect(), "c2")
    run = asyncio.create_task(followed.run())
    await followed.wait_until_caught_up()
    forged(log, "mcs.dec.c2.c1", placed(2), follows=LogPosition())
    await eventually(lambda: followed.ledger.placements)
    log.decide(placed(), target="c2", source="c1")
    log.decide(placed(3), target="c2", source="c1")
    with pytest.raises(ExceptionGroup) as caught:
        await run
    assert caught.group_contains(LogLost, match="decision 3 names decision 2 ")

    again = PlacementLedger.for_target(log.broker.connect(), "c2")
    async with running(again):
        await again.wait_until_caught_up()
    assert list(again.ledger.placements) == [ID, placed(3).placement]
