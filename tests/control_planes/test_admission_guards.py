"""What users can and cannot do to elected pods, while the webhook is up and while it is down.

A real API server enforces the policies of `mcs manifests agent`. The tests send the agent's own
requests with the agent's ServiceAccount, so that a pod stays in each phase as long as necessary.
"""

import asyncio
import contextlib
import itertools
import json

import pytest

from mcs.adapters.kubernetes.cluster import connect
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.nodes.virtual_nodes import build_node_manifest
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.lifecycle.gate import build_run_local_patch, build_run_remote_patch
from mcs.names import GATE, OPEN_NAMESPACE, VIRTUAL_NODE_TAINT, format_placement_id
from mcs.runtime.pod_writes import patch_pod
from tests.control_planes.pods import path, plain, pod
from tests.control_planes.served_webhook import KEYS, Serving, namespace
from tests.support.topology_specs import required, spread, term
from tools.cluster.api import ApiError
from tools.cluster.controlplane import ControlPlane, KubectlFailed
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

OPEN, CLOSED = "open", "default"
USER = f"system:serviceaccount:{OPEN}:dev"
LABELS = {CLUSTER_NAME_LABEL: "c1", "country": "de", "topology.kubernetes.io/region": "eu"}
FORGED = {KEYS.creator_annotation: "lead-of-team-a", KEYS.creator_groups_annotation: "team-a"}
OWN_GATE = [{"name": "example.com/hold"}]
NO_GATES = {"spec": {"schedulingGates": []}}
FORCE = {"metadata": {"annotations": {f"{KEYS.domain}/force-local": "true"}}, **NO_GATES}
_numbers = itertools.count()


class Source:
    """The source cluster c1, with a user who has every right on pods and no other right."""

    def __init__(self):
        self.plane = ControlPlane("guards")
        self.webhook = Serving(self.plane, home="c1", labels=LABELS)

    async def start(self):
        plane = self.plane
        await plane.start()
        settings = DeploymentSettings(image="none", namespace="mcs-system", nats="")
        kinds = ("Namespace", "Account", "Role", "Binding", "AdmissionPolicy")
        objects = build_agent_objects(settings, cluster="c1")
        await plane.apply([each for each in objects if each["kind"].endswith(kinds)])
        await plane.apply(
            [namespace(OPEN, **OPEN_NAMESPACE), build_node_manifest("c1", KEYS, LABELS)]
        )
        await plane.kubectl("create", "serviceaccount", "dev", "-n", OPEN)
        resources = "--resource=pods,pods/status,pods/binding,bindings"
        await plane.kubectl("create", "clusterrole", "dev", "--verb=*", resources)
        await plane.kubectl(
            "create", "clusterrolebinding", "dev", "--clusterrole=dev", f"--user={USER}"
        )
        for name in (OPEN, CLOSED):
            await plane.api.wait(f"/api/v1/namespaces/{name}/serviceaccounts/default", bool)
        self.user = await plane.api_for(f"{OPEN}/dev")
        self._agent_kubeconfig = str(await plane.kubeconfig_for("mcs-system/mcs-agent"))

        async def policies_are_enforced():
            try:
                await self.dry_run(elected(**CLUSTER_RULES["custom-not-in"]))
            except ApiError as error:
                return "cluster label" in str(error)
            return False

        async def is_registered():
            return GATE in gates(await self.dry_run(elected()))

        await eventually(policies_are_enforced)
        self.webhook.call(self.webhook.start())
        await eventually(is_registered, ignoring=(ApiError,))

    async def dry_run(self, manifest):
        return await self.user.create(
            f"{path(manifest['metadata']['namespace'])}?dryRun=All", manifest
        )

    async def create(self, manifest):
        """Create a pod as the user, and return its path."""
        metadata = manifest["metadata"]
        await self.user.create(path(metadata["namespace"]), manifest)
        return path(metadata["namespace"], metadata["name"])

    async def create_in_phase(self, phase):
        """Create an elected pod, take it to a phase as the agent does, and return its path."""
        manifest = elected(cluster="c2" if phase == "pinned" else "")
        place, name = await self.create(manifest), manifest["metadata"]["name"]
        agent = await connect(self._agent_kubeconfig)
        try:
            found = await agent.get(PODS, name, namespace=OPEN)
            if phase == "remote":
                await patch_pod(agent, found, build_run_remote_patch(found, KEYS))
            if phase in {"local", "left"}:
                placement = format_placement_id(found.metadata.uid, 1)
                found = await patch_pod(agent, found, build_run_local_patch(found, placement, KEYS))
            if phase == "left":
                await PodStateWriter(agent, KEYS).bind_instead_of_holding(found, "mcs-c2")
        finally:
            await agent.close()
        return place

    async def apply(self, manifest):
        """Run `kubectl apply` as the user; a warning is an error."""
        options = (f"--as={USER}", "--warnings-as-errors", "--validate=false")
        await self.plane.kubectl("apply", *options, "-f", "-", stdin=json.dumps(manifest))

    @contextlib.contextmanager
    def webhook_down(self):
        self.webhook.call(self.webhook.stop())
        try:
            yield
        finally:
            self.webhook.call(self.webhook.start())


