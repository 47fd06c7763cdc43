"""The manifests in `examples` and on the workload pages run where those pages say.

Each cluster has one node with 4 CPU. KWOK simulates the containers and the GPUs.
"""

import asyncio
from collections import Counter

import pytest
import yaml

from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pods import path, pod
from tests.control_planes.replayed_log import nodes, replayed_log
from tests.docs.federation_shell import FederationShell
from tests.docs.pages import ROOT, blocks, read_page
from tests.docs.walkthrough import follow
from tests.support.manifests import made
from tools.federation import Federation
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

SOURCE, TARGET = "kind-c1", "kind-c2"
LOCAL_NODE, VIRTUAL_NODE = "node-0", "mcs-kind-c2"
GPU_MODEL = "nvidia.com/gpu.product"
GPU_NODE = {
    "extended": {"nvidia.com/gpu": "1"},
    "taints": [{"key": "nvidia.com/gpu", "value": "present", "effect": "NoSchedule"}],
}
JOBS_PAGE, GANG_PAGE = "workloads/jobs-and-deployments.md", "workloads/gang-scheduling.md"
DEVICE_API = "resource.k8s.io/v1"
DEVICE_HEADING = "\n## Use dynamic resource allocation (DRA)\n"


@pytest.fixture(scope="module")
def federation():
    federation = Federation(SOURCE, TARGET)

    async def start():
        await federation.start()
        for plane in federation.planes.values():
            await plane.add_nodes(1)

    asyncio.run(start())
    yield federation
    federation.close()


@pytest.fixture
def shell(federation, tmp_path):
    """A shell for clusters without pods. The test's workloads are deleted afterwards."""
    source = federation.planes[SOURCE]

    async def wait_until_empty():
        async with replayed_log(federation) as log:
            await log.read_to(
                "one node in each cluster, and no pods",
                lambda state: (
                    all(len(nodes(state, name)) == 1 for name in federation.planes)
                    and not state.backlog.proxies
                ),
            )

    asyncio.run(wait_until_empty())
    yield FederationShell(federation, tmp_path)
    asyncio.run(
        source.kubectl("delete", "cronjobs,hpa,jobs,deployments,pods", "--all", "--timeout=2m")
    )


async def wait_for_running_pods(plane, prefix, count):
    """Wait until `count` pods whose name has this prefix run, and count them by node."""

    async def count_by_node():
        return Counter(
            pod["spec"]["nodeName"]
            for pod in await plane.api.items("/api/v1/namespaces/default/pods")
            if pod["metadata"]["name"].startswith(prefix) and pod["status"]["phase"] == "Running"
        )

    return await eventually(
        count_by_node, accept=lambda found: found.total() == count, what=f"{count} pods {prefix}*"
    )


async def test_the_example_job_and_deployment_run_in_both_clusters(federation, shell):
    source = federation.planes[SOURCE]
    deployment, _, changes = read_page(f"{JOBS_PAGE}#run-a-deployment").partition("\n### ")

    await follow(shell, read_page(f"{JOBS_PAGE}#run-a-job"))
    assert await wait_for_running_pods(source, "sample-job", 4) == {LOCAL_NODE: 2, VIRTUAL_NODE: 2}

    await follow(shell, deployment)
    assert await wait_for_running_pods(source, "worker", 2) == {LOCAL_NODE: 1, VIRTUAL_NODE: 1}

    await follow(shell, changes)
    await source.kubectl("rollout", "status", "deployment/worker")
    await source.kubectl("create", "namespace", "snakemake")
    await follow(shell, read_page(f"{JOBS_PAGE}#elect-all-pods-of-a-namespace"))


async def test_the_documented_cron_job_runs_remotely_if_its_source_is_full(federation, shell):
    source = federation.planes[SOURCE]
    await source.apply(pod("filler", namespace="default", cluster=SOURCE, cpu="4"))
    await wait_for_running_pods(source, "filler", 1)

    await follow(shell, read_page(f"{JOBS_PAGE}#run-a-cronjob"))

    assert await wait_for_running_pods(source, "nightly-test", 1) == {VIRTUAL_NODE: 1}


@pytest.mark.usefixtures("shell")
async def test_the_example_gang_runs_in_one_cluster(federation):
    await federation.planes[SOURCE].apply((ROOT / "examples/gang.yaml").read_text())

    assert len(await wait_for_running_pods(federation.planes[SOURCE], "training", 4)) == 1


async def delete_training_job(source):
    """Delete the Job, so that it does not replace its pods while the test removes their nodes."""
    await source.kubectl("delete", "job/training", "--cascade=foreground", "--timeout=2m")


async def test_the_documented_training_job_runs_beside_a_copy_of_its_service(federation, shell):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]

    async with extra_nodes(target, "gpu", 4, **GPU_NODE):
        await follow(shell, read_page(GANG_PAGE))

        assert await wait_for_running_pods(source, "training", 4) == {VIRTUAL_NODE: 4}
        await target.api.wait("/api/v1/namespaces/default/services/training", bool)
        await delete_training_job(source)


