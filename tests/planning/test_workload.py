"""Tests of workloads and pod shapes."""

from mcs.events.constraints import Constraints
from mcs.planning.estimate.workload_simulation import simulate_workload
from mcs.planning.workload import create_pod_shape, create_seeded_generator
from tests.planning.sample_workloads import GPU, cluster, gang, node, pod, workload


def test_pod_shapes_with_the_same_requests_are_equal():
    assert create_pod_shape({"memory": 2, "cpu": 1, GPU: 0}) == create_pod_shape(
        {"cpu": 1, "memory": 2}
    )
    assert create_pod_shape({"cpu": 1}).requests == {"cpu": 1}


def test_a_pod_shape_without_a_node_selector_has_no_constraints():
    assert create_pod_shape({"cpu": 1}).constraints == Constraints()
    assert create_pod_shape({"cpu": 1}).matches(node())


def test_a_selector_matches_nodes_with_one_of_its_values():
    selective = create_pod_shape({}, {"gpu": ("T4", "A100")})

    assert selective.matches(node(labels={"gpu": "A100"}))
    assert not selective.matches(node(labels={"gpu": "G2"}))
    assert not selective.matches(node())


def test_a_pod_fits_only_if_its_requests_and_a_pod_slot_are_free():
    shape = create_pod_shape({"cpu": 2, GPU: 1})

    assert shape.fits({"cpu": 2, GPU: 1, "pods": 1})
    assert not shape.fits({"cpu": 2, "pods": 1})
    assert not shape.fits({"cpu": 1, GPU: 1, "pods": 1})
    assert not shape.fits({"cpu": 2, GPU: 1, "pods": 0})


def test_a_workload_lists_requested_resources_with_cpu_and_memory_first():
    pods = [pod("a", **{GPU: 1}), pod("b", memory=3), pod("c", **{"a.example/x": 0})]

    assert workload(*pods).resources == ("cpu", "memory", GPU)


def test_speeding_up_a_workload_scales_arrivals_but_not_durations():
    slow = workload(pod("a", at=0), pod("b", at=100))
    fast = slow.speed_up_arrivals(2)

    assert [each.arrival_s for each in fast.pods] == [0, 50]
    assert [each.duration_s for each in fast.pods] == [10, 10]
    assert fast.arrival_span_s == 50
    assert fast.compute_demand("cpu") > slow.compute_demand("cpu")
    assert "2 times as fast" in fast.notes[-1]
    assert slow.speed_up_arrivals(1) is slow


def test_demand_is_the_average_requested_fraction_of_capacity():
    # The node has 4 cpu for 20 s. Pod a uses 1 cpu for 10 s, and pod b 2 cpu for the last 5 s.
    pods = [pod("a"), pod("b", at=15, cpu=2000), pod("c", at=20)]

    assert workload(*pods).compute_demand("cpu") == (1 * 10 + 2 * 5) / (4 * 20)
    assert workload().compute_demand("cpu") == 0


def test_restricting_a_workload_to_a_cluster_keeps_only_its_pods():
    both = workload(
        pod("a", "c1"), pod("b", "c2"), clusters=[cluster("c1"), cluster("c2", node("n2"))]
    )

    alone = both.restrict_to_cluster("c2")
    assert [each.name for each in alone.clusters] == ["c2"]
    assert [each.name for each in alone.pods] == ["b"]
    assert both.node_count == 2
    assert both.sum_capacity("cpu") == 8000


def test_random_generators_with_the_same_name_and_seed_produce_the_same_numbers():
    assert create_seeded_generator("a", 1).random() == create_seeded_generator("a", 1).random()
    assert create_seeded_generator("a", 1).random() != create_seeded_generator("b", 1).random()


def test_the_members_of_a_gang_start_together():
    # The node has 4 cpu, so two of the three members would fit next to the first pod.
    pods = [pod("first", cpu=2000, lasts=10), *gang("train", 3, at=1)]

    runs = simulate_workload(workload(*pods), "binpack").runs

    assert [run.begin_s for run in runs] == [0, 10, 10, 10]
