"""What keeps pods of a cluster from running elsewhere, or users from seeing them there."""

from mcs.install.checks.cluster_facts import VirtualNode
from tests.install.checks.test_agent import REACHED, joined, problems


def test_a_virtual_node_without_an_address_is_a_warning():
    found = problems(joined(), virtual_nodes={"c1": REACHED, "c2": VirtualNode()})

    assert list(found) == ["kubelet"]
    assert "--node-address" in found["kubelet"].remedy


def test_a_cluster_alone_needs_no_label_elsewhere():
    world = joined()
    world.command(id="1", verb="remove", cluster="c2")
    world.cycle()

    assert problems(world, virtual_nodes={"c1": REACHED}) == {}
