"""A target admits pods only from the clusters that its namespace labels allow.

These pods can use only the objects that are open to their source, and the target knows which user
created them.
"""

import pytest

from mcs.kubernetes.kinds import CLAIMS, NAMESPACES, SERVICE_ACCOUNTS
from tests.attacks.conftest import refused, user_of
from tests.attacks.unreported_pods import FROM_C1, rejection, sends
from tests.control_planes.conftest import opt_in, remove
from tests.control_planes.pods import DOMAIN, condition, path, plain, pod
from tests.decisions.placements import DELEGATE
from tests.support.executor_target import Target, placed
from tools.polling import eventually

pytestmark = pytest.mark.virtual_time

ENABLED = {"multicluster-scheduler": "enabled"}
FORGED = {f"{DOMAIN}/creator": "admin", f"{DOMAIN}/creator-groups": "system:masters"}


async def test_a_target_rejects_a_placement_from_a_source_that_the_namespace_labels_do_not_allow():
    target = Target()
    await target.cluster.patch(NAMESPACES, "default", {"metadata": {"labels": ENABLED}})
    async with target.acting(opted_in=False):
        assert (await rejection(target)).reason == "SourceNotAccepted"

        await target.cluster.patch(NAMESPACES, "default", {"metadata": {"labels": FROM_C1}})
        target.decide(placed(2, home=target.home))
        assert await eventually(lambda: target.pod(DELEGATE))


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        (SERVICE_ACCOUNTS, {"serviceAccountName": "x"}),
        (SERVICE_ACCOUNTS, {"serviceAccount": "x"}),
        (SERVICE_ACCOUNTS, {"serviceAccountName": "x", "optional": True}),
        (CLAIMS, {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "x"}}]}),
    ],
)
async def test_a_delegate_may_use_only_objects_that_the_target_labelled_for_its_source(kind, spec):
    home = sends(**spec)
    target = Target(asker=home)
    target.home = home
    await target.cluster.create(kind, {"metadata": {"name": "x"}}, namespace="default")
    async with target.acting():
        assert (await rejection(target)).reason == "SourceNotAccepted"

        opened = {"metadata": {"labels": FROM_C1}}
        await target.cluster.patch(kind, "x", opened, namespace="default")
        target.decide(placed(2, home=home))
        assert await eventually(lambda: target.pod(DELEGATE))


async def test_a_pod_cannot_use_the_targets_resource_claims():
    home = sends(resourceClaims=[{"name": "gpu", "resourceClaimName": "x"}])
    target = Target(asker=home)
    target.home = home
    async with target.acting():
        assert "ResourceClaim x exists only in cluster c1" in (await rejection(target)).message


@pytest.mark.kubernetes
async def test_a_namespace_refuses_pods_from_a_source_that_it_does_not_allow(
    federation,
):
    name = "invited-only"
    source, target = federation.planes["c1"], federation.planes["c2"]
    await opt_in(federation, name, "c1")
    closed = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    await target.apply([closed | {"metadata": {"name": name, "labels": ENABLED}}])
    user = await user_of(source, name)
    pinned = pod("pinned", namespace=name, cluster="c2")
    labelled = pod("labelled", namespace=name, cluster="c2", annotations=FROM_C1)
    labelled["metadata"]["labels"] = {**ENABLED, **FROM_C1}
    selecting = pod("selecting", namespace=name, nodeSelector={f"{DOMAIN}/target": "c2"})
    by_hand = plain("by-hand", name, nodeName="mcs-c2", tolerations=[{"operator": "Exists"}])
    for made in (pinned, labelled, selecting, by_hand):
        await user.create(path(name), made)

    command = f"kubectl label namespace {name} from.multicluster-scheduler/c1=enabled"
    for waiting in ("pinned", "labelled"):
        await user.wait(
            path(name, waiting),
            lambda item: command in condition(item, "PodScheduled").get("message", ""),
        )
    await user.wait(path(name, "by-hand"), lambda item: item["status"]["phase"] == "Failed")
    await user.wait(path(name, "selecting"), lambda item: condition(item, "PodScheduled"))
    assert await target.api.items(path(name)) == []

    await target.kubectl(*command.split()[1:])
    await source.api.wait_pod("pinned", "Running", namespace=name)
    await remove(federation, name)


@pytest.mark.kubernetes
async def test_a_user_cannot_forge_the_creator_of_a_pod(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    user, proxy = await user_of(source, namespace), path(namespace, "p")
    made = pod("p", namespace=namespace, cluster="c2", annotations=FORGED)
    await user.create(path(namespace), made)
    await source.api.wait_pod("p", "Running", namespace=namespace)

    await user.merge(proxy, {"metadata": {"annotations": {**FORGED, "note": "new"}}})

    delegate = path(namespace, f"c1-{namespace}-p")
    found = await target.api.wait(
        delegate, lambda item: item["metadata"]["annotations"].get("note") == "new"
    )
    for each in (found, await user.get(proxy)):
        notes = each["metadata"]["annotations"]
        assert notes[f"{DOMAIN}/creator"] == f"system:serviceaccount:{namespace}:mallory"
        assert "system:masters" not in notes[f"{DOMAIN}/creator-groups"].split("\n")
    neighbour = await user_of(target, namespace)
    await refused(
        neighbour.merge(delegate, {"metadata": {"annotations": FORGED}}), "only mcs writes"
    )
