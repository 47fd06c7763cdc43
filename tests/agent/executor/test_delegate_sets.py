"""Tests for the replica counts that the executor writes to DelegateSets."""

import msgspec
import pytest

from mcs.errors import NotFound
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.pods.delegate_sets import get_delegate_set_kind
from mcs.names import PodKey, format_delegate_name
from tests.decisions import placements
from tests.support.executor_target import Target
from tests.support.members import KEYS, Home, settled
from tools.polling import eventually

SETS = get_delegate_set_kind(KEYS)
WEB = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "controller": True}
NAME = "c1.statefulset.web"


def delegate(number):
    return format_delegate_name("c1", PodKey("default", f"web-{number}"))


def placed(number, owner=WEB):
    """Return a placement decision for a pod that has this owner in its source."""
    metadata = {"name": f"web-{number}", **({"ownerReferences": [owner]} if owner else {})}
    home = Home(metadata=metadata)
    home.pods[f"uid-{number}"] = home.text
    return _of(placements.placed(), number, digest=home.digest)


def withdrawn(number):
    return _of(placements.withdrawn(), number)


def _of(event, number, **fields):
    uid = f"uid-{number}"
    return msgspec.structs.replace(
        event,
        placement=f"{uid}.1",
        uid=uid,
        name=f"web-{number}",
        delegate=delegate(number),
        **fields,
    )


async def replicas(target, name=NAME):
    """Return the replica count of a DelegateSet, or None if it does not exist."""
    found = (await target.cluster.list(SETS)).items
    return next((item.spec.replicas for item in found if item.metadata.name == name), None)


async def has(target, count, name=NAME):
    async def equal():
        return await replicas(target, name) == count

    await eventually(equal)


async def pods(target):
    return [item.metadata.name for item in (await target.cluster.list(PODS)).items]


def at_writes(target, verb):
    """Return a list that records the replica count at each pod request with this verb."""
    seen = []

    async def before(request):
        if request.kind is PODS and request.verb == verb:
            seen.append(await replicas(target))

    target.cluster.before = before
    return seen


async def test_the_delegate_set_replica_count_is_updated_before_a_delegate_is_created_or_deleted():
    async with Target().acting() as target:
        seen = at_writes(target, "create")
        for number in range(3):
            target.decide(placed(number))
            await eventually(lambda number=number: target.pod(delegate(number)))
        assert seen == [1, 2, 3]

        seen = at_writes(target, "delete")
        target.decide(withdrawn(1))
        await eventually(lambda: seen)
        assert seen == [2]


async def test_a_delegate_is_owned_by_its_delegate_set_and_its_namespace():
    async with Target().acting() as target:
        target.decide(placed(0))
        pod = await eventually(lambda: target.pod(delegate(0)))

        first, second = pod.metadata.owner_references
        assert (first.kind, first.name, first.controller) == ("DelegateSet", NAME, True)
        assert (second.kind, second.name, second.controller) == ("Namespace", "default", False)


async def test_an_evicted_delegate_counts_as_a_replica_while_awaiting_its_replacement():
    async with Target().acting() as target:
        for number in range(2):
            target.decide(placed(number))
        await eventually(lambda: len(target.pods.delegates) == 2)
        await target.cluster.delete(PODS, delegate(0), namespace="default", grace_s=0)
        await eventually(lambda: len(target.pods.delegates) == 1)
        await settled()
        assert await replicas(target) == 2

        target.decide(placed(2))
        await eventually(lambda: len(target.pods.delegates) == 2)
        assert await replicas(target) == 2


async def test_the_delegate_set_replica_count_drops_if_an_evicted_delegate_is_not_replaced(
    monkeypatch,
):
    """Kubernetes recomputes a PodDisruptionBudget only when a pod changes."""
    monkeypatch.setattr("mcs.agent.executor.delegate_sets.REPLACEMENT_WAIT_S", 0.01)
    async with Target().acting() as target:
        for number in range(2):
            target.decide(placed(number))
        await eventually(lambda: len(target.pods.delegates) == 2)
        await target.cluster.delete(PODS, delegate(0), namespace="default", grace_s=0)
        await has(target, 1)

        async def touched():
            pod = await target.pod(delegate(1))
            return pod.metadata.annotations.get(KEYS.replicas_annotation) == "1"

        await eventually(touched)


