"""Warnings about elected workloads, from the Services of their namespace."""

import json

from mcs.agent.webhook.workloads import WorkloadAdmissionHandler
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import SERVICES
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import HandClock
from tests.support.members import KEYS

POD = {"metadata": {"labels": {"app": "web"}, "annotations": {KEYS.elect_annotation: ""}}}
REQUEST = {"uid": "u", "namespace": "default", "object": {"spec": {"template": POD}}}


async def answer(cluster, body=None):
    reviewer = WorkloadAdmissionHandler("c1", cluster, (), KEYS)
    body = json.dumps({"request": REQUEST}).encode() if body is None else body
    status, text = await reviewer.review(body)
    return status, json.loads(text)


async def test_the_workload_webhook_warns_only_about_services_in_the_workloads_namespace():
    cluster = MemoryCluster("c1", HandClock())
    web = {"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}}}
    await cluster.create(SERVICES, web, namespace="default")
    await cluster.create(SERVICES, web, namespace="kube-system")

    status, review = await answer(cluster)

    assert status == 200
    assert len(review["response"]["warnings"]) == 1


async def test_the_workload_webhook_admits_a_workload_if_services_cannot_be_read():
    cluster = MemoryCluster("c1", HandClock())

    async def refuse(request):
        raise Forbidden("no")

    cluster.before = refuse
    status, review = await answer(cluster)

    assert (status, review["response"]["allowed"]) == (200, True)


async def test_the_workload_webhook_returns_400_for_a_request_that_is_not_an_admission_review():
    assert (await answer(MemoryCluster("c1", HandClock()), b"{}"))[0] == 400
