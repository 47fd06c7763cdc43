"""Two clusters with the same nodes, `alone` without mcs and `joined` in a federation.

Other workloads must behave the same in both. The federation's other cluster is in another zone and
region. Nodes have the labels that clouds give them, and cloud controllers have processed them.
"""

import asyncio
import itertools
from dataclasses import dataclass

import pytest

from mcs.adapters.kubernetes.cluster import connect
from tests.cloud_controllers import initialize
from tests.control_planes.pods import condition
from tools.cluster.controlplane import ControlPlane
from tools.federation import Federation

ZONES = ("a", "b", "c")
_numbers = itertools.count(1)


def labels(region, zone):
    return {
        "failure-domain.beta.kubernetes.io/region": region,
        "failure-domain.beta.kubernetes.io/zone": zone,
        "topology.kubernetes.io/region": region,
        "topology.kubernetes.io/zone": zone,
        "node.kubernetes.io/instance-type": f"{region}-large",
        "rack": f"rack-{zone}",
    }


@dataclass(frozen=True)
class Zoo:
    """The two clusters to compare. `joined` has a virtual node for itself and one for `c2`."""

    alone: ControlPlane
    federation: Federation

    @property
    def joined(self):
        return self.federation.planes["c1"]

    async def compare(self, behaviour):
        """Run `behaviour(plane, namespace)` in both clusters; it must return the same."""
        namespace = f"zoo-{next(_numbers)}"
        expected, found = await asyncio.gather(
            *(_isolated(plane, namespace, behaviour) for plane in (self.alone, self.joined))
        )
        assert found == expected
        return found


async def _isolated(plane, namespace, behaviour):
    await plane.kubectl("create", "namespace", namespace)
    account = f"/api/v1/namespaces/{namespace}/serviceaccounts/default"
    await plane.api.wait(account, lambda _: True)
    try:
        return await behaviour(plane, namespace)
    finally:
        await plane.kubectl("delete", "namespace", namespace, "--wait=false")


async def _populate(plane):
    for zone in ZONES:
        await plane.add_nodes(1, prefix=f"node-{zone}", labels=labels("north", zone))


@pytest.fixture(scope="package")
def zoo():
    alone, federation = ControlPlane("alone"), Federation("c1", "c2")

    async def start():
        await alone.start()
        await _populate(alone)
        await federation.start()
        await _populate(federation.planes["c1"])
        await federation.planes["c2"].add_nodes(1, labels=labels("south", "far"))
        for name in ("mcs-c1", "mcs-c2"):
            node = f"/api/v1/nodes/{name}"
            await federation.planes["c1"].api.wait(
                node, lambda item: condition(item, "Ready").get("status") == "True"
            )
        cloud = await connect(str(federation.planes["c1"].kubeconfig))
        await initialize(cloud)
        await cloud.close()

    try:
        asyncio.run(start())
        yield Zoo(alone, federation)
    finally:
        federation.close()
        alone.close()
