"""Tests of failover between schedulers, in which no decision may be lost or duplicated."""

import asyncio

import pytest

from mcs.errors import LogLost
from mcs.events import codec
from mcs.events.decisions import SchedulerHeartbeat
from mcs.ports import Stream
from mcs.testing.event_log import AppendOutcome
from tests.log_builder import node, proxy
from tests.scheduler.terms import Terms
from tools.polling import eventually

# In simulated time, a takeover needs two seconds without a decision, and then a claim.
TAKE_OVER_S = 3.0


async def three(terms):
    """Start an active scheduler, two standbys, and a cluster with free capacity."""
    first = terms.start("s1")
    await eventually(lambda: first.active)
    others = [terms.start("s2"), terms.start("s3")]
    terms.agents.join("c1", node(cpu=100_000))
    terms.agents.proxies("c1", proxy("u1"))
    await eventually(lambda: terms.placements)
    await asyncio.sleep(5)
    return first, others


async def measure_wait(condition):
    """Return how many seconds of virtual time pass until the condition is true."""
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    await eventually(condition, interval_s=0.01)
    return loop.time() - began_s


async def test_one_scheduler_is_active_and_the_standbys_fold_the_same_log():
    async with Terms() as terms:
        first, others = await three(terms)

        assert first.active
        assert not any(other.active for other in others)
        assert terms.terms == [1]
        decided = first.scheduler.state.decided
        assert [other.scheduler.state.decided for other in others] == [decided] * 2
        based_on = [other.scheduler.state.observed.sequence for other in others]
        assert all(at <= first.scheduler.state.observed.sequence for at in based_on)
        terms.verify()


async def test_a_standby_takes_over_from_a_killed_scheduler_without_loss_or_duplicates():
    async with Terms() as terms:
        first, others = await three(terms)
        terms.agents.proxies("c1", proxy("u2"))
        first.kill()
        terms.agents.proxies("c1", proxy("u3"))
        took_s = await measure_wait(lambda: any(other.active for other in others))
        await eventually(lambda: len(terms.placements) == 3)

        assert took_s <= TAKE_OVER_S
        assert terms.terms == [1, 2]
        assert sorted(terms.placements) == ["u1.1", "u2.1", "u3.1"]
        terms.verify()


async def test_a_third_scheduler_takes_over_after_the_first_two_are_killed():
    async with Terms() as terms:
        first, others = await three(terms)
        first.kill()
        await eventually(lambda: any(other.active for other in others))
        (second,) = (other for other in others if other.active)
        second.kill()
        (third,) = (other for other in others if other is not second)
        took_s = await measure_wait(lambda: third.active)
        terms.agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(terms.placements) == 2)

        assert took_s <= TAKE_OVER_S
        assert terms.terms == [1, 2, 3]
        terms.verify()


async def test_only_one_of_two_simultaneous_takeovers_succeeds():
    async with Terms() as terms:
        both = [terms.start("s1"), terms.start("s2")]
        await eventually(lambda: any(each.active for each in both))
        await asyncio.sleep(10)

        assert sum(each.active for each in both) == 1
        assert terms.terms == [1]
        assert both[0].scheduler.state.claim == both[1].scheduler.state.claim
        terms.verify()


async def test_a_paused_scheduler_that_was_replaced_steps_down_and_rebuilds_its_state():
    async with Terms() as terms:
        first, others = await three(terms)
        first.freeze()
        stale = first.scheduler.state
        terms.agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(terms.placements) == 2)
        assert first.active, "it does not know yet"
        before = len(terms.messages)

        first.wake()
        await eventually(lambda: not first.active)
        await asyncio.sleep(5)

        assert terms.terms == [1, 2]
        assert first.scheduler.state is not stale
        (second,) = (other for other in others if other.active)
        assert first.scheduler.state.decided == second.scheduler.state.decided
        assert len(terms.messages) > before
        terms.verify()

        for other in others:
            other.kill()
        terms.agents.proxies("c1", proxy("u3"))
        await eventually(lambda: first.active)
        await eventually(lambda: len(terms.placements) == 3)
        assert terms.terms == [1, 2, 3]
        terms.verify()


async def test_a_paused_standby_does_not_take_over_from_an_active_scheduler():
    async with Terms() as terms:
        first, others = await three(terms)
        others[0].freeze()
        await asyncio.sleep(60)
        others[0].wake()
        await asyncio.sleep(10)

        assert first.active
        assert terms.terms == [1]
        terms.verify()


@pytest.mark.parametrize(
    "fate", [AppendOutcome.LOST, AppendOutcome.ANSWER_LOST, AppendOutcome.UNSENT]
)
async def test_a_takeover_whose_append_got_no_response_starts_exactly_one_term(fate):
    async with Terms() as terms:
        first = terms.start("s1")
        fates = [fate] * 3
        first.connection.fate = lambda _: fates.pop() if fates else AppendOutcome.DELIVERED
        await eventually(lambda: first.active)
        await asyncio.sleep(3)

        assert terms.terms == [1]
        terms.verify()


