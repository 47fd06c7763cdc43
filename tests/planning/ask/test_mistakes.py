"""The advice for common mistakes has the real names and values."""

import pytest

from mcs.events.constraints import Dependency, Taint
from mcs.events.observations import ObjectObserved
from tests.planning.ask.manifests import ELECT, KEYS, federation, job, node, submit_one
from tests.query.why.worlds import GpuWorld

MODEL = "nvidia.com/gpu.product"
CLAIM = {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}


def select(labels, gpu=1):
    return job(spec={"nodeSelector": labels}, gpu=gpu)


def require(*values):
    term = {"matchExpressions": [{"key": MODEL, "operator": "In", "values": [*values]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    return job(spec={"affinity": {"nodeAffinity": required}}, gpu=1)


@pytest.mark.parametrize(
    ("manifest", "words"),
    [
        (select({MODEL: "t4"}), f"values of {MODEL}: Tesla-T4, A100, H100."),
        (select({"nvidia.com/gpu-product": "A100"}), f"Similar labels: {MODEL}=A100,"),
        (select({"accelerator": "a100"}), f"Similar labels: {MODEL}=A100,"),
        (select({MODEL: "A100", "zone": "x"}), "no node meets them all"),
        (select({MODEL: "Tesla-T4"}, gpu=8), "the largest node that it selects has 4"),
        (select({MODEL: "H100"}), '[{key: team, value: "ml", effect: NoSchedule}]'),
        (require("V100", "K80"), f"node affinity ({MODEL} In [K80, V100])"),
        (job(gpu=16), "Request at most 8 nvidia.com/gpu"),
        (job(**{"nvidia.com/gpus": 1}), "These nodes offer nvidia.com/gpu."),
        (
            job(ports=[{"containerPort": 1, "hostPort": 1}], pods=2, **{"x.io/y": 1}),
            "offer nvidia.com/gpu.",
        ),
        (job(annotations={**ELECT, KEYS.clustername_annotation: "gpu"}), "one of: gpus, a."),
        (job(spec={"priorityClassName": "hihg"}), "hihg in a, or correct the name to high."),
        (job(spec={"priorityClassName": "high"}, gpu=1), "Create the PriorityClass high in gpus."),
        (job(spec={"runtimeClassName": "kata"}), "cluster a has no RuntimeClass kata."),
        (job(spec={"serviceAccountName": "ml"}, gpu=1), "ml from.multicluster-scheduler/a=enabled"),
        (job(spec={"serviceAccountName": "ml"}, gpu=1), "to.multicluster-scheduler/gpus=enabled"),
        (job(spec={"volumes": [CLAIM]}, gpu=1), "data keeps it in a, which cannot run it: no node"),
    ],
)
def test_ask_names_the_mistake_and_the_remedy(manifest, words):
    taints = (Taint(key="team", value="ml", effect="NoSchedule"),)
    state = federation(
        a=[
            node("n", cpu=4),
            ObjectObserved(kind="PriorityClass", name="high", value="10"),
            ObjectObserved(kind="ServiceAccount", name="ml", namespace="default"),
        ],
        gpus=[
            node("n1", {"labels": {MODEL: "H100"}, "taints": taints}, gpu=8),
            node("n2", {"labels": {MODEL: "A100"}}, gpu=8),
            node("n3", {"labels": {MODEL: "Tesla-T4", "zone": "x"}}, gpu=4),
        ],
    )

    assert words in " ".join(submit_one(state, manifest).advice)


def test_why_names_all_missing_objects_and_only_the_source():
    world = GpuWorld(c1=[8])
    needs = (Dependency(kind="ConfigMap", name="a"), Dependency(kind="Secret", name="b"))
    world.create("p", gpus=1, dependencies=needs, missing=needs)

    answer = world.answer("p").pod

    assert answer.summary == "Its source cluster c0 has no ConfigMap a and no Secret b."
    assert answer.advice[1].startswith("Create the Secret b in namespace default of c0")


def test_a_namespace_in_a_target_needs_both_labels():
    manifest = {**job(gpu=1), "metadata": {"name": "x", "namespace": "ml"}}

    advice = submit_one(GpuWorld(c1=[8]).state, manifest, cluster="c0").advice

    assert "ml multicluster-scheduler=enabled from.multicluster-scheduler/c0=enabled" in advice[1]
