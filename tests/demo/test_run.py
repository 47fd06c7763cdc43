"""The whole demo on a real nats-server, at high speed."""

import asyncio
import contextlib
import io
import re

import msgspec
import pytest
from rich.console import Console

from mcs import cli
from mcs.app.log_source import LogSource, open_log
from mcs.demo import federation as demo_federation
from mcs.demo import folder as demo_folder
from mcs.demo.folder import find_newest_demo_run, get_demo_credentials_folder, list_demo_runs
from mcs.demo.run import DemoSettings, play_demo
from mcs.demo.scenarios import SCENARIOS_S, STEP_S
from mcs.errors import Unavailable
from mcs.events.decisions import PodPlaced
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold, read_chronologically
from mcs.projections.state import State
from mcs.testing.nats_server import SERVER_LOG, embedded_server
from mcs.text.log_lines import LogFormatter
from tools.polling import eventually

pytestmark = pytest.mark.live
SPEED = 20.0
BOUND_S = 60.0


@pytest.fixture(scope="module")
def played(tmp_path_factory):
    """The demo, run once, with what it printed."""
    folder = tmp_path_factory.mktemp("demo")
    console = Console(file=io.StringIO(), width=80, color_system=None)
    settings = DemoSettings(folder=folder, speed=SPEED, plain=True)
    return asyncio.run(play_demo(settings, console)), console.file.getvalue(), folder


def test_every_workflow_step_in_the_demo_succeeds(played):
    scenarios, _, _ = played

    assert [len(each.outcomes) for each in scenarios] == [10, 10, 3]
    assert all(each.succeeded for each in scenarios)
    assert all(work.phase == "Succeeded" for each in scenarios for work in each.step_runs)


def test_cluster_capacities_match_the_admiralty_example(played):
    found = [
        {name: (c.free_milli, c.slots) for name, c in each.capacities.items()} for each in played[0]
    ]
    both = {"cluster1": (980, 3), "cluster2": (1080, 4)}
    assert found == [{**both, "cluster2": (0, 0)}, both, both]  # cluster2 joins after scenario 1.


def test_no_demo_scenario_finishes_faster_than_its_theoretical_minimum_duration(played):
    assert [each.fastest_s for each in played[0]] == [4 * STEP_S, 2 * STEP_S, 10.0]
    # Kubelets round to whole seconds, so a step may seem up to one second shorter.
    assert all(each.duration_s > each.fastest_s - 1 for each in played[0])


def test_the_demo_runs_elected_pods_in_both_clusters(played):
    alone, elected, dag = played[0]

    assert {work.location[0] for work in alone.step_runs} == {"cluster1"}
    assert {work.location[0] for work in elected.step_runs} == {"cluster1", "cluster2"}
    assert next(work for work in dag.step_runs if work.name == "dag-b").location[0] == "cluster2"


def test_the_last_dag_step_starts_after_both_dependencies(played):
    a, b, c = played[0][2].outcomes

    assert c.begun_s >= max(a.ended_s, b.ended_s)


def test_no_node_is_ever_overfilled(played):
    ran = [
        (work.started_s, work.ended_s, work.location)
        for each in played[0]
        for work in each.step_runs
    ]
    moments = sorted({begin for begin, _, _ in ran})
    most = {}
    for moment in moments:
        for place in {place for _, _, place in ran}:
            count = sum(begin <= moment < end and at == place for begin, end, at in ran)
            most[place] = max(most.get(place, 0), count)

    slots = {place: 2 if place == ("cluster2", "cluster2-n1") else 1 for place in most}
    assert {place for place in most if most[place] > slots[place]} == set()
    assert len(most) == 6  # every node had work


def test_the_summary_suggests_commands_to_try_next(played):
    scenarios, text, folder = played
    elected = [work.name for work in scenarios[1].step_runs if work.elected]

    assert f"mcs log --demo-dir {folder}" in text
    assert any(f"mcs why --demo-dir {folder} default/{name}\n" in text for name in elected)
    assert "All pods succeeded." in text
    assert text.count("at best") >= 3


def test_the_demo_begins_with_its_plan_and_ends_with_the_measured_durations(played):
    (alone, elected, _), text, _ = played

    assert text.startswith("This demo ")
    assert text.splitlines()[-1] == (
        f"The same work took {alone.duration_s:.0f} simulated seconds in one cluster "
        f"and {elected.duration_s:.0f} in two."
    )


def test_the_announced_duration_is_close_to_what_the_scenarios_need(played):
    assert 0 <= SCENARIOS_S - sum(each.fastest_s for each in played[0]) <= 5


def test_the_demo_calls_a_pod_a_pod(played):
    assert not re.findall(r"\bsteps?\b(?!-)", played[1])


def test_the_charts_fit_into_80_columns(played):
    rows = re.findall(r"(?m)^ +\S+ +·*━+ +cluster\d cluster\d-n\d *$", played[1])

    assert len(rows) == 23


