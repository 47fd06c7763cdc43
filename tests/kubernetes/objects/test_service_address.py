"""Other clusters reach a Service through its load balancer, or else through a node port."""

import pytest

from mcs.kubernetes.kinds import Metadata, Node, NodeAddress, NodeStatus
from mcs.kubernetes.objects.service_address import (
    ServiceAddress,
    find_load_balancer_address,
    find_node_port_address,
    is_load_balancer_provisioning,
)
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT


def service(*ingress, finalizers=None, port=30222):
    return {
        "metadata": {"name": "nats", **({"finalizers": finalizers} if finalizers else {})},
        "spec": {"ports": [{"port": 4222, "nodePort": port}]},
        "status": {"loadBalancer": {"ingress": [*ingress]} if ingress else {}},
    }


def node(name, labels=None, **addresses):
    found = tuple(NodeAddress(type=type, address=at) for type, at in addresses.items())
    return Node(metadata=Metadata(name=name, labels=labels), status=NodeStatus(addresses=found))


@pytest.mark.parametrize(
    ("ingress", "host"), [({"ip": "1.2.3.4"}, "1.2.3.4"), ({"hostname": "a.elb"}, "a.elb")]
)
def test_a_load_balancer_has_an_ip_address_or_a_name(ingress, host):
    assert find_load_balancer_address(service(ingress)) == ServiceAddress(host, 4222)
    assert find_load_balancer_address(service()) is None


def test_a_service_finalizer_shows_that_a_load_balancer_is_being_provisioned():
    assert is_load_balancer_provisioning(
        service(finalizers=["service.kubernetes.io/load-balancer-cleanup"])
    )
    assert not is_load_balancer_provisioning(service())


def test_a_node_is_reached_at_its_external_address_if_it_has_one():
    inside, outside = node("a", InternalIP="10.0.0.1"), node("b", ExternalIP="5.6.7.8")

    assert find_node_port_address(service(), [inside]) == ServiceAddress("10.0.0.1", 30222)
    assert find_node_port_address(service(), [inside, outside]) == ServiceAddress("5.6.7.8", 30222)


def test_the_address_for_a_node_port_service_stays_the_same_while_its_node_exists():
    nodes = [node("a", InternalIP="10.0.0.1"), node("b", InternalIP="10.0.0.2")]

    assert find_node_port_address(service(), nodes, "10.0.0.2") == ServiceAddress("10.0.0.2", 30222)
    assert find_node_port_address(service(), nodes, "10.0.0.9") == ServiceAddress("10.0.0.1", 30222)


def test_virtual_nodes_and_host_name_addresses_are_not_used_for_node_ports():
    virtual = node("mcs-c2", {VIRTUAL_NODE_TAINT: PROVIDER}, InternalIP="10.0.0.3")

    assert find_node_port_address(service(), [virtual, node("a", Hostname="a")]) is None
    assert find_node_port_address(service(port=0), [node("a", InternalIP="10.0.0.1")]) is None
