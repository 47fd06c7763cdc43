"""Uninstalling and switching off list the claims that need mcs, and delete none of them."""

from unittest.mock import AsyncMock, Mock

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import BadSettings
from mcs.install.sites import NAMESPACE, InstallationSite, build_namespace
from mcs.install.switch import warn_about_remote_claims
from mcs.install.switch_release import SwitchedCluster
from mcs.install.uninstall import check_nothing_needs_mcs, remove_from_cluster
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.objects.tenancy import NamespaceTemplate, build_namespace_manifest
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.kubernetes.volumes.locations import CLAIM_HOLD_POLICY, PLACEHOLDER_DRIVER
from mcs.names import Keys
from mcs.testing.api_server.cluster import MemoryCluster

KEYS = Keys()


@pytest.fixture
def site(monkeypatch):
    monkeypatch.setattr(InstallationSite, "apply", AsyncMock())
    return InstallationSite("c1", "kind-c1", MemoryCluster("c1", SystemClock()))


async def add_guest(site, name, state="used", namespace="default"):
    metadata = {
        "name": f"mcs-c2-{name}",
        "labels": {KEYS.source_label: "c2", KEYS.guest_state_label: state},
        "annotations": {KEYS.copy_of_annotation: name},
    }
    await site.api.create(VOLUME_CLAIMS, {"metadata": metadata}, namespace=namespace)


async def add_held_claim(site, keys=KEYS):
    metadata = {"name": "held", "labels": {keys.claim_hold: "u1", keys.volume_cluster_label: "c3"}}
    await site.api.create(VOLUME_CLAIMS, {"metadata": metadata}, namespace="default")


async def list_deletions(site):
    deleted = []

    async def record(request):
        if request.verb == "delete":
            deleted.append(request.name)

    site.api.before = record
    await remove_from_cluster(site, Mock())
    return deleted


async def test_uninstall_refuses_for_held_claims_placeholders_and_guests_with_data(site):
    await add_guest(site, "empty", "abandoned")
    await check_nothing_needs_mcs([site])
    await add_guest(site, "guest")
    await add_held_claim(site)
    csi = {"driver": PLACEHOLDER_DRIVER, "volumeHandle": "c2/ml/mcs-c1-u2/u3"}
    spec = {"csi": csi, "claimRef": {"namespace": "ml", "name": "remote"}}
    await site.api.create(VOLUMES, {"metadata": {"name": "mcs-u2"}, "spec": spec})

    with pytest.raises(BadSettings, match="--delete-pods") as refusal:
        await check_nothing_needs_mcs([site])

    assert str(refusal.value).splitlines()[1:-1] == [
        "  default/held of c1, stored in c3",
        "  ml/remote of c1, stored in c2",
        "  default/guest of c2, stored in c1",
    ]
    assert not {"held", "mcs-u2", "mcs-c2-guest"} & {*await list_deletions(site)}


@pytest.mark.parametrize("keys", [KEYS, Keys("example.com")])
async def test_the_hold_policy_stays_while_a_claim_is_held(site, keys):
    await add_held_claim(site, keys)
    assert CLAIM_HOLD_POLICY not in await list_deletions(site)


@pytest.mark.parametrize("policy", [CLAIM_HOLD_POLICY, "mcs-agent-claims", "mcs-agent-volumes"])
async def test_the_policies_for_volumes_are_deleted_after_the_agent(site, policy):
    deleted = await list_deletions(site)
    assert deleted.index(NAMESPACE) < deleted.index(policy)


async def test_namespaces_with_guest_claims_stay_and_a_created_namespace_keeps_its_labels(site):
    manifest = build_namespace_manifest("ci-1", "c2", NamespaceTemplate())
    created = await site.api.create(NAMESPACES, manifest)
    await site.api.create(NAMESPACES, build_namespace("mcs-test"))
    for namespace in "ci-1", "mcs-test":
        await add_guest(site, "data", namespace=namespace)

    assert not {"ci-1", "mcs-test"} & {*await list_deletions(site)}
    assert await site.api.get(NAMESPACES, "ci-1") == created


async def test_switching_off_prints_a_bounded_list(site):
    progress = Mock()
    for number in range(13):
        await add_guest(site, f"data-{number}")

    cluster = SwitchedCluster("c1", "kind-c1", site.api, NAMESPACE, KEYS, "", falls_back=True)
    await warn_about_remote_claims(cluster, progress)

    text = progress.warn.call_args.args[0]
    assert (text.count("stored in c1"), "and 3 more" in text) == (10, True)
