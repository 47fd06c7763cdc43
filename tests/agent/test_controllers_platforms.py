"""Remote pods in clusters whose admission and network plugins change or refuse pods.

The clusters are in memory. c1 is a source and a target without nodes, and c2 is a target.
"""

import asyncio

import pytest

from mcs.agent.observer.unhandled_pods import BINDING_WAIT_S, PREEMPTION_WAIT_S
from mcs.errors import Conflict, Forbidden, Invalid, NotFound, Unreachable
from mcs.kubernetes.kinds import EVENTS, NAMESPACES, NODES, PODS, SECRETS, SERVICE_ACCOUNTS
from mcs.kubernetes.platforms import OPENSHIFT_UID_RANGE
from mcs.kubernetes.pod_state import find_local_placement
from mcs.kubernetes.pods.mirror_record import CopiedValueDigests
from mcs.kubernetes.pods.scale_down import DELETION_COST
from mcs.ports import Patch
from tests.support import agent_federation
from tests.support.agent_federation import DELEGATE
from tests.support.local_wait_federation import GANG, Federation
from tests.support.members import KEYS
from tools.polling import eventually

OVN, CALICO = "k8s.ovn.org/pod-networks", "cni.projectcalico.org/podIPs"
NEG_GATE = "cloud.google.com/load-balancer-neg-ready"
SETTLE_S = 20
SIDECAR = {"name": "istio-proxy", "image": "istio"}


def mutate(cluster, path, value):
    async def add(_pod, _namespace):
        return [{"op": "add", "path": path, "value": value}]

    cluster.mutators.append(add)


def refuse_changes(cluster, key, error=None, field="annotations"):
    """Make a cluster refuse every change to a key of its pod, and return the refused requests."""
    refused = []

    def validate(request):
        if request.kind is PODS and request.verb == "patch":
            [stored] = cluster.objects(PODS)
            old, new = (pod["metadata"].get(field, {}).get(key) for pod in (stored, request.body))
            if old != new:
                refused.append(request)
                raise error or Forbidden("denied by a policy", code=403)

    cluster.validators.append(validate)
    return refused


async def patch_metadata(cluster, name, **metadata):
    await cluster.patch(PODS, name, {"metadata": metadata}, namespace="default")
    await asyncio.sleep(SETTLE_S)


def list_events(world, reason):
    return [item["message"] for item in world.source.objects(EVENTS) if item["reason"] == reason]


async def run_pod(world, **fields):
    await world.create(cpu="1", **fields)
    return await world.wait_for(lambda pod: pod.status.phase == "Running")


async def delete_pod(world):
    await world.source.delete(PODS, "a", namespace="default")
    await asyncio.sleep(2 * SETTLE_S)
    assert not world.source.objects(PODS)


async def test_the_annotations_of_the_targets_network_plugin_do_not_reach_the_proxy():
    async with Federation().running() as world:
        await run_pod(world)

        await patch_metadata(world.target, DELEGATE, annotations={OVN: "x", CALICO: "x", "a": "x"})

        assert (await world.proxy()).metadata.annotations.keys() & {OVN, CALICO, "a"} == {"a"}


@pytest.mark.parametrize(
    ("key", "error"),
    [
        ("bad", Forbidden("no", code=403)),
        ("bad", Invalid("no", code=400)),
        ("bad", NotFound("no", code=404)),
        ("bad", Conflict("no", code=409)),
        ("bad", Unreachable("no", code=500)),
        (KEYS.mirrored_digests_annotation, None),
    ],
)
async def test_a_refused_annotation_blocks_neither_the_status_nor_the_deletion(key, error):
    async with Federation().running() as world:
        for name in "bad", "good":
            mutate(world.target, f"/metadata/annotations/{name}", "x")
        refused = refuse_changes(world.source, key, error)

        proxy = await run_pod(world)
        await asyncio.sleep(2 * SETTLE_S)

        # Without the record, a copied annotation would count as the user's.
        assert ("good" in proxy.metadata.annotations) == (key != KEYS.mirrored_digests_annotation)
        assert 0 < len(refused) <= 10
        assert len(list_events(world, "MetadataRefused")) == 1
        await delete_pod(world)


async def test_a_refused_annotation_is_copied_once_the_source_allows_it():
    async with Federation().running() as world:
        await run_pod(world)
        await patch_metadata(world.target, DELEGATE, annotations={"step": "1"})
        refuse_changes(world.source, "step")
        await patch_metadata(world.target, DELEGATE, annotations={"step": "2"})

        world.source.validators.pop()

        await world.wait_for(lambda pod: pod.metadata.annotations["step"] == "2")
        assert (await world.delegate()).metadata.annotations["step"] == "2"


