"""`mcs install` warns if it opens a namespace to a cluster in which its pods still cannot run."""

import pytest

from mcs.deployment.shared_namespaces import build_open_namespace, build_shared_namespace_objects
from mcs.install.kept_access import keep_namespace_access
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import DEFAULT_DOMAIN, TARGET_LABELS
from tests.support.members import Log, Member

PEERS = ["c2", "c3"]


async def list_warnings(consents, objects):
    cluster = Member(Log(), "c1").cluster
    labels = {TARGET_LABELS + target: value for target, value in consents.items()}
    await cluster.create(NAMESPACES, {"metadata": {"name": "ml", "labels": labels}})
    site = InstallationSite("c1", "c1", cluster, DEFAULT_DOMAIN)
    return await keep_namespace_access(site, objects, "ml", ["c1", "c2"])


@pytest.mark.parametrize("consents", [{"c2": "all"}, {"c2": "services"}, {"c2": "enabled"}])
async def test_opening_a_shared_namespace_warns_about_the_clusters_without_consent(consents):
    [warning] = await list_warnings(consents, [build_open_namespace("ml", PEERS)])

    assert "cannot run in c3," in warning
    assert "--share-namespace ml" in warning


@pytest.mark.parametrize(
    "consents",
    [{}, {"ALL": "services"}, {"c2": "all", "c3": "all"}, {"c2": "all", "c3": "enabled"}],
)
async def test_there_is_no_warning_if_the_pods_can_run_in_every_cluster(consents):
    assert not await list_warnings(consents, [build_open_namespace("ml", PEERS)])


async def test_there_is_no_warning_if_the_namespace_is_shared_with_the_new_cluster():
    objects = build_shared_namespace_objects("ml", PEERS, ["source"], "mcs-system")

    assert not await list_warnings({"c2": "all"}, objects)
