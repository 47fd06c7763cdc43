"""Defaulting, admission plugins, validation and binding of pods.

The rules follow `pkg/apis/core/v1/defaults.go`, `pkg/apis/core/validation` and the pod registry's
strategies in Kubernetes, as far as mcs or its tests can observe them. The contract tests in
`tests/contracts` compare them with a real API server.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator
from typing import Final

from mcs.admission.hold_policy import HOLD_MESSAGE
from mcs.errors import Conflict, Forbidden
from mcs.kubernetes.hold_list import UID_PREFIX_LENGTH, HoldListStage
from mcs.kubernetes.kinds import PODS
from mcs.names import HOLD, HOLD_LIST
from mcs.quantities import parse
from mcs.testing.api_server import Json
from mcs.testing.api_server.object_rules import build_conflict_error, build_invalid_error

GRACE_S: Final = 30
# How long the DefaultTolerationSeconds plugin lets a pod stay on a not-ready or unreachable node.
_EVICTION_S: Final = 300
_NODE_FAILURE_TAINTS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
_DEFAULTS: Final[Json] = {
    "restartPolicy": "Always",
    "terminationGracePeriodSeconds": GRACE_S,
    "dnsPolicy": "ClusterFirst",
    "securityContext": {},
    "schedulerName": "default-scheduler",
    "serviceAccountName": "default",
    "serviceAccount": "default",
    "enableServiceLinks": True,
    "priority": 0,
    "preemptionPolicy": "PreemptLowerPriority",
}
_CONTAINER_DEFAULTS: Final[Json] = {
    "resources": {},
    "terminationMessagePath": "/dev/termination-log",
    "terminationMessagePolicy": "File",
    "imagePullPolicy": "IfNotPresent",
}
_MUTABLE: Final = frozenset({"activeDeadlineSeconds", "tolerations", "schedulingGates"})
_CONTAINER_LISTS: Final = ("initContainers", "containers")
SPEC_SUBRESOURCES: Final = {
    "ephemeralcontainers": ("ephemeralContainers",),
    "resize": ("containers", "initContainers", "resources"),
}
"""The fields of a pod's spec that each subresource can change."""
_STATUS_LISTS: Final = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")


def with_defaults(pod: Json) -> Json:
    """Return a pod manifest with all defaults and the changes of built-in admission plugins."""
    spec = {**_DEFAULTS, **(pod.get("spec") or {})}
    for field in _CONTAINER_LISTS:
        if field in spec:
            spec[field] = [_with_container_defaults(container) for container in spec[field]]
    return with_tolerations({**pod, "spec": spec})


def with_tolerations(pod: Json) -> Json:
    """Return a pod with the tolerations that the DefaultTolerationSeconds admission plugin adds."""
    tolerations = list(pod["spec"].get("tolerations") or ())
    for key in _NODE_FAILURE_TAINTS:
        if not any(
            item.get("key", key) == key and item.get("effect", "NoExecute") == "NoExecute"
            for item in tolerations
        ):
            wait = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": _EVICTION_S}
            tolerations.append({"key": key, **wait})
    return {**pod, "spec": {**pod["spec"], "tolerations": tolerations}}


def new_status(pod: Json) -> Json:
    """Return the initial status of a new pod, which replaces any status in the request."""
    gated = bool(pod["spec"].get("schedulingGates"))
    condition = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "SchedulingGated",
        "message": "Scheduling is blocked due to non-empty scheduling gates",
    }
    status: Json = {"phase": "Pending", "qosClass": _qos_class(pod["spec"])}
    return {**status, "conditions": [condition]} if gated else status


def validate_new_pod(pod: Json) -> None:
    """Raise `Invalid` if a real API server would reject the spec of a new pod."""
    name, spec = pod["metadata"].get("name", ""), pod["spec"]
    if not spec.get("containers"):
        raise build_invalid_error(PODS, name, "spec.containers: Required value")
    for field in _CONTAINER_LISTS:
        for number, container in enumerate(spec.get(field) or ()):
            for wanted in ("name", "image"):
                if not container.get(wanted):
                    raise build_invalid_error(
                        PODS, name, f"spec.{field}[{number}].{wanted}: Required value"
                    )
    if spec.get("schedulingGates") and spec.get("nodeName"):
        raise build_invalid_error(
            PODS, name, "spec.nodeName: Forbidden: cannot be set until all schedulingGates are gone"
        )


