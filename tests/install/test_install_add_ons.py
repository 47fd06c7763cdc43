"""`mcs install` and `mcs check` warn about add-ons, and their remedies end the warnings."""

import json

import pytest
import yaml

from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd", "coredns")]

C1, C2 = (f"kubectl --context kind-{name} --namespace ml" for name in ("c1", "c2"))
DEFAULT_DENY = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "NetworkPolicy",
    "metadata": {"name": "deny", "namespace": "ml"},
    "spec": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]},
}
# This policy rejects a test pod into which Istio or Linkerd could inject a sidecar.
REQUIRE_MESH_OPT_OUT = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: mesh}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: mcs-test}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations:
  - expression: object.metadata.labels['sidecar.istio.io/inject'] == 'false'
  - expression: object.metadata.annotations['linkerd.io/inject'] == 'disabled'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: mesh}
spec: {policyName: mesh, validationActions: [Deny]}
"""


async def test_add_ons_cause_warnings_until_the_remedies_are_applied(clusters):
    async def succeed(command):
        code, output = await clusters.run(command)
        assert code == 0, output
        return output

    async def find_problems():
        results = json.loads(await succeed("mcs check -o json"))
        return {(each["subject"], each["check"]): each["problems"] for each in results}

    async def is_unsigned():
        return (await find_problems()).get(("kind-c1", "node-certificates"))

    await succeed(f"{C1} create namespace ml && {C2} create namespace ml")
    await succeed(f"{C1} label namespace ml istio.io/dataplane-mode=ambient")
    await succeed(f"{C2} create quota few --hard services=3")
    await clusters.planes["c2"].apply([DEFAULT_DENY])
    for plane in clusters.planes.values():
        await plane.apply(list(yaml.safe_load_all(REQUIRE_MESH_OPT_OUT)))

    output = await succeed("mcs install kind-c1 kind-c2 --share-namespace ml")

    assert "A test pod from kind-c1 ran in kind-c2" in output
    assert "kind-c1: Istio ambient mode" in output
    assert "kind-c2: Service quota" in output
    assert "kind-c2: NetworkPolicies in namespace ml" in output

    for problem in (await find_problems())["kind-c2", "delegate-access"]:
        await succeed(problem["remedy"])
    await succeed(f"{C1} label namespace ml istio.io/dataplane-mode- && {C2} delete quota few")

    assert "checks passed" in await succeed("mcs check")

    agent = "--context kind-c1 --namespace mcs-system deployment/mcs-agent"
    await succeed(f"kubectl set env {agent} MCS_NODE_CERTIFICATE_SIGNER=example.org/absent")
    await succeed(f"kubectl rollout status {agent}")

    unsigned = await eventually(is_unsigned, what="the warning", timeout_s=120)
    assert "is not approved" in unsigned[0]["text"]