@pytest.fixture(scope="module")
def source():
    made = Source()
    with contextlib.closing(made.plane):
        asyncio.run(made.start())
        with contextlib.closing(made.webhook):
            yield made


def elected(**fields):
    return pod(f"p{next(_numbers)}", namespace=OPEN, **fields)


def ordinary(namespace=OPEN, **fields):
    return plain(f"p{next(_numbers)}", namespace, **fields)


def gates(found):
    return [gate["name"] for gate in found["spec"].get("schedulingGates", ())]


def annotate(annotations):
    return {"metadata": {"annotations": annotations}}


def trusted_annotations(found):
    annotations = found["metadata"].get("annotations", {})
    return {
        key: annotations.get(key)
        for key in (*KEYS.get_creator_annotation_keys(), KEYS.placement_annotation)
    }


def require(key, operator, *values):
    """Return the affinity of a pod that requires one expression."""
    expression = {"key": key, "operator": operator, "values": list(values)}
    required = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    return {
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    }


PHASES = ["gated", "pinned", "remote", "local", "left"]
CHANGES = [FORGED, dict.fromkeys(FORGED), {KEYS.placement_annotation: None, **FORGED}]


@pytest.mark.parametrize("phase", PHASES)
async def test_the_webhook_reverts_changes_to_the_creator_and_placement_annotations(source, phase):
    place = await source.create_in_phase(phase)
    before = trusted_annotations(await source.user.get(place))
    assert before[KEYS.creator_annotation] == USER

    for change in CHANGES:
        assert trusted_annotations(await source.user.merge(place, annotate(change))) == before


@pytest.mark.parametrize("phase", PHASES)
async def test_the_creator_cannot_be_changed_while_the_webhook_is_down(source, phase):
    place = await source.create_in_phase(phase)

    with source.webhook_down():
        for change, suffix in itertools.product(CHANGES, ("", "/status")):
            with pytest.raises(ApiError, match=r"only mcs writes|failed calling webhook"):
                await source.user.merge(place + suffix, annotate(change))
        await source.user.merge(place, annotate({"note": "other annotations may change"}))


@pytest.mark.parametrize("phase", PHASES)
async def test_a_user_can_set_the_active_deadline_of_an_elected_pod_in_every_phase(source, phase):
    place = await source.create_in_phase(phase)

    changed = await source.user.merge(place, {"spec": {"activeDeadlineSeconds": 600}})

    assert changed["spec"]["activeDeadlineSeconds"] == 600


@pytest.mark.parametrize("namespace", [OPEN, CLOSED])
@pytest.mark.parametrize("suffix", ["", "/status"])
async def test_an_ordinary_pod_cannot_be_marked_as_a_local_pod(source, namespace, suffix):
    place = await source.create(ordinary(namespace))
    uid = (await source.user.get(place))["metadata"]["uid"]

    with pytest.raises(ApiError, match="only mcs writes"):
        await source.user.merge(place + suffix, annotate({KEYS.placement_annotation: f"{uid}.1"}))


@pytest.mark.parametrize("resource", ["pods/{}/binding", "bindings"])
@pytest.mark.parametrize(
    "metadata",
    [
        {"annotations": FORGED},
        {"annotations": {KEYS.placement_annotation: ""}},
        {"labels": {KEYS.proxy_uid_label: "u"}},
    ],
    ids=["creator", "placement", "delegate"],
)
async def test_a_pod_binding_cannot_set_labels_or_annotations_that_are_reserved_for_mcs(
    source, resource, metadata
):
    name = (await source.create_in_phase("local")).rpartition("/")[2]
    place = f"/api/v1/namespaces/{OPEN}/{resource.format(name)}"
    binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": "node-0"}}

    with pytest.raises(ApiError, match="only mcs writes"):
        await source.user.create(place, {**binding, "metadata": {"name": name, **metadata}})
    await source.user.create(place, binding)