def check_update(old: Json, new: Json) -> None:
    """Raise `Invalid` if an update changes an immutable field of a pod's spec."""
    name, old_spec, new_spec = old["metadata"]["name"], old["spec"], new["spec"]
    changed = {
        key for key in old_spec.keys() | new_spec.keys() if old_spec.get(key) != new_spec.get(key)
    }
    gates, old_gates = new_spec.get("schedulingGates") or [], old_spec.get("schedulingGates") or []
    if any(gate not in old_gates for gate in gates):
        raise build_invalid_error(
            PODS, name, "spec.schedulingGates: Forbidden: only deletion is allowed, but found new"
        )
    # While a pod has a scheduling gate, Kubernetes allows changes to its node selector and
    # affinity.
    mutable_while_gated = {"nodeSelector", "affinity"} if old_gates else set()
    tolerations = _tolerations_without_seconds(new_spec)
    removed = [item for item in _tolerations_without_seconds(old_spec) if item not in tolerations]
    only_images_differ = _without_images(old_spec) == _without_images(new_spec)
    if (
        changed
        - _MUTABLE
        - mutable_while_gated
        - (set(_CONTAINER_LISTS) if only_images_differ else set())
        or removed
    ):
        raise build_invalid_error(
            PODS,
            name,
            "spec: Forbidden: pod updates may not change fields other than "
            "`spec.containers[*].image`,`spec.initContainers[*].image`,"
            "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing "
            "tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was "
            "previously negative)",
        )


def keep_subresource_changes(old: Json, new: Json, subresource: str) -> Json:
    """Return the pod `old` with only those changes of `new` that the subresource can make."""
    fields = SPEC_SUBRESOURCES[subresource]
    changed = {field: new["spec"][field] for field in fields if field in new["spec"]}
    return {**old, "spec": {**old["spec"], **changed}}


def _tolerations_without_seconds(spec: Json) -> list[Json]:
    """Return the tolerations without `tolerationSeconds`, which an update may change."""
    return [
        {key: item[key] for key in item if key != "tolerationSeconds"}
        for item in spec.get("tolerations") or ()
    ]


def check_status(old: Json, new: Json) -> None:
    """Raise `Invalid` if a real API server would reject a pod status update.

    A real API server checks very little, so many inconsistent statuses are accepted.
    """
    name, old_status, updated_status = (
        old["metadata"]["name"],
        old.get("status") or {},
        new.get("status") or {},
    )
    if old_status.get("qosClass") and updated_status.get("qosClass") != old_status["qosClass"]:
        raise build_invalid_error(PODS, name, "status.qosClass: Invalid value: field is immutable")
    if updated_status.get("observedGeneration", 0) < 0:
        raise build_invalid_error(
            PODS, name, "status.observedGeneration: Invalid value: must be non-negative"
        )
    if updated_status.get("podIP"):
        _check_address(name, "status.podIP", updated_status["podIP"])
    for number, address in enumerate(updated_status.get("podIPs") or ()):
        _check_address(name, f"status.podIPs[{number}]", address.get("ip", ""))
    policy = old["spec"].get("restartPolicy")
    if policy == "Always":
        return
    for field in _STATUS_LISTS:
        states = {item["name"]: item.get("state") or {} for item in updated_status.get(field) or ()}
        for item in old_status.get(field) or ():
            ended = (item.get("state") or {}).get("terminated")
            state = states.get(item["name"])
            if ended is None or state is None or "terminated" in state:
                continue
            if policy == "OnFailure" and ended.get("exitCode"):
                continue
            raise build_invalid_error(
                PODS,
                name,
                f"status.{field}.state: Forbidden: may not be transitioned to non-terminated state",
            )


