"""Tests for the checks of namespaces and virtual nodes that remote pods need."""

from mcs.install.checks.cluster_facts import VirtualNodeFacts
from tests.support.installation_facts import REACHED, joined, problems


def test_a_virtual_node_without_an_address_is_a_warning():
    found = problems(joined(), virtual_nodes={"c1": REACHED, "c2": VirtualNodeFacts()})

    assert list(found) == ["kubelet"]
    assert "--node-address" in found["kubelet"].remedy


def test_a_single_cluster_federation_gets_no_namespace_label_warning():
    world = joined()
    world.command(id="1", verb="remove", cluster="c2")
    world.cycle()

    assert problems(world, virtual_nodes={"c1": REACHED}) == {}
