"""A deferral that names one pod is part of the history of all waiting pods in its class."""

import pytest
from msgspec.structs import replace

from mcs.events.decisions import PodDeferred
from mcs.events.groups import Group
from mcs.events.observations import OperatorAction, ProxyGone
from mcs.query.pods.pod_trace import PodSpanBuilder
from mcs.text.log_lines import LogFormatter
from tests.log_builder import World, namespace, node, pod, proxy
from tests.query.why.worlds import GpuWorld
from tests.stored_log import exported
from tests.support import command_line
from tests.support.explanations import explanation_of, lines_of

run, default_address = command_line.run, command_line.default_address


@pytest.fixture
def world():
    """A log in which `c` is deleted, a cordon updates `a` and `b`, and `d` then begins to wait."""
    world = World()
    world.join("c1", node(), pod("busy", "n1", 1000), namespace("other"))
    world.proxies("c1", *map(proxy, "abc"), replace(proxy("z"), namespace="other"))
    world.cycle()
    world.proxies("c1", ProxyGone(uid="c", namespace="default", name="pod-c"))
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    assert [each.uid for each in world.cycle()] == ["a", "z"]
    world.proxies("c1", proxy("d"))
    world.cycle()
    return world


@pytest.fixture
def log(world, tmp_path):
    # The first decision gets this time, and must be older than all other decisions.
    world.now_ns = world.observations[0][2]
    return exported(world, tmp_path / "log")


@pytest.mark.parametrize("command", ["why", "history"])
@pytest.mark.parametrize(("uid", "count"), [("a", 2), ("b", 2), ("c", 1), ("d", 1)])
def test_a_history_has_each_change_of_the_reasons_once(log, run, command, uid, count):
    _, text, _ = run(command, f"default/pod-{uid}", "--log", log)

    assert text.count(f"pod-{uid} is waiting") == count
    assert ("cordoned" in text) == (uid != "c")
    assert "pod-z" not in text


def test_why_at_an_earlier_time_has_no_later_update(log, run):
    _, text, _ = run("why", "default/pod-b", "--at", "dec:2", "--log", log)

    assert "pod-b is waiting" in text
    assert "cordoned" not in text


def test_a_trace_has_the_updates_of_the_class(world):
    world.command(id="2", verb=OperatorAction.UNCORDON, cluster="c1")
    world.capacity("c1", node("n2"))
    world.cycle()
    builder = PodSpanBuilder()

    spans = [span for line in lines_of(world, LogFormatter()) for span in builder.apply(line)]

    assert "pod-b is waiting: c1: cluster cordoned" in str(spans)


def test_a_pod_that_is_placed_does_not_get_the_update_of_the_same_cycle(world):
    world.command(id="2", verb=OperatorAction.UNCORDON, cluster="c1")
    world.capacity("c1", node("n2", cpu=200))
    assert [isinstance(each, PodDeferred) for each in world.cycle()] == [False, True, True]

    explanation = explanation_of(world, "a")
    lines = explanation.lines

    assert explanation.last_decision.verdicts[0].chosen
    assert sum(isinstance(line.event, PodDeferred) for line in lines) == 2


def test_an_early_member_no_longer_waits_for_members_once_its_gang_is_complete():
    world, gang = GpuWorld(c1=[4]), Group(name="g", size=3)
    world.create("busy", gpus=2)
    world.create("a", "b", gpus=1, group=gang)
    assert "waits for members" in world.answer("b").pod.summary

    world.create("c", gpus=1, group=gang)

    assert "no room for its whole gang" in world.answer("b").pod.summary
