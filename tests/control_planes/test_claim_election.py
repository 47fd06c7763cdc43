"""A real API server lets the agent elect a plain pod only for a remote claim that it mounts."""

import asyncio

import pytest

from mcs.admission.claim_election import build_claim_election_marks
from mcs.kubernetes.kinds import Pod
from mcs.testing.storage.system import build_claim_volumes
from tests.attacks.claims import KEYS, claim
from tests.attacks.conftest import refused
from tests.control_planes.pods import path, plain
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes


async def test_the_agent_elects_only_an_unbound_pod_with_a_remote_claim(federation, namespace):
    plane = federation.planes["c1"]
    agent = await plane.api_for("mcs-system/mcs-agent")

    async def create(name, claim_name, annotations=None, **spec):
        pod = plain(name, namespace)
        pod["metadata"]["annotations"] = annotations
        pod["spec"] |= {"volumes": build_claim_volumes(claim_name), **spec}
        await plane.api.create(path(namespace), pod)

    def elect(name, claim_name, **metadata):
        marks = build_claim_election_marks(Pod(), claim_name, "c2", KEYS) | metadata
        return agent.merge(f"{path(namespace, name)}?dryRun=All", {"metadata": marks})

    async def is_local_pod_refused():
        (result,) = await asyncio.gather(elect("local", "data"), return_exceptions=True)
        return "mcs-agent-adoptions" in str(result)

    claims = f"/api/v1/namespaces/{namespace}/persistentvolumeclaims"
    await plane.api.create(claims, claim())
    await plane.api.create(claims, claim("remote", volumeName="mcs-u"))
    await create("follower", "remote")
    await create("local", "data")
    await create("bound", "remote", nodeName="node-0")
    await create("declined", "remote", {KEYS.elect_annotation: "false"})

    await eventually(is_local_pod_refused)
    await refused(elect("local", "data", labels={}), "mcs-agent-pods")
    for name in ("local", "bound", "declined"):
        await refused(elect(name, "remote"), "mcs-agent-pods")
    elected = await elect("follower", "remote")
    assert elected["metadata"]["annotations"][KEYS.elect_annotation] == "by-claim/remote"
