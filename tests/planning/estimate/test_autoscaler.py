"""Tests of workload simulation with an autoscaler that adds nodes and removes idle nodes."""

from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.kubernetes.nodes.node_pools import parse_node_pool_option
from mcs.planning.estimate.autoscaler import AutoscalerSettings
from mcs.planning.estimate.metrics import compute_workload_metrics
from mcs.planning.estimate.workload_simulation import simulate_workload
from tests.planning.sample_workloads import cluster, node, pod, workload, workloads

POLICY = "most-replicas"
BIG = AutoscalerSettings(
    pools=(parse_node_pool_option("big=8cpu,1Gi,max=2"),), boot_s=60, idle_s=100
)


def list_runs(result):
    return [(run.pod.name, run.target, run.node, run.begin_s) for run in result.runs]


def test_a_pod_that_fits_nowhere_waits_until_a_new_node_has_booted():
    result = simulate_workload(
        workload(pod("a"), pod("b", at=5, cpu=8000)), POLICY, autoscaling=BIG
    )

    assert list_runs(result) == [("a", "c1", "n1", 0), ("b", "c1", "big/1", 65)]
    (machine,) = result.provisioned
    assert (machine.requested_s, machine.ready_s, machine.removed_s) == (5, 65, 175)


def test_pods_that_arrive_during_boot_share_the_new_node():
    pods = [pod(name, at=at, cpu=4000, lasts=200) for name, at in (("a", 0), ("b", 1), ("c", 2))]

    result = simulate_workload(workload(*pods, pod("d", at=70, cpu=8000)), POLICY, autoscaling=BIG)

    nodes = {name: (where, begin_s) for name, _, where, begin_s in list_runs(result)}
    assert nodes == {"a": ("n1", 0), "b": ("big/1", 61), "c": ("big/1", 61), "d": ("big/2", 130)}


def test_reusing_an_idle_node_postpones_its_removal():
    pods = [pod(name, at=at, cpu=8000) for name, at in (("a", 0), ("b", 150), ("c", 400))]

    result = simulate_workload(workload(*pods), POLICY, autoscaling=BIG)

    assert list_runs(result) == [
        ("a", "c1", "big/1", 60),
        ("b", "c1", "big/1", 150),
        ("c", "c1", "big/2", 460),
    ]
    assert [machine.removed_s for machine in result.provisioned] == [260, 570]


def test_a_pod_triggers_a_scale_up_only_after_the_configured_delay():
    patient = replace(BIG, after_s=50)
    full = pod("full", lasts=40, cpu=4000)
    pods = [full, pod("small", at=5), pod("large", at=6, cpu=8000), pod("late", at=300, cpu=8000)]

    assert list_runs(simulate_workload(workload(*pods), POLICY, autoscaling=patient)) == [
        ("full", "c1", "n1", 0),
        ("small", "c1", "n1", 40),
        ("large", "c1", "big/1", 6 + 50 + 60),
        ("late", "c1", "big/2", 300 + 50 + 60),
    ]


def test_a_node_pool_never_exceeds_its_maximum_size():
    pods = [pod(str(number), cpu=8000, lasts=30) for number in range(3)]

    result = simulate_workload(workload(*pods), POLICY, autoscaling=BIG)

    assert [run.begin_s for run in result.runs] == [60, 60, 90]
    assert len(result.provisioned) == 2


def test_a_cluster_does_not_scale_up_if_another_cluster_of_the_federation_has_room():
    clusters = [cluster("c1"), cluster("c2", node(cpu=8000))]
    simulated = workload(pod("a", "c1", cpu=8000), clusters=clusters)

    assert not simulate_workload(simulated, POLICY, autoscaling=BIG).provisioned
    apart = simulate_workload(simulated, POLICY, autoscaling=BIG, separate=True)
    assert [(each.cluster, each.pool) for each in apart.provisioned] == [("c1", "big")]


def test_metrics_report_the_paid_time_and_the_idle_time_of_autoscaled_nodes():
    pods = [pod("a", lasts=100), pod("b", at=20, cpu=8000, lasts=50), pod("c", at=90, cpu=1000)]

    found = compute_workload_metrics(simulate_workload(workload(*pods), POLICY, autoscaling=BIG))

    # Node n1 counts from 0 s until the last pod ends at 130 s, and big/1 from 20 s to 230 s.
    assert (found.machines.bought, found.machines.paid_s) == (1, 130 + 210)
    assert found.machines.idle_s == 30 + 160
    assert found.utilization["cpu"].used <= found.utilization["cpu"].peak <= 1


POOLS = st.builds(
    lambda cpu, most: parse_node_pool_option(f"p={cpu}cpu,1Gi,max={most}"),
    st.integers(1, 9),
    st.integers(1, 3),
)
GROWTH = st.builds(
    lambda pool, boot_s, idle_s: AutoscalerSettings(pools=(pool,), boot_s=boot_s, idle_s=idle_s),
    POOLS,
    st.integers(0, 20),
    st.integers(0, 20),
)


@settings(max_examples=60, deadline=None)
@given(workloads(), GROWTH, st.booleans())
def test_provisioned_nodes_exist_while_pods_run_and_are_removed_when_idle(
    simulated, autoscaling, separate
):
    result = simulate_workload(simulated, POLICY, autoscaling=autoscaling, separate=separate)

    assert len(result.runs) + len(result.unschedulable) == len(simulated.pods)
    provisioned = {(each.cluster, each.node.name): each for each in result.provisioned}
    ends = dict.fromkeys(provisioned, 0)
    for run in result.runs:
        place = run.target, run.node
        if machine := provisioned.get(place):
            assert machine.ready_s <= run.begin_s
            ends[place] = max(ends[place], run.end_s)
    assert {place: each.removed_s for place, each in provisioned.items()} == {
        place: end_s + autoscaling.idle_s for place, end_s in ends.items()
    }
    for each in result.provisioned:
        there = [
            other
            for other in result.provisioned
            if other.cluster == each.cluster and other.ready_s <= each.ready_s < other.removed_s
        ]
        assert len(there) <= autoscaling.pools[0].limit
    for level in compute_workload_metrics(result).utilization.values():
        assert -1e-9 <= level.fragmented <= 1 - level.used + 1e-9
        assert level.used <= level.peak + 1e-9 <= 1 + 2e-9
