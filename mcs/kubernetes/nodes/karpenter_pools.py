"""Karpenter's NodePools, and the nodes that Karpenter can still add to them.

Only the cloud provider knows its instance types. Wherever a NodePool leaves a label or a resource
open, mcs assumes that a matching instance type exists. Karpenter refuses a pod within seconds if
that is wrong, whereas a pod that mcs never sends to the cluster could wait forever.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final

from mcs.errors import BadQuantity
from mcs.events.constraints import Requirement, Taint
from mcs.events.node_pools import LabelChoices, NodePoolObserved
from mcs.kubernetes.kinds import (
    CamelCaseStruct,
    Condition,
    Kind,
    Object,
    RequirementSpec,
    TaintSpec,
)
from mcs.kubernetes.nodes.node_pools import (
    ACCELERATORS,
    KARPENTER_POOL_LABEL,
    UNLIMITED,
    UNLIMITED_COUNT,
)
from mcs.quantities import Resources, maximum, parse_all

NODES: Final = "nodes"
"""The name under which Karpenter's limits and resources count nodes."""
INITIALIZED_LABEL: Final = "karpenter.sh/initialized"
"""The label of a node that is ready, has no startup taints left, and offers all its resources."""

_PROVIDER_LABEL_PREFIXES: Final = (
    "beta.kubernetes.io/",
    "cloud.google.com/",
    "eks.amazonaws.com/",
    "failure-domain.beta.kubernetes.io/",
    "karpenter.",
    "kubernetes.azure.com/",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "node.kubernetes.io/",
    "topology.",
)
"""The labels that come from the instance type, even if no requirement mentions them.

See `WellKnownLabels` and `NormalizedLabels` in Karpenter and its providers.
"""
_INSTANCE_TYPE_LABELS: Final = ("/instance-category", "/instance-family", "/instance-type")
_WITHOUT_ACCELERATORS: Final = re.compile(r"[cmrt](\d.*)?")
"""The general-purpose EC2 instance categories, and their families and types, such as `m5.large`."""


class _TemplateMetadata(CamelCaseStruct, frozen=True, kw_only=True):
    labels: dict[str, str] | None = None


class _TemplateSpec(CamelCaseStruct, frozen=True, kw_only=True):
    requirements: tuple[RequirementSpec, ...] = ()
    taints: tuple[TaintSpec, ...] | None = None


class _Template(CamelCaseStruct, frozen=True, kw_only=True):
    metadata: _TemplateMetadata = _TemplateMetadata()
    spec: _TemplateSpec = _TemplateSpec()


class _PoolSpec(CamelCaseStruct, frozen=True, kw_only=True):
    limits: dict[str, str | int] | None = None
    replicas: int | None = None
    template: _Template = _Template()


class _PoolStatus(CamelCaseStruct, frozen=True, kw_only=True):
    resources: dict[str, str | int] | None = None
    conditions: tuple[Condition, ...] | None = None


class KarpenterPool(Object, frozen=True, kw_only=True):
    """The fields of a Karpenter NodePool that mcs reads."""

    spec: _PoolSpec = _PoolSpec()
    status: _PoolStatus = _PoolStatus()


KARPENTER_POOLS: Final = Kind(
    KarpenterPool, "NodePool", "nodepools", api="karpenter.sh/v1", namespaced=False
)


def build_karpenter_pool_observation(
    pool: KarpenterPool, initialized: Resources
) -> NodePoolObserved | None:
    """Return the capacity that Karpenter can still add to a pool, or None if it cannot scale up.

    Args:
        pool: The NodePool.
        initialized: The total allocatable resources of the pool's initialized nodes, with their
            number as `NODES`.
    """
    conditions = {item.type: item.status for item in pool.status.conditions or ()}
    # Karpenter keeps a static NodePool at `spec.replicas` nodes, regardless of Pending pods.
    is_static = pool.spec.replicas is not None
    if is_static or pool.metadata.deletion_timestamp or conditions.get("Ready") == "False":
        return None
    try:
        limits, launched = _parse_amounts(pool.spec.limits), _parse_amounts(pool.status.resources)
    except BadQuantity:
        return None
    # The NodePool's status includes a machine as soon as it is launched, but the pods that wait for
    # that machine are still reserved on the pool. To avoid counting this capacity twice, use only
    # the initialized nodes while a machine boots. At other times, prefer the status, because limits
    # apply to the capacity of nodes and not to their allocatable resources.
    is_booting = launched.get(NODES, 0) > initialized.get(NODES, 0)
    used = initialized if is_booting else maximum((launched, initialized))
    remaining = {name: max(0, amount - used.get(name, 0)) for name, amount in limits.items()}
    if not remaining.pop(NODES, 1):
        return None
    template = pool.spec.template
    requirements = [_convert_requirement(each) for each in template.spec.requirements]
    taints = tuple(
        Taint(key=taint.key, value=taint.value or "", effect=taint.effect)
        for taint in template.spec.taints or ()
    )
    # A requirement that allows only one value is a label that every new node will have.
    labels = {
        each.key: each.values[0]
        for each in requirements
        if each.operator == "In" and len(each.values) == 1
    }
    labels |= {**(template.metadata.labels or {}), KARPENTER_POOL_LABEL: pool.metadata.name}
    possible = _list_possible_resources(requirements, taints, maximum((launched, initialized)))
    return NodePoolObserved(
        name=pool.metadata.name,
        nodes=0,
        allocatable=dict(sorted((possible | remaining).items())),
        labels=dict(sorted(labels.items())),
        taints=taints,
        choices=LabelChoices(
            prefixes=_PROVIDER_LABEL_PREFIXES,
            requirements=tuple(each for each in requirements if each.key not in labels),
        ),
    )


def _list_possible_resources(
    requirements: Iterable[Requirement], taints: Iterable[Taint], existing: Resources
) -> Resources:
    """Return an unlimited amount of each resource that a new node of a pool may have."""
    possible = dict(UNLIMITED)
    if not any(map(_rules_out_accelerators, requirements)):
        possible |= ACCELERATORS
    # By convention, nodes with an extended resource are tainted with the name of that resource.
    possible |= {taint.key: UNLIMITED_COUNT for taint in taints if "/" in taint.key}
    # Hugepages are counted in bytes, so the amount of the existing nodes can be the larger one.
    present = {name: max(amount, UNLIMITED_COUNT) for name, amount in existing.items() if amount}
    present.pop(NODES, None)
    return present | possible


def _rules_out_accelerators(requirement: Requirement) -> bool:
    """Return whether a requirement allows only instance types without GPUs or similar devices."""
    if requirement.operator != "In":
        return False
    # On Azure, all machines with GPUs belong to the family N.
    if requirement.key == "karpenter.azure.com/sku-family":
        return "N" not in requirement.values
    return requirement.key.endswith(_INSTANCE_TYPE_LABELS) and all(
        map(_WITHOUT_ACCELERATORS.fullmatch, requirement.values)
    )


def _convert_requirement(spec: RequirementSpec) -> Requirement:
    """Convert a NodePool requirement, expressing Karpenter's `Gte` and `Lte` as `Gt` and `Lt`."""
    operator, values = spec.operator, tuple(spec.values or ())
    if operator in {"Gte", "Lte"} and values and values[0].isdecimal():
        bound = int(values[0]) + (-1 if operator == "Gte" else 1)
        operator, values = operator[:2], (str(bound),)
    return Requirement(key=spec.key, operator=operator, values=values)


def _parse_amounts(quantities: dict[str, Any] | None) -> Resources:
    return parse_all({name: str(amount) for name, amount in (quantities or {}).items()})
