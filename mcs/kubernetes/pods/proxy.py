"""Conversion between the spec of the user's pod and the spec of its proxy.

A pod that may run in its source cluster only gets a scheduling gate (`add_gate`), which the patches
in `gate` remove later. A pod that can run only in another cluster becomes a full proxy at once
(`build_proxy_spec`).

The proxy keeps the fields that the user wrote, including constraints and claims. They have no
effect, because a Binding checks no constraints and no kubelet mounts the proxy's volumes. The
source's API server therefore validates the complete pod, and the source's quotas, policies and
controllers see it.

Only fields that would still have an effect in the source are *set aside*, which means that they
move into an annotation in the shape of a pod spec:

- the scheduler name
- generic ephemeral volumes and resource claims, for which kube-controller-manager creates claims
- tolerations that would let Kubernetes evict the proxy merely because the agent is unavailable

Any user who creates pods can write that annotation, so `restore_user_spec` reads no other fields
from it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, cast

import msgspec

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.pod_state import contains_broad_toleration
from mcs.kubernetes.pods import tolerations
from mcs.names import GATE, PROVIDER, SCHEDULER_NAME, VIRTUAL_NODE_TAINT, is_virtual_node_name

PLACEHOLDER_CLAIM: Final = "mcs-set-aside"
"""The nonexistent claim that a proxy names in place of the claims that were set aside."""

DEFAULT_SCHEDULER: Final = "default-scheduler"

_GATE: Final[Json] = {"name": GATE}
_PLACEHOLDER_VOLUME: Final[Json] = {"persistentVolumeClaim": {"claimName": PLACEHOLDER_CLAIM}}
_PLACEHOLDER_RESOURCE: Final[Json] = {"resourceClaimName": PLACEHOLDER_CLAIM}
_encode: Final = msgspec.json.Encoder(order="deterministic").encode
_CLAIMS: Final = ("resourceClaimName", "resourceClaimTemplateName")


class _SetAside(msgspec.Struct, rename="camel"):
    """The annotation that saves the fields of the user's spec that mcs replaced in the proxy."""

    scheduler_name: str = ""
    tolerations: list[dict[str, str | int | None]] = []
    volumes: list[dict[str, str | dict[str, object]]] = []
    resource_claims: list[dict[str, str]] = []


def add_gate(spec: Mapping[str, object]) -> Json:
    """Return the pod spec with the scheduling gate of mcs."""
    others = [item for item in get_list(spec, "schedulingGates") if item != _GATE]
    return {**spec, "schedulingGates": [*others, _GATE]}


def remove_gate(spec: Mapping[str, object]) -> Json:
    """Return the pod spec without the scheduling gate of mcs."""
    result = dict(spec)
    if has_gate(spec):
        _drop_gate(result)
    return result


def add_proxy_tolerations(declared: Sequence[Json]) -> tuple[list[Json], Json]:
    """Return the tolerations that an existing pod needs as a proxy, and the originals to save.

    Returns:
        The new tolerations, and the fields to set aside.
    """
    hidden = tolerations.select_tolerations_to_save(declared)
    # With a broad toleration, the list is saved even if it is empty (see `has_proxy_tolerations`).
    must_save = hidden or contains_broad_toleration(declared)
    aside: Json = {"tolerations": hidden} if must_save else {}
    return tolerations.remove_unreachable_time_limits(declared), aside


def has_proxy_tolerations(current: Sequence[Json], removed_fields_json: str) -> bool:
    """Return whether `add_proxy_tolerations` has already produced a pod's tolerations.

    If the pod lacks the toleration of virtual nodes, only the saved fields show this.
    """
    is_lifted = contains_broad_toleration(current) or tolerations.PROXY_TOLERATIONS[1] in current
    return tolerations.contains_proxy_toleration(current) or (
        bool(removed_fields_json) and is_lifted
    )


def keep_virtual_node_selector(wanted: Json, current: Mapping[str, object]) -> Json:
    """Return the spec `wanted` with the selector for virtual nodes, if the current spec has it.

    Server-side apply replaces a node selector as a whole, which the API server would refuse.
    """
    if not _selects_virtual_nodes(get_dict(current, "nodeSelector")):
        return wanted
    selector = {**get_dict(wanted, "nodeSelector"), VIRTUAL_NODE_TAINT: PROVIDER}
    return {**wanted, "nodeSelector": selector}


