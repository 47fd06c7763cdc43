"""The cluster filters exclude the right clusters for a pod, with the right reasons."""

from mcs.decisions.evaluation.cluster_filter import ClusterFilter
from mcs.events.decisions import Fits, Insufficient
from mcs.events.observations import ClusterLeft, OperatorAction
from mcs.projections.equivalence import EquivalenceKey
from tests.log_builder import World, excluded, node


def world(**roles):
    made = World()
    for name in ("c1", "c2", "c3"):
        made.join(name, node(), roles=roles.get(name, ("source", "target")))
    return made


def kind(**fields):
    return EquivalenceKey(
        **{"source": "c1", "namespace": "default", "pin": "", "shape": b"", **fields}
    )


def reasons(filter, **fields):
    return {
        name: filter.find_exclusion(kind(**fields), n) for n, name in enumerate(filter.clusters)
    }


def test_targets_are_sorted_by_name():
    assert ClusterFilter(world(c2=("source",)).state).clusters == ("c1", "c3")


def test_the_cluster_filter_allows_a_pinned_pod_only_in_the_cluster_that_it_is_pinned_to():
    filter = ClusterFilter(world().state)

    assert filter.get_allowed_target_flags(kind(pin="c2")).tolist() == [False, True, False]
    assert reasons(filter, pin="c2")["c1"] == excluded("pinned-elsewhere", "c2")
    assert reasons(filter, pin="c2", led=True)["c1"] == excluded("group-runs-elsewhere", "c2")
    assert not filter.get_allowed_target_flags(kind(pin="nowhere")).any()


def test_a_back_off_excludes_a_cluster_only_for_the_pods_that_failed_there():
    filter = ClusterFilter(world().state)
    blocked = (("c3", "full", 99),)

    assert reasons(filter, blocked=blocked) == {
        "c1": None,
        "c2": None,
        "c3": excluded("backing-off", "full"),
    }
    assert filter.get_allowed_target_flags(kind(blocked=blocked)).tolist() == [True, True, False]
    assert filter.get_allowed_target_flags(kind()).tolist() == [True, True, True]


def test_a_cluster_that_is_lost_cordoned_or_stopped_is_excluded_for_all_pods():
    made = world()
    members = made.state.membership.members
    before = ClusterFilter(made.state).key
    members["c1"].lost = True
    members["c2"].cordoned = True
    made.observe("c3", "cluster", ClusterLeft())
    filter = ClusterFilter(made.state)

    assert reasons(filter) == {
        "c1": excluded("cluster-lost"),
        "c2": excluded("cluster-cordoned"),
        "c3": excluded("agent-stopped"),
    }
    assert not filter.get_allowed_target_flags(kind()).any()
    assert filter.key != before


def test_a_cluster_of_unknown_capacity_is_excluded():
    made = world()
    made.state.membership.members["c2"].channels["capacity"].broken = True

    assert reasons(ClusterFilter(made.state))["c2"] == excluded("capacity-not-known-yet")


def test_a_cordoned_virtual_node_excludes_its_cluster_for_one_source():
    made = world()
    made.state.membership.cordon_virtual_node("c1", "c2", cordoned=True)
    filter = ClusterFilter(made.state)

    assert reasons(filter)["c2"] == excluded("virtual-node-cordoned")
    assert filter.get_allowed_target_flags(kind()).tolist() == [True, False, True]
    assert filter.get_allowed_target_flags(kind(source="c3")).tolist() == [True, True, True]
    assert filter.key != ClusterFilter(world().state).key


def test_a_cluster_that_is_removed_in_this_cycle_is_excluded():
    made = world()
    made.command(id="r1", verb=OperatorAction.REMOVE, cluster="c2")
    assert made.state.membership.members["c2"].removing
    filter = ClusterFilter(made.state)

    assert filter.get_allowed_target_flags(kind()).tolist() == [True, False, True]
    assert filter.get_final_verdict(1, Fits()) == excluded("cluster-removed")
    assert filter.get_final_verdict(1, Insufficient(resource="cpu")) == Insufficient(resource="cpu")
    assert filter.get_final_verdict(0, Fits()) == Fits()
    assert filter.key != ClusterFilter(world().state).key


def test_the_cluster_filter_reports_a_lost_or_unknown_cluster_as_unreachable():
    made = world()
    made.state.membership.members["c2"].lost = True
    filter = ClusterFilter(made.state)

    assert [filter.is_source_alive(name) for name in ("c1", "c2", "stranger")] == [
        True,
        False,
        False,
    ]


def test_two_cluster_filters_built_from_the_same_state_have_the_same_cache_key():
    assert ClusterFilter(world().state).key == ClusterFilter(world().state).key
