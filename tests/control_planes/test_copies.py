"""ConfigMaps and Secrets follow pods into another cluster, on real control planes."""

import asyncio
import base64

import pytest

from mcs.kubernetes.objects.copies import make_copy_name
from tests.control_planes.pods import path, pod

pytestmark = pytest.mark.kubernetes

HIDDEN = base64.b64encode(b"what nobody else may see").decode()
# This is just below the limit of 1 MiB for a Secret.
LARGE = base64.b64encode(b"what nobody else may see" * 43_000).decode()
AGENT = "system:serviceaccount:mcs-system:mcs-agent"
SOON_S = 90.0


def config(name, namespace, **data):
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def secret(name, namespace, *, type="Opaque", immutable=False, **data):
    fields = {"type": type, "data": data, **({"immutable": True} if immutable else {})}
    return {**config(name, namespace), "kind": "Secret", **fields}


def place(namespace, kind, name=""):
    return f"/api/v1/namespaces/{namespace}/{kind}" + (f"/{name}" if name else "")


async def copies(plane, namespace):
    """Content of all copies in a namespace, by name."""
    label = "labelSelector=multicluster.admiralty.io%2Fsource"
    lists = [
        await plane.api.items(f"{place(namespace, kind)}?{label}")
        for kind in ("configmaps", "secrets")
    ]
    return {item["metadata"]["name"]: item.get("data") for items in lists for item in items}


async def test_a_remote_pod_gets_its_configmaps_and_secrets_and_their_updates(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    registry = "kubernetes.io/dockerconfigjson"
    await target.apply([config("settings", namespace, color="the target's")])
    await source.apply(
        [
            config("settings", namespace, color="red"),
            secret("password", namespace, immutable=True, password=HIDDEN),
            secret("large", namespace, file=LARGE),
            secret("registry", namespace, type=registry, **{".dockerconfigjson": "e30="}),
        ]
    )
    volumes = [
        {"name": "a", "secret": {"secretName": "large"}},
        {"name": "b", "projected": {"sources": [{"secret": {"name": "password"}}]}},
        {"name": "c", "configMap": {"name": "missing", "optional": True}},
    ]
    variables = {"envFrom": [{"configMapRef": {"name": "settings"}}]}
    fields = {"volumes": volumes, "imagePullSecrets": [{"name": "registry"}]}
    await source.apply([pod("p", namespace=namespace, cluster="c2", container=variables, **fields)])
    await source.api.wait_pod("p", "Running", namespace=namespace)

    names = [make_copy_name("c1", name) for name in ("settings", "password", "large", "registry")]
    expected = [
        {"color": "red"},
        {"password": HIDDEN},
        {"file": LARGE},
        {".dockerconfigjson": "e30="},
    ]
    assert await copies(target, namespace) == dict(zip(names, expected, strict=True))
    delegate = await target.api.get(path(namespace, f"c1-{namespace}-p"))
    assert delegate["spec"]["imagePullSecrets"] == [{"name": names[3]}]

    await source.api.merge(place(namespace, "configmaps", "settings"), {"data": {"color": "blue"}})
    await source.api.delete(place(namespace, "secrets", "password"))
    await source.apply([secret("password", namespace, immutable=True, password="bmV3")])
    await source.apply([config("missing", namespace, found="1")])
    await target.api.delete(place(namespace, "secrets", names[2]))
    expected = [
        {"color": "blue"},
        {"password": "bmV3"},
        {"file": LARGE},
        expected[3],
        {"found": "1"},
    ]
    wanted = dict(zip([*names, make_copy_name("c1", "missing")], expected, strict=True))

    async def current():
        return await copies(target, namespace) == wanted

    await federation.wait("all copies are up to date", current, SOON_S)

    await source.kubectl("delete", "pod", "p", "-n", namespace, "--wait=false")

    async def collected():
        return await copies(target, namespace) == {}

    await federation.wait("the copies are deleted", collected, SOON_S)
    own = await target.api.get(place(namespace, "configmaps", "settings"))
    assert own["data"] == {"color": "the target's"}
    stored = b"".join(file.read_bytes() for file in federation.nats.store.rglob("*.blk"))
    lines = b"".join(file.read_bytes() for file in federation.folder.glob("*.log"))
    for content in (HIDDEN.encode(), base64.b64decode(HIDDEN)):
        assert content not in stored
        assert content not in lines


async def test_configmaps_with_the_same_name_in_two_clusters_are_copied_without_conflict(
    federation, namespace
):
    for name, other in (("c1", "c2"), ("c2", "c1")):
        variables = {"envFrom": [{"configMapRef": {"name": "settings"}}]}
        plane = federation.planes[name]
        await plane.apply([config("settings", namespace, home=name)])
        await plane.apply([pod("p", namespace=namespace, cluster=other, container=variables)])
    for name, other in (("c1", "c2"), ("c2", "c1")):
        await federation.planes[name].api.wait_pod("p", "Running", namespace=namespace)
        found = await copies(federation.planes[other], namespace)
        assert found == {make_copy_name(name, "settings"): {"home": name}}


async def test_an_agent_reaches_secrets_only_in_namespaces_that_opted_in(federation, namespace):
    plane = federation.planes["c2"]

    async def may(verb, resource, where):
        allowed = await asyncio.gather(
            plane.kubectl("auth", "can-i", verb, resource, "-n", where, f"--as={AGENT}"),
            return_exceptions=True,
        )
        return allowed[0] == "yes\n"

    await federation.wait("access", lambda: may("get", "secrets", namespace))
    assert not await may("get", "secrets", "kube-system")
    assert not await may("list", "secrets", "mcs-system")

    binding = ("create", "rolebinding", "more", "--clusterrole=mcs-copies", f"--user={AGENT}")
    with pytest.raises(RuntimeError, match="in namespaces with the label multicluster-scheduler"):
        await plane.kubectl(*binding, "-n", "kube-system", f"--as={AGENT}")

    label = {"metadata": {"labels": {"multicluster-scheduler": None}}}
    await plane.api.merge(f"/api/v1/namespaces/{namespace}", label)

    async def closed():
        return not await may("get", "secrets", namespace)

    await federation.wait("no access any more", closed)


async def test_a_copy_in_a_disabled_namespace_stays_until_its_pod_is_gone(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    variables = {"envFrom": [{"secretRef": {"name": "db"}}]}
    await source.apply([secret("db", namespace, key="YQ==")])
    await source.apply([pod("p", namespace=namespace, cluster="c2", container=variables)])
    await source.api.wait_pod("p", "Running", namespace=namespace)

    await target.kubectl("label", "namespace", namespace, "multicluster-scheduler-")
    bindings = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/rolebindings"
    await target.api.wait_gone(f"{bindings}/mcs-copies")
    assert await copies(target, namespace)
    await source.api.delete(place(namespace, "pods", "p"))

    await target.api.wait_gone(place(namespace, "secrets", make_copy_name("c1", "db")))
