"""The explanation of one proxy, and its state."""

import re

import pytest

from mcs.events.constraints import Dependency
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import DelegateDelayed, ObjectObserved, Phase
from mcs.log.positions import StreamPositions
from mcs.query.why.explanation import (
    describe_pod_state,
)
from mcs.text.styled_text import to_plain_text
from tests.docs.pages import read_page
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.support.explanations import explanation_of


def stands(world, uid="u1"):
    return to_plain_text(describe_pod_state(world.state, uid))


def test_the_summary_says_why_a_delegate_cannot_be_created():
    world = world_with(proxy("u1"))
    world.cycle()
    said = {"namespace": "default", "name": "d", "message": "etcd is full"}
    world.delegates("c1", "c1", DelegateDelayed(placement="u1.1", **said))

    assert "but does not exist yet: etcd is full" in stands(world)


def world_with(*proxies, cpu=1000):
    world = World()
    world.join("c1", node("n1", cpu=cpu))
    world.proxies("c1", *proxies)
    return world


def test_an_explanation_shows_the_verdicts_from_the_time_of_the_decision():
    world = world_with(proxy("u1"), proxy("u2"), cpu=450)
    world.cycle()
    world.join("c2", node("n1", cpu=900))  # after the decision

    found = explanation_of(world, "u2")

    assert [(row.cluster, row.score) for row in found.last_decision.verdicts] == [("c1", 1)]
    assert "placed default/pod-u2" in to_plain_text(found.last_decision.line.words)
    assert found.last_decision.position == StreamPositions(1, 6)
    assert found.now.verdicts == ()


def test_the_explanation_of_a_waiting_pod_has_both_past_and_current_verdicts():
    world = world_with(proxy("u1"), cpu=100)
    world.cycle()
    world.join("c2", node("n1", cpu=900))

    found = explanation_of(world, "u1")

    assert [row.cluster for row in found.last_decision.verdicts] == ["c1"]
    assert [(row.cluster, row.chosen) for row in found.now.verdicts] == [
        ("c1", False),
        ("c2", True),
    ]


def test_the_explanation_of_a_pod_omits_events_about_other_pods():
    world = world_with(proxy("u1"), proxy("u2"))
    world.cycle()

    texts = [to_plain_text(line.words) for line in explanation_of(world, "u1").lines]

    assert len(texts) == 2
    assert all("pod-u1" in text for text in texts)


def test_the_summary_counts_the_pods_ahead_in_the_queue():
    world = world_with(proxy("u1"), proxy("u2"), cpu=100)

    assert stands(world, "u2") == "it waits to be placed, behind 1 other"


def test_the_summary_names_the_scheduling_gates():
    assert stands(world_with(proxy("u1", gates=("g",)))) == "it is gated by g"


@pytest.mark.parametrize(
    ("seen", "words"),
    [
        (
            None,
            "it is placed in c1 as default/c1-default-pod-u1 (booked on n1), but does not exist",
        ),
        ({"node": "n1", "phase": Phase.RUNNING}, "it runs in c1 as default/c1-default-pod-u1 on"),
        ({"node": ""}, "it is Pending in c1 as default/c1-default-pod-u1, without a node yet"),
        ({"node": "n1", "phase": Phase.SUCCEEDED}, "it has ended: Succeeded in c1 on n1"),
    ],
)
def test_the_summary_says_where_a_pod_is_placed(seen, words):
    world = world_with(proxy("u1"))
    world.cycle()
    if seen is not None:
        world.delegates("c1", "c1", delegate("u1.1", **seen))

    assert stands(world).startswith(words)


def test_the_summary_says_that_a_pod_waits_for_a_new_node():
    world = world_with(proxy("u1", requests={"gpu": 1}))
    pool = NodePoolObserved(name="a100", nodes=2, limit=8, allocatable={"gpu": 8})
    world.capacity("c1", pool)
    world.cycle()
    assert "(booked on a new node of pool a100), but does not exist yet" in stands(world)
    world.delegates("c1", "c1", delegate("u1.1", problem="0/1 nodes are available"))
    world.tick(1, times=40)

    assert stands(world) == "it waits for a new node in c1 (pool a100, 2 of 8 nodes), for 40s"


def test_the_summary_says_that_a_pod_is_being_deleted():
    world = world_with(proxy("u1"))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1"))
    world.proxies("c1", deleted("u1"))
    world.cycle()

    assert stands(world).startswith("it is being deleted, with its delegate in c1")


def test_the_summary_says_that_a_pod_is_gone():
    assert "no delegate is left" in stands(world_with(proxy("u1")), "unknown")


def test_a_preemption_appears_in_the_explanations_of_both_pods():
    """The expected texts are the ones that the manual quotes."""
    page = read_page("workloads/priority-and-preemption.md")
    (said,) = re.findall(r"^placed .*, preempting .*", page, re.MULTILINE)
    world = World()
    world.join("kind-c1", roles=("source",))
    urgent = {"kind": "PriorityClass", "name": "urgent"}
    world.join("kind-c2", node("node-0", cpu=4000), ObjectObserved(value="1000", **urgent))
    world.proxies("kind-c1", proxy("batch", cpu=3000))
    world.cycle()
    needs = (Dependency(**urgent),)
    world.proxies("kind-c1", proxy("report", cpu=3000, dependencies=needs, user="kubernetes-admin"))
    world.cycle()

    for uid in ("batch", "report"):
        lines = [to_plain_text(line.words) for line in explanation_of(world, uid).lines]
        assert said.replace("default/", "default/pod-") in lines
    (sentence,) = explanation_of(world, "batch").answer.details
    assert sentence.endswith("to make room for the higher-priority pod default/pod-report.")
    assert explanation_of(world, "report").answer.details == ()
