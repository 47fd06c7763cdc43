"""Argo Workflows task results, which are copied from a delegate's cluster to its source.

Argo's executor reports the outputs of a step in a WorkflowTaskResult, in the cluster where the step
runs. The workflow controller waits for that object in the source. mcs therefore copies it from the
target to the source before the proxy finishes.

In a target, the delegate writes the result under its own name, because two sources and the target
itself may run the same workflow at the same time. The instance ID `MCS_INSTANCE_ID` keeps the
target's Argo controllers from handling the pod and its result. It also marks the result for the
webhook in `review_argo_task_result`.
"""

from __future__ import annotations

from typing import Final, cast

import msgspec

from mcs.events.constraints import Dependency
from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.kinds import ROLES, Kind, Metadata, MetadataOnlyObject, OwnerReference, Pod

TASK_RESULTS: Final = Kind(
    MetadataOnlyObject, "WorkflowTaskResult", "workflowtaskresults", api="argoproj.io/v1alpha1"
)
NODE_ID_ANNOTATION: Final = "workflows.argoproj.io/node-id"
"""The pod annotation that contains the name of the pod's task result."""
INSTANCE_LABEL: Final = "workflows.argoproj.io/controller-instanceid"
"""The label that assigns a pod or result to one Argo controller. Other controllers ignore it."""
MCS_INSTANCE_ID: Final = "mcs"
RESULTS_ROLE: Final = "mcs-results"
"""The Role that lets a namespace's pods write results. A target without it gets no Argo steps."""

_EXECUTOR_VARIABLE: Final = "ARGO_WORKFLOW_NAME"
"""An environment variable that only Argo's own containers have, since Argo 3.4."""
_RETRY_PATTERN_VARIABLE: Final = "TRANSIENT_ERROR_PATTERN"
"""The environment variable with a pattern for errors after which the executor retries a write."""
_WEBHOOK_ERROR: Final = "failed calling webhook"
"""The error that an API server returns while the agent is unavailable."""
_CONTAINERS: Final = ("containers", "initContainers")
_UNCOPIED_FIELDS: Final = ("apiVersion", "kind", "metadata", "status")
"""The top-level fields of a result that are not copied, because the source sets them."""


class ArgoTaskResult(msgspec.Struct, frozen=True, array_like=True):
    """The part of a WorkflowTaskResult that a target sends to the source.

    Attributes:
        labels: The labels of the object.
        fields: The top-level fields of the object, except its type, metadata and status.
    """

    labels: dict[str, str]
    fields: dict[str, object]


def list_task_result_dependencies(pod: Pod) -> tuple[Dependency, ...]:
    """Return the objects that a target must have so that the pod can write its task result."""
    return (Dependency(kind=ROLES.name, name=RESULTS_ROLE),) if get_task_result_name(pod) else ()


def isolate_argo_task_result(delegate: Json, *, keeps_identity: bool = False) -> Json:
    """Return a delegate manifest whose Argo task result cannot clash with the target's own Argo.

    The delegate writes the result under its own name and with the instance ID of mcs. A delegate
    that keeps its identity writes the result in its source, so only the pod itself is marked.
    """
    metadata, spec = cast(Json, delegate["metadata"]), cast(Json, delegate["spec"])
    if NODE_ID_ANNOTATION not in cast(Json, metadata["annotations"]):
        return delegate
    labels = {**cast(Json, metadata["labels"]), INSTANCE_LABEL: MCS_INSTANCE_ID}
    writers: Json = {
        group: [
            _configure_executor(container, str(metadata["name"]))
            for container in get_list(spec, group)
        ]
        for group in _CONTAINERS
        if group in spec and not keeps_identity
    }
    return {**delegate, "metadata": {**metadata, "labels": labels}, "spec": {**spec, **writers}}


def extract_argo_task_result(manifest: Json) -> ArgoTaskResult:
    """Return the part of a WorkflowTaskResult object that is copied to the source."""
    labels = cast(Json, manifest["metadata"]).get("labels") or {}
    fields = {key: value for key, value in manifest.items() if key not in _UNCOPIED_FIELDS}
    return ArgoTaskResult(labels=cast(dict[str, str], labels), fields=fields)


def build_argo_result_for_source(task_result: ArgoTaskResult, proxy: Pod) -> Json:
    """Build the WorkflowTaskResult to write in the source cluster.

    The name, the owners and any labels that the proxy also has are taken from the proxy, so a
    response from another cluster cannot affect a different pod. If the proxy has no owner, the
    proxy itself owns the result.
    """
    meta, proxy_labels = proxy.metadata, proxy.metadata.labels or {}
    itself = OwnerReference(api_version="v1", kind="Pod", name=meta.name, uid=meta.uid)
    labels = {
        key: proxy_labels.get(key, task_result.labels[key])
        for key in task_result.labels
        if key != INSTANCE_LABEL
    }
    if INSTANCE_LABEL in proxy_labels:
        labels[INSTANCE_LABEL] = proxy_labels[INSTANCE_LABEL]
    owners = [
        {"apiVersion": owner.api_version, "kind": owner.kind, "name": owner.name, "uid": owner.uid}
        for owner in meta.owner_references or (itself,)
    ]
    return {
        **{key: value for key, value in task_result.fields.items() if key not in _UNCOPIED_FIELDS},
        "apiVersion": TASK_RESULTS.api,
        "kind": TASK_RESULTS.name,
        "metadata": {
            "name": get_task_result_name(proxy),
            "namespace": meta.namespace,
            "labels": labels,
            "ownerReferences": owners,
        },
    }


def has_same_owner(existing: Metadata, wanted: Json) -> bool:
    """Return whether an existing task result shares an owner with the manifest `wanted`.

    Users control the annotation with the result's name, so an object with that name may belong to
    another user's pod.
    """
    owners = cast(list[Json], cast(Json, wanted["metadata"])["ownerReferences"])
    uids = {owner["uid"] for owner in owners}
    return any(owner.uid in uids for owner in existing.owner_references or ())


def get_task_result_name(pod: Pod) -> str:
    """Return the name of a pod's Argo task result in the source, or "" if the pod writes none."""
    return (pod.metadata.annotations or {}).get(NODE_ID_ANNOTATION, "")


def _configure_executor(container: Json, name: str) -> Json:
    """Return the container, set to write the task result `name` if it is an Argo executor."""
    env = container.get("env")
    declared = cast(list[object], env) if isinstance(env, list) else []
    variables = {
        str(variable.get("name")): variable for variable in declared if isinstance(variable, dict)
    }
    if _EXECUTOR_VARIABLE not in variables:
        return container
    retry_patterns = [
        str(variables.get(_RETRY_PATTERN_VARIABLE, {}).get("value") or ""),
        _WEBHOOK_ERROR,
    ]
    values = {
        "ARGO_NODE_ID": name,
        "ARGO_INSTANCE_ID": MCS_INSTANCE_ID,
        _RETRY_PATTERN_VARIABLE: "|".join(filter(None, retry_patterns)),
    }
    variables |= {name: {"name": name, "value": value} for name, value in values.items()}
    return {**container, "env": list(variables.values())}
