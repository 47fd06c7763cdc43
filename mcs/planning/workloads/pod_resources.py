"""The defaults and the validation that the API server applies to a pod's requests and limits.

Sources in Kubernetes 1.36: `SetDefaults_Pod` and `defaultPodRequests` in
pkg/apis/core/v1/defaults.go; `validateResourceRequirements` and `validatePodResourceConsistency` in
pkg/apis/core/validation/validation.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from mcs.errors import BadQuantity
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Container, PodSpec, ResourceRequirements
from mcs.kubernetes.pods.resource_requests import compute_pod_requests
from mcs.planning.workloads.manifest_objects import Fields
from mcs.quantities import CPU, EPHEMERAL_STORAGE, MEMORY, Resources, parse, render

CONTAINER_LISTS: Final = ("containers", "initContainers")
_HUGE_PAGES: Final = "hugepages-"
_MAX_QUANTITY_LENGTH: Final = 100


class Requirements:
    """The parsed `resources` of a container, or of a whole pod.

    Attributes:
        owner: The container or the pod spec.
        requests: The requested amounts.
        limits: The limits.
    """

    def __init__(self, owner: Fields) -> None:
        self.owner = owner
        resources = owner.get_object("resources")
        self.requests = parse_amounts(resources.get_object("requests"))
        self.limits = parse_amounts(resources.get_object("limits"))

    def to_owner_data(self) -> Json:
        """Return a copy of the container or the pod spec, with the current requests and limits."""
        amounts = {"requests": render_amounts(self.requests), "limits": render_amounts(self.limits)}
        return {**self.owner.data, "resources": self.owner.get_object("resources").data | amounts}

    def check_against_limits(self) -> None:
        """Raise `BadManifest` if a request contradicts its limit."""
        for name, requested in self.requests.items():
            limit = self.limits.get(name, requested)
            if requested > limit or (requested < limit and not _allows_overcommit(name)):
                remedy = "lower the request" if _allows_overcommit(name) else "make them equal"
                raise self.owner.build_error(
                    f"resources.requests.{name}",
                    f"is {render(name, requested)}, but the limit is {render(name, limit)}: "
                    f"{remedy}",
                )


class PodResources:
    """The requests and limits of a pod and its containers, with the API server's defaults.

    Attributes:
        containers: The requirements of the app containers and the init containers.
        pod_level: The requirements in the pod's own `spec.resources`.
    """

    def __init__(self, spec: Fields) -> None:
        self._by_list = {
            key: [Requirements(each) for each in spec.list_objects(key)] for key in CONTAINER_LISTS
        }
        self.containers = [each for key in CONTAINER_LISTS for each in self._by_list[key]]
        self.pod_level = Requirements(spec)
        for container in self.containers:
            container.requests = container.limits | container.requests
        if self.pod_level.limits:
            # The containers' total takes precedence over the pod's limit, except for huge pages.
            total = self._sum_containers("requests")
            declared = {name for each in self.containers for name in each.requests}
            inherited = {name: total.get(name, 0) for name in (CPU, MEMORY) if name in declared}
            self.pod_level.requests = self.pod_level.limits | inherited | self.pod_level.requests

    def compute_requests(self) -> Resources:
        """Return the pod's total requests, without the overhead of its runtime."""
        return self._sum_containers("requests") | self.pod_level.requests

    def compute_limits(self) -> Resources:
        """Return the pod's total limits."""
        return self._sum_containers("limits") | self.pod_level.limits

    def validate(self) -> None:
        """Raise `BadManifest` if the API server would refuse the requests or limits."""
        for container in self.containers:
            for name in container.requests:
                if "/" not in name and not (_is_pod_level(name) or name == EPHEMERAL_STORAGE):
                    raise container.owner.build_error(
                        "resources",
                        f"has the unknown resource {name[:60]!r}: use cpu, memory, "
                        "ephemeral-storage, or a name with a domain such as nvidia.com/gpu",
                    )
            container.check_against_limits()
        self.pod_level.check_against_limits()
        spec = self.pod_level.owner
        total = self._sum_containers("requests") if self.pod_level.requests else {}
        for name, requested in self.pod_level.requests.items():
            if not _is_pod_level(name):
                raise spec.build_error(
                    "resources", f"cannot contain {name[:60]!r}: move it to a container"
                )
            if total.get(name, 0) > requested:
                raise spec.build_error(
                    f"resources.requests.{name}",
                    f"is less than the {render(name, total[name])} that the containers request: "
                    "raise it",
                )
        for container in self._by_list["containers"]:
            for name, limit in container.limits.items():
                if limit > self.pod_level.limits.get(name, limit):
                    raise container.owner.build_error(
                        f"resources.limits.{name}", "is above the limit of the pod: lower it"
                    )

    def find_missing_limits(self) -> Iterator[str]:
        """Yield the requested resources that lack a limit although Kubernetes requires one."""
        for each in self.containers:
            for name in each.requests:
                if name not in each.limits and not _allows_overcommit(name):
                    yield name

    def to_spec(self) -> Json:
        """Return a copy of the pod spec, with the current requests and limits."""
        pod = self.pod_level
        spec = pod.to_owner_data() if pod.requests else dict(pod.owner.data)
        for key, containers in self._by_list.items():
            spec[key] = [each.to_owner_data() for each in containers]
        return spec

    def _sum_containers(self, field: str) -> Resources:
        """Add up the containers' `requests` or `limits`, which follow the same rules."""
        apps, inits = (
            tuple(
                Container(
                    restart_policy=each.owner.get_text("restartPolicy"),
                    resources=ResourceRequirements(
                        requests={**render_amounts(getattr(each, field))}
                    ),
                )
                for each in self._by_list[key]
            )
            for key in CONTAINER_LISTS
        )
        return compute_pod_requests(PodSpec(containers=apps, init_containers=inits))