@pytest.mark.parametrize("key", FORGED)
async def test_a_user_cannot_forge_the_creator_annotation_by_bypassing_the_webhook(source, key):
    forged = {key: FORGED[key]}
    for namespace_name in (OPEN, CLOSED):
        with pytest.raises(ApiError, match="only mcs writes"):
            await source.dry_run(ordinary(namespace_name, annotations=forged))
    with source.webhook_down():
        with pytest.raises(ApiError, match="only mcs writes"):
            await source.dry_run(elected(annotations=forged))
        with pytest.raises(ApiError, match=r"only mcs writes|failed calling webhook"):
            await source.dry_run(elected(annotations=forged, schedulingGates=[{"name": GATE}]))


async def test_adding_the_tolerations_of_a_proxy_to_an_existing_ordinary_pod_is_rejected(source):
    similar = [{"key": VIRTUAL_NODE_TAINT, "operator": "Exists", "effect": "NoExecute"}]
    place = await source.create(ordinary(schedulerName="mcs", tolerations=similar))
    tolerations = [*(await source.user.get(place))["spec"]["tolerations"], *PROXY_TOLERATIONS]

    with pytest.raises(ApiError, match="pods are elected when they are created"):
        await source.user.merge(place, {"spec": {"tolerations": tolerations}})


@pytest.mark.parametrize("key", [VIRTUAL_NODE_TAINT, ""])
async def test_a_broad_toleration_does_not_create_a_proxy_that_the_webhook_has_not_seen(
    source, key
):
    fields = {"schedulerName": "mcs", "tolerations": [{"key": key, "operator": "Exists"}]}

    created = await source.dry_run(ordinary(**fields))

    assert trusted_annotations(created)[KEYS.creator_annotation] == USER
    with pytest.raises(ApiError, match="looks like a proxy"):
        await source.dry_run(ordinary(CLOSED, **fields))
    with source.webhook_down(), pytest.raises(ApiError, match="failed calling webhook"):
        await source.dry_run(ordinary(**fields))


CLUSTER_RULES = {
    "name-not-in": require(CLUSTER_NAME_LABEL, "NotIn", "c3", "c1"),
    "name-does-not-exist": require(CLUSTER_NAME_LABEL, "DoesNotExist"),
    "name-in": require(CLUSTER_NAME_LABEL, "In", "c2"),
    "name-selector": {"nodeSelector": {CLUSTER_NAME_LABEL: "c2"}},
    "custom-not-in": require("country", "NotIn", "de"),
    "custom-does-not-exist": require("country", "DoesNotExist"),
    "custom-selector": {"nodeSelector": {"country": "fr"}},
    "well-known-key": require("topology.kubernetes.io/region", "NotIn", "eu"),
    "name-spread": spread(term(CLUSTER_NAME_LABEL)),
    "name-anti-affinity": required("podAntiAffinity", term(CLUSTER_NAME_LABEL)),
    "custom-spread": spread(term("disk"), term("country")),
    "custom-affinity": required("podAffinity", term("country")),
    "custom-anti-affinity": required("podAntiAffinity", term("country")),
}
OTHER_RULES = {
    "none": {},
    "node-not-in": require("disk", "NotIn", "de"),
    "node-does-not-exist": require("try", "DoesNotExist"),
    "node-selector": {"nodeSelector": {"kubernetes.io/os": "linux"}},
    "node-spread": spread(term("disk")),
    "node-anti-affinity": required("podAntiAffinity", term("disk")),
    "preferred-spread": spread(term(CLUSTER_NAME_LABEL), term("country"), when="ScheduleAnyway"),
}
AVOIDS_OTHERS = {
    "avoids-another-cluster": require(CLUSTER_NAME_LABEL, "NotIn", "c", "c2"),
    "avoids-another-country": require("country", "NotIn", "fr"),
}


@pytest.mark.parametrize("rule", CLUSTER_RULES)
async def test_a_pod_that_restricts_its_target_clusters_is_refused_while_the_webhook_is_down(
    source, rule
):
    with source.webhook_down(), pytest.raises(ApiError, match=r"failed calling|cluster label"):
        await source.dry_run(elected(**CLUSTER_RULES[rule]))


@pytest.mark.parametrize("rule", OTHER_RULES | AVOIDS_OTHERS)
async def test_pods_that_may_run_locally_use_the_default_scheduler_while_the_webhook_is_down(
    source, rule
):
    with source.webhook_down():
        made = await source.dry_run(elected(**(OTHER_RULES | AVOIDS_OTHERS)[rule]))

    assert (made["spec"]["schedulerName"], gates(made)) == ("default-scheduler", [])