@pytest.mark.soak
@pytest.mark.usefixtures("shell")
async def test_the_documented_training_job_changes_clusters_after_a_spot_reclaim(federation):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    manifest, retries, _ = blocks(GANG_PAGE, "yaml")
    service, job = yaml.safe_load_all(manifest)
    job["spec"] |= yaml.safe_load(retries)

    async with extra_nodes(target, "gpu", 3, **GPU_NODE):
        await target.add_nodes(1, prefix="spot", **GPU_NODE)
        await source.apply([service, job])
        await wait_for_running_pods(source, "training", 4)
        async with extra_nodes(source, "spare", 4, **GPU_NODE):
            await target.kubectl("delete", "node", "spot-0")

            await eventually(
                lambda: source.kubectl("get", "pods", "-o=jsonpath={.items[*].spec.nodeName}"),
                accept=lambda names: names.count("spare-") == 4,
                timeout_s=400,
                interval_s=2,
            )
            status = (await source.api.get(path("default", "training", "jobs")))["status"]
            assert "failed" not in status
            await delete_training_job(source)


async def test_the_example_gpu_job_runs_on_any_gpu_unless_it_requires_a_model(federation, shell):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    page, _ = read_page("workloads/gpus.md").split(DEVICE_HEADING)
    with_model = (
        (ROOT / "examples/gpu-job.yaml")
        .read_text()
        .replace("name: gpu-job", "name: with-model")
        .replace("# nodeSelector:", "nodeSelector:")
        .replace(f"#   {GPU_MODEL}", f"  {GPU_MODEL}")
    )
    t4 = {**GPU_NODE, "labels": {GPU_MODEL: "Tesla-T4"}}
    a100 = {**GPU_NODE, "labels": {GPU_MODEL: "NVIDIA-A100-SXM4-80GB"}}

    async with extra_nodes(target, "t4", **t4):
        # This Job is older, so it would take the only GPU if it accepted any model.
        await source.apply(with_model)
        await follow(shell, page)
        assert await wait_for_running_pods(source, "gpu-job", 1) == {VIRTUAL_NODE: 1}

        async with extra_nodes(target, "a100", **a100):
            delegates = await wait_for_running_pods(target, "kind-c1-default-with-model", 1)
            assert delegates == {"a100-0": 1}


async def test_the_documented_pod_with_a_device_claim_runs_where_the_device_is(federation, shell):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    if DEVICE_API not in await target.kubectl("api-versions"):
        pytest.skip("resource claims need Kubernetes 1.34")
    driver = "gpu.nvidia.com"
    selector = {"cel": {"expression": f'device.driver == "{driver}"'}}
    devices = {
        "driver": driver,
        "nodeName": "node-0",
        "pool": {"name": "node-0", "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": "gpu-0"}],
    }
    await target.apply(
        [
            made("DeviceClass", driver, api=DEVICE_API, spec={"selectors": [selector]}),
            made("ResourceSlice", driver, api=DEVICE_API, spec=devices),
        ]
    )
    _, section = read_page("workloads/gpus.md").split(DEVICE_HEADING)

    await follow(shell, section)

    assert await wait_for_running_pods(source, "dra-pod", 1) == {VIRTUAL_NODE: 1}


async def test_the_documented_pinned_pod_runs_in_the_named_cluster(federation, shell):
    section, _ = read_page("workloads/choose-clusters.md").split("## Select clusters by label")

    await follow(shell, section)

    assert await wait_for_running_pods(federation.planes[SOURCE], "pinned", 1) == {VIRTUAL_NODE: 1}


async def test_the_documented_high_priority_pod_preempts_a_pod_in_the_other_cluster(
    federation, shell
):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    page = "workloads/priority-and-preemption.md"
    await source.apply(blocks(page, "yaml")[0])
    await source.apply(
        [
            pod(
                "api",
                namespace="default",
                cluster=SOURCE,
                cpu="3",
                priorityClassName="high-priority",
            ),
            pod("batch", namespace="default", cluster=TARGET, cpu="3"),
        ]
    )
    await wait_for_running_pods(source, "", 2)

    await follow(shell, read_page(page))

    await source.api.wait_gone(path("default", "batch"))
    assert await wait_for_running_pods(source, "api", 1) == {LOCAL_NODE: 1}
    assert await wait_for_running_pods(source, "report", 1) == {VIRTUAL_NODE: 1}
    assert (await source.kubectl("get", "pods", "-o=name")).split() == ["pod/api", "pod/report"]
    assert (await target.kubectl("get", "pods", "-o=name")).split() == [
        "pod/kind-c1-default-report"
    ]

    await source.kubectl("delete", "pod", "api", "report")

    for plane in (source, target):
        assert not await plane.api.items("/api/v1/namespaces/default/pods")
