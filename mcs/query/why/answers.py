"""Answers `mcs why` from a state alone, without reading the event log."""

from __future__ import annotations

import difflib
from collections.abc import Callable, Collection, Sequence
from shlex import quote
from typing import Final

from mcs.events.forecasts import Forecast
from mcs.lifecycle.reason_text import describe_switched_off
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys
from mcs.planning.forecast import forecast, forecast_if_federation_is_small
from mcs.projections.objects import NAMESPACE
from mcs.projections.run_history import parse_timestamp
from mcs.projections.state import State
from mcs.query.errors import NotInLog
from mcs.query.listings.pods import PodFilter, PodRow, list_pods
from mcs.query.pods.references import PodOrWorkload
from mcs.query.why.answer import PodAnswer, WhyAnswer
from mcs.query.why.pod_answer import answer_for_pod
from mcs.query.why.workload_answer import answer_for_workload
from mcs.text.amounts import format_iso_time
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order

_MAX_SUGGESTIONS: Final = 5
_NS_PER_S: Final = 1_000_000_000
_Forecaster = Callable[[State, Collection[str]], dict[str, Forecast]]


def answer_in_namespace(
    state: State,
    source: str,
    reference: PodOrWorkload,
    *,
    time_ns: int = 0,
    created_since_ns: int = 0,
    with_forecast: bool = True,
) -> WhyAnswer:
    """Explain a pod or a workload to a user who may see only one namespace of one source cluster.

    Neither the answer nor an error names or counts the pods of another namespace, or of the same
    namespace in another source. The state is not modified.

    Args:
        state: The state to read.
        source: The cluster in which the user has access to the namespace.
        reference: The pod or the workload.
        time_ns: The Unix time of the state. The default is the time of its last observation.
        created_since_ns: The Unix time before which pods belonged to an earlier namespace of the
            same name. Such pods are ignored.
        with_forecast: Whether to forecast when Pending pods start, unless that would be slow.

    Raises:
        NotInLog: The namespace has no such pod or workload.
    """
    # Reject empty values, because `PodFilter` would treat them as wildcards and reveal the pods of
    # other tenants.
    if not (source and reference.namespace and reference.name):
        raise NotInLog("the source cluster, the namespace or the name is empty")
    since_s = created_since_ns // _NS_PER_S

    def select(rows: Sequence[PodRow]) -> list[PodRow]:
        return [row for row in rows if (parse_timestamp(row.created) or 0) >= since_s]

    rows = select(find_pods(state, reference, source))
    if not rows:
        visible = select(list_pods(state, PodFilter(source=source, namespace=reference.namespace)))
        if reference.kind:
            problem = describe_missing_workload(state, reference, source, visible, since_s)
        else:
            problem = _describe_missing_pod(state, reference, source, visible)
        raise NotInLog(problem + format_switched_off_note(state, source))

    def explain(uids: Sequence[str]) -> list[PodAnswer]:
        forecaster = forecast_if_federation_is_small if with_forecast else None
        return _explain_pods(state, uids, forecaster, own_namespace_only=True)

    time = format_iso_time(time_ns or state.now_ns)
    if reference.kind:
        name = _format_workload(reference, rows)
        return WhyAnswer(time=time, workload=answer_for_workload(state, name, rows, explain))
    # A pod that is being deleted can have the same name as its replacement. Explain the newest pod.
    newest = max(rows, key=lambda row: row.created)
    return WhyAnswer(time=time, pod=explain([newest.uid])[0])


def answer_for_log_reader(
    state: State, reference: PodOrWorkload, rows: Sequence[PodRow], time_ns: int
) -> WhyAnswer:
    """Explain a workload, whose pods are `rows`, to a user who may see all namespaces."""

    def explain(uids: Sequence[str]) -> list[PodAnswer]:
        return _explain_pods(state, uids, forecast, own_namespace_only=False)

    workload = answer_for_workload(state, _format_workload(reference, rows), rows, explain)
    return WhyAnswer(time=format_iso_time(time_ns), workload=workload)


def find_pods(state: State, reference: PodOrWorkload, source: str) -> list[PodRow]:
    """Return the named pod, or the pods of the named workload.

    If `source` is empty, pods from all source clusters match.
    """
    wanted = PodFilter(
        source=source,
        namespace=reference.namespace,
        names=() if reference.kind else (reference.name,),
        workload=f"{reference.kind}/{reference.name}" if reference.kind else "",
    )
    return list_pods(state, wanted)


