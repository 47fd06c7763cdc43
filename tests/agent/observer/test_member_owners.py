"""The agent reports the retries of a group member's Job, and the number of its revision."""

import pytest

from mcs.agent.observer.member_owners import POLL_S, RECOUNT_S
from mcs.errors import Forbidden, Unreachable
from mcs.events.groups import ALWAYS_REPLACED
from mcs.events.observations import ProxyObserved
from mcs.kubernetes.objects.jobs import JOB_SETS, JOBS
from mcs.kubernetes.objects.revisions import CONTROLLER_REVISIONS, REPLICA_SETS
from tests.support.members import KEYS
from tests.support.observer_target import Target

GANG = {KEYS.elect_annotation: "", KEYS.group_annotation: "g", KEYS.group_size_annotation: "2"}


class Source(Target):
    """A source that counts the reads of Jobs, and raises `error` for them if that is set."""

    def __init__(self):
        super().__init__()
        self.reads, self.error, get = 0, None, self.cluster.get

        async def count_and_get(kind, name, **options):
            if kind is JOBS:
                self.reads += 1
                if self.error:
                    raise self.error
            return await get(kind, name, **options)

        self.cluster.get = count_and_get

    async def create_owner(self, kind=JOBS, owners=(), **spec):
        manifest = {"metadata": {"name": "train", "ownerReferences": [*owners]}, "spec": spec}
        uid = (await self.cluster.create(kind, manifest, namespace="default")).metadata.uid
        reference = {"apiVersion": kind.api, "kind": kind.name, "name": "train", "uid": uid}
        return [{**reference, "controller": True}]

    async def add_member(self, name, owners, *, is_local=False):
        if not is_local:
            return await self.proxy(name, annotations=GANG, ownerReferences=owners)
        pod = await self.pod(name, annotations=GANG, nodeName="n1")
        placement = {KEYS.placement_annotation: f"{pod.metadata.uid}.1"}
        return await self.patch(name, {"annotations": placement, "ownerReferences": owners})

    async def set_limit(self, limit):
        patch = {"spec": {"backoffLimit": limit}}
        await self.cluster.patch(JOBS, "train", patch, namespace="default")

    async def get_group_after(self, delay_s):
        await self.settled()
        await self.clock.advance(delay_s)
        await self.settled()
        newest = self.published("proxy", ProxyObserved)[-1]
        assert (newest.problem, newest.requests) == ("", {"cpu": 200})
        return newest.group


@pytest.mark.parametrize("is_local", [False, True])
async def test_a_new_backoff_limit_and_the_loss_of_the_owner_are_published(is_local):
    source = Source()
    await source.add_member("a", await source.create_owner(backoffLimit=1), is_local=is_local)
    async with source.running():
        group = await source.get_group_after(0)
        assert (group.workload, group.retries) == ("job/train", 1)

        await source.set_limit(9)
        assert (await source.get_group_after(POLL_S)).retries == 9

        await source.patch("a", {"ownerReferences": None})
        assert (await source.get_group_after(0)).retries == 0


async def test_a_job_is_read_again_soon_after_it_loses_a_pod():
    source = Source()
    owners = await source.create_owner()
    for name in "ab":
        await source.add_member(name, owners)
    async with source.running():
        await source.get_group_after(RECOUNT_S)
        await source.set_limit(5)
        await source.status("b", phase="Failed")

        assert (await source.get_group_after(RECOUNT_S)).retries == 5


async def test_the_failure_policy_of_a_jobset_counts():
    source = Source()
    job_set = await source.create_owner(JOB_SETS, failurePolicy={"maxRestarts": 1})
    await source.add_member("a", await source.create_owner(owners=job_set, backoffLimit=0))
    async with source.running():
        assert (await source.get_group_after(0)).retries == ALWAYS_REPLACED


@pytest.mark.parametrize("error", [Forbidden("no"), Unreachable("down")])
async def test_a_job_that_cannot_be_read_has_no_retries(error):
    source = Source()
    await source.add_member("a", await source.create_owner())
    async with source.running():
        assert (await source.get_group_after(0)).retries == 6
        source.error = error

        assert (await source.get_group_after(POLL_S)).retries == 0


@pytest.mark.parametrize("change", [{"uid": "older"}, {"name": "gone"}, {"name": "../train"}])
async def test_a_reference_to_a_job_that_does_not_exist_gives_no_retries(change):
    source = Source()
    (owner,) = await source.create_owner()
    await source.add_member("a", [owner | change])
    async with source.running():
        assert (await source.get_group_after(0)).retries == 0


async def test_a_job_is_polled_once_for_all_members_and_not_for_other_pods():
    source = Source()
    owners = await source.create_owner()
    await source.proxy("single", ownerReferences=owners)
    for name in "abc":
        await source.add_member(name, owners)
    async with source.running():
        await source.get_group_after(RECOUNT_S)
        source.reads = 0
        await source.get_group_after(POLL_S)
        assert source.reads == 1

        for name in "abc":
            await source.status(name, phase="Succeeded")
        await source.get_group_after(2 * POLL_S)
        assert source.reads == 1


async def test_the_inferred_group_of_a_job_expects_the_pods_that_run_in_parallel():
    source = Source()
    owners = await source.create_owner(parallelism=8, completions=4)
    await source.proxy("a", {"subdomain": "workers"}, ownerReferences=owners)
    async with source.running():
        group = await source.get_group_after(0)

    assert (group.name, group.size, group.expected) == ("Job/train", 1, 4)


@pytest.mark.parametrize(("is_local", "expected"), [(False, 1), (True, 0)])
async def test_only_a_member_without_a_node_reports_the_successes_of_its_job(is_local, expected):
    source = Source()
    await source.add_member("a", await source.create_owner(completions=2), is_local=is_local)
    await source.cluster.patch(JOBS, "train", {"status": {"succeeded": 1}}, namespace="default")
    async with source.running():
        assert (await source.get_group_after(0)).succeeded == expected


@pytest.mark.parametrize("kind", [REPLICA_SETS, CONTROLLER_REVISIONS], ids=lambda kind: kind.name)
async def test_a_member_that_a_rollback_creates_is_never_reported_with_the_old_number(kind):
    source = Source()
    (owner,) = await source.create_owner(kind)
    labels = {"pod-template-hash": "train"}
    if kind is CONTROLLER_REVISIONS:
        owner["kind"], labels = "StatefulSet", {"controller-revision-hash": "train"}

    async def add_member(name, number):
        annotated = {"annotations": {"deployment.kubernetes.io/revision": str(number)}}
        patch = {"metadata": annotated} if kind is REPLICA_SETS else {"revision": number}
        await source.cluster.patch(kind, "train", patch, namespace="default")
        await source.proxy(name, annotations=GANG, ownerReferences=[owner], labels=labels)
        await source.get_group_after(0)
        groups = [e.group for e in source.published("proxy", ProxyObserved) if e.name == name]
        return {each.revision_number for each in groups if each.revision}

    async with source.running():
        assert await add_member("a", 1) == {1}
        assert await add_member("b", 3) == {3}
        assert await add_member("c", 2**62) == {0}


async def test_a_member_reports_that_kueue_manages_its_job():
    source, labels = Source(), {"kueue.x-k8s.io/queue-name": "team"}
    await source.add_member("a", await source.create_owner())
    await source.cluster.patch(JOBS, "train", {"metadata": {"labels": labels}}, namespace="default")
    async with source.running():
        assert (await source.get_group_after(0)).queued
