"""The output and the exit code of `mcs ask` for inputs that are easy to misjudge.

The log has two idle clusters, each with two nodes of 8 GPUs and 96 CPUs.
"""

import json
from pathlib import Path

import pytest
import yaml

from mcs import cli
from mcs.history import open_history
from tests.log_builder import GIB, World, node
from tests.planning.ask.manifests import (
    ELECT,
    GPU,
    deployment,
    gang,
    job,
    manifest,
    pod_term,
    template,
)
from tests.stored_log import exported

STARTS, REFUSED, WAITS, NEVER, UNKNOWN = 0, 2, 10, 11, 12
ARGO_EXAMPLE = Path(__file__).parents[2] / "examples/argo/multi-cluster-parallel.yaml"
WHOLE_NODE = {"image": "a", "resources": {"limits": {GPU: 8}}}
OLD_KEYS = "name namespace pods requests text answer starts preempts grows waiting verdicts group"


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    world = World()
    for name in ("c1", "c2"):
        sizes = {"cpu": 96_000, "memory": 768 * GIB, "more": {GPU: 8}}
        world.join(name, node("n0", **sizes), node("n1", **sizes))
    world.cycle()
    world.mark()
    return exported(world, tmp_path_factory.mktemp("idle") / "log")


@pytest.fixture
def ask(capsys, monkeypatch, log, tmp_path):
    """Return a function that runs `mcs ask` on objects or a text, for the exit code and output."""
    monkeypatch.setenv("COLUMNS", "300")

    def run(content, *arguments):
        text = content if isinstance(content, str) else yaml.safe_dump_all(content)
        (tmp_path / "input.yaml").write_text(text)
        with pytest.raises(SystemExit) as end:
            cli.main(["ask", "-f", str(tmp_path), "--log", log, *arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out + captured.err

    return run


def annotate(item, **metadata):
    return {**item, "metadata": {**item["metadata"], **metadata}}


def workflow(*templates, **spec):
    fields = {"entrypoint": templates[0]["name"], "templates": list(templates)}
    spec = {**fields, "podMetadata": {"annotations": ELECT}, **spec}
    return manifest("argoproj.io/v1alpha1", "Workflow", spec=spec)


def chain(*gpus):
    """Build a Workflow whose steps run one after another."""
    steps = [[{"name": f"s{n}", "template": f"t{n}"}] for n in range(len(gpus))]
    templates = (
        {"name": f"t{n}", "container": {"image": "a", "resources": {"limits": {GPU: count}}}}
        for n, count in enumerate(gpus)
    )
    return workflow({"name": "all", "steps": steps}, *templates)


def owned(item, kind, name):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}
    return annotate(item, ownerReferences=[owner])


def bare_pod(name):
    pod = template(gpu=8)
    return annotate(manifest("v1", "Pod", name, spec=pod["spec"]), **pod["metadata"])


def leader_worker_set(size):
    spec = {"leaderWorkerTemplate": {"size": size, "workerTemplate": template(gpu=8)}}
    return manifest("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", spec=spec)


def ray_cluster(hosts):
    workers = {"groupName": "w", "replicas": 1, "numOfHosts": hosts, "template": template(gpu=8)}
    spec = {"headGroupSpec": {"template": template(cpu=1)}, "workerGroupSpecs": [workers]}
    return manifest("ray.io/v1", "RayCluster", spec=spec)


def dask_job():
    pod = {"spec": template(gpu=8)["spec"]}
    cluster = {"scheduler": {**pod, "service": {}}, "worker": {**pod, "replicas": 2}}
    spec = {"job": pod, "cluster": {"spec": cluster}}
    return annotate(manifest("kubernetes.dask.org/v1", "DaskJob", spec=spec), annotations=gang(1))


LOOP = {"name": "all", "steps": [[{"name": "s", "template": "t", "withSequence": {"count": "16"}}]]}
STEP = {"name": "t", "container": WHOLE_NODE}
SMALL_STEP = {"name": "t", "container": {"image": "a"}}
PATCH = json.dumps({"containers": [{"name": "main", "resources": {"limits": {GPU: 16}}}]})
TRAIN_JOB = manifest(
    "trainer.kubeflow.org/v1alpha1",
    "TrainJob",
    spec={"runtimeRef": {"name": "torch"}, "trainer": {"numNodes": 16}},
)
PIPELINE_RUN = manifest("tekton.dev/v1", "PipelineRun", spec={"pipelineRef": {"name": "build"}})
WIDGET = manifest("example.com/v1", "Widget")
CLAIMS = {"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {}}]}
MISPLACED = {"containers": [{"name": "a", "image": "a", "resources": {GPU: 16}}]}
GET_ALL = [
    annotate(deployment(2, gpu=8), uid="x"),
    owned(annotate(deployment(2, "x-1", kind="ReplicaSet", gpu=8), uid="x-1"), "Deployment", "x"),
    *(owned(bare_pod(name), "ReplicaSet", "x-1") for name in ("x-1-a", "x-1-b")),
]
SUSPENDED = {**job(), "spec": {**job(9, gpu=8)["spec"], "suspend": True}}
LIMIT_RANGE = manifest(
    "v1", "LimitRange", spec={"limits": [{"type": "Container", "default": {"cpu": "200"}}]}
)
KATA = manifest("node.k8s.io/v1", "RuntimeClass", handler="k", overhead={"podFixed": {"cpu": "1"}})
HIGH = manifest("scheduling.k8s.io/v1", "PriorityClass", value=10)
POD_JSON = json.dumps(annotate(bare_pod("a"), labels={}, generateName="\U0001f600"), indent="\t")
SPLIT = "would start now: 2 in c1, 2 in c2"

CASES = {
    "LeaderWorkerSet that fits": ([leader_worker_set(2)], STARTS, "would start now"),
    "LeaderWorkerSet too large": ([leader_worker_set(16)], NEVER, "group of 16 pods"),
    "Ray workers with many hosts": ([ray_cluster(16)], NEVER, "group of 17 pods"),
    "Argo loop": ([workflow(LOOP, STEP)], WAITS, f"{SPLIT}; 12 would wait"),
    "Argo example": (ARGO_EXAMPLE.read_text(), STARTS, "10 pods"),
    "Argo patch": ([workflow(SMALL_STEP, podSpecPatch=PATCH)], NEVER, "requests 16"),
    "Argo selector": ([workflow(STEP, nodeSelector={"a": "b"})], NEVER, "node selector (a)"),
    "Argo parallelism": ([workflow(STEP, parallelism=50)], STARTS, "would start now: c1"),
    "Argo steps in a row": ([chain(8, 7, 6, 5, 8)], STARTS, "would start now"),
    "Argo later step too large": ([chain(8, 16)], NEVER, "stage 2"),
    "Argo step beside a service": ([deployment(4, gpu=7), chain(1, 2)], WAITS, "stage 2"),
    "Dask group": ([dask_job()], WAITS, "would wait"),
    "TrainJob without runtime": ([deployment(), TRAIN_JOB], UNKNOWN, "TrainJob/x\n  cannot tell"),
    "PipelineRun without pipeline": ([PIPELINE_RUN], UNKNOWN, "cannot tell"),
    "unknown kind and waiting pods": ([WIDGET, job(5, gpu=8)], UNKNOWN, "1 would wait"),
    "unknown kind and too large pod": ([WIDGET, job(gpu=9)], NEVER, "cannot tell"),
    "gang too large": ([job(8, annotations=gang(8), gpu=8)], NEVER, "it fits 2 such pods"),
    "StatefulSet with claims": (
        [deployment(4, kind="StatefulSet", more=CLAIMS, gpu=8)],
        WAITS,
        "would start now: 2 in c1; 2 would wait",
    ),
    "anti-affinity": ([deployment(20, spec=pod_term("podAntiAffinity"))], WAITS, f"{SPLIT}; 16"),
    "host port": ([deployment(20, ports=[{"containerPort": 1, "hostPort": 1}])], WAITS, SPLIT),
    "annotation on the Deployment": (
        [annotate(deployment(4, annotations={}, gpu=8), annotations=ELECT)],
        WAITS,
        "annotate its pods, in spec.template.metadata.annotations",
    ),
    "alias bomb": (
        "\n".join(["a0: &a0 [x]", *(f"a{n + 1}: &a{n + 1} [{f'*a{n},' * 10}]" for n in range(9))]),
        REFUSED,
        "Use fewer aliases",
    ),
    "limits of the pod": ([deployment(spec={"resources": {"limits": {"cpu": 200}}})], NEVER, "200"),
    "misplaced limits": ([deployment(spec=MISPLACED)], REFUSED, "unknown field"),
    "quoted replicas": ([deployment("16")], REFUSED, "spec.replicas"),
    "negative replicas": ([deployment(-1)], REFUSED, "spec.replicas"),
    "variable as replicas": ([deployment("${N}")], REFUSED, "spec.replicas"),
    "replicas with a decimal point": ([deployment(16.0)], STARTS, "16 pods"),
    "DaemonSet": ([deployment(kind="DaemonSet", cpu=1)], STARTS, "would start now: 2 in c1\n"),
    "zero replicas": ([deployment(0)], STARTS, "creates no pods now"),
    "suspended Job": ([SUSPENDED], STARTS, "suspended"),
    "kubectl get all": ([manifest("v1", "List", items=GET_ALL)], STARTS, "2 pods of 8"),
    "Helm test hook": (
        [deployment(), annotate(job(gpu=9), annotations={"helm.sh/hook": "test"})],
        STARTS,
        "Job/x",
    ),
    "PriorityClass": ([HIGH, job(spec={"priorityClassName": "x"})], STARTS, "PriorityClass (1)"),
    "LimitRange": ([LIMIT_RANGE, job()], NEVER, "requests 200 cpu"),
    "RuntimeClass": ([KATA, job(spec={"runtimeClassName": "x"}, cpu=96)], NEVER, "requests 97 cpu"),
    "equals sign": (
        f"apiVersion: v1\nkind: ConfigMap\ndata:\n  operator: =\n---\n{POD_JSON}",
        STARTS,
        "ConfigMap (1)",
    ),
    "two JSON objects": (POD_JSON + POD_JSON.replace('"a"', '"b"'), STARTS, "Pod/b"),
    "large definitions": (
        f"apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\n"
        f"spec: {{description: {'x' * 2**20}}}\n---\n" * 4 + POD_JSON,
        STARTS,
        "CustomResourceDefinition (4)",
    ),
}


@pytest.mark.parametrize(("content", "code", "text"), CASES.values(), ids=CASES)
def test_ask_gives_the_right_answer_or_says_that_it_cannot_tell(ask, content, code, text):
    actual_code, output = ask(content)

    assert text in output
    assert actual_code == code, output


def test_no_cluster_is_said_to_fit_a_gang_that_is_too_large(ask):
    _, output = ask([job(8, annotations=gang(8), gpu=8)], "--json")

    (entry,) = json.loads(output)
    assert (entry["answer"], entry["forecast"]) == ("never", None)
    assert [(row["verdict"]["verdict"], row["never"]) for row in entry["verdicts"]] == [
        ("group-too-large", True)
    ] * 2


def test_objects_without_pods_have_json_entries_with_the_same_keys(ask):
    code, output = ask([job(), deployment(0), WIDGET], "--json")

    entries = json.loads(output)
    assert code == UNKNOWN
    assert [(each["name"], each["answer"]) for each in entries] == [
        ("Job/x", "starts"),
        ("Widget/x", "unknown"),
        ("Deployment/x", "no-pods"),
    ]
    assert all(each.keys() == entries[0].keys() >= {*OLD_KEYS.split()} for each in entries)


def test_an_option_makes_pods_without_the_annotation_count_as_elected(ask):
    assert ask([job(4, annotations={}, gpu=8)], "--assume-elected")[0] == STARTS


def test_an_option_declares_that_an_unknown_kind_creates_no_pods(ask):
    assert ask([job(), WIDGET], "--assume-no-pods", "widget")[0] == STARTS
    assert ask([job(gpu=9)], "--assume-no-pods", "Job")[0] == NEVER


@pytest.mark.parametrize("kind", ["apps/v1 Deploymnet", "extensions/v1beta1 Deployment"])
def test_a_misspelled_or_removed_kind_of_kubernetes_is_named_as_such(ask, kind):
    code, output = ask([manifest(*kind.split())])

    assert code == UNKNOWN
    assert "check its apiVersion and kind" in output


def test_a_runtime_without_a_train_job_says_what_is_missing(ask):
    code, output = ask([manifest("trainer.kubeflow.org/v1alpha1", "ClusterTrainingRuntime")])

    assert code == UNKNOWN
    assert "pass a TrainJob too" in output


def test_subfolders_are_read_only_on_request(ask, tmp_path):
    (tmp_path / "more").mkdir()
    (tmp_path / "more/job.json").write_text(json.dumps(job(name="large", gpu=9)))

    assert (ask([job()])[0], ask([job()], "-R")[0]) == (STARTS, NEVER)


def test_the_kustomize_option_is_refused_with_the_remedy(ask):
    code, output = ask([job()], "-k", "overlay")

    assert code == REFUSED
    assert "kubectl kustomize overlay | mcs ask -f -" in output


def test_an_oversized_gang_and_an_unknown_kind_are_explained(ask):
    _, output = ask([job(8, "train", annotations=gang(8), gpu=8), WIDGET])

    example = """
        Job/train  8 pods of 8 nvidia.com/gpu
          8 could never start: the group of 8 pods does not fit even into empty clusters
          CLUSTER   VERDICT
          c1        too small for the group of 8 pods: even when empty, it fits 2 such pods
          c2        too small for the group of 8 pods: even when empty, it fits 2 such pods
          all would start now with 2 nvidia.com/gpu
        Widget/x
          cannot tell: mcs does not know whether the kind Widget of example.com/v1 creates pods.
          If it creates none, use `mcs ask --assume-no-pods Widget`
    """
    assert output.split() == example.split()


async def test_the_python_api_gives_the_same_answer(log):
    async with open_history(log) as history:
        result = await history.ask([job(5, gpu=8), WIDGET])

    assert (result.answer, result.answers[0].answer) == ("unknown", "waits")
    assert [each.name for each in result.skipped] == ["Widget/x"]
