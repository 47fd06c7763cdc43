"""Follows the manual's pages on installing mcs, changing its settings and adding a cluster.

The tests build on each other. They run the commands for an installation by `mcs install`, on
clusters with real kubelets.
"""

import asyncio
import json

import pytest

from tests.docs.pages import read_page, sections
from tests.docs.walkthrough import follow
from tests.install.recorded_settings import read_recorded_settings, run_pod, succeed
from tools.cluster.fresh_clusters import FreshClusters

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd"),
    pytest.mark.in_order,
]

CONTEXTS = {"c1": "prod-a", "c2": "prod-b", "c3": "prod-c"}
PLACEHOLDERS = {"registry.example.com/mcs": "mcs"}
CLUSTERS_PAGE = "administration/clusters.md"
SCHEDULER = "kubectl --context prod-a --namespace mcs-system {} deployment/mcs-scheduler"


@pytest.fixture(scope="module")
def clusters():
    fresh = FreshClusters(*CONTEXTS)

    async def rename_contexts():
        for name, context in CONTEXTS.items():
            await succeed(fresh, f"kubectl config rename-context kind-{name} {context}")
        await succeed(fresh, "kubectl config use-context prod-a")

    asyncio.run(fresh.__aenter__())
    try:
        asyncio.run(rename_contexts())
        yield fresh
    finally:
        asyncio.run(fresh.__aexit__(None, None, None))


async def follow_section(clusters, page, heading):
    await follow(clusters, sections(page, level=2)[heading], PLACEHOLDERS)


async def read_status(clusters):
    return json.loads(await succeed(clusters, "mcs status --json"))


async def read_clusters(clusters, field):
    """Return one field of each cluster's status, by cluster name."""
    return {each["name"]: each[field] for each in (await read_status(clusters))["clusters"]}


async def test_mcs_install_joins_two_clusters(clusters):
    await follow(clusters, read_page("installation/mcs-install.md"), PLACEHOLDERS)

    assert await read_clusters(clusters, "states") == {"prod-a": ["ok"], "prod-b": ["ok"]}


async def test_mcs_install_changes_the_policy_labels_and_node_pools(clusters):
    await follow(clusters, read_page("administration/change-settings.md"), PLACEHOLDERS)

    policy, _, pools = await read_recorded_settings(clusters)
    assert (policy.score, pools) == ("binpack", {("prod-b", "a100"): 8})
    selector = {"country": "de", "price": "3"}
    assert await run_pod(clusters, "labeled", "prod-a", selector) == "mcs-prod-b"


async def test_an_added_cluster_exchanges_pods_with_the_existing_clusters(clusters):
    # The next test checks what the second run of `mcs install` does to these manual changes.
    await succeed(clusters, SCHEDULER.format("set resources") + " --limits memory=1Gi")
    await succeed(
        clusters, SCHEDULER.format("set env") + " MCS_LOG_FORMAT=plain MCS_LOST_AFTER=120"
    )
    await succeed(clusters, SCHEDULER.format("set env") + " MCS_METRICS_PORT=09090")
    patch = {"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/os": "linux"}}}}}
    await succeed(clusters, SCHEDULER.format("patch") + f" --patch '{json.dumps(patch)}'")

    await follow_section(clusters, CLUSTERS_PAGE, "Add a cluster")

    name = "cluster.clusterset.k8s.io"
    assert await run_pod(clusters, "outgoing", "prod-a", {name: "prod-c"}) == "mcs-prod-c"
    assert await run_pod(clusters, "incoming", "prod-c", {name: "prod-a"}) == "mcs-prod-a"


async def test_mcs_install_keeps_the_operators_settings_and_resets_its_other_fields(clusters):
    deployment = json.loads(await succeed(clusters, SCHEDULER.format("get --output json")))
    pod = deployment["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert pod["nodeSelector"] == {"kubernetes.io/os": "linux"}
    assert container["resources"]["limits"] == {"memory": "1Gi"}
    assert {"name": "MCS_LOG_FORMAT", "value": "plain"} in container["env"]
    assert {"name": "MCS_KEEP", "value": "7d"} in container["env"]
    assert {"name": "MCS_METRICS_PORT", "value": "9090"} in container["env"]

    policy = (await read_status(clusters))["scheduler"]["policy"]
    assert (policy["score"], policy["lost_after_s"]) == ("binpack", 120)
    assert await run_pod(clusters, "kept", "prod-c", {"country": "de"}) == "mcs-prod-b"
    agent = "kubectl --context prod-b --namespace mcs-system set env deployment/mcs-agent --list"
    assert "MCS_POOL=a100=" in await succeed(clusters, agent)


async def test_a_cluster_can_become_target_only(clusters):
    await follow_section(clusters, CLUSTERS_PAGE, "Make a cluster source-only or target-only")

    assert (await read_clusters(clusters, "roles"))["prod-c"] == ["target"]
    nodes = await succeed(clusters, "kubectl --context prod-c get nodes --output name")
    assert nodes.split() == ["node/c3-node"]


async def test_a_cluster_can_be_drained_and_removed(clusters):
    await follow_section(clusters, CLUSTERS_PAGE, "Cordon or drain a cluster")
    await follow_section(clusters, CLUSTERS_PAGE, "Remove a cluster")

    states = await read_clusters(clusters, "states")
    assert states == {"prod-a": ["ok"], "prod-b": ["ok"], "prod-c": ["removed"]}


async def test_mcs_uninstall_removes_the_remaining_clusters(clusters):
    await follow_section(clusters, "installation/upgrade.md", "Uninstall mcs")

    assert not (clusters.folder / ".config/mcs/nats").exists()
