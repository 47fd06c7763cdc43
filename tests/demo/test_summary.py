"""The summary: durations, charts, commands to try."""

import io
from pathlib import Path

from rich.console import Console

from mcs.demo.observer import WorkflowStepProgress
from mcs.demo.scenarios import DemoClusterCapacity, DemoScenario
from mcs.demo.summary import (
    ScenarioResult,
    render_demo_summary,
    render_step_chart,
    render_suggested_commands,
)
from mcs.testing.workflows import Step, WorkflowStepResult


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


def text_of(renderable, width=100):
    console = Console(file=io.StringIO(), width=width, color_system=None)
    console.print(renderable)
    return console.file.getvalue()


def test_the_demo_chart_shows_the_waiting_time_of_a_step_before_its_running_time():
    first, second = text_of(render_step_chart(played())).splitlines()

    assert first.split() == ["a", "━" * 22, "cluster1", "cluster1-n1"]
    assert second.split() == ["b", "·" * 22 + "━" * 22, "cluster2", "cluster2-n1"]


def test_the_summary_compares_each_duration_with_the_shortest_possible_duration():
    text = text_of(render_demo_summary([played()], speed=10))

    (line,) = [line for line in text.splitlines() if "20.5 s" in line]
    assert line.split()[-6:] == ["20.5", "s", "20", "s", "0.5", "s"]
    assert "10 times as fast" in text


def test_numbers_are_not_truncated_on_a_narrow_terminal():
    text = text_of(render_demo_summary([played()]), width=36)

    assert "20.5 s" in text


def test_the_demo_summary_suggests_mcs_why_for_the_pod_that_waited_longest():
    text = text_of(render_suggested_commands([played()], Path("mcs-demo")))

    assert "mcs why --demo-dir mcs-demo default/r-b" in text
    assert "All steps succeeded." in text


def test_the_summary_does_not_report_success_if_a_step_failed():
    text = text_of(render_suggested_commands([played(phase="Failed")], Path("mcs-demo")))

    assert "All steps succeeded" not in text