@pytest.mark.parametrize("is_refused", [False, True])
async def test_a_proxy_loses_the_network_annotation_that_an_older_agent_copied(is_refused):
    async with Federation().running() as world:
        record = CopiedValueDigests((await run_pod(world)).metadata.annotations, KEYS)
        record.set(CALICO, "x")
        await world.kill("c1")
        await patch_metadata(world.target, DELEGATE, annotations={CALICO: "x"})
        copied = {CALICO: "x", KEYS.mirrored_digests_annotation: record.annotation_value}
        await patch_metadata(world.source, "a", annotations=copied)
        if is_refused:
            refuse_changes(world.source, CALICO)

        world.start("c1")
        await asyncio.sleep(SETTLE_S)

        assert (CALICO in (await world.proxy()).metadata.annotations) == is_refused
        assert (await world.delegate()).metadata.annotations[CALICO] == "x"
        await delete_pod(world)


@pytest.mark.parametrize("field", ["labels", "annotations"])
async def test_a_key_that_the_target_refuses_does_not_block_other_changes(field):
    async with Federation().running() as world:
        await run_pod(world)
        refused = refuse_changes(world.target, "bad", field=field)

        await patch_metadata(world.source, "a", **{field: {"bad": "x", "good": "x"}})

        assert getattr((await world.delegate()).metadata, field)["good"] == "x"
        assert len(refused) == 2
        assert list_events(world, "ChangeRefused")
        world.target.validators.pop()
        await patch_metadata(world.source, "a", **{field: {"good": "y"}})
        assert getattr((await world.delegate()).metadata, field)["bad"] == "x"


async def test_a_refused_deletion_cost_does_not_block_the_binding():
    world, refused = Federation(), []
    create = world.source.create

    async def refuse_cost(kind, manifest, **options):
        if DELETION_COST in manifest["metadata"].get("annotations", {}):
            refused.append(manifest)
            raise Forbidden("denied by a policy", code=403)
        return await create(kind, manifest, **options)

    world.source.create = refuse_cost
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r", "controller": True}
    mutate(world.source, "/metadata/ownerReferences", [owner | {"uid": "u"}])
    async with world.running():
        await run_pod(world)

    assert refused


async def test_only_the_load_balancer_of_the_source_makes_a_proxy_ready():
    async def set_conditions(cluster, name, *types):
        patch = {"status": {"conditions": [{"type": each, "status": "True"} for each in types]}}
        await cluster.patch(
            PODS, name, patch, namespace="default", subresource="status", type=Patch.STRATEGIC
        )
        await asyncio.sleep(SETTLE_S)
        conditions = (await world.proxy()).status.conditions
        return {item.type for item in conditions if item.status == "True"} & {NEG_GATE, "Ready"}

    async with Federation().running() as world:
        pinned = {KEYS.clustername_annotation: "c2"}
        await run_pod(world, annotations=pinned, readinessGates=[{"conditionType": NEG_GATE}])

        assert not await set_conditions(world.target, DELEGATE, NEG_GATE, "Ready")
        assert await set_conditions(world.source, "a", NEG_GATE) == {NEG_GATE, "Ready"}


@pytest.mark.parametrize("is_openshift", [True, False])
async def test_the_ids_of_an_openshift_source_are_removed_only_for_openshift(is_openshift):
    user = {"runAsUser": 1000680000, "runAsNonRoot": True}
    fields = {"f:spec": {"f:containers": {'k:{"name":"main"}': {"f:image": {}}}}}
    async with Federation().running() as world:
        if is_openshift:
            patch = {"metadata": {"annotations": {OPENSHIFT_UID_RANGE: "1000730000/10000"}}}
            await world.target.patch(NAMESPACES, "default", patch)
        mutate(world.source, "/metadata/managedFields", [{"fieldsV1": fields}])
        mutate(world.source, "/spec/containers/0/securityContext", user)
        context = {"seLinuxOptions": {"level": "s0:c26,c5"}, "fsGroup": 1000680000}
        await run_pod(world, securityContext=context)
        debug = {"name": "debug", "image": "busybox", "securityContext": user}
        await world.source.patch(
            *(PODS, "a", {"spec": {"ephemeralContainers": [debug]}}),
            namespace="default",
            subresource="ephemeralcontainers",
        )
        await asyncio.sleep(SETTLE_S)

        [spec] = (pod["spec"] for pod in world.target.objects(PODS))

    assert spec["securityContext"] == ({} if is_openshift else {"fsGroup": 1000680000})
    for container in *spec["containers"], *spec["ephemeralContainers"]:
        assert container["securityContext"] == ({"runAsNonRoot": True} if is_openshift else user)


