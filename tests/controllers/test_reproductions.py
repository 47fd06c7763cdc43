"""The workloads of reproductions.py on real kubelets, with no route between the clusters.

The target has only a TenancyPolicy. All other objects are created in the source.
"""

import asyncio
import base64
import json
from pathlib import Path

import pytest

from mcs.names import Keys, format_virtual_node_name
from tests.control_planes.pods import find_outcome
from tests.controllers.reproductions import AZURE_AUDIENCE, IMAGE, TARGET, WORKLOADS, build_object
from tools.cluster.controlplane import KubectlFailed
from tools.cluster.kubelet import NodeOptions
from tools.cluster.registry import build_entry, build_layer, list_host_program_entries
from tools.federation import Federation

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "curl", "local-path-provisioner"),
]

LIMIT_S = 150
ELECT = Keys().elect_annotation


def list_namespaces(objects):
    return [each["metadata"]["name"] for each in objects if each["kind"] == "Namespace"]


@pytest.fixture(scope="module")
def federation(tmp_path_factory):
    layer = tmp_path_factory.mktemp("image") / "tool.tar"
    tool = build_entry("bin/tool", Path(__file__).with_name("reproduction_tool.sh").read_bytes())
    layer.write_bytes(build_layer([tool, *list_host_program_entries(["curl"], "usr/bin")]))
    node = NodeOptions(programs={IMAGE: layer})
    made = Federation(
        "source", TARGET, roles={"source": "--source"}, node=node, relays=True, volumes=True
    )
    names = [name for build in WORKLOADS.values() for name in list_namespaces(build())]
    patterns = {"flytesnacks-*" if "flytesnacks" in name else name for name in names} - {"default"}

    rules = {
        "source": {"namespaces": {"patterns": sorted(patterns)}, "storage": {"classes": ["*"]}}
    }
    policy = build_object(
        "TenancyPolicy", "default", f"{Keys().domain}/v1", spec={"sources": rules}
    )

    async def start():
        await made.start()
        await made.planes[TARGET].apply(policy)

    try:
        asyncio.run(start())
        yield made
    finally:
        made.close()


@pytest.fixture(scope="module")
def failures(federation):
    """Run all workloads at the same time, and return the report of each workload that failed."""
    reports = {}

    async def run(name, objects):
        try:
            await run_workload(federation.planes["source"], objects)
        except (AssertionError, TimeoutError) as error:
            described = [await describe(federation, each) for each in list_namespaces(objects)]
            reports[name] = "\n".join([str(error)[:300], *described])

    async def run_all():
        await asyncio.gather(*(run(name, build()) for name, build in WORKLOADS.items()))

    asyncio.run(run_all())
    return reports


async def run_workload(source, objects):
    """Create the objects in order. A Job starts once the Deployments before it are available."""
    deployments = []
    for each in objects:
        name, namespace = each["metadata"]["name"], each["metadata"].get("namespace")
        if each["kind"] == "Job":
            await wait_for_deployments(source, deployments)
        await source.apply(each)
        if each["kind"] == "Namespace":
            await source.api.wait(f"/api/v1/namespaces/{name}/serviceaccounts/default", bool)
        elif each["kind"] == "Deployment":
            deployments.append(f"/apis/apps/v1/namespaces/{namespace}/deployments/{name}")
        elif each["kind"] == "Job":
            path = f"/apis/batch/v1/namespaces/{namespace}/jobs/{name}"
            job = await source.api.wait(path, find_outcome, LIMIT_S)
            assert not job["status"].get("failed"), f"the Job {name} failed"
    await wait_for_deployments(source, deployments)


async def wait_for_deployments(source, deployments):
    def is_available(deployment):
        return deployment["status"].get("availableReplicas", 0) == deployment["spec"]["replicas"]

    for path in deployments:
        await source.api.wait(path, is_available, LIMIT_S)


async def describe(federation, namespace):
    """Return the pods, the warnings and the container logs of a namespace."""
    source, lines = federation.planes["source"], []
    pods = await source.api.items(f"/api/v1/namespaces/{namespace}/pods")
    commands = [
        ("get", "pods", "--output=wide"),
        ("events", "--types=Warning"),
        *(("logs", pod["metadata"]["name"], "--all-containers", "--tail=12") for pod in pods),
    ]
    for command in commands:
        try:
            output = await source.kubectl(f"--namespace={namespace}", *command)
        except KubectlFailed as error:
            output = str(error)
        lines += [f"--- kubectl {' '.join(command)}", output]
    return "\n".join(lines)


@pytest.mark.parametrize("name", WORKLOADS)
async def test_a_reproduced_workload_works_with_remote_pods(federation, failures, name):
    if name in failures:
        pytest.fail(failures[name], pytrace=False)

    nodes = [
        pod["spec"]["nodeName"]
        for namespace in list_namespaces(WORKLOADS[name]())
        for pod in await federation.planes["source"].api.items(
            f"/api/v1/namespaces/{namespace}/pods"
        )
        if ELECT in pod["metadata"].get("annotations", {})
    ]
    assert set(nodes) == {format_virtual_node_name(TARGET)}


async def test_the_azure_token_of_a_remote_task_is_signed_by_the_source(federation, failures):
    log = await federation.planes["source"].kubectl("logs", "-n=flytesnacks-staging", "job/task")
    token = log.partition("token: ")[2].split()[0]
    review = {"spec": {"token": token, "audiences": [AZURE_AUDIENCE]}}

    statuses = {
        name: (await plane.api.create("/apis/authentication.k8s.io/v1/tokenreviews", review))[
            "status"
        ]
        for name, plane in federation.planes.items()
    }

    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    assert claims["aud"] == [AZURE_AUDIENCE]
    assert claims["sub"] == "system:serviceaccount:flytesnacks-staging:default"
    assert statuses["source"].get("authenticated")
    assert not statuses[TARGET].get("authenticated")
