"""`mcs install` and `mcs uninstall` when something is in the way, on clusters with real kubelets.

The quickstart's test shows how they work otherwise. These tests build on each other.
"""

import asyncio
import json
import re
import subprocess

import pytest
import urllib3
import yaml

import mcs
from tests.docs.pages import read_page
from tools.cluster.fresh_clusters import FreshClusters
from tools.process.free_ports import reserve_port

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd"),
    pytest.mark.in_order,
]

INSTALL = "mcs install kind-c1 kind-c2 --open-namespace default"
ELECT = "--annotations multicluster.admiralty.io/elect="
THERE = "--annotations multicluster.admiralty.io/clustername=kind-c2"
MADE = "deployments,statefulsets,services,pods,secrets,customresourcedefinitions"
ALLOW = re.findall(
    r"^\$ (kubectl .* create role.*see-mcs.*)$",
    read_page("observability/web-ui.md"),
    re.MULTILINE,
)
OF_EACH = "{range .items[*]}{.metadata.uid} {.metadata.generation}{end}"


@pytest.fixture(scope="module")
def clusters():
    made = FreshClusters("c1", "c2")
    asyncio.run(made.__aenter__())
    yield made
    asyncio.run(made.__aexit__(None, None, None))


async def succeed(clusters, command):
    code, output = await clusters.run(command)
    assert code == 0, output
    return output


async def fail(clusters, command):
    code, output = await clusters.run(command)
    assert code not in (0, None), output
    return output


async def test_a_dry_run_prints_each_clusters_manifests_and_changes_nothing(clusters):
    before = await clusters.objects()
    text = await succeed(clusters, f"{INSTALL} --dry-run")

    kinds = [each["kind"] for each in yaml.safe_load_all(text)]
    assert kinds.count("StatefulSet") == 1
    assert kinds.count("Deployment") == 6  # Two per cluster, the scheduler and the query server.
    assert "Secret" not in kinds
    assert await clusters.objects() == before


async def test_an_image_pull_error_is_reported_with_a_remedy(clusters):
    output = await fail(clusters, f"{INSTALL} --image missing:1")

    assert "cannot get the image missing:1" in output
    assert "--image" in output


async def test_install_repairs_a_failed_installation_and_is_idempotent(clusters):
    async def state():
        pairs = [plane.kubectl("get", MADE, "-A", f"-ojsonpath={OF_EACH}") for plane in planes]
        return await asyncio.gather(*pairs)

    planes = clusters.planes.values()
    # Without --image, the command would keep the image of the failed installation.
    await succeed(clusters, f"{INSTALL} --image {mcs.IMAGE}")
    repaired = await state()
    await succeed(clusters, INSTALL)

    assert await state() == repaired


async def test_mcs_status_can_connect_to_nats_through_kubernetes_port_forwarding(clusters):
    options = "--nats-dir .config/mcs/nats --nats kubernetes://kind-c1/mcs-nats/nats-0/4222"

    assert "kind-c2" in await succeed(clusters, f"mcs status {options}")


async def test_the_web_ui_requires_port_forward_permission_and_survives_an_upgrade(clusters):
    printed = await succeed(clusters, f"{INSTALL} --ui")
    found = re.search(r"http://127.0.0.1:8440, run: (kubectl .*8440)$", printed, re.MULTILINE)
    assert found, printed
    forward = f"{found[1]} --as jane"
    assert "forbidden" in (await fail(clusters, forward)).lower()
    for command in ALLOW:
        here = command.replace("kubectl", "kubectl --context kind-c1")
        await succeed(clusters, here.replace("--group platform-team", "--user jane"))

    page, picture = await asyncio.to_thread(answers, clusters, forward, "/", "/api/moment")
    assert b"<title>" in page
    shown = [each["name"] for each in json.loads(picture)["clusters"]]
    assert shown == ["kind-c1", "kind-c2"]

    kept = list(yaml.safe_load_all(await succeed(clusters, f"{INSTALL} --dry-run")))
    kinds = sorted(each["kind"] for each in kept if each["metadata"]["name"] == "mcs-ui")
    assert kinds == ["Deployment", "NetworkPolicy", "ResourceQuota", "ServiceAccount"]


def answers(clusters, command, *paths):
    """Fetch paths from the web UI while `command` forwards its port to a free local port."""
    lease = reserve_port()
    words = command.replace("8440", f"{lease.port}:8440").split()
    with subprocess.Popen(words, env=clusters.environment, stdout=subprocess.PIPE) as forwarding:
        try:
            assert forwarding.stdout.readline().startswith(b"Forwarding from 127.0.0.1")
            address = f"http://127.0.0.1:{lease.port}"
            return [urllib3.request("GET", f"{address}{path}").data for path in paths]
        finally:
            forwarding.terminate()
            lease.release()


async def test_uninstall_fails_if_the_cluster_runs_delegates_or_hosts_nats_for_other_clusters(
    clusters,
):
    image = "--image busybox:1.37"
    await succeed(clusters, f"kubectl --context kind-c1 run stays {image} {ELECT} {THERE}")
    await clusters.planes["c1"].api.wait_pod("stays", "Running")

    assert "default/kind-c1-default-stays" in await fail(clusters, "mcs uninstall kind-c2")
    assert "kind-c2 still use it" in await fail(clusters, "mcs uninstall kind-c1")


async def test_a_developer_queries_the_installed_query_server_through_either_cluster(clusters):
    for context in "kind-c1", "kind-c2":
        binding = "create rolebinding developer --clusterrole edit --user developer"
        await succeed(clusters, f"kubectl --context {context} {binding}")

    source, target = "--context kind-c1 --as developer", "--context kind-c2 --as developer"
    assert await succeed(clusters, f"mcs get pods -o name {source}") == "pod/stays\n"
    assert "kind-c2" in await succeed(clusters, f"mcs why stays {source}")
    assert "stays" not in await succeed(clusters, f"mcs get pods {target}")
    assert "not allowed" in await fail(clusters, f"mcs get pods -n kube-system {source}")


async def test_the_federation_keeps_working_after_one_cluster_is_uninstalled(clusters):
    await succeed(clusters, "mcs uninstall kind-c2 --delete-pods")

    await clusters.planes["c1"].api.wait_gone("/api/v1/nodes/mcs-kind-c2")
    assert "kind-c2" not in await succeed(clusters, "mcs nats list")
    assert "Scheduler active" in await succeed(clusters, "mcs status")


async def test_uninstall_removes_everything_that_mcs_created(clusters):
    """This includes Argo result roles and empty namespaces that mcs created, but not used ones."""
    await succeed(clusters, "mcs install kind-c1 --open-namespace ml --open-namespace used")
    roles = "mcs manifests argo --installed --namespace ml --namespace used"
    await succeed(clusters, f"{roles} | kubectl --context kind-c1 apply -f -")
    await succeed(clusters, "kubectl --context kind-c1 -n used create configmap mine")
    await succeed(clusters, "mcs uninstall kind-c1 --delete-pods")

    kinds = "namespaces,roles,rolebindings,nodes,customresourcedefinitions"
    left = (await succeed(clusters, f"kubectl --context kind-c1 get {kinds} -A -o name")).split()
    assert "namespace/used" in left
    assert not [each for each in left if "mcs" in each or each == "namespace/ml"]
    assert not [each for each in left if "placementqueries" in each]