async def test_a_delegate_gets_an_injected_pull_secret_and_those_of_the_targets_account():
    async with Federation().running() as world:
        metadata = {"name": "app", "labels": {"from.multicluster-scheduler/c1": "enabled"}}
        account = {"metadata": metadata, "imagePullSecrets": [{"name": "of-c2"}]}
        await world.target.create(SERVICE_ACCOUNTS, account, namespace="default")
        for name in "of-c1", "mirror":
            await world.source.create(SECRETS, {"metadata": {"name": name}}, namespace="default")
        fields = {"f:spec": {"f:serviceAccountName": {}}}
        mutate(world.source, "/metadata/managedFields", [{"fieldsV1": fields}])

        await run_pod(
            world,
            annotations={KEYS.injected_annotation: '{"pullSecrets": ["mirror"]}'},
            serviceAccountName="app",
            imagePullSecrets=[{"name": "of-c1"}, {"name": "mirror"}],
        )

        [copy] = (item["metadata"]["name"] for item in world.target.objects(SECRETS))
        [delegate] = world.target.objects(PODS)
    assert copy.startswith("c1-mirror-")
    assert delegate["spec"]["imagePullSecrets"] == [{"name": copy}, {"name": "of-c2"}]


async def test_a_pod_whose_sidecar_is_injected_after_the_webhook_stays_until_it_opts_in():
    async with Federation().running() as world:
        mutate(world.source, "/spec/containers/-", SIDECAR)
        await world.create(cpu="1")

        pod = await world.wait_until_ungated()

        assert not await world.delegate()
        assert "c2: the pod can run only in its source cluster" in str(pod.status.conditions)
        assert "Istio sidecar" in list_events(world, "KeptInSource")[0]
        await patch_metadata(world.source, "a", annotations={KEYS.allow_remote_annotation: "true"})
        await world.wait_for(lambda pod: pod.status.phase == "Running")


async def test_a_remote_pod_with_a_sidecar_gets_a_warning_and_outlives_its_opt_in():
    async with Federation().running() as world:
        mutate(world.source, "/spec/containers/-", SIDECAR)
        await run_pod(world, annotations={KEYS.allow_remote_annotation: "true"})

        # The pod now looks like one that an older version has placed.
        await patch_metadata(world.source, "a", annotations={KEYS.allow_remote_annotation: None})

        assert "Istio sidecar" in list_events(world, "MayNotWorkRemotely")[0]
        assert (await world.delegate()).status.phase == "Running"


async def test_a_pod_with_a_sidecar_leaves_a_source_that_is_no_target():
    async with agent_federation.Federation().running() as world:
        metadata = {"name": "a", "annotations": {KEYS.elect_annotation: ""}}
        pod = {"metadata": metadata, "spec": {"containers": [SIDECAR]}}
        await world.source.create(PODS, pod, namespace="default")

        await eventually(world.delegate)

        assert "Istio sidecar" in list_events(world, "MayNotWorkRemotely")[0]


async def test_one_member_with_a_sidecar_keeps_its_gang_in_the_source():
    async with Federation().running() as world:
        await world.create(cpu="1", annotations=GANG)
        metadata = {"name": "b", "annotations": {KEYS.elect_annotation: "", **GANG}}
        member = {"metadata": metadata, "spec": {"containers": [SIDECAR]}}
        await world.source.create(PODS, member, namespace="default")
        await asyncio.sleep(SETTLE_S)
        assert not world.target.objects(PODS)

        await world.source.create(NODES, {"metadata": {"name": "n1"}})
        status = {"status": (await world.target.read(NODES, "n1"))["status"]}
        await world.source.patch(NODES, "n1", status, subresource="status")

        await world.wait_for(lambda pod: find_local_placement(pod, KEYS))


@pytest.mark.parametrize("limit_s", [BINDING_WAIT_S, PREEMPTION_WAIT_S])
async def test_a_delegate_that_is_not_bound_to_its_nominated_node_is_reported(limit_s):
    status = {"nominatedNodeName": "n1"}
    if limit_s == PREEMPTION_WAIT_S:
        status["conditions"] = [
            {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
        ]
    async with Federation().running() as world:
        await world.kill("kube-scheduler")
        await world.create(cpu="1", annotations={KEYS.clustername_annotation: "c2"})
        await eventually(world.delegate)
        await world.target.patch(
            PODS, DELEGATE, {"status": status}, namespace="default", subresource="status"
        )

        await asyncio.sleep(limit_s - 5)

        assert "cannot start" not in str((await world.proxy()).status.conditions)
        await world.wait_for(lambda pod: "nominated node" in str(pod.status.conditions), SETTLE_S)
