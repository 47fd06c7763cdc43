"""A real API server protects holds and guest claims, and confines the agent's volume permissions.

No agent runs. The tests send the agent's requests with its token.
"""

import asyncio
import contextlib
import itertools
import json
import uuid

import pytest

from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.kubernetes.volumes.locations import (
    PLACEHOLDER_DRIVER,
    PROVISIONING_ANNOTATIONS,
    SELECTED_NODE,
)
from tests.attacks.claims import CLUSTER, HOLD, KEYS, SPEC, STATE, claim, guest, meta
from tests.attacks.conftest import refused, user_of
from tests.control_planes.pods import path, plain
from tools.cluster.api import ApiError
from tools.cluster.controlplane import ControlPlane
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

PROTECTION = "kubernetes.io/pvc-protection"
VOLUMES = "/api/v1/persistentvolumes"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
OPEN = {
    "multicluster-scheduler": "enabled",
    "from.multicluster-scheduler/c3": "enabled",
    "volumes.multicluster-scheduler/c2": "enabled",
}
OWNER = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": "gone"}
LARGER = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}
_numbers = itertools.count(1)


def hold(cluster="c2", **fields):
    return meta(labels={HOLD: "g", CLUSTER: cluster}, finalizers=[PROTECTION, HOLD], **fields)


def placeholder(stored, **spec):
    reference = {field: stored["metadata"][field] for field in ("namespace", "name", "uid")}
    handle = f"c2/{reference['namespace']}/mcs-c1-{reference['uid']}/g"
    term = {"matchExpressions": [{"key": CLUSTER, "operator": "In", "values": ["c2"]}]}
    annotations = {"pv.kubernetes.io/provisioned-by": PLACEHOLDER_DRIVER}
    return {
        **meta(name=f"mcs-{reference['uid']}", labels={CLUSTER: "c2"}, annotations=annotations),
        "spec": {
            **SPEC,
            "capacity": {"storage": "1Gi"},
            "claimRef": reference,
            "csi": {"driver": PLACEHOLDER_DRIVER, "volumeHandle": handle},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
            "persistentVolumeReclaimPolicy": "Delete",
            **spec,
        },
    }


def in_phase(phase):
    return lambda item: item["status"]["phase"] == phase


async def is_refused(request):
    try:
        await request
    except ApiError as error:
        return "ValidatingAdmissionPolicy" in str(error)
    return False


async def install(plane, roles=("source", "target")):
    settings = DeploymentSettings(image="mcs", namespace="mcs-system", nats="tls://nats.invalid")
    omitted = ("Deployment", "MutatingWebhookConfiguration")
    objects = build_agent_objects(settings, cluster="c1", roles=roles)
    await plane.apply([each for each in objects if each["kind"] not in omitted])