def omit_merged_tolerations(wanted: Json, current: Mapping[str, object]) -> Json:
    """Return the spec `wanted` without the tolerations that admission removed from a proxy.

    If the webhook added them again, the API server would remove them on each later update of the
    pod, and would refuse that removal while the webhook is unavailable.
    """
    if "tolerations" not in wanted or not is_spec_routed_to_mcs(current):
        return wanted
    stored = get_list(current, "tolerations")
    needed = tolerations.remove_merged_tolerations(get_list(wanted, "tolerations"), stored)
    is_marked = current.get("schedulerName") != SCHEDULER_NAME
    if is_marked and not tolerations.contains_proxy_toleration(stored):
        # An admission policy has refused this toleration, and would refuse the user's update too.
        needed = [item for item in needed if item != tolerations.PROXY_TOLERATIONS[0]]
    return {**wanted, "tolerations": needed}


def restore_toleration_seconds(lifted: Sequence[Json], removed_fields_json: str) -> list[Json]:
    """Restore the toleration time limits that `add_proxy_tolerations` removed from a pod."""
    try:
        aside = _decode_set_aside(removed_fields_json).tolerations
    except BadManifest:
        # A user has corrupted the annotation in which mcs saved the pod's original tolerations.
        # Continue without the original tolerations and their time limits.
        aside = []
    return tolerations.restore_unreachable_time_limit(lifted, aside)


def list_default_tolerations(spec: Mapping[str, object], removed_fields_json: str) -> list[Json]:
    """Return the default tolerations of Kubernetes that a proxy has, or that mcs has replaced."""
    originals = _decode_set_aside(removed_fields_json).tolerations
    restored = tolerations.restore_default_limit(get_list(spec, "tolerations"), originals)
    return [dict(item) for item in restored if tolerations.is_default_toleration(item)]


def has_gate(spec: Mapping[str, object]) -> bool:
    """Return whether a pod spec has the scheduling gate of mcs."""
    return _GATE in get_list(spec, "schedulingGates")


def build_proxy_spec(spec: Mapping[str, object]) -> tuple[Json, Json]:
    """Return the proxy's spec for a user's pod spec, and the original values of replaced fields."""
    aside: Json = {}
    result = dict(spec)
    if spec.get("schedulerName", DEFAULT_SCHEDULER) != DEFAULT_SCHEDULER:
        aside["schedulerName"] = spec["schedulerName"]
    result["schedulerName"] = SCHEDULER_NAME
    declared = get_list(spec, "tolerations")
    if hidden := tolerations.select_tolerations_to_save(declared):
        aside["tolerations"] = hidden
    result["tolerations"] = tolerations.to_proxy_tolerations(declared)
    if ephemeral := [item for item in get_list(spec, "volumes") if "ephemeral" in item]:
        aside["volumes"] = ephemeral
        result["volumes"] = [
            {"name": item.get("name"), **_PLACEHOLDER_VOLUME} if "ephemeral" in item else item
            for item in get_list(spec, "volumes")
        ]
    if claims := get_list(spec, "resourceClaims"):
        aside["resourceClaims"] = list(claims)
        result["resourceClaims"] = [
            {"name": item.get("name"), **_PLACEHOLDER_RESOURCE} for item in claims
        ]
    return result, aside


def tolerates_virtual_nodes(spec: Mapping[str, object]) -> bool:
    """Return whether a pod spec has the toleration of a proxy, or a broad one in its place."""
    declared = get_list(spec, "tolerations")
    return tolerations.contains_proxy_toleration(declared) or (
        is_spec_routed_to_mcs(spec) and contains_broad_toleration(declared)
    )


def is_spec_routed_to_mcs(spec: Mapping[str, object]) -> bool:
    """Return whether a pod spec names the scheduler of mcs, or selects or names a virtual node."""
    return (
        spec.get("schedulerName") == SCHEDULER_NAME
        or _selects_virtual_nodes(cast(Json, spec.get("nodeSelector") or {}))
        or is_virtual_node_name(cast(str, spec.get("nodeName")))
    )


