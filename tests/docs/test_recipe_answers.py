"""Tests that `mcs ask` gives the right answer for each manifest in the recipes and in examples/."""

import pytest

from mcs.errors import BadManifest
from mcs.events.volumes import ClaimState
from mcs.planning.ask.results import DryRunAnswer
from mcs.planning.workloads.manifest_reader import ManifestReader
from tests.containers.recipes import RECIPES, get_recipe_page
from tests.docs.pages import ROOT, blocks
from tests.planning.ask.manifests import ELECT, federation, nodes, submit
from tests.planning.workloads.workflow_manifests import GPU, build_workflow
from tests.support.volume_reports import claim, consent, offer, profile

MANIFESTS = {
    **{
        f"{tool}:{language}:{number}": text
        for tool in RECIPES
        for language in ("yaml", "toml")
        for number, text in enumerate(blocks(get_recipe_page(tool), language))
    },
    **{path.name: path.read_text() for path in sorted((ROOT / "examples").rglob("*.yaml"))},
}
PODS_BY_STAGE = {
    "airflow:yaml:0": [1],
    "argo:yaml:0": [1, 1],
    "copy-data:yaml:0": [2],
    "dask:yaml:0": [4],
    "jobset:yaml:0": [4],
    "kuberay:yaml:0": [4],
    "tekton:yaml:0": [1, 1],
    # `mcs ask` assumes that Tekton also runs its affinity assistant.
    "tekton:yaml:1": [2, 2],
    "deployment.yaml": [2],
    "gang.yaml": [4],
    "gpu-job.yaml": [1],
    "job.yaml": [4],
    "multi-cluster-dag.yaml": [2, 1],
    "multi-cluster-parallel.yaml": [10],
    "passing-data.yaml": [1, 1, 1],
    "single-cluster-parallel.yaml": [10],
}
# The submitter of a RayJob, the rsync server and Tekton's assistant stay in the source cluster.
NOT_ELECTED = {
    "tekton:yaml:1": 2,
    "copy-data:yaml:0": 1,
    "kuberay:yaml:0": 1,
    "single-cluster-parallel.yaml": 10,
}
NOT_MANIFESTS = ["github-runners:yaml:0", "gitlab-runner:toml:0"]
NEEDS_RUNTIME = "trainer:yaml:0"


def ask(*objects, count=2, **amounts):
    """Return the result of `mcs ask` for two clusters with `count` nodes each."""
    available = nodes(count, **(amounts or {"cpu": 16, "gpu": 8}))
    available += [profile(), offer()]
    source = [*available, consent("cluster2"), claim("dataset", ClaimState.LOCAL)]
    return submit(federation(cluster1=source, cluster2=available), *objects, cluster="cluster1")


def read(name):
    return ManifestReader().read(MANIFESTS[name].replace("kind-c2", "cluster2").encode(), name)


def count_pods_by_stage(result):
    stages = {}
    for answer in result.answers:
        stages[answer.template.stage] = stages.get(answer.template.stage, 0) + answer.template.pods
    return list(stages.values())


def test_every_manifest_has_an_expected_answer():
    assert sorted(MANIFESTS) == sorted([*PODS_BY_STAGE, *NOT_MANIFESTS, NEEDS_RUNTIME])


@pytest.mark.parametrize("name", PODS_BY_STAGE)
def test_the_pods_of_a_manifest_are_counted_elected_and_started(name):
    result = ask(*read(name))
    assert (count_pods_by_stage(result), result.answer) == (
        PODS_BY_STAGE[name],
        DryRunAnswer.STARTS,
    )
    not_elected = sum(each.template.pods for each in result.answers if not each.is_elected)
    assert not_elected == NOT_ELECTED.get(name, 0)


@pytest.mark.parametrize("name", NOT_MANIFESTS)
def test_helm_values_and_toml_are_refused(name):
    with pytest.raises(BadManifest):
        ask(*read(name))


def test_a_train_job_without_its_runtime_gets_no_answer():
    assert ask(*read(NEEDS_RUNTIME)).answer is DryRunAnswer.UNKNOWN


def test_the_gang_of_the_dask_recipe_does_not_start_across_two_clusters():
    (job,) = read("dask:yaml:0")
    assert ask(job, count=1, cpu=16, pods=2).answer is DryRunAnswer.NEVER
    del job["metadata"]["annotations"]["multicluster.admiralty.io/group"]
    del job["metadata"]["annotations"]["multicluster.admiralty.io/group-size"]
    job["metadata"]["annotations"]["multicluster.admiralty.io/group-placement"] = "spread"
    assert ask(job, count=1, cpu=16, pods=2).answer is DryRunAnswer.STARTS


@pytest.mark.parametrize(
    ("steps", "answer"),
    [
        # Each step is a number of pods and their GPUs. The clusters have four nodes of eight GPUs.
        ([(4, 8), (4, 8), (8, 4)], DryRunAnswer.STARTS),
        ([(16, 8)], DryRunAnswer.WAITS),
        ([(1, 1), (5, 8)], DryRunAnswer.WAITS),
        ([(1, 1), (1, 16)], DryRunAnswer.NEVER),
    ],
)
def test_a_workflow_gets_the_answer_of_its_worst_stage(steps, answer):
    def build_step(number, pods, gpus):
        template = {"container": {"image": "i", "resources": {"limits": {GPU: gpus}}}}
        return {"name": f"s{number}", "inline": template, "withSequence": {"count": pods}}

    workflow = build_workflow(f"podMetadata: {{annotations: {ELECT}}}")
    groups = [[build_step(number, *step)] for number, step in enumerate(steps)]
    workflow["spec"]["templates"].append({"name": "main", "steps": groups})
    assert ask(workflow).answer is answer
