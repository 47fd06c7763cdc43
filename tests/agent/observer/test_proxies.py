"""Tests that proxy changes are published only as a digest, and are throttled."""

import pytest

from mcs.agent.observer.missing_objects import RETRY_S
from mcs.agent.observer.throttle import BURST, INTERVAL_S
from mcs.errors import Forbidden
from mcs.events.constraints import Dependency
from mcs.events.observations import DelegateObserved, ProxyObserved
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.objects.claim_templates import CLAIM_TEMPLATES
from mcs.ports import Patch
from mcs.runtime.pod_writes import post_to_pod
from tests.support.members import KEYS
from tests.support.observer_target import TO_C1, Target, placed
from tools.polling import eventually


def changes(target):
    """Return how many proxy changes were published, and check that their digests differ."""
    events = target.published("proxy", ProxyObserved)
    assert len({(event.uid, event.digest) for event in events}) == len(events)
    return len(events) - len({event.uid for event in events})


async def annotate(target, **annotations):
    await target.patch("a", {"annotations": annotations})
    await target.settled()


async def test_each_proxy_change_publishes_a_new_digest_but_no_pod_content():
    target = Target()
    await target.proxy("a")
    async with target.running():
        await target.patch("a", {"annotations": {"note": "hunter2"}, "labels": {"app": "b"}})
        image = {"spec": {"containers": [{"name": "main", "image": "busybox:2"}]}}
        await target.cluster.patch(PODS, "a", image, namespace="default", type=Patch.STRATEGIC)
        await eventually(lambda: changes(target) == 2)
        await annotate(target, note=None)

    assert changes(target) == 3
    assert "hunter2" not in str(target.published("proxy", ProxyObserved))


async def test_a_throttled_proxy_change_can_be_published_immediately_on_request():
    target = Target()
    await target.proxy("a")
    async with target.running():
        for number in range(2 * BURST):
            await annotate(target, beat=str(number))
        assert changes(target) == BURST
        (uid,) = target.pods.proxies

        target.observer.proxies.publish_now(uid)
        await target.settled()

    assert changes(target) == BURST + 1


async def test_annotations_written_by_mcs_do_not_change_the_proxy_digest():
    target = Target()
    await target.proxy("a")
    async with target.running():
        await annotate(target, **{KEYS.delegate_ips_annotation: "10.0.0.1"})

    assert changes(target) == 0


async def test_frequent_proxy_changes_are_throttled():
    target = Target()
    await target.proxy("a")
    await target.proxy("b")
    async with target.running():
        for number in range(3 * BURST):
            await annotate(target, beat=str(number))
        assert changes(target) == BURST

        await target.patch("b", {"annotations": {"note": "1"}})
        await eventually(lambda: changes(target) == BURST + 1)

        await target.clock.advance(INTERVAL_S)
        await eventually(lambda: changes(target) == BURST + 2)


async def test_changes_of_a_proxy_that_has_ended_are_not_published():
    target = Target()
    await target.proxy("a")
    async with target.running():
        await target.status("a", phase="Succeeded")
        await target.settled()
        ended = changes(target)
        await annotate(target, note="1")

    assert changes(target) == ended


async def test_frequent_annotation_changes_of_a_delegate_are_throttled():
    target = Target()
    placed(target.log, "u1")
    await target.delegate("a", "u1")
    async with target.running():
        for number in range(3 * BURST):
            await annotate(target, beat=str(number))
        known = target.published(TO_C1, DelegateObserved)
        assert len(known) <= BURST + 2

        await target.status("a", phase="Running")
        await target.settled()
        assert target.published(TO_C1, DelegateObserved)[-1].phase == "Running"

        await annotate(target, beat="last")
        await target.clock.advance(2 * INTERVAL_S)
        await target.settled()

    assert target.published(TO_C1, DelegateObserved)[-1].annotations == {"beat": "last"}


CLAIMS = {"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "one-gpu"}]}
TEMPLATE = Dependency(kind="ResourceClaimTemplate", name="one-gpu")


async def create_template(target):
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu"}}
    spec = {"spec": {"devices": {"requests": [request]}}}
    manifest = {"metadata": {"name": "one-gpu"}, "spec": spec}
    await target.cluster.create(CLAIM_TEMPLATES, manifest, namespace="default")


async def test_a_proxys_device_requests_are_published_once_its_resource_claim_template_exists():
    target = Target()
    await target.proxy("a", CLAIMS)
    async with target.running():
        await create_template(target)
        await target.clock.advance(RETRY_S)
        await target.settled()

    before, after = target.published("proxy", ProxyObserved)
    assert before.missing == before.dependencies == (TEMPLATE,)
    assert after.missing == after.dependencies == ()
    assert after.requests == {"cpu": 200, "deviceclass.resource.kubernetes.io/gpu": 1}


async def test_a_proxy_keeps_its_device_requests_when_it_is_bound():
    target = Target()
    await create_template(target)
    pod = await target.proxy("a", CLAIMS)
    async with target.running():
        await post_to_pod(target.cluster, pod, "binding", build_binding(pod, "mcs-c1"))
        await target.settled()
        assert (await target.cluster.get(PODS, "a", namespace="default")).spec.node_name

    (seen,) = target.published("proxy", ProxyObserved)
    assert seen.requests == {"cpu": 200, "deviceclass.resource.kubernetes.io/gpu": 1}


@pytest.mark.parametrize("withheld", ["resourceslices", "resourceclaimtemplates"])
async def test_a_proxy_is_published_without_device_requests_if_listing_devices_is_forbidden(
    withheld,
):
    target = Target()

    async def refuse(request):
        if request.kind.plural == withheld:
            raise Forbidden("an administrator withheld the right")

    await create_template(target)
    await target.proxy("a", CLAIMS)
    target.cluster.before = refuse
    async with target.running():
        pass

    (seen,) = target.published("proxy", ProxyObserved)
    assert (seen.missing, seen.dependencies) == ((), (TEMPLATE,))
    assert seen.requests == {"cpu": 200}