async def test_a_pod_is_placed_once_if_an_append_response_is_lost_and_a_standby_takes_over():
    """The append is stored, its answer is lost in an outage, and another scheduler takes over."""
    async with Terms() as terms:
        first, _ = await three(terms)
        fates = [AppendOutcome.ANSWER_LOST]

        def fate(messages):
            if b"pod.placed" not in messages[0][1] or not fates:
                return AppendOutcome.DELIVERED
            asyncio.get_running_loop().call_soon(first.connection.cut)
            return fates.pop()

        first.connection.fate = fate
        terms.agents.proxies("c1", proxy("u2"))
        await eventually(lambda: terms.terms == [1, 2])
        terms.agents.proxies("c1", proxy("u3"))
        await eventually(lambda: len(terms.placements) == 3)
        first.connection.mend()
        await eventually(lambda: not first.active)

        assert terms.placements == ["u1.1", "u2.1", "u3.1"], "I6"
        terms.verify()


async def test_a_replaced_scheduler_does_not_resend_an_append_that_was_lost_in_an_outage():
    """The connection breaks before an append, and another scheduler decides differently."""
    async with Terms() as terms:
        first, _ = await three(terms)

        def fate(messages):
            if b"pod.placed" in messages[0][1]:
                first.connection.cut()
                return AppendOutcome.LOST
            return AppendOutcome.DELIVERED

        first.connection.fate = fate
        terms.agents.proxies("c1", proxy("u2"))
        await eventually(lambda: terms.terms == [1, 2])
        await eventually(lambda: len(terms.placements) == 2)
        first.connection.fate = lambda _: AppendOutcome.DELIVERED
        first.connection.mend()
        await eventually(lambda: not first.active)

        assert terms.placements == ["u1.1", "u2.1"], "I1"
        terms.verify()


async def test_a_pod_is_placed_once_if_nats_stores_the_decision_after_the_append_timed_out():
    async with Terms() as terms:
        first, _ = await three(terms)
        late = []

        def fate(messages):
            if b"pod.placed" not in messages[0][1] or late:
                return AppendOutcome.DELIVERED
            late.append((messages, len(terms.messages)))
            loop = asyncio.get_running_loop()
            loop.call_later(0.3, lambda: terms.broker.store(messages, late[0][1]))
            return AppendOutcome.LOST

        first.connection.fate = fate
        terms.agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(terms.placements) == 2)
        terms.agents.proxies("c1", proxy("u3"))
        await eventually(lambda: len(terms.placements) == 3)

        assert terms.terms == [1]
        assert first.active
        terms.verify()


async def test_no_new_cycle_starts_while_the_outcome_of_an_append_is_unknown():
    async with Terms() as terms:
        first = terms.start("s1")
        await eventually(lambda: first.active)
        terms.agents.join("c1", node(cpu=100_000))
        sent = []

        def fate(messages):
            if messages[0][0].startswith("mcs.obs."):
                return AppendOutcome.DELIVERED
            sent.append(tuple(messages))
            return AppendOutcome.LOST

        first.connection.fate = fate
        for uid in ("u1", "u2", "u3"):
            terms.agents.proxies("c1", proxy(uid))
            await asyncio.sleep(5)
        first.connection.fate = lambda _: AppendOutcome.DELIVERED
        await eventually(lambda: len(terms.placements) == 3)

        assert len(set(sent)) == 1, "byte for byte"
        assert len(sent) > 10
        terms.verify()


async def test_the_scheduler_heartbeat_interval_grows_from_one_to_five_seconds_when_idle():
    async with Terms() as terms:
        await three(terms)
        await asyncio.sleep(60)
        counts = []
        for _ in range(2):
            before = len(terms.decided(SchedulerHeartbeat))
            terms.agents.proxies("c1", proxy("u1", priority=len(counts)))
            await asyncio.sleep(10.5)
            counts.append(len(terms.decided(SchedulerHeartbeat)) - before)
            await asyncio.sleep(60)
        before = len(terms.decided(SchedulerHeartbeat))
        await asyncio.sleep(600)

        assert all(9 <= count <= 11 for count in counts)
        assert len(terms.decided(SchedulerHeartbeat)) - before == pytest.approx(120, abs=2)
        assert terms.terms == [1], "standbys are patient"
        terms.verify()


async def test_in_an_idle_federation_a_standby_takes_over_when_a_pod_arrives():
    async with Terms() as terms:
        first, others = await three(terms)
        await asyncio.sleep(600)
        first.kill()
        await asyncio.sleep(0.5)
        terms.agents.proxies("c1", proxy("u2"))
        took_s = await measure_wait(lambda: len(terms.placements) == 2)

        assert took_s <= 2 * TAKE_OVER_S
        assert any(other.active for other in others)
        terms.verify()


async def test_a_scheduler_that_starts_in_an_idle_federation_does_not_take_over():
    async with Terms() as terms:
        first, _ = await three(terms)
        await asyncio.sleep(600)
        terms.start("s4")
        await asyncio.sleep(60)

        assert first.active
        assert terms.terms == [1]


async def test_a_scheduler_stops_with_an_error_if_its_acknowledged_decisions_were_overwritten():
    """During the outage NATS loses the ends of both streams, and another scheduler continues."""
    async with Terms() as terms:
        first, _ = await three(terms)
        for name in ("s2", "s3"):
            terms.processes[name].kill()
        last = len(terms.messages)
        first.connection.cut()
        kept = terms.messages[last - 4]
        frame, _ = codec.decode_decision(kept.subject, kept.data)
        terms.broker.lose_tail(Stream.DECISIONS, kept.sequence)
        terms.broker.lose_tail(Stream.OBSERVATIONS, frame.based_on)
        another = terms.start("s4")
        await eventually(lambda: another.active and len(terms.messages) > last + 3)
        first.connection.mend()
        await eventually(first.task.done)

        with pytest.raises(LogLost, match="acknowledged decisions"):
            await first.task
