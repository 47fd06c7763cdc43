"""Creation of Node objects as a kubelet would register them."""

from __future__ import annotations

from collections.abc import Mapping

from mcs.kubernetes.kinds import NODES
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.testing.api_server.object_rules import timestamp


async def add_node(
    cluster: Cluster, name: str, allocatable: Mapping[str, str], *, clock: Clock, pool: str = ""
) -> None:
    """Create a Ready node with the given allocatable `cpu`, `memory` and `pods`.

    If `pool` is not empty, the node is labeled as a member of that node pool.
    """
    labels = {"kubernetes.io/hostname": name} | ({Keys().key("nodepool"): pool} if pool else {})
    ready = {
        "type": "Ready",
        "status": "True",
        "reason": "KubeletReady",
        "lastTransitionTime": timestamp(clock.now()),
    }
    manifest = {
        "metadata": {"name": name, "labels": labels},
        "status": {
            "capacity": dict(allocatable),
            "allocatable": dict(allocatable),
            "conditions": [ready],
            "nodeInfo": {"kubeletVersion": await cluster.version()},
        },
    }
    await cluster.create(NODES, manifest)
