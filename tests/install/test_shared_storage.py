"""`mcs install --share-storage` gives both consents, and respects the administrator's choices."""

from unittest.mock import Mock

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.install.kept_access import keep_namespace_access
from mcs.install.plan import InstallOptions, build_cluster_manifests
from mcs.install.shared_storage import grant_storage
from mcs.install.sites import NAMESPACE, InstallationSite, build_namespace
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.objects.tenancy import get_tenancy_policy_kind
from mcs.names import STORAGE_LABELS, Keys
from mcs.testing.api_server.cluster import MemoryCluster

POLICIES = get_tenancy_policy_kind(Keys())
ANY = {"storage": {"classes": ["*"]}}
LIMITED = {"storage": {"classes": ["fast"], "limit": "1Gi"}}


async def create_site(**sources):
    cluster = MemoryCluster("c1", SystemClock())
    await cluster.create(NAMESPACES, build_namespace(NAMESPACE))
    if sources:
        policy = {"metadata": {"name": "default"}, "spec": {"sources": sources}}
        await cluster.create(POLICIES, policy)
    return InstallationSite("c1", "c1", cluster)


async def grant(site, *peers, progress=None):
    await grant_storage(site, ["c1", *peers], progress or Mock())
    return (await site.read_if_exists(POLICIES, "default")).get("spec", {}).get("sources")


async def plan_namespace(site, **options):
    options = InstallOptions(clusters=(), image="mcs", **options)
    objects = build_cluster_manifests(site, options, url="", scheduler=False, known=["c1", "c2"])
    await keep_namespace_access(site, objects, "ml", [])
    return next(each for each in objects if each["metadata"]["name"] == "ml")


@pytest.mark.parametrize("options", [{"open": ["ml"]}, {"shared": ["ml"]}])
async def test_only_the_option_adds_the_label_and_later_runs_keep_it(options):
    site = await create_site()
    assert STORAGE_LABELS not in str(await plan_namespace(site, **options))

    await site.api.create(NAMESPACES, await plan_namespace(site, share_storage=True, **options))

    labels = (await plan_namespace(site, **options))["metadata"]["labels"]
    assert labels[f"{STORAGE_LABELS}c2"] == "enabled"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, {"c2": ANY, "c3": ANY}),
        ({"c2": LIMITED, "c3": {"nodePools": []}}, {"c2": LIMITED, "c3": {"nodePools": [], **ANY}}),
        ({"ALL": LIMITED}, {"ALL": LIMITED}),
    ],
)
async def test_storage_is_added_only_where_the_policy_has_none(before, after):
    assert await grant(await create_site(**before), "c2", "c3") == after


async def test_a_revoked_consent_is_not_restored_but_a_new_cluster_gets_storage():
    site, progress = await create_site(), Mock()
    await grant(site, "c2")
    await site.api.delete(POLICIES, "default")

    assert await grant(site, "c2", "c3", progress=progress) == {"c3": ANY}
    assert "c2 cannot create volumes" in progress.warn.call_args.args[0]


async def test_a_concurrent_change_of_the_policy_is_not_overwritten():
    site = await create_site(c2={})
    original = site.api.before

    async def edit(request):
        if request.verb == "patch":
            site.api.before = original
            await site.api.patch(POLICIES, "default", {"spec": {"sources": {"c2": LIMITED}}})

    site.api.before = edit

    assert await grant(site, "c2") == {"c2": LIMITED}


async def test_a_cluster_consents_only_for_its_roles():
    site = await create_site()
    target = site._replace(roles=["target"])

    assert await grant(site._replace(roles=["source"]), "c2") is None
    assert STORAGE_LABELS not in str(await plan_namespace(target, open=["ml"], share_storage=True))
