"""Users and controllers can treat a proxy like any other pod."""

import asyncio
import json

import pytest

from mcs.kubernetes.nodes.virtual_nodes import build_node_manifest
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from tests.control_planes.served_webhook import (
    ELECTED,
    KEYS,
    dry,
    is_proxy,
    pod,
    pods,
)
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed

pytestmark = pytest.mark.kubernetes

GPU = {"key": "gpu", "operator": "Exists", "effect": "NoSchedule"}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
EPHEMERAL = {"volumeClaimTemplate": {"metadata": {}, "spec": {**CLAIM, "volumeMode": "Block"}}}
DEVICES = {"devices": {"requests": [{"name": "d", "exactly": {"deviceClassName": "gpu"}}]}}
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "operator": "Exists"}
SOON = {**UNREACHABLE, "effect": "NoExecute", "tolerationSeconds": 5}
ANY = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 60}

ACTING = {
    "schedulerName": "volcano",
    "tolerations": [GPU, SOON],
    "volumes": [
        {"name": "scratch", "ephemeral": EPHEMERAL},
        {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
    ],
    "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "one-gpu"}],
    "containers": [
        {
            "name": "main",
            "image": "none",
            "volumeDevices": [{"name": "scratch", "devicePath": "/dev/x"}],
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            "resources": {"claims": [{"name": "gpu"}]},
        }
    ],
}
CONSTRAINED = {
    "nodeSelector": {"kubernetes.io/os": "linux"},
    "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
        {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"a": "b"}}}
    ]}},
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    ],
}  # fmt: skip


def manifest(name, **spec):
    return {"apiVersion": "v1", "kind": "Pod", **pod(name, annotations=ELECTED, **spec)}


async def users_spec(plane, name, namespace="elected"):
    """Return the spec of the pod that a delegate would be made from."""
    found = await plane.api.get(f"{pods(namespace)}/{name}")
    return stated(
        json.loads(reconstruct_user_pod(decode_pod(json.dumps(found).encode()), KEYS).text)["spec"]
    )


def stated(value):
    """Return the value without the nulls that API servers before 1.35 add."""
    if isinstance(value, dict):
        return {key: stated(each) for key, each in value.items() if each is not None}
    return [stated(each) for each in value] if isinstance(value, list) else value


async def bind(plane, name):
    """Bind to a virtual node, as the agent does."""
    body = {
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": {"name": name},
        "target": {"apiVersion": "v1", "kind": "Node", "name": "mcs-c2"},
    }
    # The pod garbage collector deletes the pods of a node that has been missing for 40 seconds.
    await plane.apply([build_node_manifest("c2", KEYS)])
    path = f"{pods('elected')}/{name}/binding"
    await plane.kubectl("create", "--raw", path, "-f", "-", stdin=json.dumps(body))


@pytest.mark.parametrize(
    ("name", "spec"),
    [
        ("plain", {}),
        ("constrained", CONSTRAINED),
        ("acting", ACTING),
        ("tolerant", {"tolerations": [GPU, ANY]}),
        ("patient", {"tolerations": [{**UNREACHABLE, "effect": "NoExecute"}]}),
        ("careless", {"tolerations": [{"operator": "Exists"}]}),
    ],
)
async def test_the_same_manifest_can_be_applied_again(plane, webhook, name, spec):
    body = json.dumps(manifest(name, **spec))
    apply = ("apply", "-n", "elected", "-f", "-")

    await plane.kubectl(*apply, stdin=body)
    first = await plane.api.get(f"{pods('elected')}/{name}")
    await plane.kubectl(*apply, stdin=body)
    await bind(plane, name)
    bound = await plane.api.get(f"{pods('elected')}/{name}")
    await plane.kubectl(*apply, stdin=body)
    await plane.kubectl(*apply, "--server-side", "--force-conflicts", stdin=body)

    last = await plane.api.get(f"{pods('elected')}/{name}")
    assert is_proxy(first)
    assert {**first["spec"], "nodeName": "mcs-c2"} == bound["spec"] == last["spec"]
    assert last["metadata"]["annotations"][KEYS.elect_annotation] == ""
    users = await users_spec(plane, name)
    plain = await dry(plane, pod("plain-twin", **spec))
    for field, value in spec.items():
        if field not in plain["spec"]:
            # This Kubernetes version drops the field.
            continue
        # Admission plugins add entries to these fields.
        if field in {"tolerations", "volumes"}:
            assert all(item in users[field] for item in value)
        elif field != "containers":
            assert users[field] == value


