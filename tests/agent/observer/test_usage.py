"""Tests for the running totals of pod requests on each node."""

from mcs.agent.observer.usage import NodeRequestTotals


def test_the_resource_requests_of_the_pods_on_a_node_are_summed():
    usage = NodeRequestTotals()
    usage.set_delegate("a", "n1", {"cpu": 200})
    usage.set_delegate("b", "n1", {"cpu": 300, "memory": 5})
    usage.set_delegate("c", "n2", {"cpu": 1})

    assert usage.used == {"n1": {"cpu": 500, "memory": 5}, "n2": {"cpu": 1}}
    assert usage.pods == {"n1": 2, "n2": 1}


def test_new_resource_requests_of_a_delegate_replace_its_old_requests_in_the_node_usage():
    usage = NodeRequestTotals()
    usage.set_delegate("a", "n1", {"cpu": 200})
    usage.set_delegate("a", "n1", {"cpu": 200})
    usage.set_delegate("a", "n2", {"cpu": 100})

    assert usage.used == {"n2": {"cpu": 100}}
    assert usage.pods == {"n2": 1}


def test_a_removed_delegate_no_longer_counts_toward_the_usage_of_its_node():
    usage = NodeRequestTotals()
    usage.set_delegate("a", "n1", {"cpu": 200})
    usage.remove_delegate("a")
    usage.remove_delegate("a")

    assert usage.used == {}
    assert not usage.pods


def test_pods_that_mcs_does_not_manage_count_toward_node_usage_until_they_are_removed():
    usage = NodeRequestTotals()
    usage.add_pod("n1", {"cpu": 200})
    usage.add_pod("n1", {"memory": 5})
    usage.remove_pod("n1", {"cpu": 200})

    assert usage.used == {"n1": {"memory": 5}}
    assert usage.pods == {"n1": 1}
