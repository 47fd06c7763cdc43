"""Tests that `mcs why` gives the main reason why a pod does not run, and advice that works."""

import pytest

from mcs.events.constraints import Constraints, Dependency, Taint
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import OperatorAction, Phase
from tests.log_builder import GIB, delegate, node, pod
from tests.query.why.worlds import GPU, GpuWorld, gpu_node

PASSED = "Newer, smaller pods keep taking the capacity that becomes free."


def ask(world, name="p"):
    return world.answer(name, with_forecast=False).pod


def list_results(answer):
    return [(each.cluster, each.result) for each in answer.clusters]


def lose(world, cluster):
    """Let a cluster miss its heartbeats, while the other clusters keep sending theirs."""
    for _ in range(2001):
        world.tick(5)
    for name in world.epochs.keys() - {cluster}:
        world.heartbeat(name)
    world.cycle()
    assert world.state.membership.members[cluster].lost


def test_gpu_fragmentation_is_reported_and_a_pod_with_the_suggested_request_starts():
    world = GpuWorld(cpu=[0], gpu=[8, 8, 8], small=[2])
    world.create("a", "b", "c", gpus=5)
    world.create("p", gpus=8)

    answer = ask(world)
    world.create("smaller", gpus=3)

    assert answer.summary == (
        f"It needs 8 {GPU} on one node, but the free capacity is fragmented: the 3 nodes that "
        "could run it have 9 free in total, and at most 3 on one node."
    )
    assert answer.advice[0] == f"Request at most 3 {GPU}, which fits in gpu now."
    assert list_results(answer) == [("gpu", "Full"), ("cpu", "TooSmall"), ("small", "TooSmall")]
    assert ask(world, "smaller").status == "Running"


def test_fragmentation_is_not_reported_if_too_few_gpus_are_free_in_total():
    world = GpuWorld(c1=[8, 8])
    world.create("a", "b", gpus=7)
    world.create("p", gpus=8)

    assert "none of the 2 nodes that could run it has more than 1 free" in ask(world).summary


def test_a_memory_shortage_on_the_gpu_node_is_reported_although_other_nodes_lack_gpus():
    world = GpuWorld(c1=[8, 0, 0])
    world.create("a", requests={GPU: 1, "memory": 13 * GIB + 1})
    world.create("p", requests={GPU: 1, "memory": 8 * GIB})

    answer = ask(world)

    assert answer.summary.startswith("It needs 8Gi memory on one node")
    assert answer.advice[0].startswith("Request at most 2Gi memory")


def test_both_gpu_and_cpu_are_reported_if_each_is_free_only_on_a_different_node():
    world = GpuWorld(c1=[4, 4])
    world.create("a", gpus=4)
    world.capacity("c1", pod("busy", "n2", 1000))
    world.create("p", requests={GPU: 1, "cpu": 500})

    assert f"enough {GPU} and cpu free at the same time" in ask(world).summary


@pytest.mark.parametrize(
    ("requests", "obstacle"),
    [
        ({GPU: 16}, f"it needs 16 {GPU} on one node, and the largest node in any cluster has 8."),
        ({GPU: 9, "nvidia.com/gup": 1}, "1 nvidia.com/gup, and no node in any cluster has any."),
        ({GPU: 8, "cpu": 4000}, "is large enough for all its requests together."),
    ],
)
def test_an_impossible_request_is_reported_instead_of_a_lost_cluster(requests, obstacle):
    world = GpuWorld(c1=[8], lost=[0])
    world.capacity("c1", node("large", cpu=8000))
    lose(world, "lost")
    world.create("p", requests=requests)

    answer = world.answer("p").pod

    assert answer.summary.startswith("It can never start as requested")
    assert answer.summary.endswith(obstacle)
    assert answer.expected_start == ""


def test_a_lost_cluster_is_reported_if_no_other_cluster_is_large_enough_for_the_pod():
    world = GpuWorld(c1=[4], lost=[8])
    world.create("running", gpus=8)
    lose(world, "lost")
    world.create("p", gpus=8)

    assert ask(world).summary == "No cluster can run it at the moment. In lost: cluster lost."
    assert ask(world, "running").summary == "Its status is unknown, because cluster lost is lost."


def test_a_pod_that_fits_only_on_cordoned_capacity_is_not_reported_as_impossible():
    cordoned = GpuWorld(c1=[0])
    cordoned.capacity("c1", gpu_node("gpu", 8, cordoned=True))
    cordoned.create("p", gpus=8)
    growing = GpuWorld(c1=[0])
    growing.capacity("c1", NodePoolObserved(name="a100", nodes=0, limit=2, allocatable={GPU: 8}))
    growing.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    growing.create("p", gpus=8)

    assert ask(cordoned).summary.endswith("large enough are cordoned or not ready.")
    assert ask(growing).summary.endswith("at the moment. In c1: cluster cordoned.")


@pytest.mark.parametrize("other_nodes", [[], [node("cpu")]])
def test_a_taint_on_the_gpu_nodes_is_reported_instead_of_a_lack_of_gpus_elsewhere(other_nodes):
    world = GpuWorld(c1=[0])
    taint = Taint(key="dedicated", effect="NoSchedule")
    world.join("c2", gpu_node("gpu", 8, taints=(taint,)), *other_nodes)
    world.create("p", gpus=1)

    answer = ask(world)

    assert answer.summary.endswith("does not tolerate, such as dedicated:NoSchedule in c2.")
    assert "[{key: dedicated, operator: Exists, effect: NoSchedule}]" in answer.advice[0]
    assert list_results(answer) == [("c2", "Excluded"), ("c1", "TooSmall")]


