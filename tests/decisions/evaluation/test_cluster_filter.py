"""The cluster filters exclude the right clusters for a pod, with the right reasons."""

import msgspec

from mcs.decisions.constraints.hints import CLUSTER_STATUS
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.events.constraints import Constraints
from mcs.events.decisions import Fits, Insufficient
from mcs.events.observations import ClusterLeft, OperatorAction
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from tests.log_builder import World, excluded, node


def world(**roles):
    made = World()
    for name in ("c1", "c2", "c3"):
        made.join(name, node(), roles=roles.get(name, ("source", "target")))
    return made


def kind(**fields):
    key = EquivalenceKey(source="c1", namespace="default", pin="", shape=b"")
    return EquivalenceClass(msgspec.structs.replace(key, **fields), {}, Constraints())


def reasons(evaluator, **fields):
    return dict(
        zip(evaluator.clusters, evaluator.filter_clusters(kind(**fields)).exclusions, strict=True)
    )


def test_targets_are_sorted_by_name():
    assert Evaluator(world(c2=("source",)).state).clusters == ("c1", "c3")


def test_the_cluster_filter_allows_a_pinned_pod_only_in_the_cluster_that_it_is_pinned_to():
    evaluator = Evaluator(world().state)

    assert evaluator.get_open_flags(kind(pin="c2")).tolist() == [False, True, False]
    assert reasons(evaluator, pin="c2")["c1"] == excluded("pinned-elsewhere", "c2")
    assert reasons(evaluator, pin="c2", led=True)["c1"] == excluded("group-runs-elsewhere", "c2")
    assert not evaluator.get_open_flags(kind(pin="nowhere")).any()


def test_a_back_off_excludes_a_cluster_only_for_the_pods_that_failed_there():
    evaluator = Evaluator(world().state)
    blocked = (("c3", "full", 99),)

    assert reasons(evaluator, blocked=blocked) == {
        "c1": None,
        "c2": None,
        "c3": excluded("backing-off", "full"),
    }
    assert evaluator.get_open_flags(kind(blocked=blocked)).tolist() == [True, True, False]
    assert evaluator.get_open_flags(kind()).tolist() == [True, True, True]


def test_a_cluster_that_is_lost_cordoned_or_stopped_is_excluded_for_all_pods():
    made = world()
    members = made.state.membership.members
    before = Evaluator(made.state).read_hint(CLUSTER_STATUS)
    members["c1"].lost = True
    members["c2"].cordoned = True
    made.observe("c3", "cluster", ClusterLeft())
    evaluator = Evaluator(made.state)

    assert reasons(evaluator) == {
        "c1": excluded("cluster-lost"),
        "c2": excluded("cluster-cordoned"),
        "c3": excluded("agent-stopped"),
    }
    assert not evaluator.get_open_flags(kind()).any()
    assert evaluator.read_hint(CLUSTER_STATUS) != before


def test_a_cluster_of_unknown_capacity_is_excluded():
    made = world()
    made.state.membership.members["c2"].channels["capacity"].broken = True

    assert reasons(Evaluator(made.state))["c2"] == excluded("capacity-not-known-yet")


def test_a_cordoned_virtual_node_excludes_its_cluster_for_one_source():
    made = world()
    made.state.membership.cordon_virtual_node("c1", "c2", cordoned=True)
    evaluator = Evaluator(made.state)

    assert reasons(evaluator)["c2"] == excluded("virtual-node-cordoned")
    assert evaluator.get_open_flags(kind()).tolist() == [True, False, True]
    assert evaluator.get_open_flags(kind(source="c3")).tolist() == [True, True, True]
    assert evaluator.read_hint(CLUSTER_STATUS) != Evaluator(world().state).read_hint(CLUSTER_STATUS)


def test_a_cluster_that_is_removed_in_this_cycle_is_excluded():
    made = world()
    made.command(id="r1", verb=OperatorAction.REMOVE, cluster="c2")
    assert made.state.membership.members["c2"].removing
    evaluator = Evaluator(made.state)

    assert evaluator.get_open_flags(kind()).tolist() == [True, False, True]
    assert evaluator.get_verdicts(kind()) == {
        "c1": Fits(),
        "c2": excluded("cluster-removed"),
        "c3": Fits(),
    }
    too_large = kind().reshape({"cpu": 9000}, Constraints())
    assert evaluator.get_verdicts(too_large)["c2"] == Insufficient(
        resource="cpu", exceeds_nodes=True
    )
    assert evaluator.read_hint(CLUSTER_STATUS) != Evaluator(world().state).read_hint(CLUSTER_STATUS)


def test_the_cluster_filter_reports_a_lost_or_unknown_cluster_as_unreachable():
    made = world()
    made.state.membership.members["c2"].lost = True
    evaluator = Evaluator(made.state)

    assert [evaluator.filter.is_source_alive(name) for name in ("c1", "c2", "stranger")] == [
        True,
        False,
        False,
    ]


def test_the_hint_for_the_status_of_clusters_has_the_same_value_in_equal_states():
    assert Evaluator(world().state).read_hint(CLUSTER_STATUS) == Evaluator(world().state).read_hint(
        CLUSTER_STATUS
    )
