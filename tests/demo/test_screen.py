"""The live view and the plain output."""

import io

import pytest
from rich.console import Console

from mcs.adapters.process.clock import SystemClock
from mcs.demo.clusters import DemoCluster
from mcs.demo.observer import DemoObserver, WorkflowStepProgress
from mcs.demo.scenarios import DemoClusterCapacity, build_scenarios
from mcs.demo.screen import LiveScreen, PlainScreen, format_capacity_heading
from mcs.kubernetes.kinds import PODS
from mcs.names import Keys
from mcs.ports import StoredMessage
from mcs.text.log_lines import LogFormatter

pytestmark = pytest.mark.virtual_time

KEYS = Keys()
ROOM = {name: DemoClusterCapacity(free_milli=980, slots=3) for name in ("cluster1", "cluster2")}


class Scene:
    """A fake demo federation with two clusters and one proxy with its delegate."""

    def __init__(self):
        self.clock = SystemClock()
        self.clusters = [DemoCluster(name, self.clock, KEYS) for name in ("cluster1", "cluster2")]
        self.watcher = DemoObserver(self.clusters, self.clock, KEYS)
        self.watcher.steps["elected", "elected-step-1"] = WorkflowStepProgress(
            run="elected",
            name="elected-step-1",
            created_s=0.0,
            phase="Running",
            execution_phase="Running",
            location=("cluster2", "cluster2-n1"),
            elected=True,
        )
        self.line = LogFormatter().format_message(StoredMessage(7, "mcs.obs.c1.proxy", 0, b"{"))[0]
        self.watcher.tail.append(self.line)


@pytest.fixture
def console():
    return Console(file=io.StringIO(), width=100, height=34, force_terminal=True, color_system=None)


async def test_the_live_view_shows_nodes_pods_and_events(console):
    scene = Scene()
    for cluster in scene.clusters:
        await cluster.set_up()
    container = {"name": "main", "image": "x", "resources": {"requests": {"cpu": "200m"}}}
    spec = {"nodeName": "cluster2-n1", "containers": [container]}
    step = {"metadata": {"name": "delegate"}, "spec": spec}
    await scene.clusters[1].api.create(PODS, step, namespace="default")
    async with LiveScreen(console, scene) as screen:
        screen.begin(build_scenarios(KEYS)[1], 20.0, ROOM)
        console.file.truncate(0)
        screen.refresh()
        text = console.file.getvalue()

    for part in ("cluster1", "cluster2", "240m free 1 step", "elected-step-1", "delegate in"):
        assert part in text
    assert "0 of 10 done" in text
    assert "unreadable" in text
    assert "at best 20 s" in text


async def test_plain_output_prints_each_event_immediately(console):
    scene = Scene()
    async with PlainScreen(console, scene) as screen:
        screen.begin(build_scenarios(KEYS)[0], 40.0, ROOM)
        scene.watcher.on_event(scene.line)

    text = console.file.getvalue()
    assert "A: ten steps, before cluster2 joins" in text
    assert "obs 7" in text
    assert scene.watcher.on_event is None


def test_the_heading_names_only_the_clusters_that_the_scenario_uses():
    assert format_capacity_heading(build_scenarios(KEYS)[0], 40.0, ROOM) == (
        "cluster1 has 980m free (fits 3 steps); at best 40 s"
    )
