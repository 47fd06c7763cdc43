"""The changes that the API server and its admission plugins make to a new pod.

Only the LimitRanges, PriorityClasses and RuntimeClasses in the manifest are known here. Sources in
Kubernetes 1.36: pkg/apis/core/v1/defaults.go, and the plugins `priority` and `runtimeclass` in
plugin/pkg/admission.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final, cast

from mcs.kubernetes.json_data import Json, get_list
from mcs.kubernetes.objects.dependencies import PRIORITY_CLASS, RUNTIME_CLASS
from mcs.planning.workloads.limit_ranges import NamespaceLimits
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.pod_resources import (
    CONTAINER_LISTS,
    PodResources,
    parse_amounts,
    render_amounts,
)
from mcs.planning.workloads.pod_schema import check_pod_spec
from mcs.planning.workloads.rules import ManifestIndex
from mcs.planning.workloads.templates import PodTemplate

_PRIORITY_CLASSES: Final = ("scheduling.k8s.io", PRIORITY_CLASS)
_RUNTIME_CLASSES: Final = ("node.k8s.io", RUNTIME_CLASS)
_LOWEST_PRIORITY: Final = -(2**31)


class PodDefaults:
    """Validates the pods of a manifest, and completes them as the API server would."""

    def __init__(self, objects: ManifestIndex) -> None:
        self._objects = objects
        limit_ranges = defaultdict[str, list[ManifestObject]](list)
        for item in objects.list_objects(("", "LimitRange")):
            limit_ranges[item.namespace].append(item)
        self._limits = {name: NamespaceLimits(items) for name, items in limit_ranges.items()}
        # If several classes are the default, Kubernetes uses the one with the lowest value.
        self._default_class = min(
            (
                each
                for each in objects.list_objects(_PRIORITY_CLASSES)
                if each.get_flag("globalDefault")
            ),
            key=_get_priority,
            default=None,
        )

    def apply(self, template: PodTemplate, notes: list[str]) -> PodTemplate:
        """Return a template with the spec that its pods would have, and add caveats to `notes`.

        Raises:
            BadManifest: The API server would refuse the pods.
        """
        declared = _check_template(template)
        resources = PodResources(declared)
        limits = self._limits.get(template.namespace) or NamespaceLimits()
        if limits.apply_defaults(resources):
            notes.append(
                "a LimitRange in the manifest fills in its requests. A remote pod gets the "
                "defaults of its target cluster instead"
            )
        resources.validate()
        limits.validate(resources)
        # A missing limit gets only a note. Adding the limit would not change the requests, so the
        # answer of the dry run would stay the same.
        if name := next(resources.find_missing_limits(), ""):
            notes.append(f"the API server refuses a request for {name} without an equal limit")
        spec = resources.to_spec()
        if account := declared.get_text("serviceAccountName", declared.get_text("serviceAccount")):
            spec["serviceAccountName"] = account
        if declared.get_flag("hostNetwork"):
            spec |= _add_host_ports(spec)
        if declared.has("nodeSelector"):
            spec["nodeSelector"] = declared.get_texts("nodeSelector")
        spec |= self._resolve_priority(declared) | self._resolve_overhead(declared)
        return template._replace(spec=cast(Json, _remove_null_fields(spec)))

    def _resolve_priority(self, spec: Fields) -> Json:
        name = spec.get_text("priorityClassName")
        found = self._objects.find(_PRIORITY_CLASSES, name, None) if name else self._default_class
        return {"priority": _get_priority(found)} if found else {}

    def _resolve_overhead(self, spec: Fields) -> Json:
        # Only the overhead of the RuntimeClass is applied here. The scheduler takes the node
        # selector and the tolerations from the RuntimeClass in each target cluster.
        found = self._objects.find(_RUNTIME_CLASSES, spec.get_text("runtimeClassName"), None)
        fixed = found.get_object("overhead").get_object("podFixed") if found else None
        amounts = parse_amounts(fixed or spec.get_object("overhead"))
        return {"overhead": render_amounts(amounts) or None}


def _check_template(template: PodTemplate) -> Fields:
    """Return the spec of a template that a rule has built, after checking its fields."""
    pod = Fields({"spec": template.spec}, f"pod of {template.name}")
    check_pod_spec(pod)
    return pod.get_object("spec")


def _get_priority(priority_class: ManifestObject) -> int:
    return priority_class.get_count("value", 0, minimum=_LOWEST_PRIORITY)


def _remove_null_fields(value: object) -> object:
    """Return a copy of a value without the null fields that templates such as Helm's produce."""
    if isinstance(value, dict):
        return {key: _remove_null_fields(item) for key, item in value.items() if item is not None}
    return [_remove_null_fields(item) for item in value] if isinstance(value, list) else value


def _add_host_ports(spec: Json) -> Json:
    """Return a pod's containers with the `hostPort` defaults that apply with `hostNetwork`."""
    return {
        key: [
            {
                **container,
                "ports": [
                    {**port, "hostPort": port.get("hostPort") or port.get("containerPort")}
                    for port in get_list(container, "ports")
                ],
            }
            for container in get_list(spec, key)
        ]
        for key in CONTAINER_LISTS
    }
