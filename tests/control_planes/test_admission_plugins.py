"""Pods whose tolerations or node selector come from admission plugins, as on GKE, EKS and AKS.

The clusters `c1` and `c3` run the plugins. The cluster `c2` does not.
"""

import asyncio
import json

import pytest

from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.names import SCHEDULER_NAME
from tests.control_planes.placement_waits import wait_for_real_node
from tests.control_planes.pods import path, plain, pod
from tools.cluster.api import ApiError
from tools.cluster.commands import Options
from tools.federation import Federation
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

GPU = "nvidia.com/gpu"
LIMITS_ONLY = {"resources": {"limits": {GPU: "1"}}}
GPU_PODS = {
    "main": {"container": LIMITS_ONLY},
    "init": {"initContainers": [{"name": "init", "image": "busybox", **LIMITS_ONLY}]},
}
PLUGINS = "ExtendedResourceToleration,PodTolerationRestriction,PodNodeSelector"
RESERVED = {"key": "reserved", "operator": "Exists", "effect": "NoSchedule"}


@pytest.fixture(scope="module")
def federation():
    """Start three clusters in which every node has a taint."""
    options = Options(flags={"apiserver": {"enable-admission-plugins": PLUGINS}})
    federation = Federation("c1", "c2", "c3", options=options)
    federation.planes["c2"].options = Options()

    async def add_nodes(plane):
        gpu = {"key": GPU, "value": "present", "effect": "NoSchedule"}
        await plane.add_nodes(1, prefix="gpu", taints=[gpu], extended={GPU: "16"})
        reserved = {"key": "reserved", "effect": "NoSchedule"}
        await plane.add_nodes(1, prefix="reserved", taints=[reserved], labels={"pool": "reserved"})

    async def start():
        await federation.start()
        await asyncio.gather(*map(add_nodes, federation.planes.values()))

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


@pytest.mark.parametrize(
    ("source", "target"), [("c1", "c1"), ("c1", "c2"), ("c1", "c3"), ("c2", "c1"), ("c2", "c2")]
)
async def test_a_gpu_pod_without_tolerations_runs_on_a_tainted_gpu_node(
    federation, namespace, source, target
):
    for name, fields in GPU_PODS.items():
        manifest = pod(name, namespace=namespace, cluster=target, **fields)
        await federation.planes[source].apply([manifest])

    for name in GPU_PODS:
        assert await wait_for_real_node(federation, namespace, name, source, target) == "gpu-0"


async def test_a_gpu_pod_runs_remotely_even_if_admission_plugins_in_its_source_add_tolerations(
    federation, namespace
):
    await federation.planes["c1"].kubectl("cordon", "gpu-0")
    try:
        await federation.planes["c1"].apply([pod("p", namespace=namespace, container=LIMITS_ONLY)])
        proxy = await federation.planes["c1"].api.wait_pod("p", "Running", namespace=namespace)
    finally:
        await federation.planes["c1"].kubectl("uncordon", "gpu-0")

    assert proxy["spec"]["nodeName"] in {"mcs-c2", "mcs-c3"}


async def test_mcs_ask_predicts_that_a_gpu_pod_without_tolerations_would_start(
    federation, tmp_path
):
    file = tmp_path / "pod.json"
    file.write_text(json.dumps(pod("p", namespace="default", container=LIMITS_ONLY)))

    answer = await federation.mcs("ask", "-f", str(file), "--cluster", "c1")

    assert "would start now" in answer


async def wait_until_admission_adds_tolerations(plane, namespace, **spec):
    """Wait until the admission plugins have seen the new configuration in their caches."""

    async def is_added():
        manifest = plain("dry", namespace, **spec)
        admitted = await plane.api.create(f"{path(namespace)}?dryRun=All", manifest)
        return RESERVED in admitted["spec"]["tolerations"]

    await eventually(is_added, ignoring=(ApiError,))


@pytest.mark.parametrize("target", ["c1", "c3"])
async def test_a_pod_runs_on_the_tainted_nodes_of_its_runtime_class(federation, namespace, target):
    runtime_class = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "sandbox"},
        "handler": "runsc",
        "scheduling": {"nodeSelector": {"pool": "reserved"}, "tolerations": [RESERVED]},
    }
    for plane in (federation.planes["c1"], federation.planes[target]):
        await plane.apply([runtime_class])
        await wait_until_admission_adds_tolerations(plane, namespace, runtimeClassName="sandbox")

    manifest = pod("p", namespace=namespace, cluster=target, runtimeClassName="sandbox")
    await federation.planes["c1"].apply([manifest])

    assert await wait_for_real_node(federation, namespace, "p", "c1", target) == "reserved-0"