async def test_no_resource_claim_or_ephemeral_pvc_is_created_for_a_proxy(plane, webhook):
    if "resource.k8s.io/v1" not in await plane.kubectl("api-versions"):
        pytest.skip("resource claims need Kubernetes 1.34")
    template = {"metadata": {"name": "one-gpu"}, "spec": {"spec": DEVICES}}
    group = "/apis/resource.k8s.io/v1/namespaces/elected"
    await plane.api.create(f"{group}/resourceclaimtemplates", template)
    volume = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM}}}
    claim = {"name": "gpu", "resourceClaimTemplateName": "one-gpu"}
    both = {"volumes": [volume], "resourceClaims": [claim]}

    await plane.api.create(pods("elected"), pod("proxy", annotations=ELECTED, **both))
    await plane.api.create(pods("elected"), pod("other", schedulerName="nobody", **both))

    async def owners(path):
        await plane.api.wait(path, lambda found: found["items"])
        found = await plane.api.items(path)
        return {item["metadata"]["ownerReferences"][0]["name"] for item in found}

    assert await owners(f"{group}/resourceclaims") == {"other"}
    assert await owners("/api/v1/namespaces/elected/persistentvolumeclaims") == {"other"}


TERM = {"matchExpressions": [{"key": "zone", "operator": "Equals", "values": ["a"]}]}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.mark.parametrize(
    "typo",
    [
        {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [TERM]}}}},
        {"affinity": {"podAntiAffinity": {REQUIRED: [{"labelSelector": {}}]}}},
        {"topologySpreadConstraints": [{"maxSkew": 0, "topologyKey": "z"}]},
        {"nodeSelector": {"zone": "not a label value!"}},
        {"tolerations": [{"key": "gpu", "operator": "Exists", "value": "yes"}]},
        {"tolerations": [{**SOON, "effect": "NoSchedule"}]},
    ],
)
async def test_an_invalid_elected_pod_gets_the_same_error_as_an_invalid_plain_pod(
    plane, webhook, typo
):
    with pytest.raises(ApiError) as plain:
        await dry(plane, pod("typo", **typo))
    with pytest.raises(ApiError) as elected:
        await dry(plane, pod("typo", annotations=ELECTED, **typo))

    assert elected.value.status == plain.value.status == 422
    assert str(elected.value) == str(plain.value)


async def test_a_proxy_can_be_replaced_with_an_edited_version_of_its_manifest(plane, webhook):
    await plane.api.create(pods("elected"), pod("replaced", annotations=ELECTED, **ACTING))
    await bind(plane, "replaced")
    path = f"{pods('elected')}/replaced"
    before = await users_spec(plane, "replaced")
    text = await plane.kubectl("get", "-n", "elected", "pod", "replaced", "-o", "json")
    edited = text.replace('"image": "none"', '"image": "another"')
    release = {"metadata": {"finalizers": None}}

    replacing = asyncio.create_task(
        plane.kubectl("replace", "--force", "--grace-period=0", "-f", "-", stdin=edited)
    )
    await plane.api.wait(path, lambda found: "deletionTimestamp" in found["metadata"])
    # Remove the finalizer, as the feedback controller does.
    await plane.api.merge(path, release)
    await plane.api.delete(path, {"gracePeriodSeconds": 0})
    await asyncio.wait_for(replacing, 60)

    made = await plane.api.get(path)
    assert is_proxy(made)
    assert "nodeName" not in made["spec"]
    assert made["metadata"]["finalizers"] == [KEYS.proxy_finalizer]
    after = await users_spec(plane, "replaced")
    assert after["containers"][0].pop("image") == "another"
    assert before["containers"][0].pop("image") == "none"
    assert after == {**after, **before}


async def test_kubectl_debug_either_copies_a_proxy_as_an_elected_pod_or_fails_with_instructions(
    plane, webhook
):
    await plane.api.create(pods("elected"), pod("simple", annotations=ELECTED, **CONSTRAINED))
    await plane.api.create(pods("elected"), pod("complex", annotations=ELECTED, **ACTING))
    await bind(plane, "simple")
    debug = ("debug", "-n", "elected", "--attach=false", "--image=busybox", "--profile=general")

    await plane.kubectl(*debug, "simple", "--copy-to=simple-copy")
    await plane.kubectl(*debug, "simple", "--copy-to=neighbour", "--same-node")
    with pytest.raises(KubectlFailed, match="--keep-annotations"):
        await plane.kubectl(*debug, "complex", "--copy-to=complex-copy")
    await plane.kubectl(*debug, "complex", "--copy-to=complex-copy", "--keep-annotations")

    for name in ("simple-copy", "neighbour", "complex-copy"):
        made = await plane.api.get(f"{pods('elected')}/{name}")
        assert is_proxy(made)
        assert KEYS.elect_annotation in made["metadata"]["annotations"]
        assert "nodeName" not in made["spec"]
    assert (await users_spec(plane, "complex-copy"))["schedulerName"] == "volcano"


