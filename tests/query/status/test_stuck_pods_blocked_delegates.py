"""`mcs status` and `mcs why` show why a delegate cannot be updated or deleted."""

from mcs.events.observations import Phase
from mcs.query.status.stuck_pods import find_stuck_pods_and_agents
from mcs.query.why.explanation import describe_pod_state
from tests.log_builder import delegate, deleted
from tests.query.status.placed_pods import placed_on_c2

BLOCKER = "cannot be deleted: failed calling webhook"


def report(world, blocker, phase=Phase.RUNNING):
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=phase, blocker=blocker))


def explain(world):
    return "".join(span.text for span in describe_pod_state(world.state, "u1"))


def test_a_deletion_is_stuck_while_the_target_cannot_delete_the_delegate():
    world = placed_on_c2()
    world.proxies("c1", deleted("u1"))
    world.cycle()
    report(world, BLOCKER)

    (stuck,) = find_stuck_pods_and_agents(world.state)

    assert stuck.what == "deletion of c1/default/pod-u1"
    assert stuck.waits_for == f"c2, where its delegate default/c1-default-pod-u1 {BLOCKER}"
    assert explain(world) == (
        f"it is being deleted: its delegate default/c1-default-pod-u1 in cluster c2 {BLOCKER}"
    )


def test_the_blocker_of_a_finished_delegate_is_shown_too():
    world = placed_on_c2()
    world.proxies("c1", deleted("u1"))
    world.cycle()
    report(world, BLOCKER, Phase.FAILED)

    assert BLOCKER in explain(world)


def test_a_pod_is_stuck_only_until_its_delegate_can_be_updated_again():
    world = placed_on_c2()
    report(world, "cannot be updated: etcd is full")

    assert [each.what for each in find_stuck_pods_and_agents(world.state)] == ["c1/default/pod-u1"]
    assert explain(world).startswith("it is blocked: ")

    report(world, "")

    assert find_stuck_pods_and_agents(world.state) == ()
    assert explain(world).startswith("it runs")
