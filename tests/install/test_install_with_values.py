"""An installation with values survives a rerun and an upgrade, on clusters with real kubelets."""

import json

import pytest

from tests.docs.pages import blocks
from tests.install.recorded_settings import read_recorded_settings, succeed
from tools.cluster.fresh_clusters import FreshClusters

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd")]

VALUES = """
dashboard: true
scheduler:
  policy: {score: binpack, reserveAfter: 1h}
  options: {keep: 7d}
queryServer: {replicas: 0}
natsServer:
  resources: {limits: {memory: 1Gi}}
"""


async def read_specs(clusters):
    arguments = ("get", "deployments,statefulsets", "--all-namespaces", "--output=json")
    listings = [json.loads(await plane.kubectl(*arguments)) for plane in clusters.planes.values()]
    return json.dumps([each["spec"] for listing in listings for each in listing["items"]])


async def test_a_federation_whose_scheduler_has_its_own_cluster_keeps_its_values():
    (zones,) = blocks("installation/high-availability.md", "yaml")
    async with FreshClusters("c1", "c2") as clusters:
        (clusters.folder / "values.yaml").write_text(VALUES + zones, "utf-8-sig", newline="\r\n")
        first = "--set image=mcs:first"
        await succeed(clusters, f"mcs install kind-c1 -f values.yaml {first},agent.enabled=false")
        await succeed(
            clusters,
            f"mcs install kind-c2 {first},agent.cluster=c2,agent.clusterLabels.price=3 "
            "--set agent.options.heartbeat=2s",
        )
        installed = await read_specs(clusters)
        assert all(each in installed for each in ("MCS_KEEP", "MCS_HEARTBEAT", "maxSkew"))

        assert "->" not in await succeed(clusters, "mcs install kind-c1 kind-c2")
        assert await read_specs(clusters) == installed

        await succeed(clusters, "mcs install kind-c1 kind-c2 --image mcs:second")
        assert await read_specs(clusters) == installed.replace("mcs:first", "mcs:second")
        policy, labels, _ = await read_recorded_settings(clusters)
        assert (policy.score, policy.reserve_after_s) == ("binpack", 3600)
        assert labels == {"c2": {"price": "3"}}
        await succeed(clusters, "mcs uninstall kind-c1 kind-c2")