@pytest.mark.parametrize("target", ["c1", "c2"])
async def test_a_pod_runs_with_the_default_tolerations_of_its_namespace(
    federation, namespace, target
):
    source = federation.planes["c1"]
    annotations = {
        "scheduler.alpha.kubernetes.io/defaultTolerations": json.dumps([RESERVED]),
        "scheduler.alpha.kubernetes.io/node-selector": "pool=reserved",
    }
    patch = {"metadata": {"annotations": annotations}}
    await source.api.merge(f"/api/v1/namespaces/{namespace}", patch)
    await wait_until_admission_adds_tolerations(source, namespace)

    await source.apply([pod("p", namespace=namespace, cluster=target)])

    assert await wait_for_real_node(federation, namespace, "p", "c1", target) == "reserved-0"


ALL_TAINTS = {"operator": "Exists"}
BROAD_TOLERATIONS = {"all": ALL_TAINTS, "no-schedule": {**ALL_TAINTS, "effect": "NoSchedule"}}


async def assert_works_as_proxy(federation, manifest):
    """Check that a pod of c1 runs in c2, follows changes, is guarded, and can be deleted."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    name, namespace = manifest["metadata"]["name"], manifest["metadata"]["namespace"]
    delegate_path = path(namespace, f"c1-{namespace}-{name}")
    proxy = await source.api.wait_pod(name, "Running", namespace=namespace)
    assert proxy["spec"]["nodeName"] == "mcs-c2"
    assert PROXY_TOLERATIONS[0] not in proxy["spec"]["tolerations"]

    await source.apply([manifest | {"metadata": manifest["metadata"] | {"labels": {"a": "b"}}}])
    delegate = await target.api.wait(delegate_path, lambda pod: "a" in pod["metadata"]["labels"])
    assert delegate["spec"]["schedulerName"] == "default-scheduler"
    assert PROXY_TOLERATIONS[1] not in delegate["spec"]["tolerations"]

    debug = {"spec": {"ephemeralContainers": [{"name": "debug", "image": "busybox"}]}}
    await source.api.merge(f"{path(namespace, name)}/ephemeralcontainers", debug)
    await source.api.wait(
        path(namespace, name), lambda pod: "ephemeralContainerStatuses" in pod["status"]
    )

    await source.api.delete(path(namespace, name))
    await source.api.wait_gone(path(namespace, name))
    await target.api.wait_gone(delegate_path)


@pytest.mark.parametrize(
    "route", ["pinned", "gated", pytest.param("waited locally", marks=pytest.mark.soak)]
)
async def test_a_pod_with_a_broad_toleration_stays_a_proxy_when_its_tolerations_are_merged(
    federation, namespace, route
):
    source, selector = federation.planes["c1"], {"rack": namespace}
    manifests = [
        pod(
            name,
            namespace=namespace,
            cluster="c2" if route == "pinned" else "",
            nodeSelector=selector,
            tolerations=[toleration],
        )
        for name, toleration in BROAD_TOLERATIONS.items()
    ]
    if route == "waited locally":
        await source.apply(manifests)
        for name in BROAD_TOLERATIONS:
            await source.api.wait(
                path(namespace, name), lambda pod: "schedulingGates" not in pod["spec"]
            )
    await federation.planes["c2"].add_nodes(1, prefix=namespace, labels=selector)
    if route != "waited locally":
        await source.apply(manifests)

    for manifest in manifests:
        await assert_works_as_proxy(federation, manifest)


async def test_a_broad_toleration_does_not_turn_other_pods_into_proxies(federation, namespace):
    source = federation.planes["c1"]
    by_hand = plain("by-hand", namespace, nodeName="mcs-c2", tolerations=[ALL_TAINTS])
    # The plugin does not merge the tolerations of a pod without requests, so more can be added.
    best_effort = plain("named", namespace, cpu="0", schedulerName=SCHEDULER_NAME)
    _, named = await source.apply([by_hand, best_effort])
    added = {"spec": {"tolerations": [*named["spec"]["tolerations"], ALL_TAINTS]}}

    failed = await source.api.wait_pod("by-hand", "Failed", namespace=namespace)
    assert "finalizers" not in failed["metadata"]
    with pytest.raises(ApiError, match="an existing pod cannot become a proxy"):
        await source.api.merge(path(namespace, "named"), added)
    outside = plain("p", "kube-public", schedulerName=SCHEDULER_NAME, tolerations=[ALL_TAINTS])
    with pytest.raises(ApiError, match="this pod looks like a proxy"):
        await source.apply([outside])
