"""Playback of a log: in order, at its own speed, in the states that the scheduler had."""

import pytest

from mcs.log.positions import StreamPositions
from mcs.ports import StoredMessage, Stream
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.query.playback import LogPlayer, PlaybackSpeed
from tests.log_builder import World, node, proxy
from tests.support.clocks import LeapingClock
from tests.support.logs import WorldLog
from tests.support.playback_log import HOUR_S, history

NOTHING = StreamPositions(0, 0)


class Played:
    """Runs a playback and records its steps, times and states."""

    def __init__(self, world, *, start=NOTHING, ends=None, log=None, **pace):
        self.clock, self.world = LeapingClock(), world
        self.log = log or WorldLog(world)
        self.start, self.ends, self.pace = start, ends, PlaybackSpeed(**pace)
        self.beats, self.times_s, self.progress, self.states = [], [], [], []
        self.player = None

    async def run(self):
        log = self.log.connection
        ends = self.ends or await StreamPositions.from_log(log)
        self.player = LogPlayer(log, self.clock, self.pace, start=self.start, ends=ends)
        self.player.state = self.player._streams.state = State(CycleListener(self._check))
        await self.player.fast_forward(lambda *progress: self.progress.append(progress))
        async for beat in self.player.play():
            self.beats.append(beat)
            self.times_s.append(self.clock.elapsed_s)
        return self

    def _check(self, state, frame):
        self.states.append(frame.cycle)
        assert state.digest() == frame.state_digest
        assert state.observed.sequence == frame.based_on

    @property
    def news(self):
        return [beat for beat in self.beats if any(not line.quiet for line in beat.lines)]


async def test_playback_delivers_every_message_once_in_order_of_time():
    world = history()

    played = await Played(world).run()

    places = [(beat.stored.subject[:7], beat.stored.sequence) for beat in played.beats]
    assert len(set(places)) == len(places) == len(world.observations) + len(world.decisions)
    times = [beat.stored.time_ns for beat in played.beats]
    assert times == sorted(times)


async def test_playback_folds_every_cycle_in_order_and_reaches_the_same_state_as_a_replay():
    world = history()

    played = await Played(world).run()

    assert played.states == list(range(1, world.state.cycle + 1))
    assert played.player.state.digest() == world.replay().digest()


async def test_playback_delays_folding_an_observation_that_the_next_cycle_was_not_based_on():
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1"))
    based_on = len(world.observations)
    world.cycle()
    log = WorldLog(world)
    late = StoredMessage(based_on + 1, "mcs.obs._clock", world.now_ns + 100_000, b"{}")
    log.broker.streams[Stream.OBSERVATIONS].messages.append(late)  # before the cycle, in time
    log.broker.streams[Stream.OBSERVATIONS].add("mcs.obs._clock", b"{}", world.now_ns + 10**9)
    ends = await StreamPositions.from_log(log.connection)
    player = LogPlayer(log.connection, LeapingClock(), PlaybackSpeed(), start=NOTHING, ends=ends)
    await player.fast_forward(lambda *_: None)
    seen = [
        (beat.stored.subject[4:7], beat.stored.sequence, player.state.observed.sequence)
        async for beat in player.play()
    ]

    assert seen[-4:] == [
        ("obs", based_on, based_on),
        ("obs", based_on + 1, based_on),  # the next cycle was decided without it
        ("dec", 2, based_on + 1),
        ("obs", based_on + 2, based_on + 2),
    ]


@pytest.mark.parametrize("speed", [0.5, 1.0, 100.0])
async def test_playback_runs_at_the_requested_speed(speed):
    played = await Played(history(), speed=speed, pause_s=10**6).run()

    first = played.beats[0].stored.time_ns
    for beat, at_s in zip(played.beats, played.times_s, strict=True):
        due_s = (beat.stored.time_ns - first) / 1e9 / speed
        assert at_s == pytest.approx(due_s, abs=1e-3)


async def test_playback_shortens_and_reports_long_pauses_between_messages():
    played = await Played(history(), speed=10, pause_s=2).run()

    shortened = [beat for beat in played.beats if beat.shortened_s]
    (ended,) = shortened
    assert ended.shortened_s == pytest.approx(HOUR_S, abs=1)
    assert "Succeeded" in ended.lines[0].words[-3].text
    at_s = dict(zip([id(beat) for beat in played.beats], played.times_s, strict=True))
    running = next(beat for beat in played.news if "Running" in str(beat.lines[-1].words))
    assert at_s[id(ended)] - at_s[id(running)] == pytest.approx(2, abs=0.01)


async def test_messages_before_the_playback_start_are_folded_without_delay():
    world = history()
    since_ns = world.observations[8][2]

    played = await Played(world, start=StreamPositions(2, 7), since_ns=since_ns).run()

    assert played.progress[-1] == (9, 9)
    assert min(beat.stored.time_ns for beat in played.beats) >= since_ns
    assert played.states[:2] == [1, 2]
    assert played.player.state.digest() == world.replay().digest()


async def test_playback_ends_at_the_given_position():
    world = history()

    played = await Played(world, ends=StreamPositions(2, 8)).run()

    state = played.player.state
    assert (state.decided.sequence, state.observed.sequence) == (2, 8)
    assert {beat.stored.sequence for beat in played.beats} == set(range(1, 9))


async def test_playback_of_an_empty_log_ends_at_once():
    world = World()
    world.decisions.clear()

    assert (await Played(world).run()).beats == []


async def test_playback_tolerates_clock_skew_between_the_two_streams():
    """A decision whose timestamp is older than those of its observations."""
    world = history()
    log = WorldLog(world)
    stream = log.broker.streams[Stream.DECISIONS]
    stream.messages[:] = [
        StoredMessage(each.sequence, each.subject, each.time_ns - 50_000_000, each.data)
        for each in stream.messages
    ]

    played = await Played(world, log=log).run()

    assert played.states == list(range(1, world.state.cycle + 1))


async def test_playback_continues_past_a_decision_that_no_scheduler_wrote():
    log = WorldLog(history())
    log.broker.streams[Stream.DECISIONS].add("mcs.dec._._", b"{", 2 * 10**18)

    assert (await Played(None, log=log).run()).beats