async def test_only_pods_that_restrict_their_target_clusters_wait_while_the_scheduler_is_down(
    source, monkeypatch
):
    monkeypatch.setattr(source.webhook, "away", "no mcs scheduler is active")

    for rules, scheduler in ((CLUSTER_RULES, "mcs"), (OTHER_RULES, "default-scheduler")):
        for name, rule in rules.items():
            made = await source.dry_run(elected(**rule))
            assert (made["spec"]["schedulerName"], gates(made)) == (scheduler, []), name


async def test_pods_that_mcs_never_places_are_admitted_even_if_they_select_cluster_labels(source):
    rule = CLUSTER_RULES["custom-not-in"]
    daemon = elected(**rule)
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "d", "uid": "u"}
    daemon["metadata"]["ownerReferences"] = [{**owner, "controller": True}]

    with source.webhook_down():
        for manifest in (ordinary(**rule), elected(nodeName="node-0", **rule), daemon):
            assert not gates(await source.dry_run(manifest))


async def test_removing_a_users_scheduling_gate_keeps_the_scheduling_gate_of_mcs(source):
    applied = elected(schedulingGates=OWN_GATE)
    await source.apply(applied)
    patched = await source.create(elected(schedulingGates=OWN_GATE))

    del applied["spec"]["schedulingGates"]
    await source.apply(applied)
    await source.user.merge(patched, NO_GATES)

    for place in (path(OPEN, applied["metadata"]["name"]), patched):
        assert gates(await source.user.get(place)) == [GATE]


async def test_only_the_users_own_gate_can_be_removed_while_the_webhook_is_down(source):
    place = await source.create(elected(schedulingGates=OWN_GATE))
    name = place.rpartition("/")[2]
    own = json.dumps({"spec": {"schedulingGates": [{"$patch": "delete", **OWN_GATE[0]}]}})

    with source.webhook_down():
        with pytest.raises(ApiError, match=r"could run twice.*keep"):
            await source.user.merge(place, NO_GATES)
        await source.plane.kubectl("patch", "pod", name, "-n", OPEN, f"--as={USER}", "-p", own)

    assert gates(await source.user.get(place)) == [GATE]


async def test_a_user_cannot_remove_the_mcs_scheduling_gate_by_imitating_the_agent(source):
    place = await source.create_in_phase("gated")
    tolerations = [*(await source.user.get(place))["spec"]["tolerations"], *PROXY_TOLERATIONS]
    spec = {"tolerations": tolerations, "nodeSelector": {VIRTUAL_NODE_TAINT: "mcs"}}

    for patch in (
        FORCE,
        {**annotate({KEYS.placement_annotation: "u.1"}), **NO_GATES},
        {"spec": {**spec, **NO_GATES["spec"]}},
    ):
        with pytest.raises(ApiError, match=r"could run twice|only mcs writes"):
            await source.user.merge(place, patch)


@pytest.mark.parametrize("phase", ["gated", "pinned"])
async def test_the_finalizer_of_a_waiting_pod_stays_until_the_pod_is_deleted(source, phase):
    place, no_finalizers = await source.create_in_phase(phase), {"metadata": {"finalizers": None}}

    kept = await source.user.merge(place, no_finalizers)

    assert kept["metadata"].get("finalizers") == [KEYS.proxy_finalizer]
    with source.webhook_down():
        with pytest.raises(ApiError, match="delete the pod first"):
            await source.user.merge(place, no_finalizers)
        await source.user.delete(place)
        await source.user.merge(place, no_finalizers)
    await source.user.wait_gone(place)


@pytest.mark.parametrize("down", [False, True], ids=["webhook-up", "webhook-down"])
async def test_an_administrator_can_force_the_removal_of_the_mcs_gate_and_gets_a_warning(
    source, down
):
    place = await source.create_in_phase("gated")
    patch = {**FORCE, "metadata": {**FORCE["metadata"], "finalizers": None}}
    command = ("patch", "pod", place.rpartition("/")[2], "-n", OPEN, "--type=merge")

    with (
        source.webhook_down() if down else contextlib.nullcontext(),
        pytest.raises(KubectlFailed, match=r"Warning: .*may also be running"),
    ):
        await source.plane.kubectl(*command, "--warnings-as-errors", "-p", json.dumps(patch))

    opened = await source.user.get(place)
    assert (gates(opened), opened["metadata"].get("finalizers")) == ([], None)


async def test_forcing_removal_of_the_mcs_gate_requires_the_force_annotation_in_the_same_request(
    source,
):
    place = await source.create(elected(annotations=FORCE["metadata"]["annotations"]))

    assert gates(await source.plane.api.merge(place, NO_GATES)) == [GATE]
    with source.webhook_down(), pytest.raises(ApiError, match="could run twice"):
        await source.plane.api.merge(place, NO_GATES)
