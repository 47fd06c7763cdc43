"""Node pools that an autoscaler can scale up, as declared with `--pool` options.

The events from this module have a node count of zero. The observer fills in the actual count.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from mcs.errors import BadSettings
from mcs.events.constraints import Taint
from mcs.events.node_pools import LabelChoices, NodePoolObserved
from mcs.quantities import (
    CPU,
    EPHEMERAL_STORAGE,
    MEMORY,
    PODS,
    Resources,
    add,
    clamp_amounts,
    parse,
)

KARPENTER_POOL_LABEL: Final = "karpenter.sh/nodepool"
"""The label with the NodePool name on each node that Karpenter has provisioned."""

_EXAMPLE: Final = "a100=8xnvidia.com/gpu,96cpu,1Ti,max=8"
_NAME: Final = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_COUNT: Final = re.compile(r"(\d{1,9})x([a-z0-9][-a-z0-9./]*)")
_CPU: Final = re.compile(r"(\d+m?)cpu")
_MEMORY: Final = re.compile(r"\d+(k|[KMGTP]i|[MGTP])")
_MAX_NODES: Final = re.compile(r"max=(.*)")
_MAX_POOL_SIZE: Final = 999_999
_TAINT: Final = re.compile(r"([^=:,]+)(?:=([^=:,]*))?:(NoSchedule|NoExecute|PreferNoSchedule)")
_LABEL: Final = re.compile(r"([^=:,]+)=([^=:,]*)")

_MIN_PRIORITY: Final = re.compile(r"min-priority=(-?\d{1,10})")
_ANY: Final = "any"

POOL_NAME_PATTERN: Final = _NAME.pattern
"""The regular expression for the name of a pool."""
POOL_PART_PATTERN: Final = "|".join(
    [_ANY, *(each.pattern for each in (_COUNT, _CPU, _MEMORY, _TAINT, _LABEL))]
).replace("[^=:,]", r"[^=:,\s]")
"""The regular expression for one comma-separated part of a pool that contains no whitespace.

`max=8` and `min-priority=0` match because they have the form of a label.
"""

EXPENDABLE_PRIORITY_CUTOFF: Final = -10
"""The priority below which Cluster Autoscaler ignores a pod by default, without any Event."""

UNLIMITED_COUNT: Final = 10**6
"""The amount that stands in for a missing limit on pods or devices."""
UNLIMITED: Final = {
    CPU: 10**9,
    MEMORY: 1 << 50,
    EPHEMERAL_STORAGE: 1 << 50,
    PODS: UNLIMITED_COUNT,
    # The VPC resource controller of EKS adds these two requests to pods.
    "vpc.amazonaws.com/pod-eni": UNLIMITED_COUNT,
    "vpc.amazonaws.com/PrivateIPv4Address": UNLIMITED_COUNT,
}
"""The capacity that stands in for a missing limit, and is large enough for any set of pods."""
ACCELERATORS: Final = dict.fromkeys(
    (
        "amd.com/gpu",
        "aws.amazon.com/neuron",
        "aws.amazon.com/neuroncore",
        "google.com/tpu",
        "habana.ai/gaudi",
        "nvidia.com/gpu",
        "vpc.amazonaws.com/efa",
    ),
    UNLIMITED_COUNT,
)
"""An unlimited amount of each device for which autoscalers choose a matching instance type."""


def parse_node_pool_option(text: str) -> NodePoolObserved:
    """Parse the value of a `--pool` option.

    The value has the pool's name, the allocatable resources of a new node, the maximum number of
    nodes, and optionally node labels and taints in kubectl's syntax. The word `any` instead of
    the maximum declares a pool whose nodes are made to fit the pod. Its resources are then totals.

    Raises:
        BadSettings: The value is invalid. The message names the invalid part.
    """
    name, equals, rest = text.partition("=")
    if not equals or not _NAME.fullmatch(name):
        raise BadSettings(f"--pool {text!r} does not begin with a pool name. Example: {_EXAMPLE}")
    allocatable: Resources = {}
    labels: dict[str, str] = {}
    taints: list[Taint] = []
    limit, min_priority, fits_any_pod = 0, EXPENDABLE_PRIORITY_CUTOFF, False
    for part in map(str.strip, rest.split(",")):
        if part == _ANY:
            fits_any_pod = True
        elif match := _MIN_PRIORITY.fullmatch(part):
            min_priority = int(match[1])
        elif match := _MAX_NODES.fullmatch(part):
            limit = _parse_node_limit(name, match[1])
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
    if fits_any_pod and limit:
        raise BadSettings(
            f"--pool {name}: a pool with {_ANY!r} has no fixed node size, so it cannot have a "
            f"node limit. Remove max={limit}"
        )
    if fits_any_pod:
        allocatable = UNLIMITED | ACCELERATORS | allocatable
    elif not allocatable or not limit:
        missing = "max=NUMBER, its node limit" if allocatable else "the resources of a new node"
        raise BadSettings(f"--pool {name} lacks {missing}. Example: {_EXAMPLE}")
    return NodePoolObserved(
        name=name,
        nodes=0,
        limit=limit,
        allocatable=clamp_amounts(allocatable),
        labels=dict(sorted(labels.items())),
        taints=tuple(taints),
        choices=LabelChoices(prefixes=("",)) if fits_any_pod else None,
        min_priority=min_priority,
    )


def _parse_node_limit(pool: str, text: str) -> int:
    if not re.fullmatch(r"[1-9]\d{0,9}", text) or int(text) > _MAX_POOL_SIZE:
        raise BadSettings(
            f"--pool {pool}: max={text[:20]} is invalid: use a number from 1 to {_MAX_POOL_SIZE}. "
            f"Example: {_EXAMPLE}"
        )
    return int(text)


def sum_scale_up_capacity(pools: Iterable[NodePoolObserved]) -> Resources:
    """Return the total capacity that the node pools can still add.

    A pool without a CPU limit counts as zero, because a share of unlimited capacity is meaningless.
    For the same reason, devices count only if a pool limits them.
    """
    total: Resources = {}
    for pool in pools:
        if pool.allocatable.get(CPU, 0) < UNLIMITED[CPU]:
            # Count the nodes that the pool can still add. A Karpenter pool limits resources instead
            # of nodes, so its `limit` is 0 and its `allocatable` is the remaining capacity of the
            # whole pool. That capacity must be counted exactly once.
            count = max(0, pool.limit - pool.nodes) if pool.limit else 1
            amounts = {
                name: count * amount
                for name, amount in pool.allocatable.items()
                if count and not ("/" in name and amount == UNLIMITED_COUNT)
            }
            total = add(total, amounts)
    return clamp_amounts(total)
