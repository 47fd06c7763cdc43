"""The resource requests of a pod, computed exactly as kube-scheduler computes them.

The reference is `PodRequests` in k8s.io/component-helpers/resource/helpers.go (v0.36.3), whose
rules are documented as part of the API:

- App containers run together, so their requests add up.
- Init containers run one at a time before the app containers. Each runs next to the sidecars
  (restartable init containers) that are declared before it. For each resource, the pod needs the
  larger of its peak during startup and the sum of all app containers and sidecars.
- Pod-level requests replace that result, but only for CPU, memory and huge pages.
- The overhead of the runtime is added.

Limits do not count, because the API server has already copied them to missing requests. For a bound
pod, each container counts with the maximum of its requested, allocated and actual resources
(`UseStatusResources`), so a pod that is being resized counts with its peak. The same applies to
pod-level requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Container, Pod, PodSpec, ResourceRequirements
from mcs.quantities import CPU, MEMORY, Resources, add, clamp_amounts, maximum, parse

_Amounts = Mapping[str, str | int | float]
_POD_LEVEL: Final = (CPU, MEMORY)
_HUGE_PAGES: Final = "hugepages-"


class _ContainerResources(CamelCaseStruct, frozen=True, kw_only=True):
    """The resources of one container, as the kubelet reports them in the pod's status."""

    name: str = ""
    resources: ResourceRequirements | None = None
    allocated_resources: dict[str, str | int | float] | None = None


_container_resources = msgspec.json.Decoder(tuple[_ContainerResources, ...] | None)


def compute_pod_requests(spec: PodSpec) -> Resources:
    """Return the resources that an unbound pod requests (`computePodResourceRequest`).

    Raises:
        BadQuantity: A requested amount is invalid.
    """
    return _compute_total(spec, _parse_requests)


def compute_bound_pod_requests(pod: Pod) -> Resources:
    """Return the resources that a bound pod takes from its node (`PodInfo.CalculateResource`).

    Raises:
        BadQuantity: A requested amount is invalid.
    """
    granted = {
        status.name: status
        for raw in (pod.status.container_statuses, pod.status.init_container_statuses)
        for status in _container_resources.decode(raw) or ()
        if status.resources is not None
    }
    if not granted and pod.status.resources is None:
        return _compute_total(pod.spec, _parse_requests)
    infeasible = any(
        condition.type == "PodResizePending" and condition.reason == "Infeasible"
        for condition in pod.status.conditions or ()
    )
    # Use the resources in a container's status only for app containers and sidecars. For ordinary
    # init containers, use the spec. Kubernetes 1.36.3 computes requests in the same way.
    long_running = {container.name for container in pod.spec.containers} | {
        container.name for container in pod.spec.init_containers or () if _is_sidecar(container)
    }

    def compute_peak(
        requested: Resources, actual: ResourceRequirements, allocated: _Amounts | None
    ) -> Resources:
        parts = [_parse_amounts(actual.requests), _parse_amounts(allocated)]
        # An infeasible resize will never be granted, so the new requests do not count.
        return maximum(parts if infeasible else [requested, *parts])

    def compute_container_peak(container: Container) -> Resources:
        status = granted.get(container.name) if container.name in long_running else None
        if status is None or status.resources is None:
            return _parse_requests(container)
        return compute_peak(
            _parse_requests(container), status.resources, status.allocated_resources
        )

    pod_level = None
    if pod.spec.resources is not None and pod.status.resources is not None:
        pod_level = compute_peak(
            _parse_amounts(pod.spec.resources.requests),
            pod.status.resources,
            pod.status.allocated_resources,
        )
    return _compute_total(pod.spec, compute_container_peak, pod_level)


def _compute_total(
    spec: PodSpec, requests: Callable[[Container], Resources], pod_level: Resources | None = None
) -> Resources:
    """Compute a pod's total requests from its containers, init containers and overhead.

    The module docstring describes the rules. If `pod_level` is given, its amounts replace those of
    the pod-level requests in `spec`.
    """
    running = _sum_resources(requests(container) for container in spec.containers)
    sidecars: Resources = {}
    starting: Resources = {}
    for container in spec.init_containers or ():
        requested = requests(container)
        if _is_sidecar(container):
            running = add(running, requested)
            sidecars = add(sidecars, requested)
            starting = maximum((starting, sidecars))
        else:
            starting = maximum((starting, add(requested, sidecars)))
    total = maximum((running, starting))
    if spec.resources is not None:
        for name, amount in _parse_amounts(spec.resources.requests).items():
            if name in _POD_LEVEL or name.startswith(_HUGE_PAGES):
                total[name] = amount if pod_level is None else pod_level.get(name, 0)
    if spec.overhead:
        total = add(total, _parse_amounts(spec.overhead))
    return clamp_amounts({name: amount for name, amount in total.items() if amount})


def _parse_requests(container: Container) -> Resources:
    return _parse_amounts(container.resources.requests) if container.resources else {}


def _is_sidecar(container: Container) -> bool:
    return container.restart_policy == "Always"


def _parse_amounts(quantities: _Amounts | None) -> Resources:
    return {name: parse(name, str(amount)) for name, amount in (quantities or {}).items()}


def _sum_resources(parts: Iterable[Resources]) -> Resources:
    total: Resources = {}
    for part in parts:
        total = add(total, part)
    return total
