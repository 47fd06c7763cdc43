"""Evaluation of NetworkPolicy ingress rules, with the cases from the Kubernetes documentation."""

import pytest

from mcs.networking.network_policies import (
    IngressClient,
    is_ingress_allowed,
    select_isolating_policies,
)

LAB = {"app": "lab"}
HUB = IngressClient("10.0.0.5", "default", {"team": "a"}, {"role": "hub"})
FOREIGN = IngressClient("10.0.0.6", "other", {"team": "b"}, {"role": "hub"})
OUTSIDE = IngressClient("172.17.1.9")

HUBS = {"podSelector": {"matchLabels": {"role": "hub"}}}
TEAM_B = {"namespaceSelector": {"matchLabels": {"team": "b"}}}
BLOCK = {"ipBlock": {"cidr": "172.17.0.0/16", "except": ["172.17.1.0/24"]}}


def policy(*rules, **spec):
    return {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": list(rules)} | spec


def allowed(*policies, port=8888, names=()):
    """Return the names of the clients that may connect to the pod with the labels `LAB`."""
    limits = select_isolating_policies(policies, LAB)
    clients = {"hub": HUB, "foreign": FOREIGN, "outside": OUTSIDE}
    return {
        name
        for name, each in clients.items()
        if is_ingress_allowed(limits, "default", each, port, names)
    }


ALL = {"hub", "foreign", "outside"}


@pytest.mark.parametrize(
    ("policies", "who"),
    [
        ([], ALL),
        ([policy()], set()),
        ([policy({})], ALL),
        # Policies are additive.
        ([policy(), policy({})], ALL),
        ([policy({"from": [HUBS]})], {"hub"}),
        ([policy({"from": [TEAM_B]})], {"foreign"}),
        ([policy({"from": [HUBS | TEAM_B]})], {"foreign"}),
        ([policy({"from": [HUBS, TEAM_B]})], {"hub", "foreign"}),
        ([policy({"from": [{"namespaceSelector": {}}]})], {"hub", "foreign"}),
        ([policy({"from": [BLOCK]})], set()),
        ([policy({"from": [{"ipBlock": {"cidr": "172.17.0.0/16"}}]})], {"outside"}),
        ([policy(podSelector={"matchLabels": {"app": "other"}})], ALL),
        ([policy(podSelector={"matchLabels": LAB})], set()),
        ([policy(policyTypes=["Egress"])], ALL),
        # The API server defaults `policyTypes` to Ingress.
        ([{"podSelector": {}}], set()),
    ],
)
def test_ingress_rules_determine_which_clients_may_connect(policies, who):
    assert allowed(*policies) == who


@pytest.mark.parametrize(
    ("ports", "opened"),
    [
        ([{"port": 8888}], True),
        ([{"port": 80}, {"protocol": "TCP", "port": 8888}], True),
        ([{"port": 80}], False),
        ([{"port": 8000, "endPort": 9000}], True),
        ([{"port": "notebook"}], True),
        ([{"port": "metrics"}], False),
        ([{"protocol": "UDP"}], False),
        ([{"protocol": "TCP"}], True),
    ],
)
def test_an_ingress_rule_can_be_limited_to_some_ports(ports, opened):
    found = allowed(policy({"ports": ports}), names=["notebook"])
    assert found == (ALL if opened else set())


@pytest.mark.parametrize(
    ("expression", "selected"),
    [
        ({"key": "app", "operator": "In", "values": ["lab"]}, True),
        ({"key": "app", "operator": "NotIn", "values": ["lab"]}, False),
        ({"key": "tier", "operator": "NotIn", "values": ["lab"]}, True),
        ({"key": "tier", "operator": "Exists"}, False),
        ({"key": "tier", "operator": "DoesNotExist"}, True),
    ],
)
def test_a_network_policy_can_select_pods_with_match_expressions(expression, selected):
    limits = policy(podSelector={"matchExpressions": [expression]})
    assert bool(select_isolating_policies([limits], LAB)) is selected