async def test_a_copy_of_a_proxy_manifest_that_sets_a_node_name_creates_an_ordinary_pod(
    plane, webhook
):
    await plane.api.create(pods("elected"), pod("original", annotations=ELECTED, **ACTING))
    copy = await plane.api.get(f"{pods('elected')}/original")
    copy["metadata"] = {"name": "here", "annotations": copy["metadata"]["annotations"]}
    copy["spec"]["nodeName"] = "node-0"

    made = await dry(plane, copy)

    assert made["spec"]["schedulerName"] == "volcano"
    assert stated(made["spec"]["volumes"][0]) == ACTING["volumes"][0]
    assert KEYS.removed_fields_annotation not in made["metadata"]["annotations"]


async def test_status_and_finalizers_change_while_the_webhook_is_down(plane, webhook):
    await plane.api.create(pods("elected"), pod("steady", annotations=ELECTED, **ACTING))
    path = f"{pods('elected')}/steady"
    webhook.call(webhook.stop())
    try:
        await plane.api.merge(f"{path}/status", {"status": {"message": "hello"}})
        await plane.api.merge(path, {"metadata": {"labels": {"a": "b"}, "finalizers": None}})
        with pytest.raises(ApiError, match="failed calling webhook"):
            await plane.api.merge(path, {"spec": {"activeDeadlineSeconds": 5}})
        await plane.api.delete(path)
    finally:
        webhook.call(webhook.start())


HOUSE = [
    {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "house-default"},
        "value": 1000,
        "globalDefault": True,
    },
    {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "sandbox"},
        "handler": "runsc",
        "scheduling": {"nodeSelector": {"sandbox": "yes"}, "tolerations": [GPU]},
    },
    {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": "default", "namespace": "limited"},
        "imagePullSecrets": [{"name": "house"}],
    },
]


async def test_defaults_from_the_sources_admission_are_not_sent_to_the_target(plane, webhook):
    await plane.apply(HOUSE)
    memory = {"requests": {"memory": "1Mi"}}
    main = {"name": "main", "image": "none", "resources": memory}
    body = pod("filled", annotations=ELECTED, runtimeClassName="sandbox", containers=[main])
    stated = {
        "imagePullSecrets": [{"name": "mine"}],
        "serviceAccountName": "default",
        "nodeSelector": {"mine": "yes"},
        "priorityClassName": "house-default",
        "tolerations": [GPU],
    }

    await plane.api.create(pods("limited"), body)
    await plane.api.create(pods("limited"), pod("stated", annotations=ELECTED, **stated))

    seen = await plane.api.get(f"{pods('limited')}/filled")
    assert seen["spec"]["containers"][0]["resources"]["requests"] == {
        "cpu": "123m",
        "memory": "1Mi",
    }
    assert seen["spec"]["priorityClassName"] == "house-default"
    assert seen["spec"]["imagePullSecrets"] == [{"name": "house"}]
    spec = await users_spec(plane, "filled", "limited")
    assert spec["containers"][0]["resources"] == memory
    assert not stated.keys() & spec.keys()
    assert spec["runtimeClassName"] == "sandbox"
    spec = await users_spec(plane, "stated", "limited")
    assert {**spec, **stated, "tolerations": spec["tolerations"]} == spec
    assert GPU in spec["tolerations"]


async def test_a_controllers_changes_to_a_gated_pod_reach_its_delegate(plane, webhook):
    gates = [{"name": "queue.example.org/admission"}]
    await plane.api.create(
        pods("elected"), pod("gated", annotations=ELECTED, schedulingGates=gates)
    )
    admission = {"nodeSelector": {"flavor": "spot"}, "schedulingGates": None}

    await plane.api.merge(f"{pods('elected')}/gated", {"spec": admission})

    assert (await users_spec(plane, "gated"))["nodeSelector"] == {"flavor": "spot"}


async def test_the_recorded_spec_of_a_replica_set_pod_omits_defaults_that_admission_added(
    plane, webhook
):
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels, "annotations": ELECTED}, "spec": pod("x")["spec"]}
    await plane.apply(
        {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": {"name": "web", "namespace": "limited"},
            "spec": {"selector": {"matchLabels": labels}, "template": template},
        }
    )
    path = f"{pods('limited')}?labelSelector=app%3Dweb"
    await plane.api.wait(path, lambda found: found["items"])
    [made] = await plane.api.items(path)

    spec = await users_spec(plane, made["metadata"]["name"], "limited")

    assert spec["containers"][0]["resources"] == {}
    assert not {"tolerations", "serviceAccountName", "schedulerName"} & spec.keys()
