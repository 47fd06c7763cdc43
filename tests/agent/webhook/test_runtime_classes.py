"""The pod webhook records which keys of a node selector come from the pod's RuntimeClass."""

import base64
import json

import pytest

from mcs.admission.pod_review import review_pod
from mcs.agent.webhook.runtime_classes import fetch_class_labels
from mcs.kubernetes.kinds import RUNTIME_CLASSES
from tests.kubernetes.proxies import ELECTED, KEYS
from tests.support.members import Log, Member

SELECTOR = {"pool": "a", "kubernetes.io/arch": "arm64", "example.com/sandbox": "yes"}


async def get_recorded_labels(class_name, annotations=ELECTED, operation="CREATE"):
    cluster = Member(Log(), "c1").cluster
    sandbox = {"metadata": {"name": "sandbox"}, "scheduling": {"nodeSelector": SELECTOR}}
    await cluster.create(RUNTIME_CLASSES, sandbox)
    spec = {"runtimeClassName": class_name, "nodeSelector": {**SELECTOR, "disk": "ssd"}}
    pod = {"metadata": {"name": "a", "annotations": annotations}, "spec": spec}
    request = {"uid": "1", "operation": operation, "object": pod, "oldObject": pod}
    body = json.dumps({"request": request}).encode()

    _, answer = review_pod(body, KEYS, class_labels=await fetch_class_labels(cluster, body))

    response = json.loads(answer)["response"]
    assert response["allowed"]
    patch = json.loads(base64.b64decode(response.get("patch", "")) or "[]")
    return [each["value"] for each in patch if each["path"].endswith("runtime-class-labels")]


async def test_the_labels_of_the_class_are_recorded_except_for_the_platform():
    assert await get_recorded_labels("sandbox") == ["example.com/sandbox,pool"]


async def test_a_pod_is_admitted_although_its_class_cannot_be_read(caplog):
    assert await get_recorded_labels("unknown") == []
    assert "cannot read RuntimeClass unknown" in caplog.text


@pytest.mark.parametrize("fields", [{"annotations": {}}, {"operation": "UPDATE"}])
async def test_only_new_elected_pods_are_annotated(fields):
    assert await get_recorded_labels("sandbox", **fields) == []


async def test_an_invalid_class_name_is_not_looked_up(caplog):
    assert await get_recorded_labels("../sandbox") == []
    assert "cannot read" not in caplog.text
