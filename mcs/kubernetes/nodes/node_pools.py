"""Node pools that an autoscaler can scale up, from `--pool` options and Karpenter NodePools.

The events from this module have a node count of zero. The observer fills in the actual count.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any, Final

from mcs.errors import BadQuantity, BadSettings
from mcs.events.constraints import Taint
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.kinds import (
    CamelCaseStruct,
    Condition,
    Kind,
    Object,
    RequirementSpec,
    TaintSpec,
)
from mcs.quantities import (
    CPU,
    EPHEMERAL_STORAGE,
    MEMORY,
    PODS,
    Resources,
    add,
    clamp_amounts,
    parse,
    parse_all,
)

KARPENTER_POOL_LABEL: Final = "karpenter.sh/nodepool"
"""The label with the NodePool name on each node that Karpenter has provisioned."""

_EXAMPLE: Final = "a100=8xnvidia.com/gpu,96cpu,1Ti,max=8"
_NAME: Final = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_COUNT: Final = re.compile(r"(\d{1,9})x([a-z0-9][-a-z0-9./]*)")
_CPU: Final = re.compile(r"(\d+m?)cpu")
_MEMORY: Final = re.compile(r"\d+(k|[KMGTP]i|[MGTP])")
_MAX_NODES: Final = re.compile(r"max=([1-9]\d{0,5})")
_TAINT: Final = re.compile(r"([^=:,]+)(?:=([^=:,]*))?:(NoSchedule|NoExecute|PreferNoSchedule)")
_LABEL: Final = re.compile(r"([^=:,]+)=([^=:,]*)")

_UNLIMITED: Final = {CPU: 10**9, MEMORY: 1 << 50, EPHEMERAL_STORAGE: 1 << 50, PODS: 10**6}
"""The capacity that stands in for a missing limit, and is large enough for any set of pods."""
_NODES: Final = "nodes"
"""The name under which Karpenter's limits and resources count nodes."""


def parse_node_pool_option(text: str) -> NodePoolObserved:
    """Parse the value of a `--pool` option.

    The value has the pool's name, the allocatable resources of a new node, the maximum number of
    nodes, and optionally node labels and taints in kubectl's syntax.

    Raises:
        BadSettings: The value is invalid. The message names the invalid part.
    """
    name, equals, rest = text.partition("=")
    if not equals or not _NAME.fullmatch(name):
        raise BadSettings(f"--pool {text!r} does not begin with a pool name. Example: {_EXAMPLE}")
    allocatable: Resources = {}
    labels: dict[str, str] = {}
    taints: list[Taint] = []
    limit = 0
    for part in rest.split(","):
        if match := _MAX_NODES.fullmatch(part):
            limit = int(match[1])
        elif match := _COUNT.fullmatch(part):
            allocatable[match[2]] = int(match[1])
        elif match := _CPU.fullmatch(part):
            allocatable[CPU] = parse(CPU, match[1])
        elif _MEMORY.fullmatch(part):
            allocatable[MEMORY] = parse(MEMORY, part)
        elif match := _TAINT.fullmatch(part):
            taints.append(Taint(key=match[1], value=match[2] or "", effect=match[3]))
        elif match := _LABEL.fullmatch(part):
            labels[match[1]] = match[2]
        else:
            raise BadSettings(
                f"--pool {name}: {part!r} is not an amount, label or taint. Example: {_EXAMPLE}"
            )
    if not allocatable or not limit:
        missing = "max=NUMBER, its node limit" if allocatable else "the resources of a new node"
        raise BadSettings(f"--pool {name} lacks {missing}. Example: {_EXAMPLE}")
    return NodePoolObserved(
        name=name,
        nodes=0,
        limit=limit,
        allocatable=clamp_amounts(allocatable),
        labels=dict(sorted(labels.items())),
        taints=tuple(taints),
    )


def sum_scale_up_capacity(pools: Iterable[NodePoolObserved]) -> Resources:
    """Return the total capacity that the node pools can still add.

    A pool without a CPU limit counts as zero, because a share of unlimited capacity is meaningless.
    """
    total: Resources = {}
    for pool in pools:
        if pool.allocatable.get(CPU, 0) < _UNLIMITED[CPU]:
            # Count the nodes that the pool can still add. A Karpenter pool limits resources instead
            # of nodes, so its `limit` is 0 and its `allocatable` is the remaining capacity of the
            # whole pool. That capacity must be counted exactly once.
            count = max(0, pool.limit - pool.nodes) if pool.limit else 1
            total = add(total, {name: count * n for name, n in pool.allocatable.items() if count})
    return clamp_amounts(total)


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


def build_karpenter_pool_observation(pool: KarpenterPool) -> NodePoolObserved | None:
    """Return the capacity that Karpenter can still add to a pool, or None if it cannot scale up.

    The capacity is the pool's limits minus its current resources, because only the cloud provider
    knows the machine sizes. Extended resources such as GPUs count only if the limits name them.
    """
    conditions = {item.type: item.status for item in pool.status.conditions or ()}
    if pool.metadata.deletion_timestamp or conditions.get("Ready") == "False":
        return None
    try:
        limits, used = _parse_amounts(pool.spec.limits), _parse_amounts(pool.status.resources)
    except BadQuantity:
        return None
    remaining = {name: max(0, amount - used.get(name, 0)) for name, amount in limits.items()}
    if not remaining.pop(_NODES, 1):
        return None
    template = pool.spec.template
    # A requirement that allows only one value is a label that every new node will have.
    fixed_labels = {
        item.key: item.values[0]
        for item in template.spec.requirements
        if item.operator == "In" and item.values is not None and len(item.values) == 1
    }
    labels = {"kubernetes.io/os": "linux"} | fixed_labels | (template.metadata.labels or {})
    return NodePoolObserved(
        name=pool.metadata.name,
        nodes=0,
        allocatable=dict(sorted((_UNLIMITED | remaining).items())),
        labels=dict(sorted({**labels, KARPENTER_POOL_LABEL: pool.metadata.name}.items())),
        taints=tuple(
            Taint(key=taint.key, value=taint.value or "", effect=taint.effect)
            for taint in template.spec.taints or ()
        ),
    )


def _parse_amounts(quantities: dict[str, Any] | None) -> Resources:
    return parse_all({name: str(amount) for name, amount in (quantities or {}).items()})
