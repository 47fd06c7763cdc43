"""What a target looks up of a pod before it creates the delegate."""

from types import SimpleNamespace

import pytest

from mcs.agent.executor.references import check_references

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
async def test_a_pod_that_names_nothing_of_the_target_may_run(fields):
    manifest = {"spec": {"containers": [{"name": "main", **fields}], "initContainers": [fields]}}

    assert await check_references(None, PLACEMENT, manifest) is None


async def test_a_kind_that_does_not_travel_keeps_the_pod_at_home():
    claims = [{"name": "gpu", "resourceClaimName": "one"}]

    rejection = await check_references(None, PLACEMENT, {"spec": {"resourceClaims": claims}})

    assert rejection is not None
    assert "one" in rejection.message
