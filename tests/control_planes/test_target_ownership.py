"""The owner of a target keeps control of its Services, ConfigMaps and PriorityClasses."""

import json

import pytest

from mcs.kubernetes.objects.copies import make_copy_name
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pods import condition, path, plain, pod
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

GUEST, OWNER = {"who": "guest"}, {"tier": "pay"}


def service(name, namespace, selector, port=80):
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"selector": selector, "ports": [{"port": port}]},
    }


def guest(name, namespace, **fields):
    manifest = pod(name, namespace=namespace, cluster="c2", **fields)
    manifest["metadata"]["labels"] = GUEST
    return manifest


async def list_by_name(plane, namespace):
    items = await plane.api.items(f"/api/v1/namespaces/{namespace}/services")
    return {item["metadata"]["name"]: item for item in items}


async def take_over_services(target, namespace):
    """Change each copied Service with the tool after which it is named."""

    async def send(name, *arguments, port=80):
        manifest = json.dumps(service(name, namespace, OWNER, port))
        await target.kubectl(*arguments, "-f", "-", stdin=manifest)

    async def patch(name, *arguments):
        await target.kubectl("patch", "service", name, "-n", namespace, *arguments)

    server_side = ("apply", "--server-side", "--force-conflicts")
    await send("apply", "apply", port=8080)
    await send("server-side", *server_side)
    await send("gitops", *server_side, "--field-manager=argocd-controller")
    await send("replace", "replace")
    selector = [{"op": "replace", "path": "/spec/selector", "value": OWNER}]
    await patch("edit", "--type=json", "--field-manager=kubectl-edit", "-p", json.dumps(selector))
    await patch("patch", "-p", json.dumps({"spec": {"ports": [{"port": 80, "targetPort": 81}]}}))
    release = "meta.helm.sh/release-name=shop"
    await target.kubectl("annotate", "service", "helm", "-n", namespace, release)


async def test_mcs_stops_managing_a_copied_service_after_a_user_in_the_target_takes_it_over(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    owned = {"apply", "server-side", "gitops", "replace", "edit", "patch", "helm"}
    names = [*owned, "kubernetes", "kubernetes-service", "watched"]
    await source.apply([*(service(name, namespace, GUEST) for name in names)])
    await source.apply([guest("first", namespace)])

    async def are_copied():
        return (await list_by_name(target, namespace)).keys() >= {*owned, "watched"}

    await eventually(are_copied)
    await take_over_services(target, namespace)
    watched = f"/api/v1/namespaces/{namespace}/services/watched"
    await target.kubectl("label", "service", "watched", "-n", namespace, "cost-center=7")
    await target.kubectl("annotate", "service", "watched", "-n", namespace, "scanned=yes")
    scanned = {"type": "Scanned", "status": "True", "reason": "Done", "message": ""}
    scanned["lastTransitionTime"] = "2026-01-01T00:00:00Z"
    await target.api.merge(f"{watched}/status", {"status": {"conditions": [scanned]}})
    before = await list_by_name(target, namespace)
    assert before.keys() == {*owned, "watched"}
    for name in owned - {"patch", "helm"}:
        assert before[name]["spec"]["selector"] == OWNER, name
    assert [port["port"] for port in before["apply"]["spec"]["ports"]] == [8080]

    # A new delegate makes the target request the Services again, and it writes "watched" last.
    await source.api.merge(watched, {"spec": {"ports": [{"port": 90}]}})
    await source.apply([guest("second", namespace)])
    await target.api.wait(watched, lambda item: item["spec"]["ports"][0]["port"] == 90)
    await source.kubectl("delete", "pods", "--all", "-n", namespace)
    await target.api.wait_gone(watched)

    assert await list_by_name(target, namespace) == {name: before[name] for name in owned}


async def test_mcs_does_not_overwrite_a_copied_configmap_that_a_user_of_the_target_took_over(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]

    def configmap(name, value):
        metadata = {"name": name, "namespace": namespace}
        return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": value}}

    uses = {"envFrom": [{"configMapRef": {"name": "app"}}]}
    await source.apply([configmap("app", "source"), guest("first", namespace, container=uses)])
    await source.api.wait_pod("first", "Running", namespace=namespace)
    name = make_copy_name("c1", "app")
    (applied,) = await target.apply([configmap(name, "target")])

    await source.apply([guest("second", namespace, container=uses)])

    await source.api.wait(path(namespace, "second"), shows("is not managed by mcs"))
    assert await target.api.get(f"/api/v1/namespaces/{namespace}/configmaps/{name}") == applied


def shows(words):
    return lambda item: words in condition(item, "PodScheduled").get("message", "")


async def test_a_remote_pod_can_use_a_system_priority_class_only_if_the_target_allows_it(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    critical, label = "system-node-critical", "from.multicluster-scheduler/c1"
    command = f"kubectl label priorityclass {critical} {label}=enabled --overwrite"
    large = {"cpu": "3", "nodeSelector": {"case": namespace}}
    async with extra_nodes(target, "contested", labels={"case": namespace}):
        await target.apply([plain("shop", namespace, **large)])
        await target.api.wait_pod("shop", "Running", namespace=namespace)

        await source.apply([guest("guest", namespace, priorityClassName=critical, **large)])
        await source.apply([pod("local", namespace=namespace, priorityClassName=critical)])

        await source.api.wait(path(namespace, "guest"), shows(f"source not accepted ({command})"))
        local = await source.api.wait_pod("local", "Running", namespace=namespace)
        assert local["spec"]["nodeName"].startswith("node-")
        shop = await target.api.get(path(namespace, "shop"))
        assert "deletionTimestamp" not in shop["metadata"]

        await target.kubectl(*command.split()[1:])
        try:
            await source.api.wait_pod("guest", "Running", namespace=namespace)
            await target.api.wait_gone(path(namespace, "shop"))
        finally:
            await target.kubectl("label", "priorityclass", critical, f"{label}-")
