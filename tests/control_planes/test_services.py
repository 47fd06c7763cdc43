"""A Service of the source, and pods behind it that run in another cluster."""

import json

import pytest

from tests.control_planes.pods import condition, path, pods_of, template
from tools.cluster.controlplane import KubectlFailed

pytestmark = pytest.mark.kubernetes


def deployment(namespace, **fields):
    labels = {"app": "test"}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {
            "replicas": 2,
            "selector": {"matchLabels": labels},
            "strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
            "template": template(**fields),
        },
    }


def service(namespace):
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {"selector": {"app": "test"}, "ports": [{"port": 80}]},
    }


async def test_a_rollout_keeps_the_old_pods_while_a_service_cannot_reach_the_new_remote_pod(
    federation, namespace
):
    source = federation.planes["c1"]
    plain = deployment(namespace)
    del plain["spec"]["template"]["metadata"]["annotations"]
    await source.apply([service(namespace), plain])
    place = path(namespace, "web", "deployments")
    await source.api.wait(place, lambda web: web["status"].get("readyReplicas") == 2)

    elected = json.dumps(deployment(namespace, cluster="c2"))
    warned = "Service web selects these pods. Pods that run in cluster c2"
    # kubectl fails on the warning only after the Deployment has been stored.
    with pytest.raises(KubectlFailed, match=warned):
        await source.kubectl("replace", "--warnings-as-errors", "-f", "-", stdin=elected)

    async def explained():
        pods = await pods_of(source, namespace)
        ready = [condition(each, "Ready") for each in pods]
        return "NotReachable" in [each.get("reason") for each in ready] and ready

    ready = await federation.wait("the new pod is not ready", explained)
    assert sorted(each["status"] for each in ready) == ["False", "True", "True"]
