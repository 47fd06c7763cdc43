"""`mcs ask` predicts where new claims would be stored, and keeps pods with existing claims."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.ask.report import convert_dry_run_to_json
from mcs.query.ask import discover_pods, simulate_pods
from mcs.query.listings.claims import list_claims
from tests.log_builder import GIB, World, node
from tests.planning.ask.manifests import ELECT, GPU, deployment, gang, job, manifest, submit
from tests.support.volume_reports import consent, offer_storage, profile, store

SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}
TEMPLATES = {"volumeClaimTemplates": [{"metadata": {"name": "v"}, "spec": SPEC}]}
USES_CLAIM = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "x"}}]}


def create_world(*, allowed=True, offered=True, **rule):
    """Return a federation in which only c2 has many CPUs, and only c3 has a GPU."""
    world = World()
    world.join("c1", node(), profile(), profile("slow"))
    world.join("c2", node(cpu=16000))
    world.join("c3", node(more={GPU: 1}))
    if allowed:
        world.capacity("c1", consent("ALL"))
    for target in ("c2", "c3") if offered else ():
        offer_storage(world, target, **rule)
    world.cycle()
    return world


def pvc(**spec):
    return manifest("v1", "PersistentVolumeClaim", spec=SPEC | spec)


def ask(world, *documents):
    return convert_dry_run_to_json(submit(world.state, *documents, cluster="c1"))


def test_a_new_claim_follows_its_pod():
    (entry,) = ask(create_world(), pvc(volumeName=None), job(spec=USES_CLAIM, cpu=2))

    assert (entry["starts"], entry["claims"]) == ({"c2": 1}, {"x": "c2"})
    assert "claim x would be stored in c2" in entry["text"]


@pytest.mark.parametrize(
    ("settings", "spec", "reason"),
    [
        ({"allowed": False}, {}, "kubectl label namespace default volumes."),
        ({"offered": False}, {}, "no allowed target offers a StorageClass"),
        ({}, {"storageClassName": "slow"}, "offers StorageClass slow"),
        ({}, {"storageClassName": ""}, "it selects an existing volume"),
        ({}, {"dataSource": {"name": "old"}}, "it has a data source"),
        ({}, {"volumeName": "disk"}, "is stored in c1"),
    ],
)
def test_the_answer_says_why_a_claim_stays_in_its_source(settings, spec, reason):
    (entry,) = ask(create_world(**settings), pvc(**spec), job(spec=USES_CLAIM, cpu=2))

    assert (entry["answer"], entry["claims"]) == ("never", {"x": "c1"})
    assert reason in entry["text"]


def test_an_immediate_default_class_keeps_a_claim_in_its_source():
    world = create_world()
    world.capacity("c1", profile(is_immediate=True))

    assert "Immediate" in ask(world, pvc(), job(spec=USES_CLAIM))[0]["text"]


def test_a_namespace_in_the_input_gives_consent():
    namespace = manifest("v1", "Namespace", "default")
    namespace["metadata"]["labels"] = {"volumes.multicluster-scheduler/c2": "enabled"}

    (entry,) = ask(create_world(allowed=False), namespace, pvc(), job(spec=USES_CLAIM, cpu=2))
    assert entry["starts"] == {"c2": 1}


@pytest.mark.parametrize("annotations", [ELECT, {}])
@pytest.mark.parametrize("claims", [[], [pvc()]])
def test_a_pod_runs_where_its_existing_claim_is(annotations, claims):
    world = create_world()
    store(world, "x", "c3")

    (entry,) = ask(world, *claims, job(spec=USES_CLAIM, annotations=annotations, cpu=1))

    assert entry["starts"] == {"c3": 1}
    assert entry["notes"] == [
        "the data of claim x is stored in c3, so pods can mount it only there"
    ]


def test_the_claims_of_a_stateful_set_count_against_the_storage_limit():
    replicas = deployment(3, kind="StatefulSet", more=TEMPLATES, cpu=2)

    (entry,) = ask(create_world(storage_limit=5 * GIB), replicas)

    assert entry["claims"] == {"v-x-0": "c2", "v-x-1": "c2", "v-x-2": ""}
    assert "storage.limit" in str(entry["verdicts"])


def test_a_gang_whose_claims_exceed_the_storage_limit_together_names_that_limit():
    spec = TEMPLATES | {"podManagementPolicy": "Parallel"}
    replicas = deployment(3, kind="StatefulSet", more=spec, annotations=gang(3), cpu=2)

    (entry,) = ask(create_world(storage_limit=5 * GIB), replicas)

    assert "storage.limit" in str(entry["verdicts"])
    assert "too small for the group" not in entry["text"]


def test_no_smaller_request_is_suggested_that_the_storage_limit_would_defeat():
    replicas = deployment(8, kind="StatefulSet", more=TEMPLATES, cpu=16)

    assert ask(create_world(storage_limit=5 * GIB), replicas)[0]["smaller"] is None


@pytest.mark.parametrize(
    ("size", "answer"), [("1Gi", "starts"), ("9Gi", "never"), (None, "unknown")]
)
def test_a_parameter_sets_the_size_of_the_claim_of_a_workflow(size, answer):
    claim = {"resources": {"requests": {"storage": "{{workflow.parameters.size}}"}}}
    container = {
        "image": "a",
        "resources": {"limits": {"cpu": "2"}},
        "volumeMounts": [{"name": "v", "mountPath": "/v"}],
    }
    spec = {
        "entrypoint": "main",
        "arguments": {"parameters": [{"name": "size", "value": size}]},
        "podMetadata": {"annotations": ELECT},
        "volumeClaimTemplates": [{"metadata": {"name": "v"}, "spec": claim}],
        "templates": [{"name": "main", "container": container}],
    }
    workflow = manifest("argoproj.io/v1alpha1", "Workflow", spec=spec)

    assert ask(create_world(storage_limit=5 * GIB), workflow)[0]["answer"] == answer


def test_the_later_steps_of_a_workflow_stay_with_its_claim():
    limits = {"train": {GPU: "1"}, "small": {"cpu": "1"}, "large": {"cpu": "2"}}
    container = {"image": "a", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    templates = [
        {"name": "main", "steps": [[{"name": name, "template": name}] for name in limits]},
        *(
            {"name": n, "container": {**container, "resources": {"limits": limits[n]}}}
            for n in limits
        ),
    ]
    spec = {"entrypoint": "main", "templates": templates, "podMetadata": {"annotations": ELECT}}

    entries = ask(
        create_world(), manifest("argoproj.io/v1alpha1", "Workflow", spec=spec | TEMPLATES)
    )

    assert [entry["starts"] for entry in entries] == [{"c3": 1}, {"c3": 1}, {}]
    assert (entries[2]["answer"], entries[2]["claims"]) == ("never", {"x-v": "c3"})


@pytest.mark.parametrize(("kind", "cluster"), [("TaskRun", "c2"), ("PipelineRun", "c1")])
def test_a_tekton_workspace_follows_unless_an_ordinary_assistant_mounts_it_first(kind, cluster):
    step = {"image": "a", "computeResources": {"requests": {"cpu": "2"}}}
    spec = {"taskSpec": {"steps": [step], "workspaces": [{"name": "w"}]}}
    if kind == "PipelineRun":
        spec = {"pipelineSpec": {"tasks": [{"name": "a", "workspaces": [{"name": "w"}], **spec}]}}
    spec["workspaces"] = [{"name": "w", "volumeClaimTemplate": {"spec": SPEC}}]
    run = manifest("tekton.dev/v1", kind, spec=spec)
    run["metadata"]["annotations"] = ELECT

    assert {entry["claims"]["x-w"] for entry in ask(create_world(), run)} == {cluster}


@pytest.mark.parametrize(
    "spec", [{"resources": []}, {"resources": {"requests": {"storage": "1GB"}}}]
)
def test_an_invalid_claim_is_refused(spec):
    with pytest.raises(BadManifest, match="PersistentVolumeClaim/x"):
        ask(create_world(), pvc(**spec), job(spec=USES_CLAIM))


def test_a_scoped_dry_run_adds_no_claim_to_another_namespace():
    state, foreign = create_world().state, pvc() | {"metadata": {"name": "y", "namespace": "other"}}
    contents = discover_pods([pvc(), foreign, job()], "default", (), lambda _: None)

    simulate_pods(state, contents, cluster="c1", assume_elected=False, own_namespace_only=True)

    assert [row.name for row in list_claims(state)] == ["x"]