def test_the_summary_for_a_pinned_pod_describes_only_the_cluster_it_is_pinned_to():
    world = GpuWorld(a=[8], b=[4])
    world.create("p", gpus=8, pinned_to="b")
    world.create("typo", gpus=1, pinned_to="c")

    assert ask(world).summary.endswith("the largest node in b has 4.")
    assert "Remove the clustername annotation" in ask(world).advice[-1]
    assert "the cluster c, which is not a target" in ask(world, "typo").summary


def test_a_node_selector_that_matches_no_node_is_reported():
    world = GpuWorld(c1=[8])
    world.create("p", gpus=1, constraints=Constraints(selector={"zone": "x"}))

    assert ask(world).summary.endswith("matches its nodeSelector (zone=x).")


@pytest.mark.parametrize(
    ("pods", "size", "obstacle"),
    [
        (1, 2, "Its gang g waits for members: 2 are placed together, and only 1 can be placed"),
        (2, 2, "The pod alone would fit, but there is no room for its whole gang."),
        (3, 3, "It can never start as requested: its group of 3 pods would not fit"),
    ],
)
def test_the_summary_says_why_a_gang_cannot_start(pods, size, obstacle):
    world = GpuWorld(c1=[8, 8])
    world.create("busy", gpus=1)
    world.create(*["p", "q", "r"][:pods], gpus=8, group=Group(name="g", size=size))

    assert ask(world).summary.startswith(obstacle)


@pytest.mark.parametrize(
    ("gate", "advice"),
    [("kueue.x-k8s.io/admission", "kubectl get workloads -n default"), ("a/b", "the controller")],
)
def test_a_scheduling_gate_is_reported_even_if_the_pod_would_fit(gate, advice):
    world = GpuWorld(c1=[8])
    world.create("p", gpus=1, gates=(gate,))

    answer = ask(world)

    assert (answer.status, answer.clusters) == ("SchedulingGated", ())
    assert answer.summary.endswith(f"scheduling gate {gate}.")
    assert advice in answer.advice[0]


def test_starvation_of_a_large_pod_is_reported_only_if_the_smaller_pods_are_newer():
    world = GpuWorld(c1=[8])
    world.create("older", gpus=1)
    world.create("p", gpus=8)
    before = ask(world)
    world.create("newer", gpus=1)

    assert PASSED not in before.details
    assert PASSED in ask(world).details
    assert "scheduler.policy.reserveAfter" in ask(world).advice[-1]


def test_a_reservation_is_the_reported_reason_only_if_the_pod_would_fit_without_it():
    world = GpuWorld(c1=[8], reserve_after_s=20)
    world.create("older", gpus=4)
    world.create("large", gpus=8)
    world.create("newer", gpus=1)
    assert "it may reserve nodes" in ask(world, "large").details[-1]
    world.tick(30)
    world.cycle()
    world.create("small", gpus=1)
    world.create("medium", gpus=4)

    assert list_results(ask(world, "small")) == [("c1", "Reserved")]
    assert "are reserved for another pod" in ask(world, "small").summary
    assert ask(world, "medium").summary.endswith("has 3 free.")
    # The 3 free GPUs are reserved, so a smaller request would not start either.
    assert not any("Request at most" in each for each in ask(world, "medium").advice)
    assert ask(world, "large").details[0] == "It has reserved node n1 in c1."


def test_the_answer_for_a_running_or_failed_pod_names_its_cluster_and_node():
    world = GpuWorld(c1=[8])
    world.create("p", gpus=1)
    running = ask(world)
    world.delegates("c1", "c0", delegate("p-c0-default.1", node="n1", phase=Phase.FAILED))

    assert (running.status, running.cluster, running.node) == ("Running", "c1", "n1")
    assert ask(world).summary == "It has failed in c1 on node n1."


def test_the_error_of_a_pod_that_cannot_start_is_shown():
    world = GpuWorld(c1=[8])
    world.settle = world.cycle
    world.create("p", gpus=1)
    world.delegates("c1", "c0", delegate("p-c0-default.1", node="n1", problem="ErrImagePull"))

    assert ask(world).details == ("The cluster c1 reports: ErrImagePull",)


def test_an_inferred_group_is_not_too_large_because_its_pods_can_start_one_by_one():
    world = GpuWorld(c1=[8])
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    world.create("p", "q", gpus=8, group=Group(name="g", size=1, inferred=True))

    assert ask(world).summary.endswith("at the moment. In c1: cluster cordoned.")


@pytest.mark.parametrize(("source", "status"), [("c1", "Running"), ("c0", "Pending")])
@pytest.mark.parametrize(("name", "text"), [("istio", "its Istio sidecar"), ("new", "it uses new")])
def test_the_feature_that_keeps_a_pod_in_its_source_is_reported(source, status, name, text):
    world = GpuWorld(c1=[1], c2=[8])
    feature = Dependency(kind="SourceFeature", name=name)
    world.create("p", gpus=1, source=source, dependencies=(feature,))

    answer = world.answer("p", source=source, with_forecast=False).pod

    assert answer.status == status
    assert text in " ".join((answer.summary, *answer.details))