def describe_missing_workload(
    state: State, reference: PodOrWorkload, source: str, visible: Sequence[PodRow], since_s: int = 0
) -> str:
    """Return the error message for a workload that has no elected pods, with the likely causes.

    Args:
        state: The state to read.
        reference: The workload.
        source: The workload's cluster, or an empty string for any.
        visible: The pods in the workload's namespace.
        since_s: The Unix time before which earlier pods must not be mentioned.
    """
    problem = (
        f"{reference.kind}/{reference.name} has no elected pods in namespace {reference.namespace}"
    )
    ends_s = [
        runs.get_start_s(-1) + runs.lengths_s[-1]
        for key, runs in state.history.kinds.items()
        if (key.namespace, key.owner) == (reference.namespace, reference.name)
        and source in {"", key.source}
        and runs.lengths_s
        and runs.created_s[-1] >= since_s
    ]
    if ends_s:
        ended = format_iso_time(max(ends_s) * _NS_PER_S)[:19]
        return f"{problem}: its pods have finished and were deleted. To see them, add --at {ended}Z"
    workloads = {row.workload.rpartition("/")[2]: row.workload for row in visible if row.workload}
    similar = difflib.get_close_matches(reference.name, workloads, n=_MAX_SUGGESTIONS)
    names = ", ".join(_format_as_argument(workloads[name]) for name in similar)
    return (f"{problem}: {_explain_no_election(state, reference.namespace, source)}") + (
        f". Similar workloads: {names}" if similar else ""
    )


def suggest_workload(name: str, visible: Sequence[PodRow]) -> str:
    """Return a hint to use `KIND/NAME` if `name` is a workload and not a pod, or else ""."""
    for row in visible:
        if row.workload.rpartition("/")[2] == name:
            return f", but a workload has that name: use {_format_as_argument(row.workload)}"
    return ""


def format_switched_off_note(state: State, source: str) -> str:
    """Return a line that explains why new pods are missing if mcs is switched off, or else ""."""
    names = [
        name
        for name, member in sorted(state.membership.members.items())
        if member.heartbeat.switched_off and not member.removed and source in {"", name}
    ]
    note = f"\nNew pods are not elected, because {describe_switched_off(', '.join(names))}"
    return note if names else ""


def _explain_no_election(state: State, namespace: str, source: str) -> str:
    """Say why mcs may never have seen a pod in a namespace."""
    members = state.membership.members.values()
    sources = [
        m for m in members if "source" in m.roles and source in {"", m.name} and not m.removed
    ]
    # Only targets report their namespaces.
    if sources and all(
        "target" in each.roles
        and each.is_capacity_known
        and state.objects.get(each.name, NAMESPACE, namespace, namespace) is None
        for each in sources
    ):
        return (
            f"the namespace is not enabled in {source or 'any source cluster'}. Check its name, or "
            f"run `kubectl label namespace {quote(namespace)} {NAMESPACE_LABEL}="
            f"{NAMESPACE_ENABLED}` and create the pods again"
        )
    return (
        f"check the namespace, and that the pod or the pod template has the annotation "
        f'{Keys().elect_annotation}: "". If no pods exist, the workload may be suspended or '
        "its pods rejected, which `kubectl describe` shows"
    )


def _describe_missing_pod(
    state: State, reference: PodOrWorkload, source: str, visible: Sequence[PodRow]
) -> str:
    problem = f"there is no elected pod {reference.key}"
    if workload := suggest_workload(reference.name, visible):
        return problem + workload
    names = {row.name for row in visible}
    similar = ", ".join(difflib.get_close_matches(reference.name, names, n=_MAX_SUGGESTIONS))
    return (f"{problem}: {_explain_no_election(state, reference.namespace, source)}") + (
        f". Similar pod names: {similar}" if similar else ""
    )


def _format_as_argument(workload: str) -> str:
    """Format a workload as a command-line argument, such as `job/train`.

    If the log does not record the workload's kind, any kind matches, so `job` is used.
    """
    return workload.lower() if "/" in workload else f"job/{workload}"


def _format_workload(reference: PodOrWorkload, rows: Sequence[PodRow]) -> str:
    """Return the workload as the log records it, or else as the user wrote it."""
    recorded = {row.workload for row in rows}
    if len(recorded) == 1 and rows[0].workload.endswith(f"/{reference.name}"):
        return rows[0].workload
    return f"{reference.kind}/{reference.name}"


def _explain_pods(
    state: State, uids: Sequence[str], forecaster: _Forecaster | None, *, own_namespace_only: bool
) -> list[PodAnswer]:
    waiting = [uid for uid in uids if state.backlog.queue.get_equivalence_class(uid)]
    forecasts = forecaster(state, waiting) if forecaster else {}
    answers = []
    for uid in uids:
        rows = explain_verdicts_in_queue_order(state, uid, own_namespace_only=own_namespace_only)
        answer = answer_for_pod(
            state, uid, rows, forecasts.get(uid), own_namespace_only=own_namespace_only
        )
        assert answer is not None
        answers.append(answer)
    return answers
