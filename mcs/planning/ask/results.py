"""The results of a dry run."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Final

import msgspec

from mcs.events.decisions import GroupVerdict
from mcs.events.forecasts import Forecast
from mcs.planning.workloads.discovery import ObjectNote, SkippedObject
from mcs.planning.workloads.templates import PodTemplate
from mcs.quantities import Resources
from mcs.text.cluster_verdicts import ClusterVerdict


class DryRunAnswer(StrEnum):
    """The short answer of a dry run.

    Attributes:
        STARTS: All pods would start now.
        WAITS: Some pods would wait.
        UNKNOWN: mcs cannot tell whether some pods would start.
        NEVER: Some pods could not run even if all clusters were empty.
    """

    STARTS = "starts"
    WAITS = "waits"
    UNKNOWN = "unknown"
    NEVER = "never"


_BY_SEVERITY: Final = tuple(DryRunAnswer)


def find_worst_answer(answers: Iterable[DryRunAnswer]) -> DryRunAnswer:
    """Return the answer for a whole input.

    `UNKNOWN` takes precedence over `WAITS`, because `WAITS` means that all pods can run eventually.
    `NEVER` takes precedence over `UNKNOWN`, because it is true regardless of the unknown pods.
    """
    return max(answers, key=_BY_SEVERITY.index, default=DryRunAnswer.STARTS)


class DryRunResult(msgspec.Struct, frozen=True, kw_only=True):
    """Predicted scheduling result for the pods of one template.

    Attributes:
        starts: The number of pods that would start now, by cluster.
        waiting_pod_count: The number of pods that would not start now.
        preempts: The number of lower-priority pods that they would preempt, by cluster.
        scale_ups: The number of pods that would wait for a new node, by cluster and node pool.
        verdicts: Each cluster's verdict on the first pod that could not be placed.
        impossible_clusters: The clusters that could not run that pod even if they were empty.
        group: The verdict on that pod's group as a whole, if there is one.
        could_ever_run: Whether some cluster could run that pod, together with its group, if
            nothing else were running there.
        oversized_group: The size of that group if it is the reason why the pod could never run.
        suggested_requests: Smaller requests with which all pods would start now, if there are any.
        forecast: When the last pod would be placed, if the pods only have to wait for capacity.
        is_elected: Whether mcs would place the pods. Other pods run in their source cluster.
        caveats: The reasons why mcs cannot tell whether this result is right.
        notes: Assumptions and advice, which do not affect the answer.
        advice: The cause and the remedies, if a mistake keeps the pods out of every cluster.
        claims: The cluster that would store each claim of the pods, or "" if that is undecided.
    """

    template: PodTemplate
    requests: Resources
    starts: Mapping[str, int]
    waiting_pod_count: int = 0
    preempts: Mapping[str, int] = {}
    scale_ups: Mapping[tuple[str, str], int] = {}
    verdicts: tuple[ClusterVerdict, ...] = ()
    impossible_clusters: frozenset[str] = frozenset()
    group: GroupVerdict | None = None
    could_ever_run: bool = True
    oversized_group: int = 0
    suggested_requests: Resources | None = None
    forecast: Forecast | None = None
    is_elected: bool = True
    caveats: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    advice: tuple[str, ...] = ()
    claims: Mapping[str, str] = {}

    @property
    def answer(self) -> DryRunAnswer:
        """The short answer for these pods."""
        if not self.could_ever_run:
            return DryRunAnswer.NEVER
        if self.caveats:
            return DryRunAnswer.UNKNOWN
        return DryRunAnswer.WAITS if self.waiting_pod_count else DryRunAnswer.STARTS


class AskResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of `mcs ask`: whether and where the pods of manifests would start.

    Attributes:
        answers: Whether and where the pods would start, for each pod template.
        source: The cluster in which the pods would be created.
        skipped: The objects for which mcs cannot tell which pods they create.
        notes: Remarks about objects, such as why a workload creates no pods now.
        other_kinds: The number of remaining objects, which create no pods, by kind.
    """

    answers: list[DryRunResult]
    source: str
    skipped: list[SkippedObject] = []
    notes: list[ObjectNote] = []
    other_kinds: Mapping[str, int] = {}

    @property
    def answer(self) -> DryRunAnswer:
        """The short answer for the whole input, which determines the exit code of `mcs ask`."""
        unknown = [DryRunAnswer.UNKNOWN] if self.skipped else []
        return find_worst_answer([*(each.answer for each in self.answers), *unknown])