def is_proxy_spec(spec: Mapping[str, object]) -> bool:
    """Return whether a pod spec is that of a proxy, or was cloned from a proxy.

    Admission requests need this function, because `get_pod_state` takes a stored pod.
    """
    if has_gate(spec):
        return True
    if spec.get("schedulerName") == SCHEDULER_NAME:
        return tolerates_virtual_nodes(spec)
    declared = get_list(spec, "tolerations")
    return is_spec_routed_to_mcs(spec) and tolerations.contains_proxy_toleration(declared)


def restore_user_spec(
    spec: Mapping[str, object], removed_fields_json: str, *, ungated: bool = False
) -> Json:
    """Return the user's pod spec, given the proxy's spec and the annotation with replaced fields.

    `ungated` must be true for a proxy that waits without a gate, which its spec does not show.

    Raises:
        BadManifest: The annotation is invalid, or lacks a field that was set aside.
    """
    aside = _decode_set_aside(removed_fields_json)
    result = dict(spec)
    had_gate = _drop_gate(result) or ungated
    declared = list(get_list(spec, "tolerations"))
    is_remote_only = spec.get("schedulerName") == SCHEDULER_NAME
    is_remote = is_remote_only or (is_spec_routed_to_mcs(spec) and not has_gate(spec))
    if is_remote or has_proxy_tolerations(declared, removed_fields_json):
        declared = tolerations.to_user_tolerations(declared, aside.tolerations, lifted=had_gate)
    if had_gate:
        # Remove the default tolerations that Kubernetes added to the pod. mcs rewrote the whole
        # list of tolerations when it removed the scheduling gate, so the defaults would otherwise
        # be mistaken for tolerations that the user wrote.
        declared = sorted(
            (item for item in declared if not tolerations.is_default_toleration(item)), key=_encode
        )
    elif result.get("schedulerName") == SCHEDULER_NAME:
        # Remove only the scheduler name of mcs. A different name was set by a later admission
        # plugin, and must stay.
        del result["schedulerName"]
        if aside.scheduler_name:
            result["schedulerName"] = aside.scheduler_name
    if declared:
        result["tolerations"] = declared
    else:
        result.pop("tolerations", None)
    ephemeral: list[Json] = [
        {"name": item.get("name"), "ephemeral": item["ephemeral"]}
        for item in aside.volumes
        if "ephemeral" in item
    ]
    claims: list[Json] = [
        {key: item[key] for key in ("name", *_CLAIMS) if key in item}
        for item in aside.resource_claims
    ]
    for field, placeholder, originals in (
        ("volumes", _PLACEHOLDER_VOLUME, ephemeral),
        ("resourceClaims", _PLACEHOLDER_RESOURCE, claims),
    ):
        if field in spec:
            by_name = {item.get("name"): item for item in originals}
            result[field] = [
                _replace_placeholder(item, placeholder, by_name) for item in get_list(spec, field)
            ]
    return result


def _drop_gate(spec: Json) -> bool:
    """Remove the mcs scheduling gate and the node selector for virtual nodes from a spec in place.

    Returns:
        Whether the pod has the gate or had it before.
    """
    gates, selector = get_list(spec, "schedulingGates"), cast(Json, spec.get("nodeSelector") or {})
    bound = is_virtual_node_name(cast(str, spec.get("nodeName")))
    had_gate = bound and spec.get("schedulerName") != SCHEDULER_NAME
    for field, others, is_present in (
        ("schedulingGates", [item for item in gates if item != _GATE], _GATE in gates),
        (
            "nodeSelector",
            {key: selector[key] for key in selector if key != VIRTUAL_NODE_TAINT},
            _selects_virtual_nodes(selector),
        ),
    ):
        if is_present:
            had_gate = True
            spec[field] = others
            if not others:
                del spec[field]
    return had_gate


def _selects_virtual_nodes(selector: Json) -> bool:
    return selector.get(VIRTUAL_NODE_TAINT) == PROVIDER


def _replace_placeholder(item: Json, placeholder: Json, originals: Mapping[object, Json]) -> Json:
    """Return the user's volume or resource claim if `item` is a placeholder, or else `item`."""
    if not placeholder.items() <= item.items():
        return item
    name = item.get("name")
    if name not in originals:
        raise BadManifest(f"the original of the volume or resource claim {name!r} is missing")
    return originals[name]


def _decode_set_aside(text: str) -> _SetAside:
    try:
        return msgspec.json.decode(text or "{}", type=_SetAside)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise BadManifest(f"unreadable annotation: {error}") from error