def parse_amounts(quantities: Fields) -> Resources:
    """Parse a mapping from resource names to quantities.

    Raises:
        BadManifest: A quantity is invalid or negative, or is a fraction of an extended resource.
    """
    amounts = {}
    for name, value in quantities.data.items():
        # Kubernetes reads an empty quantity as zero.
        text = "0" if value is None else _format_quantity(value)
        try:
            amounts[name] = parse(name, text)
        except BadQuantity as error:
            raise quantities.build_error(
                name, f"is invalid: {error}. Use a quantity such as 2, 500m or 8Gi"
            ) from error
        # Parse the text again as a CPU amount. The result is in thousandths, so a negative or
        # fractional value is not lost to rounding.
        thousandths = parse(CPU, text)
        if thousandths < 0:
            raise quantities.build_error(name, f"is {text}: use zero or more")
        if thousandths % 1000 and not _is_native(name):
            raise quantities.build_error(name, f"is {text}: use a whole number")
    return amounts


def render_amounts(amounts: Mapping[str, int]) -> dict[str, str]:
    """Format amounts as Kubernetes quantities."""
    return {name: render(name, amount) for name, amount in amounts.items()}


def _format_quantity(value: object) -> str:
    """Return the text of a quantity.

    A very long text is cut off with `...`, so that it fails to parse and fits in an error message.
    """
    if isinstance(value, dict | list):
        return "..."
    text = str(value).strip()
    return text if len(text) <= _MAX_QUANTITY_LENGTH else f"{text[:20]}..."


def _is_native(name: str) -> bool:
    return "/" not in name or "kubernetes.io/" in name


def _allows_overcommit(name: str) -> bool:
    return _is_native(name) and not name.startswith(_HUGE_PAGES)


def _is_pod_level(name: str) -> bool:
    return name in {CPU, MEMORY} or name.startswith(_HUGE_PAGES)
