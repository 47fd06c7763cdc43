"""The Kubernetes Events with which autoscalers accept a Pending pod or refuse to add a node."""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.kubernetes.kinds import EVENTS, CoreEvent, Kind
from mcs.kubernetes.status.delegate_events import sanitize_event

_KARPENTER_COMPONENTS: Final = frozenset({"karpenter", "eks-auto-mode/compute"})
_CLUSTER_AUTOSCALER_REFUSALS: Final = frozenset({"FailedScaleUp", "NotTriggerScaleUp"})
_ACCEPTANCES: Final = frozenset({"Nominated", "TriggeredScaleUp"})
_NOMINATION_WITHOUT_MACHINE: Final = "Pod should schedule on: node/"
"""The start of Karpenter's message if it expects a pod to fit on a node that it did not launch."""


class TimedEvent(CoreEvent, frozen=True, kw_only=True):
    """A Kubernetes Event with the times of its first and its last occurrence."""

    first_timestamp: str | None = None
    last_timestamp: str | None = None


TIMED_EVENTS: Final = Kind(TimedEvent, EVENTS.name, EVENTS.plural)


class AutoscalerAnswer(NamedTuple):
    """The answer of an autoscaler to a Pending pod.

    Attributes:
        autoscaler: The component that reported the Event.
        refusal: The reason why the autoscaler adds no node, or "" if it is adding a node.
    """

    autoscaler: str
    refusal: str


def parse_autoscaler_answer(event: CoreEvent) -> AutoscalerAnswer | None:
    """Return the answer in an Event, or None if no autoscaler of this cluster reported it."""
    report = sanitize_event(event)
    # mcs copies the Events of a delegate to its proxy, with a component such as "karpenter in c2".
    if " in " in report.component:
        return None
    if report.reason in _ACCEPTANCES and not report.message.startswith(_NOMINATION_WITHOUT_MACHINE):
        return AutoscalerAnswer(report.component, "")
    # kube-scheduler also reports `FailedScheduling`, but only an Event from Karpenter means that no
    # node will be added.
    if report.reason in _CLUSTER_AUTOSCALER_REFUSALS or (
        report.reason == "FailedScheduling" and report.component in _KARPENTER_COMPONENTS
    ):
        return AutoscalerAnswer(report.component, report.message or report.reason)
    return None
