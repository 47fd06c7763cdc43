from hypothesis import given
from hypothesis import strategies as st

from mcs.events.observations import NodeObserved
from mcs.kubernetes.nodes.cluster_summary import summarize_cluster


def node(name, cpu=1000, pods=10, **fields):
    return NodeObserved(name=name, allocatable={"cpu": cpu, "pods": pods}, **fields)


def test_totals_count_all_nodes_but_free_capacity_counts_only_schedulable_nodes():
    nodes = [node("a"), node("b", ready=False), node("c", cordoned=True)]

    found = summarize_cluster(nodes, {"a": {"cpu": 300, "memory": 5}}, {"a": 2, "b": 1})

    assert found.totals == {"cpu": 3000, "pods": 30}
    assert found.free == {"cpu": 700, "pods": 8}
    assert (found.nodes, found.pods) == (3, 3)


def test_an_overcommitted_node_does_not_reduce_the_free_total():
    found = summarize_cluster([node("a"), node("b")], {"a": {"cpu": 5000}}, {})

    assert found.free == {"cpu": 1000, "pods": 20}


def test_a_cluster_without_nodes_has_empty_totals():
    found = summarize_cluster([], {}, {})

    assert (found.totals, found.free, found.nodes) == ({}, {}, 0)


NODES = st.lists(st.tuples(st.integers(0, 9), st.booleans()), max_size=5)


@given(NODES, st.randoms(use_true_random=False))
def test_the_cluster_summary_does_not_depend_on_the_order_of_nodes(drawn, random):
    nodes = [node(f"n{i}", cpu=cpu, ready=ready) for i, (cpu, ready) in enumerate(drawn)]
    shuffled = list(nodes)
    random.shuffle(shuffled)

    found = summarize_cluster(nodes, {}, {})

    assert found == summarize_cluster(shuffled, {}, {})
    assert all(found.free.get(name, 0) <= amount for name, amount in found.totals.items())
