"""Leader election on the in-memory cluster, with clocks that the test advances."""

import asyncio
import contextlib

import pytest

from mcs.agent.leader_election import LeaderElector
from mcs.errors import BadSettings, LeadershipLost, Unreachable
from mcs.kubernetes.kinds import LEASES
from mcs.log.checked_log import StreamFingerprint
from mcs.ports import Stream
from mcs.settings import LeaseSettings
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import HandClock, turns
from tests.support.members import KEYS

SETTINGS = LeaseSettings(namespace="default")


class World:
    def __init__(self):
        self.clock = HandClock()
        self.cluster = MemoryCluster("c1", self.clock)
        self.tasks = []

    def candidate(self, name, clock=None):
        return LeaderElector(self.cluster, clock or self.clock, KEYS, SETTINGS, name)

    def start(self, work):
        self.tasks.append(asyncio.create_task(work))
        return self.tasks[-1]

    async def lease(self):
        return await self.cluster.get(LEASES, SETTINGS.name, namespace="default")

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        for task in self.tasks:
            task.cancel()
        with contextlib.suppress(LeadershipLost):
            await asyncio.gather(*self.tasks, return_exceptions=True)


async def test_the_first_candidate_leads_at_once():
    async with World() as world:
        first = world.candidate("first")
        assert not first.is_leader()
        await first.acquire()

        assert first.is_leader()
        spec = (await world.lease()).spec
        assert (spec.holder_identity, spec.lease_duration_seconds) == ("first", 15)
        assert spec.renew_time == "2025-06-15T15:06:40.000000Z"


async def test_exactly_one_of_two_candidates_becomes_leader():
    async with World() as world:
        first, second = world.candidate("first"), world.candidate("second")
        for candidate in first, second:
            world.start(candidate.acquire())
        await turns()

        assert [first.is_leader(), second.is_leader()].count(True) == 1


async def test_no_other_candidate_leads_while_the_leader_renews():
    async with World() as world:
        first, second = world.candidate("first"), world.candidate("second")
        await first.acquire()
        world.start(first.renew())
        waiting = world.start(second.acquire())
        await world.clock.advance(120)

        assert first.is_leader()
        assert not waiting.done()
        assert (await world.lease()).spec.lease_transitions == 0


async def test_a_dead_leader_is_replaced_after_the_lease_duration():
    async with World() as world:
        first, second = world.candidate("first"), world.candidate("second")
        await first.acquire()
        waiting = world.start(second.acquire())
        await world.clock.advance(14)
        assert not first.is_leader()
        assert not waiting.done()

        await world.clock.advance(4)
        assert second.is_leader()
        assert (await world.lease()).spec.lease_transitions == 1


async def test_a_leader_that_cannot_renew_its_lease_stops_leading_before_the_lease_expires():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        holding = world.start(first.renew())
        await world.clock.advance(4)
        world.cluster.stop()
        await world.clock.advance(9)
        assert first.is_leader()

        await world.clock.advance(1)
        assert not first.is_leader()
        await world.clock.advance(2)
        with pytest.raises(LeadershipLost, match="not renewed"):
            await holding


async def test_a_short_outage_of_the_api_server_does_not_end_leadership():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        holding = world.start(first.renew())
        world.cluster.stop()
        await world.clock.advance(7)
        world.cluster.start()
        await world.clock.advance(30)

        assert first.is_leader()
        assert not holding.done()


async def test_a_leader_paused_beyond_its_lease_loses_leadership():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        holding = world.start(first.renew())
        await turns()
        world.clock.elapsed_s += 60  # no timer fired: the process was paused
        await world.clock.advance(2)

        with pytest.raises(LeadershipLost):
            await holding


async def test_a_lease_whose_create_response_was_lost_is_acquired_on_retry():
    async with World() as world:
        lost = []

        async def lose_first_create(request):
            if request.verb == "create" and not lost:
                lost.append(request)
                raise Unreachable("the answer was lost")

        world.cluster.after = lose_first_create
        first = world.candidate("first")
        world.start(first.acquire())
        await world.clock.advance(3)

        assert lost
        assert first.is_leader()


