"""The decisions that compactions repeat do not fill the history of a pod."""

import pytest

from mcs.events.decisions import PlacementRestated, PodDeferred, PodPlaced, Policy
from mcs.events.observations import OperatorAction, Phase, ProxyDeleting
from mcs.query.pods.pod_trace import PodSpanBuilder
from mcs.query.pods.restatements import drop_restatements
from mcs.text.log_lines import LogFormatter
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.stored_log import exported
from tests.support import command_line
from tests.support.explanations import lines_of

run, default_address = command_line.run, command_line.default_address


@pytest.fixture
def world():
    """A log in which `a` and `b` wait and `quiet` runs during three compactions, and a cordon."""
    world = World(Policy(summary_messages=10))
    world.join("c1", node(cpu=400))
    world.proxies("c1", proxy("busy"), proxy("quiet"))
    world.cycle()
    world.delegates("c1", "c1", delegate("quiet.1", node="n1", phase=Phase.RUNNING))
    world.proxies("c1", *map(proxy, "ab"))
    events = []
    for _ in range(3):
        for _ in range(100):
            world.delegates("c1", "c1", delegate("busy.1", node="n1"))
        while cycle := world.cycle():
            events += cycle
    assert sum(isinstance(each, PodDeferred) and each.is_restated for each in events) == 6
    assert sum(isinstance(each, PlacementRestated) for each in events) == 6
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    world.cycle()
    return world


@pytest.mark.parametrize("command", ["why", "history", "log"])
def test_a_history_has_no_restatement(world, tmp_path, run, command):
    # The first decision gets this time, and must be older than all other decisions.
    world.now_ns = world.observations[0][2]
    log = exported(world, tmp_path / "log")

    _, waiting, _ = run(command, "default/pod-a", "--log", log)
    _, running, _ = run(command, "default/pod-quiet", "--log", log)

    assert waiting.count("pod-a is waiting") == 2
    assert "placed default/pod-quiet" in running
    assert "restated" not in running


def is_deletion(line):
    return isinstance(line.event, ProxyDeleting)


def test_a_trace_has_no_restatement(world):
    world.command(id="2", verb=OperatorAction.UNCORDON, cluster="c1")
    world.capacity("c1", node("n2"))
    world.cycle()
    world.proxies("c1", deleted("quiet"))
    lines = sorted(lines_of(world, LogFormatter()), key=is_deletion)
    builder = PodSpanBuilder()

    spans = [span for line in lines for span in builder.apply(line)]

    assert str(spans).count("pod-b is waiting") == 2
    assert "placed default/pod-quiet" in str(spans)
    assert "restated" not in str(spans)


def test_one_restatement_stands_in_for_a_trimmed_placement(world):
    lines = [line for line in lines_of(world, LogFormatter()) if line.uid == "quiet"]
    trimmed = [line for line in lines if not isinstance(line.event, PodPlaced)]

    kept = [type(line.event) for line in drop_restatements(trimmed)]

    assert kept.count(PlacementRestated) == 1
