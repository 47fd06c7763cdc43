"""The data of ``mcs history``: all events of one pod, and the duration of each stage.

A pod's creation is no event, since the webhook must work without NATS. Its time is the pod's
creationTimestamp (the API server's clock, in whole seconds); all other times are those of NATS.

    gated → waiting → placing → starting → running → ending → ended → ending → over
               ↑_________|_________|  the delegate was rejected, or found no node
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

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
from mcs.log.reader import chronicle
from mcs.names import PodKey
from mcs.query.pods.lookup import find_uids
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine
from mcs.text.pod_names import ProxyName, split_placement_leniently

_MESSAGES_PER_REPORT: Final = 1000


class PodStage(StrEnum):
    """The stages of a pod's life."""

    GATED = "gated"  # it has scheduling gates
    WAITING = "waiting"  # for a cluster
    PLACING = "placing"  # until the delegate exists
    STARTING = "starting"  # until the delegate runs
    RUNNING = "running"
    ENDING = "ending"  # until the proxy shows its end, or is gone
    ENDED = "ended"  # finished, not deleted yet
    OVER = "over"  # it is gone


class PodStep(msgspec.Struct, frozen=True, kw_only=True):
    """One event, ``after_s`` after the step before it. ``attempt`` 0: it concerns no placement.
    ``line`` None: the pod's creation. ``stage``: the stage after the event.
    """

    time_ns: int
    after_s: float
    attempt: int
    stage: PodStage
    line: LogLine | None = None


class PodHistory(msgspec.Struct, frozen=True, kw_only=True):
    """One pod from its creation to its end, or to ``until_ns``. ``stages``: seconds by stage.
    ``skew_s``: how much its creationTimestamp is later than its first event (0: it is not).
    """

    named: ProxyName
    uid: str
    steps: tuple[PodStep, ...]
    stages: dict[PodStage, float]
    until_ns: int
    skew_s: float = 0.0

    @property
    def attempts(self) -> int:
        """The number of placements."""
        return max((step.attempt for step in self.steps), default=0)

    @property
    def over(self) -> bool:
        """Whether the pod is gone."""
        return bool(self.steps) and self.steps[-1].stage is PodStage.OVER

    @property
    def total_s(self) -> float:
        """Seconds from the first step to the last, or to ``until_ns``."""
        return sum(self.stages.values())


async def read_pod_histories(
    reader: StateReader, key: PodKey, cluster: str, at: str
) -> list[PodHistory]:
    """Read the history of each pod that had a name up to a point in time, oldest pod first.

    Raises:
        NotInLog: There is no such pod.
    """
    moment, formatter = await reader.locate(at), LogFormatter()
    formatter.names.record_state(await reader.first_state())
    lines: list[LogLine] = []
    wanted, done = (key.namespace, key.name), 0
    async with aclosing(chronicle(reader.log, moment.ends)) as messages:
        async for stored in messages:
            # An event may precede the one that names its pod, so unnamed pods are kept as well.
            lines += [
                line
                for line in formatter.format_message(stored)
                if line.uid and (line.proxy is None or line.proxy[1:] == wanted)
            ]
            done += 1
            if done % _MESSAGES_PER_REPORT == 0:
                reader.on_progress(QueryProgress("reading", done, moment.ends.total))
    return [
        history_of(uid, formatter.names.proxies[uid], lines, moment.time_ns)
        for uid in find_uids(formatter.names, key, cluster, at)
    ]


def history_of(uid: str, named: ProxyName, lines: Sequence[LogLine], until_ns: int) -> PodHistory:
    """The history of ``uid``, from lines about many pods in order of time."""
    own = [line for line in lines if line.uid == uid]
    first_ns = own[0].time_ns if own else until_ns
    created_ns = creation_ns(own)
    tracker = StageTracker()
    steps: list[PodStep] = []
    if created_ns:
        steps.append(PodStep(time_ns=created_ns, after_s=0.0, attempt=0, stage=PodStage.WAITING))
    stages: dict[PodStage, float] = {}
    stage, last_ns = PodStage.WAITING, min(created_ns or first_ns, first_ns)
    for line in own:
        after_s = max(0.0, (line.time_ns - last_ns) / 1e9)
        stages[stage] = stages.get(stage, 0.0) + after_s
        stage, last_ns = tracker.take(line), max(last_ns, line.time_ns)
        step = PodStep(
            time_ns=line.time_ns, after_s=after_s, attempt=attempt_of(line), stage=stage, line=line
        )
        steps.append(step)
    if stage is not PodStage.OVER:
        stages[stage] = stages.get(stage, 0.0) + max(0.0, (until_ns - last_ns) / 1e9)
    return PodHistory(
        named=named,
        uid=uid,
        steps=tuple(steps),
        stages={each: stages[each] for each in PodStage if each in stages},
        until_ns=until_ns,
        skew_s=max(0.0, (created_ns - first_ns) / 1e9),
    )


class StageTracker:
    """Derives a pod's stage from its events."""

    def __init__(self) -> None:
        self.stage = PodStage.WAITING
        self.attempt = 0  # the number of its last placement
        self._elsewhere = False  # withdrawn, to be placed in another cluster

    def take(self, line: LogLine) -> PodStage:
        """The stage after one more event."""
        event = line.event
        match event:
            case ProxyObserved():
                self._observe(event)
            case PodPlaced():
                self.stage = PodStage.PLACING
                self.attempt = attempt_of(line)
                self._elsewhere = False
            case PlacementWithdrawn(unstarted_only=True):
                self._elsewhere = True
            case PlacementWithdrawn() | ProxyDeleting() | ProxyEvicted() | ProxyReleased():
                self.stage = PodStage.ENDING
            case DelegateObserved() | DelegateRejected() | DelegateGone():
                if attempt_of(line) == self.attempt:
                    self._delegate(event)
            case ProxyGone():
                self.stage = PodStage.OVER
            case _:
                pass  # a deferral or an operator's command changes no stage
        return self.stage

    def _observe(self, event: ProxyObserved) -> None:
        if event.ended:
            self.stage = PodStage.ENDED if self.stage is not PodStage.OVER else self.stage
        elif self.stage in {PodStage.WAITING, PodStage.GATED}:
            self.stage = PodStage.GATED if event.gates else PodStage.WAITING

    def _delegate(self, event: DelegateObserved | DelegateRejected | DelegateGone) -> None:
        if self.stage in {PodStage.ENDING, PodStage.ENDED, PodStage.OVER}:
            return
        match event:
            case DelegateRejected():
                self.stage = PodStage.WAITING
            case DelegateGone():
                again = self._elsewhere or event.end is End.NEVER_CREATED
                self.stage = PodStage.WAITING if again else PodStage.ENDING
            case DelegateObserved() if event.phase.ended and event.started:
                self.stage = PodStage.ENDING
            case DelegateObserved() if event.deleting:
                self.stage = self.stage if self._elsewhere else PodStage.ENDING
            case DelegateObserved():
                running = event.phase is Phase.RUNNING
                self.stage = PodStage.RUNNING if running else PodStage.STARTING


def attempt_of(line: LogLine) -> int:
    """The number of the placement that a line concerns, 0 if it concerns none."""
    return split_placement_leniently(getattr(line.event, "placement", ""))[1]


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