async def test_a_released_lease_is_acquired_at_once():
    async with World() as world:
        first, second = world.candidate("first"), world.candidate("second")
        await first.acquire()
        await first.release()
        assert not first.is_leader()

        await second.acquire()
        assert second.is_leader()


async def test_a_standby_does_not_release_the_lease():
    async with World() as world:
        first, second = world.candidate("first"), world.candidate("second")
        await first.acquire()
        await second.release()

        assert (await world.lease()).spec.holder_identity == "first"


async def test_a_leader_loses_leadership_when_the_lease_names_another_holder():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        holding = world.start(first.renew())
        spec = {"holderIdentity": "thief", "renewTime": "2025-06-15T16:00:00.000000Z"}
        await world.cluster.patch(LEASES, SETTINGS.name, {"spec": spec}, namespace="default")
        await world.clock.advance(2)

        with pytest.raises(LeadershipLost, match="thief has taken over the Lease"):
            await holding
        assert not first.is_leader()


async def test_a_deleted_lease_is_created_again():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        world.start(first.renew())
        await world.cluster.delete(LEASES, SETTINGS.name, namespace="default")
        await world.clock.advance(3)

        assert (await world.lease()).spec.holder_identity == "first"


async def test_the_next_leader_reads_the_saved_log_positions_from_the_lease():
    async with World() as world:
        first, second = world.candidate("first"), world.candidate("second")
        await first.acquire()
        world.start(first.renew())
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 41)
        await world.clock.advance(2)
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 42)
        await world.clock.advance(2)
        await first.release()
        await second.acquire()

        assert second.known == {Stream.DECISIONS: StreamFingerprint("log-1", 42)}


async def test_deleting_the_lease_resets_the_saved_log_positions():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 41)
        await world.cluster.delete(LEASES, SETTINGS.name, namespace="default")
        await first.acquire()

        assert first.known == {}


async def test_unreadable_log_positions_in_the_lease_cause_an_error_and_are_not_overwritten():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        await first.release()
        await change_positions(world, "{not json}")
        before = await world.lease()
        with pytest.raises(BadSettings, match="mcs verify"):
            await world.candidate("second").acquire()

        assert (await world.lease()).metadata.annotations == before.metadata.annotations


async def test_log_positions_that_a_newer_mcs_version_wrote_to_the_lease_are_kept():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        await first.release()
        newer = '{"METRICS":{"identity":"log-9","position":5,"digest":"","time_ns":0,"subject":""}}'
        await change_positions(world, newer)
        second = world.candidate("second")
        await second.acquire()
        second.known[Stream.DECISIONS] = StreamFingerprint("log-1", 42)
        await second.save_log_positions_in_lease()

        kept = (await world.lease()).metadata.annotations[KEYS.key("logs")]
        assert '"METRICS"' in kept
        assert '"DECISIONS"' in kept


async def change_positions(world, text):
    await world.cluster.patch(
        LEASES,
        SETTINGS.name,
        {"metadata": {"annotations": {KEYS.key("logs"): text}}},
        namespace="default",
    )


async def test_a_leader_that_reacquires_the_lease_keeps_its_unsaved_log_positions():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 41)
        first.known[Stream.OBSERVATIONS] = StreamFingerprint("log-2", 7)
        await first.save_log_positions_in_lease()
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 42)
        await world.clock.advance(60)
        await first.acquire()

        assert first.known[Stream.DECISIONS] == StreamFingerprint("log-1", 42)


async def test_log_positions_in_a_recreated_lease_replace_the_positions_in_the_agents_memory():
    async with World() as world:
        first = world.candidate("first")
        await first.acquire()
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 42)
        await first.save_log_positions_in_lease()
        await world.cluster.delete(LEASES, SETTINGS.name, namespace="default")
        second = world.candidate("second")
        await second.acquire()
        second.known[Stream.DECISIONS] = StreamFingerprint("log-1", 3)
        await second.save_log_positions_in_lease()
        leading = world.start(first.acquire())
        await world.clock.advance(60)
        await leading

        assert first.known == {Stream.DECISIONS: StreamFingerprint("log-1", 3)}
