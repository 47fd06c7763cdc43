"""Shows a playback of the log, for `mcs replay --follow`."""

from __future__ import annotations

from collections import deque
from typing import Final

from rich.console import Console

from mcs.log.points_in_time import ResolvedPointInTime
from mcs.query.playback import LogPlayer, PlaybackStep
from mcs.query.status.live_scene import LiveViewContent, build_cluster_panels, build_pod_rows
from mcs.query.status.live_view import LiveView
from mcs.text.amounts import format_clock_time, format_duration
from mcs.text.log_lines import format_log_line
from mcs.text.styled_text import StyledText, build_text, quiet, verb

_MAX_EVENTS: Final = 60


class ReplayView(LiveView):
    """A live terminal view of the clusters, pods and latest events during `mcs replay`."""

    def __init__(
        self, console: Console, player: LogPlayer, speed: float, end: ResolvedPointInTime
    ) -> None:
        super().__init__(console, self._build_scene)
        self._player = player
        self._speed = speed
        self._end = end
        self._tail: deque[StyledText] = deque(maxlen=_MAX_EVENTS)
        self._events = 0

    def add_step(self, step: PlaybackStep) -> None:
        """Add the events of a played message to the view, which shows them at the next redraw."""
        self._events += len(step.lines)
        self._tail.extend(format_playback_step(step))

    def _build_scene(self) -> LiveViewContent:
        state, now_ns = self._player.state, self._player.now_ns
        ends = self._end.ends
        decision = f"decision {state.decided.sequence} of {ends.decisions}"
        observation = f"observation {state.observed.sequence} of {ends.observations}"
        speed = f"{self._speed:g}x speed"
        left = format_duration(max(0, self._end.time_ns - now_ns) / 1e9)
        return LiveViewContent(
            title=build_text(verb(f"{format_clock_time(now_ns, date=True)} UTC"), f"   {speed}"),
            heading=build_text(quiet(f"{decision}, {observation}; {left} left")),
            places=build_cluster_panels(state),
            pairs=build_pod_rows(state),
            tail=tuple(self._tail),
            tail_title=f"events: {self._events}",
        )


def format_playback_step(step: PlaybackStep) -> list[StyledText]:
    """Format the events of a played message, omitting routine events such as heartbeats.

    If playback shortened the pause before the message, a note about the pause comes first.
    """
    pause = f"          … {format_duration(step.shortened_s)} without events, shortened"
    notes = [build_text(quiet(pause))] if step.shortened_s else []
    return notes + [format_log_line(line) for line in step.lines if not line.quiet]
