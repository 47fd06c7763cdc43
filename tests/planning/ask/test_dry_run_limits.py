"""`mcs ask` limits its work on large inputs, and reports its progress."""

import pytest
from rich.console import Console

from mcs.errors import BadManifest
from mcs.planning.ask import report
from mcs.planning.ask.dry_run import (
    MAX_SUGGESTIONS,
    MAX_WAITING_PODS_FOR_FORECAST,
    MAX_WAITING_TEMPLATES_FOR_FORECAST,
)
from mcs.planning.workloads import expansion_budget, rules
from tests.planning.ask.manifests import deployment, federation, job, manifest, nodes, submit


def one_node():
    return federation(a=nodes(1, cpu=8))


def argo_loop(count, **spec):
    """Build a Workflow whose pods request 9000m, 9001m and so on."""
    step = {"name": "s", "template": "t", "withSequence": {"start": "9000", "count": str(count)}}
    step["arguments"] = {"parameters": [{"name": "cpu", "value": "{{item}}m"}]}
    pod = {"name": "t", "inputs": {"parameters": [{"name": "cpu"}]}, "container": {"image": "a"}}
    pod["podSpecPatch"] = (
        "containers: [{name: main, resources: {requests: {cpu: '{{inputs.parameters.cpu}}'}}}]"
    )
    spec |= {"entrypoint": "main", "templates": [{"name": "main", "steps": [[step]]}, pod]}
    return manifest("argoproj.io/v1alpha1", "Workflow", spec=spec)


def tekton_matrix(count):
    """Build a PipelineRun whose pods each select another node."""
    task = {"name": "t", "taskSpec": {"params": [{"name": "n"}], "steps": [{"image": "a"}]}}
    task["matrix"] = {"params": [{"name": "n", "value": list(map(str, range(count)))}]}
    template = {"podTemplate": {"nodeSelector": {"n": "$(params.n)"}}}
    spec = {"pipelineSpec": {"tasks": [task]}, "taskRunTemplate": template}
    return manifest("tekton.dev/v1", "PipelineRun", spec=spec)


@pytest.mark.parametrize("spec", [{}, {"parallelism": 1}])
def test_only_the_first_templates_get_suggestions_but_all_get_answers_and_progress(spec):
    count, progress = MAX_SUGGESTIONS + 2, []

    answers = submit(one_node(), argo_loop(count, **spec), on_progress=progress.append).answers

    assert [(each.answer, len(each.verdicts)) for each in answers] == [("never", 1)] * count
    assert sum(each.suggested_requests is not None for each in answers) == MAX_SUGGESTIONS
    assert [(each.step, each.done, each.total) for each in progress] == [
        ("reading", 1, 1),
        *(("checking", n + 1, count) for n in range(count)),
    ]


@pytest.mark.parametrize(
    ("jobs", "pods", "has_forecast"),
    [
        (MAX_WAITING_TEMPLATES_FOR_FORECAST, 2, True),
        (MAX_WAITING_TEMPLATES_FOR_FORECAST + 1, 2, False),
        (1, MAX_WAITING_PODS_FOR_FORECAST + 2, False),
    ],
)
def test_there_is_no_forecast_if_too_much_would_wait(jobs, pods, has_forecast):
    answers = submit(one_node(), *(job(pods, f"j{n}", cpu=8) for n in range(jobs))).answers
    assert (answers[0].forecast is not None) is has_forecast


@pytest.mark.parametrize("build", [argo_loop, tekton_matrix])
def test_workflows_with_too_many_different_pods_are_refused(monkeypatch, build):
    monkeypatch.setattr(expansion_budget, "MAX_DIFFERENT_PODS", 3)
    assert len(submit(one_node(), build(3)).answers) == 3
    with pytest.raises(BadManifest, match="more than 3 different pods"):
        submit(one_node(), build(4))


def test_each_node_of_a_daemon_set_counts_toward_the_limit_on_pods(monkeypatch):
    monkeypatch.setattr(rules, "MAX_PODS", 5)
    daemons = [deployment(name=name, kind="DaemonSet") for name in "ab"]
    with pytest.raises(BadManifest, match="at least 6 pods"):
        submit(federation(a=nodes(3, cpu=1)), *daemons)


def test_many_stages_beside_many_other_pods_are_refused():
    with pytest.raises(BadManifest, match="5 later workflow stages and 5,000 other pods"):
        submit(one_node(), argo_loop(6, parallelism=1), job(5000))


def test_a_long_report_keeps_the_worst_answers(monkeypatch, capsys):
    monkeypatch.setattr(report, "MAX_PRINTED_SECTIONS", 2)
    result = submit(one_node(), job(1, "a"), job(1, "b"), job(1, "c"), job(1, "large", cpu=9))

    Console().print(report.render_ask_report(report.build_ask_report(result)))

    output = capsys.readouterr().out
    assert [word for word in output.split() if "Job/" in word] == ["Job/a", "Job/large"]
    assert "further answers: starts (2)" in output
