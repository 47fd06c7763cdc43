"""`mcs ask` checks the access modes and the node affinity of the volumes in its input."""

import pytest

from tests.planning.ask.manifests import ELECT, deployment, federation, manifest, nodes, submit

USES_CLAIM = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "x"}}]}


def on_node(name):
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [name]}]}
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}


def claim(mode, **spec):
    return manifest("v1", "PersistentVolumeClaim", spec={"accessModes": [mode], **spec})


@pytest.mark.parametrize(
    ("mode", "node_count", "replicas", "answer"),
    [
        ("ReadWriteOnce", 2, [2], "unknown"),
        ("ReadWriteOnce", 2, [1, 1], "unknown"),
        ("ReadWriteOnce", 1, [2], "starts"),
        ("ReadWriteOncePod", 1, [2], "unknown"),
        ("ReadWriteOncePod", 2, [1], "starts"),
        ("ReadWriteMany", 2, [2], "starts"),
    ],
)
def test_the_access_mode_limits_the_pods_that_share_a_claim(mode, node_count, replicas, answer):
    state = federation(a=nodes(node_count, cpu=2 // node_count))
    users = [deployment(count, f"d{n}", spec=USES_CLAIM, cpu=1) for n, count in enumerate(replicas)]
    assert submit(state, claim(mode), *users).answer == answer


@pytest.mark.parametrize(
    ("spec", "answer"), [(on_node("gone"), "never"), (on_node("n0"), "starts"), ({}, "starts")]
)
@pytest.mark.parametrize("annotations", [ELECT, {}])
def test_a_volume_may_be_tied_to_some_nodes(spec, answer, annotations):
    volume = manifest("v1", "PersistentVolume", "disk", spec=spec)
    documents = (
        volume,
        claim("ReadWriteOnce", volumeName="disk"),
        deployment(spec=USES_CLAIM, annotations=annotations),
    )
    assert submit(federation(a=nodes(1, cpu=1)), *documents).answer == answer


def test_tekton_keeps_the_tasks_of_a_workspace_on_one_node():
    task = {"workspaces": [{"name": "w"}], "taskSpec": {"steps": [{"image": "a"}]}}
    spec = {
        "pipelineSpec": {"tasks": [{"name": name, **task} for name in "ab"]},
        "workspaces": [{"name": "w", "persistentVolumeClaim": {"claimName": "x"}}],
    }
    run = manifest("tekton.dev/v1", "PipelineRun", spec=spec)
    assert submit(federation(a=nodes(3, cpu=1)), claim("ReadWriteOnce"), run).answer == "starts"
