"""Explains the pod or the workload that the argument of `mcs why` or `mcs history` refers to."""

from __future__ import annotations

import contextlib
from typing import Final, NamedTuple

import msgspec

from mcs.errors import BadSettings, Forbidden
from mcs.names import PodKey
from mcs.projections.state import State
from mcs.query.cached_history import CachedHistory
from mcs.query.errors import NotInLog
from mcs.query.history import History
from mcs.query.listings.pods import PodFilter, PodRow, list_pods
from mcs.query.pods.pod_history import PodHistory, read_histories_by_uid
from mcs.query.pods.references import NameArgument, PodOrWorkload
from mcs.query.scoped.client import ScopedQueryClient
from mcs.query.why.answer import WhyAnswer
from mcs.query.why.answers import (
    answer_for_log_reader,
    describe_missing_workload,
    find_pods,
    format_switched_off_note,
    suggest_workload,
)
from mcs.query.why.explainer import PodExplanation
from mcs.query.why.last_run import DeletedPod, LastRunFinder, answer_for_last_run

_MAX_NAMESPACES: Final = 5


class _FoundWorkload(NamedTuple):
    """A workload with either its existing pods, or the deleted pods of its last run."""

    reference: PodOrWorkload
    state: State
    time_ns: int
    rows: list[PodRow]
    deleted: list[DeletedPod]


async def explain_by_name(
    history: History, name: NameArgument, *, cluster: str = "", at: str = "", compare: str = ""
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
    missing_pod, cached = None, None
    if name.pods:
        earlier = await history.locate(compare) if compare else None
        cached = await history.read_into_cache()
        try:
            return await cached.explain(
                name,
                cluster=cluster,
                at=at,
                compare=earlier,
                with_forecast=True,
                with_evidence=True,
            )
        except NotInLog as error:
            missing_pod = error
    found = await _find_workload(history, name, cluster, at, missing_pod=missing_pod, cached=cached)
    if compare:
        example = found.rows[0].name if found.rows else found.deleted[0].answer.name
        raise BadSettings(f"--compare needs a pod: name one, such as {example}")
    if found.rows:
        return answer_for_log_reader(found.state, found.reference, found.rows, found.time_ns)
    return answer_for_last_run(found.reference, found.deleted, found.time_ns)


async def read_histories_by_name(
    history: History, name: NameArgument, *, cluster: str = "", at: str = ""
) -> list[PodHistory]:
    """Return the histories of the pods that `explain_by_name` would explain, oldest first.

    Raises:
        NotInLog: The argument matches neither a pod nor a workload.
    """
    missing_pod = None
    if name.pods:
        try:
            key = name.pods[0]
            if name.likeliest != name.meanings[0]:
                key = await history.find_pod(name, cluster=cluster, at=at)
            return await history.pod_history(str(key), cluster=cluster, at=at)
        except NotInLog as error:
            missing_pod = error
    found = await _find_workload(history, name, cluster, at, missing_pod=missing_pod, cached=None)
    pods = sorted(
        [(row.created, row.name, row.uid) for row in found.rows]
        + [(pod.created, pod.name, pod.uid) for pod, *_ in found.deleted]
    )
    keys = {uid: PodKey(found.reference.namespace, pod) for _, pod, uid in pods}
    return await read_histories_by_uid(history.reader, keys, at)


async def _find_workload(
    history: History,
    name: NameArgument,
    cluster: str,
    at: str,
    *,
    missing_pod: NotInLog | None,
    cached: CachedHistory | None,
) -> _FoundWorkload:
    """Find the workload for an argument that matches no pod, or raise `NotInLog`."""
    moment = await history.locate(at)
    state = await history.at(moment)
    for reference in (each for each in name.meanings if each.kind):
        rows = find_pods(state, reference, cluster)
        # If the log does not record a workload's kind, the workload matches any `KIND/`. So
        # `ml/train`, which probably refers to a missing pod in the namespace `ml`, would match the
        # workload `train`. Unless the prefix looks like a kind, keep only the pods whose workload
        # has a recorded kind, as in `Job/train`.
        rows = [row for row in rows if reference == name.likeliest or "/" in row.workload]
        if rows:
            return _FoundWorkload(reference, state, moment.time_ns, rows, [])
        cached = cached or await history.read_into_cache()
        finder = LastRunFinder(history.reader.log, cached.cache, moment)
        deleted = await finder.find(reference, cluster)
        if deleted and (reference == name.likeliest or deleted[0].answer.workload):
            return _FoundWorkload(reference, state, moment.time_ns, [], deleted)
    _reject_claim(name)
    problem = _describe_missing_name(state, name, cluster, missing_pod)
    raise NotInLog(problem + format_switched_off_note(state, cluster))


async def explain_through_cluster(
    client: ScopedQueryClient, name: NameArgument, at: str = ""
) -> WhyAnswer:
    """Explain a pod or a workload through the API server, for a user who has only a kubeconfig.

    An argument such as `job/a` can be `KIND/NAME` or `NAMESPACE/NAME`. The more likely
    interpretation is queried first. The user is rarely allowed to query the namespace of the less
    likely interpretation, and each denied query appears in the cluster's audit log.

    Raises:
        NotInLog: The argument matches neither a pod nor a workload.
        Forbidden: The user may not list pods in the namespace that was queried first.
    """
    try:
        return await client.why(name.likeliest, at)
    except (NotInLog, Forbidden):
        for reference in (each for each in name.meanings if each != name.likeliest):
            with contextlib.suppress(NotInLog, Forbidden):
                answer = await client.why(reference, at)
                # If the log does not record a workload's kind, any prefix matches, and the answer
                # repeats the argument, such as `ml/train`. Ignore such an answer, because `ml` is
                # more likely a namespace than a kind. The first query's error is raised instead.
                typed = f"{reference.kind}/{reference.name}"
                if answer.workload is None or answer.workload.workload != typed:
                    return answer
        _reject_claim(name)
        raise


def _reject_claim(name: NameArgument) -> None:
    """Raise `NotInLog` with the right command if an unmatched argument names a claim."""
    for each in name.meanings:
        if each.kind.lower().removesuffix("s") in {"pvc", "persistentvolumeclaim"}:
            raise NotInLog(
                f"{each.kind}/{each.name} is not a pod or a workload: name a pod that mounts the "
                f"claim, or run `mcs get claims {each.name} -n {each.namespace} -o wide`"
            )


def _describe_missing_name(
    state: State, name: NameArgument, source: str, missing_pod: NotInLog | None
) -> str:
    reference = name.likeliest
    visible = list_pods(state, PodFilter(source=source, namespace=reference.namespace))
    if not reference.kind:
        workload = suggest_workload(reference.name, visible)
        return (
            f"there is no elected pod {reference.key}{workload}" if workload else str(missing_pod)
        )
    anywhere = find_pods(state, msgspec.structs.replace(reference, namespace=""), source)
    past = {key.namespace for key in state.history.kinds if key.owner == reference.name}
    if namespaces := sorted({*past, *(row.namespace for row in anywhere)} - {reference.namespace}):
        options = " or ".join(f"-n {each}" for each in namespaces[:_MAX_NAMESPACES])
        return (
            f"{reference.kind}/{reference.name} has no elected pods in namespace "
            f"{reference.namespace}, but in another namespace: use {options}"
        )
    return describe_missing_workload(state, reference, source, visible)
