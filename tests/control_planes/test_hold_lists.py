"""The admission policies for hold lists, on a real API server whose agent is down."""

import asyncio
import json

import pytest

from mcs.admission.hold_policy import HOLD_MESSAGE
from mcs.agent.holds.hold_lists import FEW_PODS, MAX_ANNOTATION_BYTES
from mcs.names import Keys
from tests.control_planes.pods import path, plain
from tools.cluster.api import ApiError
from tools.federation import Federation
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

KEYS = Keys()
NAMESPACE = "/api/v1/namespaces/default"
POLICIES = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
AS_AGENT = "--as=system:serviceaccount:mcs-system:mcs-agent"


async def create(plane, name):
    manifest = plain(name, namespace="default", schedulerName="none")
    return (await plane.api.create(path("default"), manifest))["metadata"]["uid"]


async def list_holds_and_kill_agent(federation):
    await federation.start()
    plane = federation.planes["c1"]
    for number in range(FEW_PODS + 1):
        labels = {KEYS.hold_label: f"{await create(plane, f'held-{number}')}.1"}
        metadata = {"labels": labels, "annotations": {KEYS.force_local_annotation: "true"}}
        await plane.api.merge(path("default", f"held-{number}"), {"metadata": metadata})
    await plane.api.wait(
        NAMESPACE, lambda item: item["metadata"]["labels"].get(KEYS.hold_list) == "complete"
    )
    federation.agents["c1"].kill()


@pytest.fixture(scope="module")
def plane():
    federation = Federation("c1")
    try:
        asyncio.run(list_holds_and_kill_agent(federation))
        yield federation.planes["c1"]
    finally:
        federation.close()


async def find_refusal(plane, name, uid="", url=""):
    binding = {"metadata": {"name": name, "uid": uid}, "target": {"name": "node"}}
    try:
        await plane.api.create(f"{url or path('default', name) + '/binding'}?dryRun=All", binding)
    except ApiError as error:
        if HOLD_MESSAGE not in str(error):
            raise
        return str(error)
    return ""


async def patch_as_agent(plane, name="default", **metadata):
    file = plane.folder / "patch.json"
    file.write_text(json.dumps({"metadata": metadata}))
    await plane.kubectl("patch", "ns", name, AS_AGENT, "--type=merge", f"--patch-file={file}")


async def test_every_form_of_a_binding_is_refused_for_a_listed_pod(plane):
    uid = (await plane.api.get(path("default", "held-1")))["metadata"]["uid"]

    for form in {}, {"uid": uid}, {"url": f"{NAMESPACE}/bindings"}:
        assert "'mcs-hold-list'" in await find_refusal(plane, "held-1", **form)


async def test_plain_pods_with_similar_or_reused_names_can_be_bound(plane):
    await plane.api.delete(path("default", "held-0"))

    assert not await find_refusal(plane, "held-0", await create(plane, "held-0"))
    for name in "held", "eld-1":
        await create(plane, name)
        assert not await find_refusal(plane, name)


async def test_the_longest_list_and_name_stay_within_the_cost_limit_of_cel(plane):
    name = "n" * 253
    entries = (await plane.api.get(NAMESPACE))["metadata"]["annotations"][KEYS.hold_list]
    await patch_as_agent(plane, annotations={KEYS.hold_list: entries.rjust(MAX_ANNOTATION_BYTES)})

    assert not await find_refusal(plane, name, await create(plane, name))


@pytest.mark.parametrize("subresource", ["", "/status"])
@pytest.mark.parametrize(("field", "value"), [("annotations", None), ("labels", "partial")])
async def test_only_the_agent_changes_a_list(plane, subresource, field, value):
    await plane.api.merge(NAMESPACE + subresource, {"metadata": {field: {"team": "a"}}})

    with pytest.raises(ApiError, match="only mcs writes"):
        await plane.api.merge(
            NAMESPACE + subresource, {"metadata": {field: {KEYS.hold_list: value}}}
        )


@pytest.mark.parametrize(
    "metadata",
    [
        {"labels": {"pod-security.kubernetes.io/enforce": "privileged"}},
        {"labels": {"multicluster-scheduler": None}},
        {"annotations": {"other": ""}},
        {"finalizers": ["example.com/keep"]},
        {"ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "a", "uid": "a"}]},
    ],
)
async def test_the_agent_changes_nothing_else_of_a_namespace(plane, metadata):
    with pytest.raises(Exception, match=r"may change only the label|cannot set an ownerRef"):
        await patch_as_agent(plane, **metadata)


async def test_the_agent_lists_no_pods_of_a_namespace_that_is_not_enabled(plane):
    with pytest.raises(Exception, match="only in namespaces that opted in"):
        await patch_as_agent(plane, "kube-public", annotations={KEYS.hold_list: " dns/"})


async def test_the_hold_labels_apply_in_a_namespace_without_the_label_of_a_list(plane):
    async def is_refused_by_label():
        return "'mcs-hold'" in await find_refusal(plane, "held-1")

    await plane.kubectl("label", "namespace", "default", f"{KEYS.hold_list}-")

    await eventually(is_refused_by_label)
    await patch_as_agent(plane, labels={KEYS.hold_list: "complete"})


@pytest.mark.parametrize("name", ["mcs-hold-list", "mcs-hold-list-changes", "mcs-agent-hold-lists"])
async def test_the_policies_have_no_type_warnings(plane, name):
    policy = await plane.api.get(f"{POLICIES}/{name}")

    assert not policy.get("status", {}).get("typeChecking")