async def test_a_delegate_is_annotated_with_the_replica_count_after_the_crd_discovery_delay(
    monkeypatch,
):
    """Until Kubernetes knows the CRD, it cannot compute budgets that select delegates."""
    monkeypatch.setattr("mcs.agent.executor.delegate_sets.CRD_DISCOVERY_S", 0.2)
    async with Target().acting() as target:
        await eventually(target.executor.ready.is_set)
        target.decide(placed(0, owner=None))
        await eventually(lambda: target.pods.delegates)

        async def touched():
            return KEYS.replicas_annotation in (await target.pod(delegate(0))).metadata.annotations

        await eventually(touched)


async def test_a_restarted_agent_corrects_the_replica_count_of_a_delegate_set():
    target = Target()
    async with target.acting():
        for number in range(2):
            target.decide(placed(number))
        await eventually(lambda: len(target.pods.delegates) == 2)
    await target.cluster.patch(SETS, NAME, {"spec": {"replicas": 7}}, namespace="default")

    again = Target(target.log, target.cluster)
    async with again.acting():
        await has(again, 2)


async def test_an_empty_delegate_set_is_deleted_after_a_delay():
    target = Target()
    async with target.acting():
        target.decide(placed(0))
        await eventually(lambda: target.pods.delegates)
        target.decide(withdrawn(0))
        await has(target, None)

        target.decide(placed(1))
        await has(target, 1)
    await target.cluster.delete(PODS, delegate(1), namespace="default", grace_s=0)
    target.decide(withdrawn(1))

    again = Target(target.log, target.cluster)
    async with again.acting():
        await has(again, None)


async def test_a_delegate_set_is_deleted_if_its_only_delegate_was_refused_and_withdrawn():
    target = Target()

    def refuse(request):
        if request.verb == "create" and request.kind is PODS:
            raise NotFound("namespaces is being deleted", code=404)

    target.cluster.validators.append(refuse)
    async with target.acting():
        target.decide(placed(0))
        await has(target, 1)
        target.decide(withdrawn(0))
        await has(target, None)


async def test_pods_without_a_controller_share_a_delegate_set_with_zero_replicas():
    async with Target().acting() as target:
        for number in range(2):
            target.decide(placed(number, owner=None))
        await eventually(lambda: len(target.pods.delegates) == 2)

        assert await replicas(target, "c1") == 0
        assert len((await target.cluster.list(SETS)).items) == 1


async def test_delegates_of_a_job_are_owned_only_by_their_namespace():
    async with Target().acting() as target:
        target.decide(placed(0, owner={**WEB, "apiVersion": "batch/v1", "kind": "Job"}))
        pod = await eventually(lambda: target.pod(delegate(0)))

        assert [owner.kind for owner in pod.metadata.owner_references] == ["Namespace"]
        assert not (await target.cluster.list(SETS)).items


@pytest.mark.parametrize("owner", [WEB, None])
async def test_delegates_run_without_the_delegate_set_crd_and_a_warning_says_how_to_install_it(
    caplog, owner
):
    target = Target()

    async def missing(request):
        if request.kind is SETS:
            raise NotFound("the server could not find the requested resource", code=404)

    target.cluster.before = missing
    async with target.acting():
        for number in range(2):
            target.decide(placed(number, owner))
        await eventually(lambda: len(target.pods.delegates) == 2)
        pod = await target.pod(delegate(0))

    (reference,) = pod.metadata.owner_references
    assert (reference.kind, reference.controller) == ("Namespace", True)
    (warning,) = [text for text in caplog.messages if "DelegateSets" in text]
    assert "mcs install" in warning
