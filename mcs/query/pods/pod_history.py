"""Collects the events of one pod and the duration of each stage, for `mcs history`.

The creation of a pod is not an event, because the webhook must work without NATS. Its time is the
pod's creationTimestamp, which comes from the API server's clock and has whole seconds. All other
times come from NATS.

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
from mcs.query.pods.excerpt import PodExcerpt
from mcs.query.pods.restatements import drop_restatements
from mcs.query.pods.shared_deferrals import SharedDeferralTracker, drop_superseded
from mcs.text.log_lines import LogLine
from mcs.text.pod_names import ProxyName, split_placement_id_leniently


class PodStage(StrEnum):
    """A stage in the life cycle of an elected pod.

    Attributes:
        GATED: The pod has scheduling gates.
        WAITING: The pod waits for the scheduler to choose a cluster.
        PLACING: The pod is placed, but its delegate does not exist yet.
        STARTING: The delegate exists, but is not running yet.
        RUNNING: The delegate is running.
        ENDING: The pod is finishing or being deleted, but the proxy has not ended or gone yet.
        ENDED: The pod has finished, but is not deleted yet.
        OVER: The pod is deleted.
    """

    GATED = "gated"
    WAITING = "waiting"
    PLACING = "placing"
    STARTING = "starting"
    RUNNING = "running"
    ENDING = "ending"
    ENDED = "ended"
    OVER = "over"


class PodHistoryEvent(msgspec.Struct, frozen=True, kw_only=True):
    """One event in the history of a pod.

    Attributes:
        time_ns: The Unix time of the event.
        after_s: The seconds since the previous step.
        attempt: The number of the placement that the event concerns, or 0 if it concerns none.
        stage: The pod's stage after the event.
        line: The event, or None for the creation of the pod.
    """

    time_ns: int
    after_s: float
    attempt: int
    stage: PodStage
    line: LogLine | None = None


class PodHistory(msgspec.Struct, frozen=True, kw_only=True):
    """The events and the stages of one pod, from its creation to its deletion or to `until_ns`.

    Attributes:
        pod: The pod's source cluster, namespace and name.
        steps: The pod's events, oldest first.
        stages: The seconds that the pod spent in each stage.
        until_ns: The Unix time up to which the log was read.
        skew_s: The seconds by which the creationTimestamp is later than the pod's first event. A
            value above 0 means that the API server's clock is ahead of the clock of NATS.
        left_out: The parts of the log that were not read, and that may have further events.
    """

    pod: ProxyName
    uid: str
    steps: tuple[PodHistoryEvent, ...]
    stages: dict[PodStage, float]
    until_ns: int
    skew_s: float = 0.0
    left_out: tuple[str, ...] = ()

    @property
    def attempts(self) -> int:
        """The number of times that the pod was placed."""
        return max((step.attempt for step in self.steps), default=0)

    @property
    def is_gone(self) -> bool:
        """Whether the pod has been deleted."""
        return bool(self.steps) and self.steps[-1].stage is PodStage.OVER

    @property
    def total_s(self) -> float:
        """The pod's lifetime in seconds, counted up to `until_ns` if it is not deleted yet."""
        return sum(self.stages.values())


def build_pod_histories(excerpt: PodExcerpt, until_ns: int) -> list[PodHistory]:
    """Build the history of each pod in an excerpt that ends at a Unix time, oldest pod first."""
    formatter = excerpt.create_formatter()
    by_uid: dict[str, list[LogLine]] = {pod.uid: [] for pod in excerpt.pods}
    shared = SharedDeferralTracker(lambda line: line.uid in by_uid)
    for stored in excerpt.messages:
        for original in formatter.format_message(stored):
            for line in shared.expand(original):
                by_uid.get(line.uid, []).append(line)
    histories = [
        build_pod_history(pod.uid, pod.name, by_uid[pod.uid], until_ns) for pod in excerpt.pods
    ]
    return [msgspec.structs.replace(each, left_out=excerpt.left_out) for each in histories]


