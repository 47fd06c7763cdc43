"""A target whose API server refuses every pod, since an admission webhook there does not answer."""

import json

import pytest

from tests.control_planes.pods import pod

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]


def gone(namespace):
    """Return a webhook configuration for a namespace's pods, with an address that is dead."""
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": f"gone-{namespace}"},
        "webhooks": [
            {
                "name": "gone.policy.example",
                "clientConfig": {"url": "https://127.0.0.1:9/validate"},
                "rules": [
                    {
                        "apiGroups": [""],
                        "apiVersions": ["v1"],
                        "operations": ["CREATE"],
                        "resources": ["pods"],
                    }
                ],
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "failurePolicy": "Fail",
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
                "timeoutSeconds": 3,
            }
        ],
    }


def says_why(found):
    conditions = found["status"].get("conditions", ())
    return any("failed calling webhook" in each.get("message", "") for each in conditions)


async def test_a_pod_blocked_by_a_broken_webhook_in_the_target_runs_once_the_webhook_is_removed(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await target.apply([gone(namespace)])
    await source.apply([pod("p", namespace=namespace, cluster="c2")])

    await source.api.wait(f"/api/v1/namespaces/{namespace}/pods/p", says_why)
    assert "failed calling webhook" in await federation.mcs("why", f"{namespace}/p")
    status = json.loads(await federation.mcs("status", "--json"))
    waits = {each["what"]: each["waits_for"] for each in status["stuck"]}
    assert "failed calling webhook" in waits[f"c1/{namespace}/p"]

    await target.kubectl("delete", "validatingwebhookconfiguration", f"gone-{namespace}")
    await source.api.wait_pod("p", "Running", namespace=namespace)
