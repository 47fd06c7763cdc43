"""The effect of the LimitRanges in a manifest on the pods of their namespace.

Sources in Kubernetes 1.36: plugin/pkg/admission/limitranger, and `SetDefaults_LimitRangeItem` in
pkg/apis/core/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.pod_resources import PodResources, parse_amounts
from mcs.quantities import Resources, render

_MAX_VALUES: Final = 100
"""The limit on the quantities in one namespace's LimitRanges. Each applies to every container."""


class NamespaceLimits:
    """The combined LimitRanges of one namespace."""

    def __init__(self, limit_ranges: Iterable[ManifestObject] = ()) -> None:
        self._default_requests: Resources = {}
        self._default_limits: Resources = {}
        self._bounds: list[tuple[str, str, Resources, Resources]] = []
        count = 0
        for limit_range in limit_ranges:
            requests: Resources = {}
            limits: Resources = {}
            for item in limit_range.get_object("spec").list_objects("limits"):
                lowest, highest, default, default_request = (
                    parse_amounts(item.get_object(key))
                    for key in ("min", "max", "default", "defaultRequest")
                )
                count += 1 + len(lowest) + len(highest) + len(default) + len(default_request)
                if count > _MAX_VALUES:
                    raise limit_range.build_error(
                        "spec.limits",
                        f"brings the namespace's LimitRanges to more than {_MAX_VALUES} values: "
                        "pass fewer LimitRanges",
                    )
                self._bounds.append((limit_range.title, item.get_text("type"), lowest, highest))
                if item.get_text("type") == "Container":
                    limits |= highest | default
                    requests |= lowest | highest | default | default_request
            # Each LimitRange fills in only the values that earlier LimitRanges have left unset.
            self._default_requests = requests | self._default_requests
            self._default_limits = limits | self._default_limits

    def apply_defaults(self, pod: PodResources) -> bool:
        """Fill in missing requests and limits, and return whether a request was missing."""
        is_changed = False
        for container in pod.containers:
            is_changed |= not self._default_requests.keys() <= container.requests.keys()
            container.requests = self._default_requests | container.requests
            container.limits = self._default_limits | container.limits
        return is_changed

    def validate(self, pod: PodResources) -> None:
        """Raise `BadManifest` if the pod or a container violates a `min` or a `max`."""
        for title, scope, lowest, highest in self._bounds:
            subjects: list[tuple[Fields, Resources, Resources]] = []
            if scope == "Container":
                subjects = [(each.owner, each.requests, each.limits) for each in pod.containers]
            elif scope == "Pod":
                subjects = [(pod.pod_level.owner, pod.compute_requests(), pod.compute_limits())]
            for owner, requests, limits in subjects:
                for name, bound in lowest.items():
                    if requests.get(name, 0) < bound:
                        needed = f"a request of at least {render(name, bound)} {name}"
                        raise owner.build_error("resources", f"violates {title}: set {needed}")
                for name, bound in highest.items():
                    if name not in limits or max(limits[name], requests.get(name, 0)) > bound:
                        needed = f"a limit of at most {render(name, bound)} {name}"
                        raise owner.build_error("resources", f"violates {title}: set {needed}")
