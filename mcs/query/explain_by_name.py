"""Explains the pod or the workload that the argument of `mcs why` or `mcs history` refers to."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.projections.state import State
from mcs.query.errors import NotInLog
from mcs.query.listings.pods import PodFilter, list_pods
from mcs.query.pods.excerpt import read_pod_excerpt, read_workload_excerpt, report_left_out
from mcs.query.pods.name_search import FoundPod, PodSearch, start_pod_search
from mcs.query.pods.pod_history import PodHistory, build_pod_histories
from mcs.query.pods.references import NameArgument
from mcs.query.reader import PointInTime, StateReader
from mcs.query.why.answer import WhyAnswer
from mcs.query.why.answers import (
    answer_for_log_reader,
    describe_missing_workload,
    find_pods,
    format_switched_off_note,
    suggest_workload,
)
from mcs.query.why.excerpt_explainer import ExcerptExplainer, PastStates
from mcs.query.why.explainer import PodExplanation
from mcs.query.why.last_run import answer_for_last_run
from mcs.query.why.workload_search import FoundWorkload, WorkloadSearch

_MAX_NAMESPACES: Final = 5


async def explain_by_name(
    reader: StateReader,
    name: NameArgument,
    *,
    cluster: str = "",
    at: str = "",
    compare: PointInTime = "",
    whole_log: bool = False,
) -> list[PodExplanation] | WhyAnswer:
    """Explain the pod or the workload that a command-line argument refers to.

    An argument such as `job/a` can be the pod `a` in the namespace `job`, or the Job `a`. If both
    exist, the pod is explained. `History.explain` describes the other arguments.

    Returns:
        An explanation of each pod that has had this name, oldest first, or the answer about a
        workload.

    Raises:
        NotInLog: The argument matches neither a pod nor a workload.
        BadSettings: `compare` is given for a workload.
    """
    earlier = await reader.locate_point_in_time(compare) if compare else None
    search = await start_pod_search(reader, name, cluster=cluster, at=at, whole_log=whole_log)
    states = PastStates(search)
    found = await _find_pods_or_workload(search, states, name, at)
    if not isinstance(found, FoundWorkload):
        explainer = ExcerptExplainer(search, states, await read_pod_excerpt(search, found), at)
        pods = await explainer.explain(
            name, cluster, compare=earlier, with_forecast=True, with_evidence=True
        )
        report_left_out(reader, pods[0].left_out)
        return pods
    if compare:
        example = found.rows[0].name if found.rows else found.deleted[0].answer.name
        raise BadSettings(f"--compare needs a pod: name one, such as {example}")
    time_ns = search.log.moment.time_ns
    if found.excerpt is None:
        return answer_for_log_reader(found.state, found.reference, found.rows, time_ns)
    report_left_out(reader, found.excerpt.left_out)
    return answer_for_last_run(found.reference, found.deleted, time_ns)


async def read_histories_by_name(
    reader: StateReader,
    name: NameArgument,
    *,
    cluster: str = "",
    at: str = "",
    whole_log: bool = False,
) -> list[PodHistory]:
    """Return the histories of the pods that `explain_by_name` would explain, oldest first.

    Raises:
        NotInLog: The argument matches neither a pod nor a workload.
    """
    search = await start_pod_search(reader, name, cluster=cluster, at=at, whole_log=whole_log)
    found = await _find_pods_or_workload(search, PastStates(search), name, at)
    if not isinstance(found, FoundWorkload):
        excerpt = await read_pod_excerpt(search, found)
    else:
        excerpt = found.excerpt or await read_workload_excerpt(
            search, [search.add_pod(found.state, row.uid) for row in found.rows]
        )
        uids = {*(row.uid for row in found.rows), *(pod.answer.uid for pod in found.deleted)}
        pods = [pod for pod in excerpt.pods if pod.uid in uids]
        pods.sort(key=lambda pod: (pod.created_ns, pod.name.name, pod.uid))
        excerpt = msgspec.structs.replace(excerpt, pods=pods)
    report_left_out(reader, excerpt.left_out)
    return build_pod_histories(excerpt, search.log.moment.time_ns)


async def _find_pods_or_workload(
    search: PodSearch, states: PastStates, name: NameArgument, at: str
) -> list[FoundPod] | FoundWorkload:
    """Find the newest pods or workload that an argument matches, or raise `NotInLog`."""
    workloads = [
        WorkloadSearch(search, states, each, needs_kind=each != name.likeliest)
        for each in name.meanings
        if each.kind
    ]

    def has_match() -> bool:
        return bool(search.get_pods(name.pods)) or any(each.has_new_pods() for each in workloads)

    while True:
        if pods := search.get_pods(name.pods):
            return pods
        for workload in workloads:
            if (found := await workload.find()) is not None:
                return found
        if not await search.read_older(has_match, name.likeliest.key):
            break
    reject_claim(name)
    state = await states.at(search.log.moment.ends)
    problem = _describe_missing_name(state, name, search, at)
    raise NotInLog(problem + format_switched_off_note(state, search.cluster))


def reject_claim(name: NameArgument) -> None:
    """Raise `NotInLog` with the right command if an unmatched argument names a claim."""
    for each in name.meanings:
        if each.kind.lower().removesuffix("s") in {"pvc", "persistentvolumeclaim"}:
            raise NotInLog(
                f"{each.kind}/{each.name} is not a pod or a workload: name a pod that mounts the "
                f"claim, or run `mcs get claims {each.name} -n {each.namespace} -o wide`"
            )


def _describe_missing_name(state: State, name: NameArgument, search: PodSearch, at: str) -> str:
    source = search.cluster
    reference = name.likeliest
    visible = list_pods(state, PodFilter(source=source, namespace=reference.namespace))
    if not reference.kind:
        if workload := suggest_workload(reference.name, visible):
            return f"there is no elected pod {reference.key}{workload}"
        return search.describe_missing_pod(reference.key, at)
    anywhere = find_pods(state, msgspec.structs.replace(reference, namespace=""), source)
    past = {key.namespace for key in state.history.kinds if key.owner == reference.name}
    if namespaces := sorted({*past, *(row.namespace for row in anywhere)} - {reference.namespace}):
        options = " or ".join(f"-n {each}" for each in namespaces[:_MAX_NAMESPACES])
        return (
            f"{reference.kind}/{reference.name} has no elected pods in namespace "
            f"{reference.namespace}, but in another namespace: use {options}"
        )
    return describe_missing_workload(state, reference, source, visible)
