"""Pods that wait for an unreachable cluster, with the command that resolves each."""

from mcs.events.observations import ClusterLeft, DelegateDelayed, OperatorAction, Phase
from mcs.query.status.stuck_pods import find_stuck_pods_and_agents
from tests.log_builder import World, deleted, node, proxy
from tests.query.status.placed_pods import placed_on_c2


def silence(world, talking):
    for _ in range(60):
        world.tick(1)
        world.heartbeat(talking)
    world.cycle()


def test_nothing_is_stuck_while_all_agents_send_heartbeats():
    assert find_stuck_pods_and_agents(placed_on_c2().state) == ()


def test_a_pod_in_a_lost_cluster_is_stuck_until_the_cluster_returns():
    world = placed_on_c2()
    silence(world, "c1")

    (stuck,) = find_stuck_pods_and_agents(world.state)

    assert stuck.what == "c1/default/pod-u1"
    assert stuck.waits_for == "c2 (lost) to return; it may be running there"
    assert stuck.commands == ("mcs check", "mcs cluster remove c2")
    assert "would run twice" in stuck.costs["mcs cluster remove c2"]


def test_a_pod_is_stuck_if_its_target_cannot_create_the_delegate():
    world = World()
    world.join("c1", node("n1", cpu=100))
    world.join("c2", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    said = {"namespace": "default", "name": "d", "message": "etcd is full"}
    world.delegates("c2", "c1", DelegateDelayed(placement="u1.1", **said))

    (stuck,) = find_stuck_pods_and_agents(world.state)

    assert stuck.what == "c1/default/pod-u1"
    assert stuck.waits_for == "c2 to create it: etcd is full"
    assert stuck.costs == {}


def test_mcs_release_is_suggested_for_a_stuck_pod_deletion():
    world = placed_on_c2()
    silence(world, "c1")
    world.proxies("c1", deleted("u1"))
    world.cycle()

    (stuck,) = find_stuck_pods_and_agents(world.state)

    assert stuck.what == "deletion of c1/default/pod-u1"
    harmless, *harmful = stuck.commands
    assert harmless == "mcs check"
    assert harmful == ["mcs release c1/default/pod-u1", "mcs cluster remove c2"]
    assert harmful == list(stuck.costs)


def test_the_suggested_commands_resolve_a_stuck_deletion():
    for verb, command in (
        (OperatorAction.RELEASE, {"cluster": "c1", "namespace": "default", "name": "pod-u1"}),
        (OperatorAction.REMOVE, {"cluster": "c2"}),
    ):
        world = placed_on_c2()
        silence(world, "c1")
        world.proxies("c1", deleted("u1"))
        world.cycle()
        world.command(id="1", verb=verb, **command)
        while world.cycle():
            pass

        assert find_stuck_pods_and_agents(world.state) == (), verb


def test_an_ended_pod_is_not_stuck():
    world = placed_on_c2(phase=Phase.SUCCEEDED)
    silence(world, "c1")

    assert find_stuck_pods_and_agents(world.state) == ()


def test_the_deletion_of_an_ended_pod_can_be_stuck():
    world = placed_on_c2(phase=Phase.SUCCEEDED)
    silence(world, "c1")
    world.proxies("c1", deleted("u1"))
    world.cycle()

    (stuck,) = find_stuck_pods_and_agents(world.state)

    assert stuck.what == "deletion of c1/default/pod-u1"


def test_after_a_target_agent_stops_cleanly_only_terminating_pods_count_as_stuck():
    world = placed_on_c2()
    world.observe("c2", "cluster", ClusterLeft())

    assert find_stuck_pods_and_agents(world.state) == ()

    world.proxies("c1", deleted("u1"))
    world.cycle()

    assert [stuck.waits_for for stuck in find_stuck_pods_and_agents(world.state)] == [
        "c2 (agent stopped) to delete its delegate"
    ]


def test_a_released_proxy_is_stuck_while_its_source_cluster_is_lost():
    world = placed_on_c2()
    world.proxies("c1", deleted("u1"))
    world.command(
        id="1", verb=OperatorAction.RELEASE, cluster="c1", namespace="default", name="pod-u1"
    )
    world.cycle()
    silence(world, "c2")

    assert "the agent of c1 (lost) to remove its finalizer" in [
        stuck.waits_for for stuck in find_stuck_pods_and_agents(world.state)
    ]


def test_an_agent_that_uses_another_clusters_name_is_listed_as_stuck():
    world = placed_on_c2()
    world.join("c2", id="other", uid="another-cluster")

    (stuck,) = find_stuck_pods_and_agents(world.state)

    assert stuck.what == "an agent of another cluster named c2"
    assert "another-cluster" in stuck.waits_for
