"""The summary: durations, charts, commands to try."""

import io
import shlex
from pathlib import Path

import msgspec
import pytest
from rich.console import Console

from mcs.demo.observer import WorkflowStepProgress
from mcs.demo.scenarios import TWO_CLUSTERS_RUN, DemoClusterCapacity, DemoScenario
from mcs.demo.summary import (
    ScenarioResult,
    render_conclusion,
    render_demo_summary,
    render_step_chart,
    render_suggested_commands,
)
from mcs.testing.workflows import Step, WorkflowStepResult
from tests.demo.rendering import text_of


def played(phase="Succeeded"):
    steps = (Step(name="a"), Step(name="b"))
    works = tuple(
        WorkflowStepProgress(
            run="r",
            name=f"r-{name}",
            created_s=100.0,
            phase=phase,
            execution_phase=phase,
            location=(cluster, f"{cluster}-n1"),
            started_s=100.0 + wait,
            ended_s=110.0 + wait,
            elected=True,
        )
        for name, cluster, wait in (("a", "cluster1", 0), ("b", "cluster2", 10))
    )
    return ScenarioResult(
        scenario=DemoScenario(run="r", title="two steps", clusters=("cluster1",), steps=steps),
        fastest_s=20.0,
        capacities={"cluster1": DemoClusterCapacity(free_milli=200, slots=1)},
        outcomes=(
            WorkflowStepResult(step="a", phase="Succeeded", ended_s=10.0),
            WorkflowStepResult(step="b", phase=phase, ended_s=20.5),
        ),
        step_runs=works,
    )


def finished(run, duration_s, phase="Succeeded"):
    """Return the result of the scenario `run`, whose last pod ended after `duration_s`."""
    result = played()
    return msgspec.structs.replace(
        result,
        scenario=msgspec.structs.replace(result.scenario, run=run),
        outcomes=(WorkflowStepResult(step="a", phase=phase, ended_s=duration_s),),
    )


def test_the_demo_chart_shows_the_waiting_time_of_a_step_before_its_running_time():
    first, second, legend = text_of(render_step_chart(played())).splitlines()

    assert first.split() == ["r-a", "━" * 10, "cluster1", "cluster1-n1"]
    assert second.split() == ["r-b", "·" * 10 + "━" * 10, "cluster2", "cluster2-n1"]
    assert legend.split() == ["·", "Pending", "━", "Running"]


def test_the_summary_counts_the_pods_that_ran_at_once_and_not_those_that_would_fit():
    roomy = {"cluster1": DemoClusterCapacity(free_milli=1400, slots=7)}
    text = text_of(render_demo_summary([msgspec.structs.replace(played(), capacities=roomy)]))

    (line,) = [line for line in text.splitlines() if "20.5 s" in line]
    assert line.split()[:4] == ["two", "steps", "2", "1"]


def test_the_conclusion_states_the_measured_durations():
    results = [finished("alone", 43.6), finished("elected", 22.4), finished("dag", 10)]

    assert text_of(render_conclusion(results)).strip() == (
        "The same work took 44 seconds in one cluster and 22 seconds in two."
    )


def test_the_conclusion_says_if_its_durations_are_not_real_time():
    results = [finished("alone", 43.6), finished("elected", 22.4)]

    assert "44 simulated seconds" in text_of(render_conclusion(results, speed=10))


@pytest.mark.parametrize(
    "results",
    [
        [],
        [finished("alone", 40)],
        [finished("alone", 40), finished("dag", 10)],
        [finished("alone", 40), finished("elected", 3, "Failed")],
    ],
    ids=["nothing ran", "interrupted", "left out", "failed"],
)
def test_there_is_no_conclusion_unless_both_compared_scenarios_succeeded(results):
    assert text_of(render_conclusion(results)) == ""


def test_suggested_commands_can_be_pasted_if_the_folder_has_a_space():
    text = text_of(render_suggested_commands([finished(TWO_CLUSTERS_RUN, 20)], Path("my [b]demo")))

    commands = [shlex.split(line) for line in text.splitlines() if "--demo-dir" in line]
    assert {words[3] for words in commands} == {"my [b]demo"}


def test_the_summary_compares_each_duration_with_the_shortest_possible_duration():
    text = text_of(render_demo_summary([played()], speed=10))

    (line,) = [line for line in text.splitlines() if "20.5 s" in line]
    assert line.split()[-4:] == ["20.5", "s", "20", "s"]
    assert "10 times as fast" in text


def test_numbers_are_not_truncated_on_a_narrow_terminal():
    text = text_of(render_demo_summary([played()]), width=36)

    assert "20.5 s" in text


def test_the_demo_summary_suggests_mcs_why_for_the_pod_that_waited_longest():
    text = text_of(render_suggested_commands([finished(TWO_CLUSTERS_RUN, 20)], Path("mcs-demo")))

    assert "mcs why --demo-dir mcs-demo default/r-b" in text
    assert "All pods succeeded." in text


def test_the_demo_summary_does_not_suggest_mcs_why_for_a_workflow_pod_that_started_slowly():
    workflow = finished("dag", 40)
    slow = msgspec.structs.replace(workflow.step_runs[0], name="dag-a", started_s=130.0)
    results = [finished(TWO_CLUSTERS_RUN, 20), msgspec.structs.replace(workflow, step_runs=(slow,))]

    text = text_of(render_suggested_commands(results, Path("mcs-demo")))

    assert "mcs why --demo-dir mcs-demo default/r-b" in text


def test_the_summary_does_not_report_success_if_a_step_failed():
    text = text_of(render_suggested_commands([played(phase="Failed")], Path("mcs-demo")))

    assert "All pods succeeded" not in text


def test_a_suggested_command_that_is_wider_than_the_terminal_stays_on_one_line():
    folder = Path("long-name/" * 10)
    console = Console(file=io.StringIO(), width=80, color_system=None)

    console.print(
        render_suggested_commands([finished(TWO_CLUSTERS_RUN, 20)], folder), soft_wrap=True
    )

    assert f"  mcs why --demo-dir {folder} default/r-b" in console.file.getvalue().splitlines()
