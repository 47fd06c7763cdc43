"""Formats verdicts and reasons for `mcs log`, pod conditions, Events and tables.

The texts are only displayed, and the log stores the verdicts themselves.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, assert_never

from mcs.events.decisions import (
    Excluded,
    Exclusion,
    Fits,
    GroupExceedsCycleBudget,
    GroupIncomplete,
    GroupTooLarge,
    GroupVerdict,
    Insufficient,
    PodDeferred,
    TerminationCause,
    Verdict,
)
from mcs.events.forecasts import Forecast, NoForecastCause
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.pods.source_features import SOURCE_FEATURE, describe_feature
from mcs.lifecycle.group_text import format_recovery, format_why_command
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, SOURCE_LABELS

NO_FORECAST: Final = "starts at an unknown time: too few earlier runs of the current workloads"
NO_CLUSTER: Final = "no cluster has joined the federation"
# The owner of a pod reads this text in the pod's condition. The text does not name the pod that
# holds the reservation, because that pod may belong to another tenant.
RESERVED_NOTE: Final = " (nodes are reserved for another pod)"

_FEATURE_DETAIL: Final = re.compile(rf"{SOURCE_FEATURE} [^/]*/(\S+)")

_NO_FORECAST_TEXTS: Final = {
    NoForecastCause.CANNOT_START: "would not start even if all running pods finished",
    NoForecastCause.UNPREDICTABLE_PODS: (
        "starts at an unknown time: waits for Deployments or pods that mcs does not manage"
    ),
    NoForecastCause.TOO_FAR_AHEAD: "starts at an unknown time: too many other pods come first",
    NoForecastCause.WAITS_FOR_GROUP: "has no expected start while its group runs only in part",
}

_SOURCE_LABEL: Final = f"{SOURCE_LABELS}{{source}}={NAMESPACE_ENABLED}"
_ENABLE_NAMESPACE: Final = (
    f"create it in {{cluster}} if it is missing, and label it {NAMESPACE_LABEL}={NAMESPACE_ENABLED}"
)
_REMEDIES: Final = {
    Exclusion.NAMESPACE_NOT_ENABLED: _ENABLE_NAMESPACE,
    Exclusion.SOURCE_NOT_ACCEPTED: "run this command in {cluster}",
    Exclusion.MISSING_OBJECT: "create it in {cluster}",
    Exclusion.NO_RESULTS: (
        "apply the output of `mcs manifests argo --namespace {detail}` in {cluster}"
    ),
    Exclusion.MISSING_AT_HOME: "create it in {source}",
    Exclusion.CLAIM_ELSEWHERE: (
        f"if {{cluster}} has a claim with the same name and data, label that claim {_SOURCE_LABEL}"
    ),
    Exclusion.OBJECT_ELSEWHERE: "the pod can run only in {source}",
    Exclusion.TARGET_NOT_ALLOWED: "run this command in {source}",
    Exclusion.STORAGE_NOT_ALLOWED: "run this command in {source}",
    Exclusion.STORAGE_NOT_OFFERED: (
        "the class must exist in {cluster}, and be listed under storage.classes in the "
        "TenancyPolicy"
    ),
    Exclusion.STORAGE_LIMIT: "delete unused claims, or raise storage.limit in its TenancyPolicy",
    Exclusion.NO_RELAY: "install mcs in {cluster} with --relay, so that the pod can reach {source}",
    Exclusion.NO_SUCH_TARGET: "set the clustername annotation to another cluster in this list",
}
_NODE_MISMATCHES: Final = (Exclusion.NODE_SELECTOR, Exclusion.NODE_AFFINITY, Exclusion.TAINT)


def format_reason(reason: Exclusion | TerminationCause) -> str:
    """Return a reason code for display, with spaces instead of hyphens."""
    return reason.replace("-", " ")


def describe_switched_off(cluster: str) -> str:
    """Say that mcs is switched off in a cluster, and name the command that switches it on."""
    return f"mcs is switched off in {cluster} until an administrator runs `mcs cluster on`"


def format_pool(pool: NodePoolObserved) -> str:
    """Describe a node pool and its size, as in `pool a100, 2 of 8 nodes`."""
    of = f" of {pool.limit}" if pool.limit else ""
    return f"pool {pool.name}, {pool.nodes}{of} nodes"


def format_forecast(forecast: Forecast) -> str:
    """Describe when a pod is expected to start, or return "" if too few pods have finished."""
    if forecast.likely_s is None:
        return _NO_FORECAST_TEXTS[forecast.cause] if forecast.cause else ""
    within = "or much later"
    if forecast.within_s is not None:
        within = f"within {_format_rounded_up(forecast.within_s)} in nine of ten cases"
    return f"starts in about {_format_rounded_up(forecast.likely_s)}, {within}"


def _format_rounded_up(seconds: int) -> str:
    """Format a duration such as `50 min` or `2 h`, rounded up so as not to understate a wait."""
    if seconds <= 60:
        return f"{max(10, -(-seconds // 10) * 10)} s"
    if seconds <= 90 * 60:
        minutes = -(-seconds // 60)
        return f"{minutes if minutes <= 20 else -(-minutes // 5) * 5} min"
    hours = -(-seconds // 3600)
    return f"{hours} h" if hours <= 48 else f"{-(-hours // 24)} days"


def format_verdict(verdict: Verdict, cluster: str = "", source: str = "") -> str:
    """Describe a cluster's verdict on a pod.

    A remedy is added only if `cluster` and the pod's `source` are given, because it must say in
    which cluster to act.
    """
    match verdict:
        case Fits():
            return "fits, in a later cycle"
        case Insufficient(resource=resource, source_limit=True):
            return f"over the {resource} limit that it sets for the pod's cluster"
        case Insufficient(resource=resource, exceeds_nodes=True):
            return f"not enough {resource} on any one node, even if the node were empty"
        case Insufficient(resource=resource, reserved=reserved):
            return f"not enough {resource} on any one node{RESERVED_NOTE if reserved else ''}"
        case Excluded(reason=Exclusion.OBJECT_ELSEWHERE, detail=detail) if (
            feature := _FEATURE_DETAIL.match(detail)
        ):
            return f"the pod {describe_feature(feature[1])}"
        case Excluded():
            return _format_exclusion(verdict, cluster, source)
        case GroupTooLarge(reserved=reserved):
            return f"not enough capacity for the whole group{RESERVED_NOTE if reserved else ''}"
        case _:
            assert_never(verdict)


def _format_exclusion(verdict: Excluded, cluster: str, source: str) -> str:
    reason, detail = verdict.reason, verdict.detail
    if verdict.is_switched_off:
        return describe_switched_off(detail)
    if reason is Exclusion.GROUP_ELSEWHERE and not detail:
        return "cannot run the other pods of its group"
    if reason is Exclusion.GROUP_ELSEWHERE and verdict.is_firm:
        return f"its group waits for cluster {detail}"
    words = f"{format_reason(reason)} ({detail})" if detail else format_reason(reason)
    remedy = _REMEDIES.get(reason) if cluster and source else None
    if not remedy or (reason is Exclusion.SOURCE_NOT_ACCEPTED and not detail.startswith("kubectl")):
        return words
    # Namespaces and ServiceAccounts are closed to other clusters until a label opens them.
    if cluster != source and reason is Exclusion.NAMESPACE_NOT_ENABLED:
        remedy += f" and {_SOURCE_LABEL}"
    if cluster != source and reason is Exclusion.MISSING_OBJECT and "ServiceAccount " in detail:
        remedy += f" with the label {_SOURCE_LABEL}"
    return f"{words}: {remedy.format(detail=detail, cluster=cluster, source=source)}"


def format_group_verdict(verdict: GroupVerdict) -> str:
    """Describe why a pod group was not tried in any cluster."""
    match verdict:
        case GroupIncomplete(size=size):
            return f"its group waits for members: {size} are placed together, or none"
        case GroupExceedsCycleBudget():
            return "its group is too large to be placed at once"
        case _:
            assert_never(verdict)


def sort_by_relevance(reasons: Mapping[str, Verdict]) -> list[str]:
    """Sort cluster names alphabetically, but put clusters last if the pod is pinned elsewhere."""

    def is_excluded_by_pin(name: str) -> bool:
        verdict = reasons[name]
        return isinstance(verdict, Excluded) and verdict.reason is Exclusion.PINNED_ELSEWHERE

    return sorted(reasons, key=lambda name: (is_excluded_by_pin(name), name))


def format_deferral(event: PodDeferred, pod: str = "") -> str:
    """Describe why a pod waits, by listing each cluster's verdict.

    If the pod's whole group waits, the reason for that is given instead.

    Clusters that the pod's pin excludes come last, because long messages are truncated.
    `pod` is the name of the pod, if the deferral names another pod of the same class.
    """
    pod, reasons = pod or event.name, _format_reasons(event)
    if isinstance(event.group, GroupIncomplete):
        reasons += f". If no more pods appear, run `{format_why_command(event.namespace, pod)}`"
    if event.recovery is None:
        if any(map(_is_caused_by_group, event.reasons.values())):
            return f"for advice, run `{format_why_command(event.namespace, pod)}`; {reasons}"
        # An agent does not know the labels and taints of the nodes in other clusters.
        verdicts = event.reasons.values()
        if verdicts and all(
            isinstance(v, Excluded) and v.reason in _NODE_MISMATCHES for v in verdicts
        ):
            return f"{reasons}. For advice, run `{format_why_command(event.namespace, pod)}`"
        return reasons
    progress = f"its group {format_recovery(event.recovery, event.namespace, pod)}"
    return progress if event.recovery.target else f"{progress}; {reasons}"


def _is_caused_by_group(verdict: Verdict) -> bool:
    if isinstance(verdict, Excluded):
        return verdict.reason is Exclusion.GROUP_ELSEWHERE
    return isinstance(verdict, GroupTooLarge)


def _format_reasons(event: PodDeferred) -> str:
    if event.group is not None:
        return format_group_verdict(event.group)
    if not event.reasons:
        return NO_CLUSTER
    lines = (
        f"{name}: {format_verdict(event.reasons[name], name, event.source)}"
        for name in sort_by_relevance(event.reasons)
    )
    return "no cluster takes the pod: " + "; ".join(lines)