async def test_the_event_log_of_the_demo_can_be_read_and_folded(played):
    folder = played[2]
    source = LogSource(url="nats://127.0.0.1:1", demo_dir=str(folder))
    async with open_log(source, name="test") as log:
        ends = await StreamPositions.from_log(log)
        state = State()
        await fold(log, state, ends)
        teller = LogFormatter()
        events = [
            line.event
            async for stored in read_chronologically(log, ends)
            for line in teller.format_message(stored)
        ]

    placed = [event for event in events if isinstance(event, PodPlaced)]
    assert {event.name for event in placed} >= {"elected-step-1", "dag-a", "dag-b", "dag-c"}
    assert len(placed) == 23  # Each step was placed exactly once.
    assert state.skipped == {}
    assert {member.left for member in state.membership.members.values()} == {True}
    assert find_newest_demo_run(folder) == list_demo_runs(folder)[-1]


def test_the_demos_log_passes_verification(played, capsys):
    status = ["status", "--demo-dir", str(played[2]), "--json"]
    with pytest.raises(SystemExit):
        cli.main(status)
    checkpoint = msgspec.json.decode(capsys.readouterr().out)["checkpoint"]

    with pytest.raises(SystemExit) as end:
        cli.main(["verify", "--demo-dir", str(played[2]), "--expect", checkpoint])

    text = capsys.readouterr().out
    assert not end.value.code, text
    assert "The log contains the expected checkpoint." in text
    assert "every decision was recomputed" in text


def test_mcs_what_if_reproduces_the_placements_of_the_demo_from_its_event_log(played, capsys):
    with pytest.raises(SystemExit) as end:
        cli.main(["what-if", "--demo-dir", str(played[2]), "--json"])
    assert not end.value.code
    recorded, again = msgspec.json.decode(capsys.readouterr().out)["outcomes"]
    assert (again["compared"]["same"], again["compared"]["both"]) == (23, 23)
    assert again["compared"]["waits_differ_s"] < 1
    assert again["figures"]["clusters"] == recorded["figures"]["clusters"]


def test_the_demo_causes_no_nats_permission_violations(played):
    log = get_demo_credentials_folder(find_newest_demo_run(played[2])).server / SERVER_LOG

    assert "Violation" not in log.read_text()


@contextlib.asynccontextmanager
async def playing(tmp_path, monkeypatch):
    """Start a demo, and return its task, output and server during the first scenario."""
    servers = []

    @contextlib.asynccontextmanager
    async def remembered(store, config):
        async with embedded_server(store, config=config) as server:
            servers.append(server)
            yield server

    monkeypatch.setattr(demo_folder, "embedded_server", remembered)
    console = Console(file=io.StringIO(), width=120, color_system=None)
    task = asyncio.create_task(play_demo(DemoSettings(folder=tmp_path, plain=True), console))
    await eventually(
        lambda: "alone-step-1" in console.file.getvalue() or task.done(), interval_s=0.01
    )
    try:
        yield task, console.file, servers[0]
    finally:
        task.cancel()
        await asyncio.wait({task})


@pytest.mark.parametrize("what", ["kill", "pause"])
async def test_the_demo_fails_and_shows_the_server_log_if_nats_server_dies(
    tmp_path, monkeypatch, what
):
    async with asyncio.timeout(BOUND_S), playing(tmp_path, monkeypatch) as (task, _, server):
        monkeypatch.setattr(demo_federation, "STALLED_S", 3.0)
        if what == "kill":
            await server.kill()
        else:
            server.pause()
        with pytest.raises(Unavailable, match="no event was appended") as error:
            await task

    assert "Server is ready" in str(error.value)


async def test_an_interrupted_demo_prints_where_the_log_is(tmp_path, monkeypatch):
    async with asyncio.timeout(BOUND_S), playing(tmp_path, monkeypatch) as (task, printed, _):
        task.cancel()
        await asyncio.wait({task})

    assert f"Interrupted. The log was kept: mcs log --demo-dir {tmp_path}" in (printed.getvalue())
    assert "The same work" not in printed.getvalue()


async def test_a_demo_that_is_interrupted_in_its_last_scenario_still_ends_with_its_point(tmp_path):
    class InterruptingOutput(io.StringIO):
        def write(self, text):
            if "dag-b is pinned" in text:
                task.cancel()
            return super().write(text)

    console = Console(file=InterruptingOutput(), width=120, color_system=None)
    task = asyncio.create_task(play_demo(DemoSettings(folder=tmp_path, speed=SPEED), console))
    await asyncio.wait({task}, timeout=BOUND_S)

    assert task.cancelled()
    assert "Interrupted." in console.file.getvalue()
    assert console.file.getvalue().splitlines()[-1].startswith("The same work took")
