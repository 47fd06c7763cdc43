"""Checks whether a ResourceQuota in a manifest could refuse the pods of the same manifest.

The check ignores a quota's scopes, and the pods that already run in the namespace.

Source: pkg/quota/v1/evaluator/core/pods.go in Kubernetes 1.36.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.pod_resources import PodResources, parse_amounts
from mcs.planning.workloads.rules import MAX_PODS, ManifestIndex
from mcs.planning.workloads.templates import PodTemplate
from mcs.quantities import CPU, MEMORY, PODS, render

_REQUIRED: Final = tuple(
    (bound, name) for bound in ("requests", "limits") for name in (CPU, MEMORY)
)
"""The amounts that every container must declare if a quota limits them."""


class _NamespaceUse:
    """The resources that the pods of a manifest use in one namespace.

    Attributes:
        peak: The highest total at any time. The keys are pairs such as `("requests", "cpu")`.
        undeclared: For each such pair, the name of a template that has a container without that
            request or limit.
    """

    def __init__(self, templates: Sequence[PodTemplate]) -> None:
        self.undeclared: dict[tuple[str, str], str] = {}
        stages = defaultdict[tuple[str, int], Counter[tuple[str, str]]](Counter)
        for template in templates:
            stages[template.workflow, template.stage].update(self._measure(template))
        workflows = defaultdict[str, Counter[tuple[str, str]]](Counter)
        for (workflow, _), amounts in stages.items():
            workflows[workflow] |= amounts
        self.peak = Counter[tuple[str, str]]()
        for amounts in workflows.values():
            self.peak.update(amounts)

    def _measure(self, template: PodTemplate) -> dict[tuple[str, str], int]:
        pod = PodResources(Fields(template.spec, template.name))
        for bound, name in () if pod.pod_level.requests else _REQUIRED:
            if any(name not in getattr(each, bound) for each in pod.containers):
                self.undeclared.setdefault((bound, name), template.name)
        # The number of nodes is not known here, so assume the most pods for a DaemonSet.
        count = MAX_PODS if template.per_node else template.pods
        bounds = {"requests": pod.compute_requests() | {PODS: 1}, "limits": pod.compute_limits()}
        return {
            (bound, name): count * amount
            for bound, amounts in bounds.items()
            for name, amount in amounts.items()
        }


def find_exceeded_quotas(
    objects: ManifestIndex, templates: Sequence[PodTemplate]
) -> Iterator[tuple[ManifestObject, str]]:
    """Yield each ResourceQuota that may refuse some of the pods, with the reason.

    Raises:
        BadManifest: A quota has an invalid amount.
    """
    by_namespace = defaultdict[str, list[PodTemplate]](list)
    for template in templates:
        by_namespace[template.namespace].append(template)
    uses: dict[str, _NamespaceUse] = {}
    for quota in objects.list_objects(("", "ResourceQuota")):
        if quota.namespace not in uses:
            uses[quota.namespace] = _NamespaceUse(by_namespace[quota.namespace])
        if reason := next(_list_violations(quota, uses[quota.namespace]), ""):
            yield quota, reason


def _list_violations(quota: ManifestObject, use: _NamespaceUse) -> Iterator[str]:
    hard = quota.get_object("spec").get_object("hard")
    for key, value in hard.data.items():
        bound = "limits" if key.startswith("limits.") else "requests"
        name = PODS if key == "count/pods" else key.removeprefix(f"{bound}.")
        allowed = parse_amounts(Fields({name: value}, hard.title, hard.path))[name]
        if template := use.undeclared.get((bound, name)):
            yield f"it may refuse the pods of {template}: set {bound}.{name} in each container"
        elif use.peak[bound, name] > allowed:
            yield (
                f"it may refuse some pods, because it limits {key} to {render(name, allowed)}: "
                "raise the quota, or request less"
            )
