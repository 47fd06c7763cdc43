"""Tests for the checks of a pod's references before its delegate is created."""

from types import SimpleNamespace

import pytest

from mcs.agent.executor.references import check_referenced_objects

PLACEMENT = SimpleNamespace(
    source="c1", target="c2", namespace="ns", id="u.1", delegate="d", name="web"
)
RULES = [{"action": "Restart", "exitCodes": {"operator": "In", "values": [42]}}]


@pytest.mark.parametrize(
    "fields",
    [
        {"restartPolicyRules": RULES},
        {"resources": {"requests": {"cpu": "1"}}, "securityContext": {"runAsUser": 1}},
        {"env": [{"name": "a", "value": "b"}], "lifecycle": {"preStop": {"sleep": {"seconds": 1}}}},
    ],
)
async def test_a_pod_without_references_to_target_objects_is_accepted(fields):
    manifest = {"spec": {"containers": [{"name": "main", **fields}], "initContainers": [fields]}}

    assert await check_referenced_objects(None, PLACEMENT, manifest) is None


async def test_a_remote_delegate_that_references_a_resource_claim_is_rejected():
    claims = [{"name": "gpu", "resourceClaimName": "one"}]

    rejection = await check_referenced_objects(
        None, PLACEMENT, {"spec": {"resourceClaims": claims}}
    )

    assert rejection is not None
    assert "one" in rejection.message