@pytest.fixture(scope="module")
def plane():
    async def start():
        await made.start()
        await install(made)
        await made.add_nodes(1)
        disk = {"volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True}
        await made.api.create(CLASSES, meta(name="disk") | disk | {"provisioner": "example.com/a"})
        agent = await made.api_for("mcs-system/mcs-agent")
        claims = "/api/v1/namespaces/default/persistentvolumeclaims?dryRun=All"
        await eventually(lambda: is_refused(agent.create(claims, claim())))

    with contextlib.closing(ControlPlane("volumes")) as made:
        asyncio.run(start())
        yield made


class Case:
    """A namespace with the new claim `data`. It may store data in c2, and is open to c3."""

    async def start(self, plane):
        self.name = f"volumes-{next(_numbers)}"
        self.namespace = f"/api/v1/namespaces/{self.name}"
        self.claims = f"{self.namespace}/persistentvolumeclaims"
        self.data, self.guest = f"{self.claims}/data", f"{self.claims}/mcs-c3-u"
        self.admin, self.agent = plane.api, await plane.api_for("mcs-system/mcs-agent")
        await self.admin.create("/api/v1/namespaces", meta(name=self.name, labels=OPEN))
        await self.admin.wait(f"{self.namespace}/serviceaccounts/default", lambda _: True)
        self.stored = await self.admin.create(self.claims, claim())
        self.volume_name = f"mcs-{self.stored['metadata']['uid']}"
        self.volume = f"{VOLUMES}/{self.volume_name}"
        return self

    async def close_namespace(self):
        await self.admin.merge(self.namespace, meta(labels=dict.fromkeys(OPEN)))
        dry_run = f"{self.claims}?dryRun=All"
        await eventually(lambda: is_refused(self.agent.create(dry_run, guest())))

    async def bind_locally(self, place):
        """Give a claim a volume of this cluster, and return the volume's path."""
        csi = {"driver": "example.com", "volumeHandle": "h"}
        volume = placeholder(await self.admin.get(place), csi=csi)
        volume["metadata"]["name"] = self.name
        await self.admin.create(VOLUMES, volume)
        await self.admin.wait(place, in_phase("Bound"))
        return f"{VOLUMES}/{self.name}"


@pytest.fixture
def case(plane):
    return asyncio.run(Case().start(plane))


@pytest.mark.parametrize("name", ["claim-hold", "guest-claims", "agent-claims", "agent-volumes"])
async def test_the_policies_have_no_type_errors(plane, name):
    policy = await plane.api.wait(
        f"{POLICIES}/mcs-{name}", lambda found: found.get("status", {}).get("observedGeneration")
    )
    assert policy["status"].get("typeChecking", {}).get("expressionWarnings") is None


async def test_a_source_can_bind_expand_and_delete_a_volume_after_consent_is_withdrawn(case):
    await case.agent.merge(case.data, hold())
    await case.close_namespace()
    await case.agent.merge(case.data, hold())
    binding = meta(labels={HOLD: None}, finalizers=[PROTECTION])
    binding["spec"] = {"volumeName": case.volume_name}
    await case.agent.merge(f"{case.data}?dryRun=All", binding)
    await case.agent.create(VOLUMES, placeholder(case.stored))
    # Kubernetes may bind the claim before the agent does.
    await case.admin.wait(case.data, in_phase("Bound"))
    await case.agent.merge(case.data, binding)

    capacity = {"capacity": {"storage": "2Gi"}}
    await case.agent.merge(case.volume, {"spec": capacity})
    await case.agent.merge(f"{case.data}/status", {"status": capacity})
    await refused(case.agent.merge(f"{case.data}/status", meta(labels={"a": "b"})))
    await refused(case.agent.merge(case.data, LARGER), "mcs-agent-claims")

    await case.admin.delete(case.data)
    await case.admin.wait(case.volume, in_phase("Released"))
    await case.agent.delete(case.volume)
    await case.admin.wait_gone(case.volume)


async def test_only_the_hold_policy_refuses_the_probe(case):
    probe = hold(annotations={SELECTED_NODE: "probe"})
    await refused(case.agent.merge(f"{case.data}?dryRun=All", probe), "mcs-claim-hold")
    # Without the hold, that policy does not match, so a denial by another policy would show.
    selection = meta(annotations={SELECTED_NODE: "probe"})
    await case.agent.merge(f"{case.data}?dryRun=All", selection)
    await refused(case.agent.merge(case.data, selection), "mcs-agent-claims")


async def test_a_held_claim_gets_no_local_volume_until_the_agent_releases_it(case):
    await case.agent.merge(case.data, hold())
    for key, suffix in itertools.product(PROVISIONING_ANNOTATIONS, ("", "/status")):
        await refused(case.admin.merge(case.data + suffix, meta(annotations={key: ""})), "get a")
    await refused(case.admin.merge(case.data, {"spec": {"volumeName": "mcs-other"}}), "get a")
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
    await case.admin.create(path(case.name), plain("p", case.name, volumes=volumes))
    await case.admin.wait(path(case.name, "p"), lambda pod: "mcs-claim-hold" in str(pod["status"]))

    release = meta(
        labels={HOLD: None, CLUSTER: None},
        annotations={KEYS.abandoned_guest_annotation: "g"},
        finalizers=[PROTECTION],
    )
    await case.agent.merge(case.data, release)

    await case.admin.wait(case.data, lambda item: SELECTED_NODE in item["metadata"]["annotations"])
    await refused(case.agent.merge(case.data, hold()), "mcs-claim-hold")


async def test_only_the_agent_adds_changes_or_removes_a_hold(plane, case):
    places = (case.data, f"{case.data}/status")
    for mark in ({"labels": {HOLD: "g"}}, {"finalizers": [HOLD]}):
        await refused(case.admin.create(case.claims, claim() | meta(name="x", **mark)), "only mcs")
        for place in places:
            await refused(case.admin.merge(place, meta(**mark)), "only mcs")
    await case.agent.merge(case.data, hold())
    changes = [meta(labels={key: value}) for key in (HOLD, CLUSTER) for value in ("x", None)]
    for place, change in itertools.product(places, [*changes, meta(finalizers=[PROTECTION])]):
        await refused(case.admin.merge(place, change), "only mcs")
    with pytest.raises(Exception, match="only mcs writes"):
        await plane.kubectl("replace", "-n", case.name, "-f", "-", stdin=json.dumps(claim()))


async def test_kubernetes_still_gives_a_held_claim_the_default_class(case):
    place = f"{case.claims}/classless"
    await case.admin.create(case.claims, claim("classless", storageClassName=None))
    await case.agent.merge(place, hold())
    default = "storageclass.kubernetes.io/is-default-class"
    await case.admin.merge(f"{CLASSES}/disk", meta(annotations={default: "true"}))
    await case.admin.wait(place, lambda item: item["spec"].get("storageClassName") == "disk")
    await case.admin.merge(f"{CLASSES}/disk", meta(annotations={default: None}))


async def test_only_an_administrator_completes_the_deletion_of_a_held_claim(plane, case):
    user = await user_of(plane, case.name)
    await case.agent.merge(case.data, hold())
    # The garbage collector deletes the claim, and Kubernetes then removes its own finalizer.
    await user.merge(case.data, meta(ownerReferences=[OWNER]))
    await user.wait(case.data, lambda item: item["metadata"]["finalizers"] == [HOLD])

    await refused(user.merge(case.data, meta(finalizers=None)), "cluster administrator")
    await case.admin.delete(case.namespace)
    await case.admin.merge(case.data, meta(finalizers=None))
    await case.admin.wait_gone(case.namespace)


async def test_an_agents_token_creates_only_placeholder_volumes(case):
    valid = placeholder(case.stored)
    csi, reference = valid["spec"]["csi"], valid["spec"]["claimRef"]
    anywhere = {"matchExpressions": [{"key": CLUSTER, "operator": "DoesNotExist"}]}
    specs = [
        {"csi": None, "hostPath": {"path": "/data"}},
        {"csi": csi | {"driver": "example.com"}},
        {"csi": csi | {"nodePublishSecretRef": {"namespace": "a", "name": "b"}}},
        {"csi": csi | {"volumeHandle": "h"}},
        {"claimRef": None},
        {"claimRef": reference | {"namespace": "default"}},
        {"nodeAffinity": None},
        {"nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}}},
    ]
    second_placeholders = [
        placeholder({"metadata": reference | {"uid": uid}}, csi=csi)
        for uid in (str(uuid.uuid4()), reference["uid"][-12:])
    ]
    for volume in (
        *(placeholder(case.stored, **spec) for spec in specs),
        *second_placeholders,
        valid | meta(name="mcs-other"),
        valid | meta(name=case.volume_name, ownerReferences=[OWNER]),
    ):
        await refused(case.agent.create(VOLUMES, volume), "create only placeholder")


async def test_an_agents_token_cannot_release_a_placeholder_or_override_retain(case):
    await case.agent.create(VOLUMES, placeholder(case.stored))
    await refused(case.agent.delete(case.volume), "delete only Released")
    await case.admin.merge(case.volume, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
    for change in (
        {"spec": {"persistentVolumeReclaimPolicy": "Delete"}},
        {"spec": {"claimRef": None}},
        meta(finalizers=None),
        meta(annotations=None),
        meta(ownerReferences=[OWNER]),
    ):
        await refused(case.agent.merge(case.volume, change), "only the capacity")
    await refused(case.agent.merge(f"{case.volume}/status", {"status": {"phase": "Released"}}))
    await case.admin.delete(case.data)
    await case.admin.wait(case.volume, in_phase("Released"))
    await refused(case.agent.delete(case.volume), "delete only Released")


async def test_an_agents_token_cannot_change_or_delete_the_clusters_own_storage(case):
    for change in (
        hold("c4"),
        meta(finalizers=[PROTECTION, HOLD]),
        meta(labels=guest()["metadata"]["labels"]),
        meta(labels={"from.multicluster-scheduler/c3": "enabled"}),
        meta(finalizers=None),
        meta(ownerReferences=[OWNER]),
        {"spec": {"volumeName": "mcs-other"}},
    ):
        await refused(case.agent.merge(case.data, change), "mcs-agent-claims")
    volume = await case.bind_locally(case.data)
    await refused(case.agent.merge(case.data, hold()), "mcs-claim-hold")
    await refused(case.agent.merge(f"{case.data}/status", {"status": {"phase": "Lost"}}))
    await refused(case.agent.merge(volume, {"spec": {"capacity": {"storage": "2Gi"}}}))
    # Labels alone do not turn a claim into a guest claim.
    await case.admin.merge(case.data, meta(labels=guest(state="used")["metadata"]["labels"]))
    await refused(case.agent.delete(case.data), "delete only guest claims")
    await case.admin.delete(case.data)
    await case.admin.wait(volume, in_phase("Released"))
    await refused(case.agent.delete(volume), "delete only Released placeholder")


async def test_an_agents_token_creates_only_empty_guest_claims_of_admitted_sources(case):
    original = {"kind": "PersistentVolumeClaim", "name": "data"}
    for manifest in (
        claim("mcs-c3-u"),
        guest("c4"),
        guest(name="mcs-c4-u"),
        guest(state="used"),
        guest(volumeName="theirs"),
        guest(selector={"matchLabels": {"a": "b"}}),
        guest(dataSource=original),
        guest(dataSourceRef=original),
        guest(storageClassName=""),
        guest() | meta(**guest()["metadata"], ownerReferences=[OWNER]),
    ):
        await refused(case.agent.create(case.claims, manifest), "create only empty guest")


@pytest.mark.parametrize(("final", "other"), [("used", "abandoned"), ("abandoned", "used")])
async def test_a_guest_claim_only_advances_and_stays_manageable_in_a_closed_namespace(
    case, final, other
):
    await case.agent.create(case.claims, guest())
    await case.close_namespace()
    await case.bind_locally(case.guest)
    for state, forbidden in (("open", ["created", "x", None]), (final, ["open", other])):
        users = {KEYS.guest_users_annotation: f"{state}.1"}
        await case.agent.merge(case.guest, meta(labels={STATE: state}, annotations=users))
        for each in forbidden:
            await refused(case.agent.merge(case.guest, meta(labels={STATE: each})), "advance")
    await refused(case.agent.merge(case.guest, meta(labels={KEYS.source_label: "c4"})), "advance")
    await refused(case.agent.merge(f"{case.guest}/status", {"status": {"phase": "Lost"}}))
    await case.agent.merge(case.guest, LARGER)
    await case.agent.delete(case.guest)
    await case.admin.wait_gone(case.guest)


async def test_users_can_restore_a_guest_claim_but_cannot_mark_it_as_empty(case):
    await refused(case.admin.create(case.claims, guest(state="open")), "mcs-guest-claims")
    await case.admin.create(case.claims, guest(state="used", volumeName="restored"))
    for state, suffix in itertools.product(("created", "open", "abandoned"), ("", "/status")):
        change = meta(labels={STATE: state})
        await refused(case.admin.merge(case.guest + suffix, change), "mcs-guest-claims")
    await case.admin.merge(case.guest, meta(labels={STATE: None}))
    await refused(case.agent.delete(case.guest), "delete only guest claims")


async def test_a_waiting_guest_claim_gets_only_a_volume_that_is_reserved_for_it(case):
    name, waiting = f"mcs-c3-{uuid.uuid4()}", guest()
    waiting["metadata"]["name"] = name
    await case.agent.create(case.claims, waiting)
    spec = {**SPEC, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/private"}}
    await case.admin.create(VOLUMES, meta(name=case.name) | {"spec": spec})
    await case.admin.wait(f"{VOLUMES}/{case.name}", in_phase("Available"))

    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
    await case.admin.create(path(case.name), plain("user", case.name, volumes=volumes))
    await case.admin.wait(path(case.name, "user"), lambda pod: "mcs-guest-volumes" in str(pod))

    reservation = {"spec": {"claimRef": {"namespace": case.name, "name": name}}}
    await case.admin.merge(f"{VOLUMES}/{case.name}", reservation)
    await case.admin.wait(f"{case.claims}/{name}", in_phase("Bound"))


async def test_an_ephemeral_volume_cannot_pose_as_a_guest_claim(case):
    template = meta(labels=guest(state="used")["metadata"]["labels"]) | {"spec": claim()["spec"]}
    volumes = [{"name": "u", "ephemeral": {"volumeClaimTemplate": template}}]
    await case.admin.create(path(case.name), plain("mcs-c3", case.name, volumes=volumes))

    await case.admin.wait(f"{case.namespace}/events", lambda found: "with an owner" in str(found))


@pytest.mark.parametrize("role", ["source", "target"])
async def test_an_agent_with_one_role_cannot_make_the_changes_of_the_other_role(plane, case, role):
    await case.agent.create(case.claims, guest())
    changes = {"source": (case.data, hold()), "target": (case.guest, meta(labels={STATE: "open"}))}

    async def allows_exactly(*roles):
        return roles == tuple(
            [
                name
                for name, (place, change) in changes.items()
                if not await is_refused(case.agent.merge(f"{place}?dryRun=All", change))
            ]
        )

    await install(plane, [role])
    try:
        await eventually(lambda: allows_exactly(role))
    finally:
        await install(plane)
        await eventually(lambda: allows_exactly(*changes))
