"""Tests of workload simulation: where and when pods run, and which pods are unschedulable."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.decisions.cycle import decide
from mcs.decisions.older_rules.rotating_cycle import MAX_CLASSES
from mcs.errors import BadSettings
from mcs.events.decisions import Insufficient
from mcs.planning.estimate.workload_simulation import simulate_workload
from tests.log_builder import excluded
from tests.planning.sample_workloads import cluster, node, pod, workload, workloads

POLICY = "most-replicas"


def list_runs(result):
    return [(run.pod.name, run.target, run.node, run.begin_s) for run in result.runs]


def test_a_pod_starts_immediately_in_the_cluster_with_most_free_capacity():
    clusters = [cluster("c1", node(cpu=2000)), cluster("c2", node("big", cpu=8000))]

    result = simulate_workload(workload(pod("p", "c1", at=7), clusters=clusters), POLICY)

    assert list_runs(result) == [("p", "c2", "big", 7)]
    assert result.runs[0].waited_s == 0
    assert result.runs[0].end_s == 17


def test_a_pod_waits_until_a_running_pod_frees_capacity():
    first, second = pod("a", lasts=30, cpu=4000), pod("b", at=5, cpu=1000)
    later = pod("c", at=33, cpu=1000)

    result = simulate_workload(workload(first, second, later), POLICY)

    assert list_runs(result) == [("a", "c1", "n1", 0), ("b", "c1", "n1", 30), ("c", "c1", "n1", 33)]
    assert result.runs[1].waited_s == 25


def test_waiting_pods_run_in_order_of_priority():
    full = pod("a", lasts=30, cpu=4000)
    early, important = pod("b", at=1, cpu=4000), pod("c", at=2, cpu=4000, priority=1)

    result = simulate_workload(workload(full, early, important), POLICY)

    assert [name for name, *_ in list_runs(result)] == ["a", "c", "b"]


def test_waiting_pods_run_in_order_of_arrival():
    pods = [pod(name, at=at, cpu=4000) for name, at in (("z", 0), ("y", 9), ("x", 10), ("w", 11))]

    result = simulate_workload(workload(*pods), POLICY)

    assert [name for name, *_ in list_runs(result)] == ["z", "y", "x", "w"]


def test_an_unschedulable_pod_has_a_reason_for_each_cluster():
    clusters = [cluster("c1"), cluster("c2", node(labels={"gpu": "T4"}))]
    large, elsewhere = pod("large", cpu=9000), pod("picky", selector={"gpu": ("V100", "A100")})

    result = simulate_workload(workload(large, elsewhere, pod("ok"), clusters=clusters), POLICY)

    assert [name for name, *_ in list_runs(result)] == ["ok"]
    reasons = {each.name: why for each, why in result.unschedulable}
    assert reasons["large"] == dict.fromkeys(
        ("c1", "c2"), Insufficient(resource="cpu", exceeds_nodes=True)
    )
    assert reasons["picky"] == {name: excluded("unmatched-node-affinity") for name in ("c1", "c2")}


def test_a_simulated_pod_runs_on_a_node_whose_label_has_one_of_the_values_in_its_selector():
    nodes = [node("a"), node("b", labels={"gpu": "T4"}), node("c", labels={"gpu": "A100"})]

    result = simulate_workload(
        workload(pod(selector={"gpu": ("A100", "V100")}), clusters=[cluster("c1", *nodes)]), POLICY
    )

    assert [run.node for run in result.runs] == ["c"]


def test_in_separate_clusters_every_pod_runs_in_its_source():
    clusters = [cluster("c1", node(cpu=1000)), cluster("c2", node(cpu=9000))]
    pods = [pod("a"), pod("b"), pod("c", "c2")]

    together = simulate_workload(workload(*pods, clusters=clusters), POLICY)
    apart = simulate_workload(workload(*pods, clusters=clusters), POLICY, separate=True)

    assert [run.waited_s for run in together.runs] == [0, 0, 0]
    assert {run.pod.name: run.target for run in apart.runs} == {"a": "c1", "b": "c1", "c": "c2"}
    assert [run.waited_s for run in apart.runs] == [0, 0, 10]


def test_over_a_thousand_pods_can_start_in_the_same_second():
    many = [pod(f"p{number}", cpu=1, lasts=1) for number in range(1200)]

    result = simulate_workload(
        workload(*many, clusters=[cluster("c1", node(cpu=2000, pods=2000))]), POLICY
    )

    assert [run.waited_s for run in result.runs] == [0] * 1200


def test_the_simulation_reports_every_placed_pod_to_the_progress_callback():
    placed = []

    simulate_workload(
        workload(pod("a", cpu=4000), pod("b", cpu=4000)), POLICY, progress=placed.append
    )

    assert sum(placed) == 2


def test_the_policy_chooses_the_cluster():
    clusters = [cluster("c1", node(cpu=2000)), cluster("c2", node(cpu=8000))]

    def target(policy):
        return simulate_workload(workload(pod("p", "c1"), clusters=clusters), policy).runs[0].target

    assert target("most-replicas") == "c2"
    assert target("binpack") == "c1"
    assert target("prefer:c1") == "c1"


def test_an_unknown_policy_is_refused():
    with pytest.raises(BadSettings, match="no-such"):
        simulate_workload(workload(), "no-such")


POLICIES = st.sampled_from([POLICY, "binpack", "spread", "prefer:c2", "2*most-replicas+spread"])


@settings(max_examples=60, deadline=None)
@given(workloads(), POLICIES, st.booleans())
def test_every_pod_ran_or_is_unschedulable(simulated, policy, separate):
    result = simulate_workload(simulated, policy, separate=separate)

    found = [run.pod.name for run in result.runs] + [each.name for each, _ in result.unschedulable]
    assert sorted(found) == sorted(each.name for each in simulated.pods)
    assert all(run.waited_s >= 0 for run in result.runs)
    assert all(reasons for _, reasons in result.unschedulable)
    assert all(run.target == run.pod.source for run in result.runs if separate)


@settings(max_examples=60, deadline=None)
@given(workloads(), POLICIES, st.booleans())
def test_no_node_exceeds_its_capacity(simulated, policy, separate):
    result = simulate_workload(simulated, policy, separate=separate)

    nodes = {
        (each.name, node.name): node.allocatable
        for each in simulated.clusters
        for node in each.nodes
    }
    for second in {run.begin_s for run in result.runs}:
        for place, allocatable in nodes.items():
            there = [
                run.pod.shape.requests
                for run in result.runs
                if (run.target, run.node) == place and run.begin_s <= second < run.end_s
            ]
            for resource, amount in allocatable.items():
                assert sum(each.get(resource, 0) for each in there) <= amount


@settings(max_examples=40, deadline=None)
@given(workloads())
def test_unschedulable_pods_fit_on_no_empty_node(simulated):
    result = simulate_workload(simulated, POLICY)

    nodes = [each for one in simulated.clusters for each in one.nodes]
    for each, _ in result.unschedulable:
        assert not any(each.shape.matches(n) and each.shape.fits(n.allocatable) for n in nodes)


def test_no_pod_waits_because_a_real_cycle_would_leave_out_its_class():
    pods = [pod(f"p{number}", cpu=1 + number) for number in range(MAX_CLASSES + 1)]
    large = cluster("c1", node(cpu=1_000_000, pods=1000))

    result = simulate_workload(workload(*pods, clusters=[large]), POLICY)

    assert [run.waited_s for run in result.runs] == [0] * len(pods)


@settings(max_examples=25, deadline=None)
@given(workloads())
def test_results_do_not_depend_on_whether_each_cycle_updates_the_reasons(simulated):
    fast = simulate_workload(simulated, "auto", reserve_after_s=3)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("mcs.planning.engine.decide", lambda state, **_: decide(state))
        assert simulate_workload(simulated, "auto", reserve_after_s=3) == fast
