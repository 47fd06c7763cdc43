"""Tests for the warnings on pods that are configured for mcs but were not elected."""

import pytest

from mcs.admission.not_elected import can_be_adopted
from mcs.errors import Conflict
from mcs.kubernetes.kinds import NAMESPACES, PODS
from tests.support.feedback_source import Source, condition
from tests.support.members import KEYS, USER_POD, settled
from tools.polling import eventually


async def create(source, *, annotations=None, **spec):
    source.cluster.mutators = []  # as if the webhook was not called
    metadata = USER_POD["metadata"] | {"annotations": annotations or {}}
    manifest = USER_POD | {"metadata": metadata, "spec": USER_POD["spec"] | spec}
    return await source.cluster.create(PODS, manifest, namespace="default")


async def told(source):
    async def event():
        return (await source.events()).get("NotElected")

    return await eventually(event)


async def test_an_unelected_pod_with_the_mcs_scheduler_name_gets_a_condition_that_explains_why():
    async with Source().acting() as source:
        await source.opt_in()
        await create(source, schedulerName="mcs")

        message = await told(source)
        assert "lacks the annotation" in message
        shown = condition(await source.pod("a"), "PodScheduled")
        assert (shown.status, shown.reason, shown.message) == ("False", "NotElected", message)


async def test_a_pod_in_a_namespace_that_did_not_opt_in_gets_a_warning():
    async with Source().acting() as source:
        await create(source, annotations={KEYS.elect_annotation: ""})

        assert "label the namespace" in await told(source)


async def test_a_pod_that_gets_the_elect_annotation_after_its_creation_gets_a_warning():
    async with Source().acting() as source:
        await source.opt_in()
        await create(source, nodeName="n1")
        await settled()
        assert await source.events() == {}

        change = {"metadata": {"annotations": {KEYS.elect_annotation: ""}}}
        await source.cluster.patch(PODS, "a", change, namespace="default")

        assert "when they are created" in await told(source)


@pytest.mark.parametrize("annotations", [{}, {"note": "1"}])
async def test_pods_without_mcs_annotations_get_no_event(annotations):
    async with Source().acting() as source:
        await create(source, annotations=annotations)
        await settled()

        assert await source.events() == {}


async def test_each_unelected_pod_gets_only_one_warning_event():
    async with Source().acting() as source:
        await create(source, annotations={KEYS.elect_annotation: ""})
        await told(source)
        created = source.cluster.requests
        for number in range(5):
            change = {"metadata": {"annotations": {"beat": str(number)}}}
            await source.cluster.patch(PODS, "a", change, namespace="default")
        await settled()

        assert source.cluster.requests == created + 5


async def test_the_finalizer_is_removed_from_a_pod_whose_scheduling_gate_was_removed_manually():
    """With the mcs finalizer still in place, the pod could never be deleted."""
    source = Source()
    await create(source, annotations={KEYS.elect_annotation: ""}, nodeName="n1")
    held = {"metadata": {"finalizers": [KEYS.proxy_finalizer]}}
    await source.cluster.patch(PODS, "a", held, namespace="default")
    await source.set_status("a", phase="Succeeded")
    await source.cluster.delete(PODS, "a", namespace="default")
    refusals = [Conflict("the object has been modified", code=409)]

    async def refuse(request):
        if request.verb == "patch" and refusals:
            raise refusals.pop()

    source.cluster.before = refuse
    async with source.acting():

        async def gone():
            return await source.pod("a") is None

        await eventually(gone)
    assert not refusals


async def test_a_pending_pod_whose_gate_was_removed_manually_is_never_adopted():
    """The scheduler has forgotten the pod's attempts, and would use a placement ID again."""
    source = Source()
    await source.opt_in()
    await create(source, annotations={KEYS.elect_annotation: ""})
    held = {"metadata": {"finalizers": [KEYS.proxy_finalizer]}}
    await source.cluster.patch(PODS, "a", held, namespace="default")

    async with source.acting():
        await told(source)

    pod, namespace = await source.pod("a"), await source.cluster.get(NAMESPACES, "default")
    assert not pod.metadata.finalizers
    assert not can_be_adopted(pod, namespace, KEYS), "a restarted agent must not adopt it either"