def check_hold(pod: Json, binding: Json, namespace: Json | None = None) -> None:
    """Raise `Forbidden` if a hold policy of mcs would refuse to bind a pod in a Namespace."""
    metadata, sent = pod["metadata"], binding.get("metadata") or {}
    if _find_mcs_value(sent, "labels", HOLD):
        return
    enclosing = namespace["metadata"] if namespace else {}
    stage = _find_mcs_value(enclosing, "labels", HOLD_LIST)
    entry = f" {metadata['name']}/{sent.get('uid', '')[:UID_PREFIX_LENGTH]}"
    is_listed = entry in _find_mcs_value(enclosing, "annotations", HOLD_LIST)
    is_labeled = _find_mcs_value(metadata, "labels", HOLD).startswith(f"{metadata['uid']}.")
    if (stage and is_listed) or (stage != HoldListStage.COMPLETE and is_labeled):
        raise Forbidden(HOLD_MESSAGE, code=403)


def _find_mcs_value(metadata: Json, field: str, name: str) -> str:
    """Return the value of the label or annotation with this name in any domain, or ""."""
    values: dict[str, str] = metadata.get(field) or {}
    return next((value for key, value in values.items() if key.endswith(f"/{name}")), "")


def apply_pod_binding(pod: Json, binding: Json, now: str) -> Json:
    """Return the pod as it is after `binding` has assigned it to a node.

    Raises:
        Conflict: The pod is already bound, has scheduling gates, or is being deleted.
        Invalid: The binding does not name a node.
    """
    metadata, spec = pod["metadata"], pod["spec"]
    name, target = metadata["name"], binding.get("target") or {}
    if target.get("kind", "Node") not in {"", "Node"} or not target.get("name"):
        raise build_invalid_error(PODS, name, "target.name: Required value")
    if "deletionTimestamp" in metadata:
        raise _binding_conflict(name, f"pod {name} is being deleted, cannot be assigned to a host")
    if spec.get("nodeName"):
        raise _binding_conflict(
            name, f'pod {name} is already assigned to node "{spec["nodeName"]}"'
        )
    if spec.get("schedulingGates"):
        raise _binding_conflict(name, f"pod {name} has non-empty .spec.schedulingGates")
    status = pod.get("status") or {}
    others = [item for item in status.get("conditions") or () if item["type"] != "PodScheduled"]
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": now}
    extra = (binding.get("metadata") or {}).get("annotations") or {}
    if extra:
        metadata = {**metadata, "annotations": {**(metadata.get("annotations") or {}), **extra}}
    return {
        **pod,
        "metadata": metadata,
        "spec": {**spec, "nodeName": target["name"]},
        "status": {**status, "conditions": [*others, scheduled]},
    }


def grace_s(pod: Json, asked: int | None) -> int:
    """Return the grace period in seconds for deleting a pod, as Kubernetes chooses it."""
    if not pod["spec"].get("nodeName") or pod["status"].get("phase") in {"Succeeded", "Failed"}:
        return 0
    wanted = pod["spec"].get("terminationGracePeriodSeconds", 0) if asked is None else asked
    return int(wanted) if wanted >= 0 else 1


def _binding_conflict(name: str, text: str) -> Conflict:
    return build_conflict_error("pods/binding", name, text)


def _with_container_defaults(container: Json) -> Json:
    result = {**_CONTAINER_DEFAULTS, **container}
    resources = result["resources"]
    if limits := resources.get("limits"):
        result["resources"] = {**resources, "requests": {**limits, **resources.get("requests", {})}}
    return result


def _qos_class(spec: Json) -> str:
    """Return the pod's QoS class (https://kubernetes.io/docs/concepts/workloads/pods/pod-qos/)."""
    resources = [container.get("resources") or {} for container in _containers(spec)]
    amounts = [
        [parse(name, str((each.get(side) or {}).get(name, 0))) for side in ("requests", "limits")]
        for each in resources
        for name in ("cpu", "memory")
    ]
    if not any(request or limit for request, limit in amounts):
        return "BestEffort"
    same = all(request and request == limit for request, limit in amounts)
    return "Guaranteed" if same else "Burstable"


def _containers(spec: Json) -> Iterator[Json]:
    for field in _CONTAINER_LISTS:
        yield from spec.get(field) or ()


def _without_images(spec: Json) -> list[Json]:
    return [{**container, "image": ""} for container in _containers(spec)]


def _check_address(name: str, field: str, text: str) -> None:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        raise build_invalid_error(
            PODS, name, f'{field}: Invalid value: "{text}": must be a valid IP address'
        ) from None


# Earlier releases used these names, which must stay importable.
bound = apply_pod_binding
check_new = validate_new_pod
