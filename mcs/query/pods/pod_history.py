"""The data of ``mcs history``: all events of one pod, and the duration of each stage.

A pod's creation is no event, since the webhook must work without NATS. Its time is the pod's
creationTimestamp (the API server's clock, in whole seconds); all other times are those of NATS.

    gated → waiting → placing → starting → running → ending → ended → ending → over
               ↑_________|_________|  the delegate was rejected, or found no node
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from enum import StrEnum

import msgspec

from mcs.events.decisions import (
    PlacementWithdrawn,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
)
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    End,
    Phase,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
)
from mcs.text.log_lines import LogLine
from mcs.text.pod_names import Proxied, split


class Stage(StrEnum):
    """The stages of a pod's life."""

    GATED = "gated"  # it has scheduling gates
    WAITING = "waiting"  # for a cluster
    PLACING = "placing"  # until the delegate exists
    STARTING = "starting"  # until the delegate runs
    RUNNING = "running"
    ENDING = "ending"  # until the proxy shows its end, or is gone
    ENDED = "ended"  # finished, not deleted yet
    OVER = "over"  # it is gone


class Step(msgspec.Struct, frozen=True, kw_only=True):
    """One event, ``after_s`` after the step before it. ``attempt`` 0: it concerns no placement.
    ``line`` None: the pod's creation. ``stage``: the stage after the event.
    """

    time_ns: int
    after_s: float
    attempt: int
    stage: Stage
    line: LogLine | None = None


class PodHistory(msgspec.Struct, frozen=True, kw_only=True):
    """One pod from its creation to its end, or to ``until_ns``. ``stages``: seconds by stage.
    ``skew_s``: how much its creationTimestamp is later than its first event (0: it is not).
    """

    named: Proxied
    uid: str
    steps: tuple[Step, ...]
    stages: dict[Stage, float]
    until_ns: int
    skew_s: float = 0.0

    @property
    def attempts(self) -> int:
        """The number of placements."""
        return max((step.attempt for step in self.steps), default=0)

    @property
    def over(self) -> bool:
        """Whether the pod is gone."""
        return bool(self.steps) and self.steps[-1].stage is Stage.OVER

    @property
    def total_s(self) -> float:
        """Seconds from the first step to the last, or to ``until_ns``."""
        return sum(self.stages.values())


def history_of(uid: str, named: Proxied, lines: Sequence[LogLine], until_ns: int) -> PodHistory:
    """The history of ``uid``, from lines about many pods in order of time."""
    own = [line for line in lines if line.uid == uid]
    first_ns = own[0].time_ns if own else until_ns
    created_ns = creation_ns(own)
    tracker = StageTracker()
    steps: list[Step] = []
    if created_ns:
        steps.append(Step(time_ns=created_ns, after_s=0.0, attempt=0, stage=Stage.WAITING))
    stages: dict[Stage, float] = {}
    stage, last_ns = Stage.WAITING, min(created_ns or first_ns, first_ns)
    for line in own:
        after_s = max(0.0, (line.time_ns - last_ns) / 1e9)
        stages[stage] = stages.get(stage, 0.0) + after_s
        stage, last_ns = tracker.take(line), max(last_ns, line.time_ns)
        step = Step(
            time_ns=line.time_ns, after_s=after_s, attempt=attempt_of(line), stage=stage, line=line
        )
        steps.append(step)
    if stage is not Stage.OVER:
        stages[stage] = stages.get(stage, 0.0) + max(0.0, (until_ns - last_ns) / 1e9)
    return PodHistory(
        named=named,
        uid=uid,
        steps=tuple(steps),
        stages={each: stages[each] for each in Stage if each in stages},
        until_ns=until_ns,
        skew_s=max(0.0, (created_ns - first_ns) / 1e9),
    )


class StageTracker:
    """Derives a pod's stage from its events."""

    def __init__(self) -> None:
        self.stage = Stage.WAITING
        self.attempt = 0  # the number of its last placement
        self._elsewhere = False  # withdrawn, to be placed in another cluster

    def take(self, line: LogLine) -> Stage:
        """The stage after one more event."""
        event = line.event
        match event:
            case ProxyObserved():
                self._observe(event)
            case PodPlaced():
                self.stage = Stage.PLACING
                self.attempt = attempt_of(line)
                self._elsewhere = False
            case PlacementWithdrawn(unstarted_only=True):
                self._elsewhere = True
            case PlacementWithdrawn() | ProxyDeleting() | ProxyEvicted() | ProxyReleased():
                self.stage = Stage.ENDING
            case DelegateObserved() | DelegateRejected() | DelegateGone():
                if attempt_of(line) == self.attempt:
                    self._delegate(event)
            case ProxyGone():
                self.stage = Stage.OVER
            case _:
                pass  # a deferral or an operator's command changes no stage
        return self.stage

    def _observe(self, event: ProxyObserved) -> None:
        if event.ended:
            self.stage = Stage.ENDED if self.stage is not Stage.OVER else self.stage
        elif self.stage in {Stage.WAITING, Stage.GATED}:
            self.stage = Stage.GATED if event.gates else Stage.WAITING

    def _delegate(self, event: DelegateObserved | DelegateRejected | DelegateGone) -> None:
        if self.stage in {Stage.ENDING, Stage.ENDED, Stage.OVER}:
            return
        match event:
            case DelegateRejected():
                self.stage = Stage.WAITING
            case DelegateGone():
                again = self._elsewhere or event.end is End.NEVER_CREATED
                self.stage = Stage.WAITING if again else Stage.ENDING
            case DelegateObserved() if event.phase.ended and event.started:
                self.stage = Stage.ENDING
            case DelegateObserved() if event.deleting:
                self.stage = self.stage if self._elsewhere else Stage.ENDING
            case DelegateObserved():
                running = event.phase is Phase.RUNNING
                self.stage = Stage.RUNNING if running else Stage.STARTING


def attempt_of(line: LogLine) -> int:
    """The number of the placement that a line concerns, 0 if it concerns none."""
    return split(getattr(line.event, "placement", ""))[1]


def creation_ns(lines: Sequence[LogLine]) -> int:
    """The pod's creationTimestamp (Unix, nanoseconds), 0 if unknown."""
    for line in lines:
        if isinstance(line.event, ProxyObserved) and line.event.created:
            try:
                moment = datetime.fromisoformat(line.event.created)
            except ValueError:
                return 0
            return int((moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()) * (
                1_000_000_000
            )
    return 0
