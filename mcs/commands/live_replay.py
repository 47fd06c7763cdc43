"""``mcs replay --follow``: plays the log in a live view, or as lines."""

from __future__ import annotations

import sys
import time
from collections import deque
from contextlib import aclosing, nullcontext
from functools import partial

import click

from mcs.adapters.process.clock import SystemClock
from mcs.app.log_source import LogSource, open_log
from mcs.commands.output import Output
from mcs.commands.progress import ProgressDisplay
from mcs.commands.read_log import PROGRESS_DELAY_S, moment_of
from mcs.errors import BadSettings
from mcs.log.moments import Moment, parse_moment
from mcs.log.reader import Ends
from mcs.log.starting_state import starting_state
from mcs.projections.state import State
from mcs.query.playback import PlaybackSpeed, PlaybackStep, Player
from mcs.query.status.live_scene import Scene, pairs_of, places_of
from mcs.query.status.live_view import LiveView
from mcs.text.amounts import clock_time, lasting
from mcs.text.log_lines import sentence
from mcs.text.phrases import Phrase, phrase, quiet, verb
from mcs.text.styles import paint

_TAIL = 60


async def play(
    source: LogSource, *, speed: float = 10.0, since: str = "", at: str = "", plain: bool = False
) -> None:
    """Play the log between the moments ``since`` and ``at``; by default, all of it."""
    parse_moment(at, 0.0)
    parse_moment(since, 0.0)
    async with open_log(source, name="mcs replay") as log:
        end = await moment_of(source, log, at)
        start = await moment_of(source, log, since) if since else None
        if start is not None and start.time_ns > end.time_ns:
            raise BadSettings("--since is later than --at")
        begin = start.ends if start is not None else Ends(0, 0)
        state = await starting_state(log, log.snapshots, begin, State, whole=start is None)
        pace = PlaybackSpeed(speed=speed, since_ns=start.time_ns if start else 0)
        player = Player(log, SystemClock(), pace, start=begin, ends=end.ends, state=state)
        with ProgressDisplay("messages", delay_s=PROGRESS_DELAY_S) as display:
            await player.wind(lambda done, whole: display.show("reading", done, whole))
        output = Output(highlight=False)
        live = output.is_terminal and not plain
        screen = _Live(output, player, speed, end) if live else None
        take = screen.take if screen else partial(_print, output)
        begun_s, counted = time.monotonic(), 0
        async with screen or nullcontext(), aclosing(player.play()) as beats:
            async for beat in beats:
                counted += len(beat.lines)
                take(beat)
        took_s = time.monotonic() - begun_s
    state = player.state
    click.echo(
        f"Played {counted} events in {lasting(took_s)}, to decision {state.decided.sequence}, "
        f"observation {state.observed.sequence}.",
        err=not live,
    )


def _print(output: Output, beat: PlaybackStep) -> None:
    """Print a beat's events as lines."""
    for words in _news(beat):
        output.print(paint(words), soft_wrap=True)
        sys.stdout.flush()


class _Live(LiveView):
    """A live view: clusters, pods, and the latest events."""

    def __init__(self, output: Output, player: Player, speed: float, end: Moment) -> None:
        super().__init__(output, self._scene)
        self._player = player
        self._speed = speed
        self._end = end
        self._tail: deque[Phrase] = deque(maxlen=_TAIL)
        self._events = 0

    def take(self, beat: PlaybackStep) -> None:
        """Keep a beat's events for the next redraw."""
        self._events += len(beat.lines)
        self._tail.extend(_news(beat))

    def _scene(self) -> Scene:
        state, now_ns = self._player.state, self._player.now_ns
        ends = self._end.ends
        decision = f"decision {state.decided.sequence} of {ends.decisions}"
        observation = f"observation {state.observed.sequence} of {ends.observations}"
        speed = f"{self._speed:g}x speed"
        left = lasting(max(0, self._end.time_ns - now_ns) / 1e9)
        return Scene(
            title=phrase(verb(f"{clock_time(now_ns, date=True)} UTC"), f"   {speed}"),
            heading=phrase(quiet(f"{decision}, {observation}; {left} left")),
            places=places_of(state),
            pairs=pairs_of(state),
            tail=tuple(self._tail),
            tail_title=f"events: {self._events}",
        )


def _news(beat: PlaybackStep) -> list[Phrase]:
    """A beat's events without the routine ones, after a note about a shortened pause."""
    silence = f"          … {lasting(beat.shortened_s)} without events, shortened"
    before = [phrase(quiet(silence))] if beat.shortened_s else []
    return before + [sentence(line) for line in beat.lines if not line.quiet]
