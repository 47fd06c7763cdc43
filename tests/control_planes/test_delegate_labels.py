"""Delegates that keep their labels, beside the target's own workloads with the same ones."""

import pytest

from tests.control_planes.pods import DOMAIN, path, pods_of, template

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

LABELS = {"app": "test"}
APART = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": LABELS}}
        ]
    }
}


def workload(kind, namespace, made, **spec):
    group = "batch/v1" if kind == "Job" else "apps/v1"
    return {
        "apiVersion": group,
        "kind": kind,
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {"template": made, **spec},
    }


def of_others(made):
    """Return the same pod template without the election annotation."""
    annotations = made["metadata"]["annotations"]
    kept = {key: value for key, value in annotations.items() if not key.startswith(DOMAIN)}
    return {**made, "metadata": {**made["metadata"], "annotations": kept}}


def delegates(found):
    return [item for item in found if f"{DOMAIN}/proxy-uid" in item["metadata"]["labels"]]


async def running(federation, plane, namespace, count, *, of=delegates):
    """Wait until the given number of pods are running."""

    async def found():
        items = [
            item
            for item in of(await pods_of(plane, namespace))
            if item["status"].get("phase") == "Running"
        ]
        return items if len(items) == count else None

    return await federation.wait(f"{count} pods run in {plane.name}", found)


async def test_a_controller_in_the_target_does_not_adopt_delegates_with_matching_labels(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    made = template(cluster="c2")
    selector = {"selector": {"matchLabels": LABELS}}
    await source.apply([workload("ReplicaSet", namespace, made, replicas=2, **selector)])
    before = await running(federation, target, namespace, 2)

    plain = of_others(made)
    job = {**plain, "spec": {**plain["spec"], "restartPolicy": "Never"}}
    manual = {"manualSelector": True, "completions": 1}
    others = [
        workload("ReplicaSet", namespace, plain, replicas=1, **selector),
        workload("StatefulSet", namespace, plain, replicas=1, serviceName="x", **selector),
        workload("Job", namespace, job, **manual, **selector),
    ]
    await target.apply(others)
    own = lambda found: [item for item in found if item not in delegates(found)]  # noqa: E731 # a filter
    await running(federation, target, namespace, 3, of=own)

    after = await running(federation, target, namespace, 2)
    assert {item["metadata"]["uid"] for item in after} == {
        item["metadata"]["uid"] for item in before
    }
    for item in after:
        owners = item["metadata"]["ownerReferences"]
        assert [(owner["kind"], owner["name"], owner["controller"]) for owner in owners] == [
            ("DelegateSet", "c1.replicaset.web", True),
            ("Namespace", namespace, False),
        ]


async def test_kubectl_drain_can_evict_a_delegate_without_the_force_option(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply(
        [
            workload(
                "ReplicaSet",
                namespace,
                template(cluster="c2"),
                replicas=1,
                selector={"matchLabels": LABELS},
            )
        ]
    )
    [delegate] = await running(federation, target, namespace, 1)
    node = delegate["spec"]["nodeName"]
    uid = delegate["metadata"]["labels"][f"{DOMAIN}/proxy-uid"]
    # Drain only this pod, because pods of other tests may still exist.
    only = f"--pod-selector={DOMAIN}/proxy-uid={uid}"

    try:
        output = await target.kubectl("drain", node, only, "--dry-run=server")
    finally:
        await target.kubectl("uncordon", node)
    assert delegate["metadata"]["name"] in output


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_pod_anti_affinity_keeps_replicas_apart(federation, namespace, cluster):
    """This holds for local and remote replicas, and with the target's own pods."""
    source, plane = federation.planes["c1"], federation.planes[cluster]
    elected = template(cluster=cluster, cpu="10m", affinity=APART)
    # The extra label makes the ReplicaSet adopt only the elected pods.
    elected["metadata"]["labels"] = {**LABELS, "tier": "front"}
    selector = {"selector": {"matchLabels": {"tier": "front"}}}
    other = of_others(template(cpu="10m"))
    labels = {"app": "test"}
    await plane.apply(
        [
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": "own", "namespace": namespace, "labels": labels},
                "spec": other["spec"],
            }
        ]
    )
    await running(federation, plane, namespace, 1, of=lambda found: [
        item for item in found if item["metadata"]["name"] == "own"
    ])  # fmt: skip

    await source.apply([workload("ReplicaSet", namespace, elected, replicas=2, **selector)])

    async def nodes():
        everything = await plane.api.items(path(namespace))
        found = [
            item["spec"]["nodeName"]
            for item in everything
            if item["status"].get("phase") == "Running" and item["spec"]["schedulerName"] != "mcs"
        ]
        return found if len(found) == 3 else None

    assert len(set(await federation.wait("three pods run", nodes))) == 3


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_each_pod_of_an_indexed_job_gets_its_own_completion_index(
    federation, namespace, cluster
):
    source, target = federation.planes["c1"], federation.planes[cluster]
    made = template(cluster=cluster, restartPolicy="Never")
    await source.apply(
        [workload("Job", namespace, made, completionMode="Indexed", completions=2, parallelism=2)]
    )

    async def indexes():
        found = await target.api.items(path(namespace))
        return [index_of(item) for item in found] if len(found) == 2 else None

    assert sorted(await federation.wait("two pods", indexes)) == ["0", "1"]


def index_of(ran):
    """Return the value that a kubelet would give the container as `JOB_COMPLETION_INDEX`."""
    [variable] = ran["spec"]["containers"][0]["env"]
    place, key = variable["valueFrom"]["fieldRef"]["fieldPath"].removesuffix("']").split("['")
    return ran["metadata"][place.removeprefix("metadata.")][key]
