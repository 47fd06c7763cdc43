"""The filters give the same answer for a kind of node as for each node of it."""

import numpy as np
import pytest

from mcs.decisions.capacity.node_filter import NO_NODE, NodeFilter, NodeKindRegistry
from mcs.decisions.capacity.node_fit import find_node_exclusion
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement
from tests.decisions.inventories import CLUSTERS, CONSTRAINTS, RandomInventory
from tests.log_builder import excluded

ALL = slice(None)
NO_NODES = excluded("no-nodes")


def nodes(seed):
    inventory = RandomInventory(seed).inventory
    return [each for name in CLUSTERS for each in inventory.nodes[name].values()]


@pytest.mark.parametrize("constraints", CONSTRAINTS)
def test_filtering_nodes_in_groups_of_similar_nodes_gives_the_same_result_as_filtering_each_node(
    constraints,
):
    kinds, node_filter, each = NodeKindRegistry(), None, [None, *nodes(1)]
    numbers = np.array([kinds.get_kind_number(node) for node in each[:40]], np.int64)
    node_filter = NodeFilter(constraints, kinds)
    node_filter.compute_pass_flags(
        each[:40], numbers, ALL
    )  # some kinds are known before the others exist
    numbers = np.array([kinds.get_kind_number(node) for node in each], np.int64)
    bars = [NO_NODES if node is None else find_node_exclusion(constraints, node) for node in each]

    assert [
        node_filter.find_exclusion(*pair) for pair in zip(each, numbers.tolist(), strict=True)
    ] == bars
    assert node_filter.compute_pass_flags(each, numbers, ALL).tolist() == [not bar for bar in bars]
    if node_filter.pass_flags_by_node_kind is not None:
        assert node_filter.pass_flags_by_node_kind[numbers].tolist() == [not bar for bar in bars]


def test_constraints_on_node_names_are_evaluated_for_each_node():
    by_kind = [
        NodeFilter(each, NodeKindRegistry()).pass_flags_by_node_kind is not None
        for each in CONSTRAINTS
    ]

    assert by_kind == [True, True, True, False, False, False]


def test_the_node_filter_groups_nodes_that_differ_only_in_their_name():
    kinds, each = NodeKindRegistry(), nodes(2)
    numbers = {kinds.get_kind_number(node) for node in each}

    assert len(numbers) == len(kinds.examples) - 1 < len(each) / 5


def test_a_node_is_filtered_in_a_separate_group_if_its_hostname_label_differs_from_its_name():
    kinds, node = NodeKindRegistry(), nodes(2)[0]
    before = kinds.get_kind_number(node)
    node.labels = {**node.labels, "kubernetes.io/hostname": "elsewhere"}

    assert kinds.get_kind_number(node) != before


def test_the_node_filter_rejects_an_array_row_that_holds_no_node():
    kinds = NodeKindRegistry()
    node_filter = NodeFilter(CONSTRAINTS[0], kinds)

    assert kinds.get_kind_number(None) == NO_NODE
    assert node_filter.find_exclusion(None, NO_NODE) == NO_NODES
    assert node_filter.compute_pass_flags([None], np.array([NO_NODE]), ALL).tolist() == [False]
    assert node_filter.compute_pass_flags([], np.zeros(0, np.int64), ALL).tolist() == []


@pytest.mark.parametrize("operator", ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Unknown"])
def test_an_affinity_that_is_matched_with_arrays_gives_the_same_exclusions(operator):
    rack = Requirement(key="rack", operator=operator, values=("7", "30"))
    other = Requirement(key="rack", operator="NotIn", values=("30",))
    terms = (NodeSelectorTerm(), NodeSelectorTerm(labels=(rack, other)))
    constraints, kinds = Constraints(affinity=terms), NodeKindRegistry()
    node_filter = NodeFilter(constraints, kinds, NodeFilter(Constraints(), kinds))
    expected, actual = [], []

    for begin in (0, 40):
        added = [each for each in nodes(2) if each][begin : begin + 40]
        for number, each in enumerate(added[5:], begin):
            each.labels = {**each.labels, "rack": str(number)}
        numbers = [*map(kinds.get_kind_number, added)]
        actual += map(node_filter.find_exclusion, added, numbers)
        expected += (find_node_exclusion(constraints, each) for each in added)

    assert actual == expected