def build_pod_history(
    uid: str, pod: ProxyName, lines: Sequence[LogLine], until_ns: int
) -> PodHistory:
    """Build the history of the pod `uid`, ignoring the events of other pods in `lines`.

    `lines` must be in chronological order.
    """
    pod_lines = drop_superseded(drop_restatements(line for line in lines if line.uid == uid))
    first_ns = pod_lines[0].time_ns if pod_lines else until_ns
    created_ns = get_pod_creation_time_ns(pod_lines)
    tracker = PodStageTracker()
    steps: list[PodHistoryEvent] = []
    if created_ns:
        steps.append(
            PodHistoryEvent(time_ns=created_ns, after_s=0.0, attempt=0, stage=PodStage.WAITING)
        )
    stages: dict[PodStage, float] = {}
    stage, last_ns = PodStage.WAITING, min(created_ns or first_ns, first_ns)
    for line in pod_lines:
        after_s = max(0.0, (line.time_ns - last_ns) / 1e9)
        stages[stage] = stages.get(stage, 0.0) + after_s
        stage, last_ns = tracker.apply(line), max(last_ns, line.time_ns)
        step = PodHistoryEvent(
            time_ns=line.time_ns,
            after_s=after_s,
            attempt=get_placement_attempt(line),
            stage=stage,
            line=line,
        )
        steps.append(step)
    if stage is not PodStage.OVER:
        stages[stage] = stages.get(stage, 0.0) + max(0.0, (until_ns - last_ns) / 1e9)
    return PodHistory(
        pod=pod,
        uid=uid,
        steps=tuple(steps),
        stages={each: stages[each] for each in PodStage if each in stages},
        until_ns=until_ns,
        skew_s=max(0.0, (created_ns - first_ns) / 1e9),
    )


class PodStageTracker:
    """A state machine that derives a pod's stage from its events.

    Attributes:
        stage: The pod's current stage.
        attempt: The number of the pod's latest placement.
    """

    def __init__(self) -> None:
        self.stage = PodStage.WAITING
        self.attempt = 0
        # This flag is true while the scheduler is withdrawing the pod's placement in order to try
        # another cluster. During that time, a deleted delegate does not mean that the pod has
        # ended.
        self._is_relocating = False

    def apply(self, line: LogLine) -> PodStage:
        """Apply the pod's next event, and return the resulting stage."""
        event = line.event
        match event:
            case ProxyObserved():
                self._apply_proxy(event)
            case PodPlaced():
                self.stage = PodStage.PLACING
                self.attempt = get_placement_attempt(line)
                self._is_relocating = False
            case PlacementWithdrawn(is_revoked=True) if self.stage is PodStage.PLACING:
                self.stage = PodStage.WAITING
            case PlacementWithdrawn(unstarted_only=True):
                self._is_relocating = True
            case PlacementWithdrawn() | ProxyDeleting() | ProxyEvicted() | ProxyReleased():
                self.stage = PodStage.ENDING
            case DelegateObserved() | DelegateRejected() | DelegateGone():
                if get_placement_attempt(line) == self.attempt:
                    self._apply_delegate(event)
            case ProxyGone():
                self.stage = PodStage.OVER
            case _:
                # Other events, such as deferrals and operators' commands, do not change the stage.
                pass
        return self.stage

    def _apply_proxy(self, event: ProxyObserved) -> None:
        if event.ended:
            self.stage = PodStage.ENDED if self.stage is not PodStage.OVER else self.stage
        elif self.stage in {PodStage.WAITING, PodStage.GATED}:
            self.stage = PodStage.GATED if event.gates else PodStage.WAITING

    def _apply_delegate(self, event: DelegateObserved | DelegateRejected | DelegateGone) -> None:
        if self.stage in {PodStage.ENDING, PodStage.ENDED, PodStage.OVER}:
            return
        match event:
            case DelegateRejected():
                self.stage = PodStage.WAITING
            case DelegateGone():
                will_retry = self._is_relocating or event.end is End.NEVER_CREATED
                self.stage = PodStage.WAITING if will_retry else PodStage.ENDING
            case DelegateObserved() if event.phase.ended and event.started:
                self.stage = PodStage.ENDING
            case DelegateObserved() if event.deleting:
                self.stage = self.stage if self._is_relocating else PodStage.ENDING
            case DelegateObserved():
                running = event.phase is Phase.RUNNING
                self.stage = PodStage.RUNNING if running else PodStage.STARTING


def get_placement_attempt(line: LogLine) -> int:
    """Return the attempt number of the placement that an event is about, or 0 if none."""
    return split_placement_id_leniently(getattr(line.event, "placement", ""))[1]


def get_pod_creation_time_ns(lines: Sequence[LogLine]) -> int:
    """Return the pod's creationTimestamp as Unix time in nanoseconds, or 0 if it is unknown."""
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
