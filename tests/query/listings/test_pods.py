"""The status and the location of listed pods, and the filters."""

import pytest

from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from mcs.query.listings.pods import PodFilter, PodStatus, count_pods_by_status, list_pods
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.random_histories import RandomWorld

GPU = "nvidia.com/gpu"


def place_pod():
    world = World()
    world.join("c1", roles=("source",))
    world.join("c2", node("n1"), node("n2"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    return world


def describe(world):
    return [(row.status, row.cluster, row.node, row.reason) for row in list_pods(world.state)]


def test_a_pod_is_listed_on_the_node_that_runs_it_and_not_on_the_node_that_was_booked():
    world = place_pod()
    assert world.state.ledger.placements["u1.1"].node == "n1"
    assert describe(world) == [("Starting", "c2", "", "")]

    world.delegates("c2", "c1", delegate("u1.1", node="n2", problem="ImagePullBackOff"))
    assert describe(world) == [("Starting", "c2", "n2", "ImagePullBackOff")]

    world.delegates("c2", "c1", delegate("u1.1", node="n2", phase=Phase.RUNNING))
    assert describe(world) == [("Running", "c2", "n2", "")]


@pytest.mark.parametrize("phase", [Phase.SUCCEEDED, Phase.FAILED])
def test_a_pod_that_has_ended_keeps_its_result_and_its_node_until_it_is_deleted(phase):
    world = place_pod()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=phase))
    assert describe(world) == [(phase, "c2", "n1", "")]

    gone = DelegateGone(placement="u1.1", namespace="default", name="d", end=End(phase.lower()))
    world.delegates("c2", "c1", gone)
    assert describe(world) == [(phase, "c2", "n1", "")]

    world.proxies("c1", deleted("u1"))
    assert describe(world) == [("Terminating", "c2", "n1", "")]

    world.proxies("c1", ProxyGone(uid="u1", namespace="default", name="pod-u1"))
    assert describe(world) == []


def test_a_pod_in_a_lost_cluster_is_not_listed_as_running():
    world = place_pod()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.tick(times=60)
    world.cycle()

    assert describe(world) == [("Unknown", "c2", "n1", "cluster c2 is lost")]


def test_a_pod_that_a_kubelet_rejected_is_pending_because_it_will_be_placed_again():
    world = place_pod()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.FAILED, started=False))

    assert [(row.status, row.node) for row in list_pods(world.state)] == [("Pending", "")]


def test_the_reason_of_a_gated_pod_names_its_scheduling_gate():
    world = place_pod()
    world.proxies("c1", proxy("u2", gates=("example.com/wait",)))

    assert describe(world)[1] == (
        "SchedulingGated",
        "",
        "",
        "blocked by scheduling gate example.com/wait",
    )


@pytest.mark.parametrize(
    ("wanted", "names"),
    [
        (PodFilter(), ["big", "train-x2x4z", "web"]),
        (PodFilter(search="TRAIN n1"), ["train-x2x4z"]),
        (PodFilter(search="default/we"), ["web"]),
        (PodFilter(search="a@example"), ["web"]),
        (PodFilter(search=".*"), []),
        (PodFilter(namespace="other"), []),
        (PodFilter(names=("web", "big")), ["big", "web"]),
        (PodFilter(workload="job/train"), ["train-x2x4z"]),
        (PodFilter(cluster="c1"), []),
        (PodFilter(source="c1", cluster="c2"), ["train-x2x4z", "web"]),
        (PodFilter(node="n1"), ["train-x2x4z"]),
        (PodFilter(statuses=(PodStatus.PENDING, PodStatus.STARTING)), ["big", "web"]),
        (PodFilter(resource=GPU), ["big"]),
    ],
)
def test_filters_select_pods(wanted, names):
    world = World()
    world.join("c1", roles=("source",))
    world.join("c2", node("n1"))
    world.proxies(
        "c1",
        proxy("u1", name="train-x2x4z", workload="Job/train"),
        proxy("u2", name="web", user="A@example.com"),
        proxy("u3", name="big", requests={GPU: 1}),
    )
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))

    assert [row.name for row in list_pods(world.state, wanted)] == names


@pytest.mark.parametrize("seed", range(5))
def test_status_counts_match_the_listed_pods_and_every_queued_pod_is_pending(seed):
    state = RandomWorld(seed).run(150).state

    rows = list_pods(state)

    statuses = {row.uid: row.status for row in rows}
    assert rows
    assert count_pods_by_status(state) == {
        status: list(statuses.values()).count(status) for status in statuses.values()
    }
    assert {statuses[uid] for _, _, uid in state.backlog.queue.waiting} <= {PodStatus.PENDING}
