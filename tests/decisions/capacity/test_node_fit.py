"""The node filters, as a table of cases."""

import pytest

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement, Taint, Toleration
from mcs.projections.nodes import NodeState
from tests.log_builder import excluded

GPU = "nvidia.com/gpu"


def node(**fields):
    defaults = {
        "cluster": "c1",
        "name": "n1",
        "allocatable": {"cpu": 1000, "memory": 1000, "pods": 5},
        "labels": {"disk": "ssd", "generation": "7"},
        "taints": (),
        "ready": True,
        "cordoned": False,
        "pool": "default",
    }
    return NodeState(**{**defaults, **fields})


AFFINITY = excluded("unmatched-node-affinity")
TAINT = Taint(key="team", value="a", effect="NoSchedule")


@pytest.mark.parametrize(
    ("toleration", "tolerated"),
    [
        (Toleration(key="team", value="a", effect="NoSchedule"), True),
        (Toleration(key="team", value="a"), True),
        (Toleration(key="team", operator="Exists"), True),
        (Toleration(operator="Exists"), True),
        (Toleration(key="team", value="b"), False),
        (Toleration(key="other", operator="Exists"), False),
        (Toleration(key="team", value="a", effect="NoExecute"), False),
        (Toleration(value="a"), False),
    ],
)
def test_a_taint_excludes_a_node_unless_tolerated(toleration, tolerated):
    reason = find_node_exclusion(Constraints(tolerations=(toleration,)), node(taints=(TAINT,)))

    assert reason == (None if tolerated else excluded("untolerated-taint", "team"))


def test_a_prefer_no_schedule_taint_excludes_no_node():
    taint = Taint(key="team", effect="PreferNoSchedule")

    assert find_node_exclusion(Constraints(), node(taints=(taint,))) is None


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"ready": False}, excluded("node-not-ready")),
        ({"cordoned": True}, excluded("node-cordoned")),
        ({"labels": {}}, excluded("unmatched-node-selector", "disk")),
        ({}, None),
    ],
)
def test_a_node_is_excluded_if_it_is_not_ready_is_cordoned_or_does_not_match_the_node_selector(
    fields, reason
):
    assert find_node_exclusion(Constraints(selector={"disk": "ssd"}), node(**fields)) == reason


@pytest.mark.parametrize(
    ("operator", "values", "key", "holds"),
    [
        ("In", ("ssd", "nvme"), "disk", True),
        ("In", ("hdd",), "disk", False),
        ("In", ("x",), "absent", False),
        ("NotIn", ("hdd",), "disk", True),
        ("NotIn", ("ssd",), "disk", False),
        ("NotIn", ("x",), "absent", True),
        ("Exists", (), "disk", True),
        ("Exists", (), "absent", False),
        ("DoesNotExist", (), "absent", True),
        ("DoesNotExist", (), "disk", False),
        ("Gt", ("6",), "generation", True),
        ("Gt", ("7",), "generation", False),
        ("Lt", ("8",), "generation", True),
        ("Lt", ("x",), "generation", False),
        ("Newer", ("x",), "disk", False),
    ],
)
def test_each_affinity_operator_matches_the_right_nodes(operator, values, key, holds):
    requirement = Requirement(key=key, operator=operator, values=values)
    constraints = Constraints(affinity=(NodeSelectorTerm(labels=(requirement,)),))

    assert find_node_exclusion(constraints, node()) == (None if holds else AFFINITY)


def test_a_node_must_match_one_affinity_term_and_an_empty_term_matches_nothing():
    name = NodeSelectorTerm(
        fields=(Requirement(key="metadata.name", operator="In", values=("n1",)),)
    )

    assert find_node_exclusion(Constraints(affinity=(NodeSelectorTerm(), name)), node()) is None
    assert find_node_exclusion(Constraints(affinity=(NodeSelectorTerm(),)), node()) == AFFINITY
    assert find_node_exclusion(Constraints(affinity=()), node()) == AFFINITY


@pytest.mark.parametrize(
    ("requests", "used", "expected"),
    [
        ({"cpu": 200}, {}, (5, "pods")),
        ({"cpu": 200}, {"cpu": 500, "pods": 1}, (2, "cpu")),
        ({"cpu": 100}, {}, (5, "pods")),
        ({}, {"pods": 2}, (3, "pods")),
        ({"cpu": 200, "memory": 400}, {}, (2, "memory")),
        ({GPU: 1}, {}, (0, GPU)),
        ({GPU: 0}, {}, (5, "pods")),
        ({"cpu": 1}, {"cpu": 1200}, (0, "cpu")),
    ],
)
def test_replicas_are_limited_by_the_scarcest_resource(requests, used, expected):
    assert count_replicas(requests, node(), used) == expected
