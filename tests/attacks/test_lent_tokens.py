"""A cluster gets only the tokens of the pods that it runs, and only while their account is lent."""

import asyncio

from mcs.agent.identity.messages import TOKENS_TOPIC, response_decoder
from mcs.agent.sealed.requests import request_batch
from mcs.kubernetes.kinds import NAMESPACES, PODS, SERVICE_ACCOUNTS
from mcs.names import OPEN_NAMESPACE
from mcs.settings import TARGET
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.lending_federation import POD, running
from tests.support.members import KEYS
from tools.polling import eventually

TO_ALL = "to.multicluster-scheduler/ALL"


async def ask(world, cluster, *uids):
    """Request tokens from the source as the agent of `cluster`."""
    sealed = world.contexts[cluster].sealed
    return await request_batch(sealed, "c1", TOKENS_TOPIC, uids, response_decoder)


async def test_a_cluster_gets_no_token_of_a_pod_that_runs_elsewhere():
    async with running() as world:
        await world.source.patch(NAMESPACES, "default", {"metadata": {"labels": {TO_ALL: "all"}}})
        uid = (await world.create_pod()).metadata.uid
        await world.shows("Running")
        third = world.agent(MemoryCluster("c3", world.clock), TARGET)
        world.tasks["c3"] = asyncio.create_task(third.run())

        async def has_joined():
            return "c3" in world.contexts

        await eventually(has_joined)

        assert [bool(each.files) for each in await ask(world, "c2", uid, "other")] == [True, False]
        assert not (await ask(world, "c3", uid))[0].files


async def test_a_target_gets_no_token_of_a_pod_that_declined_its_identity():
    async with running() as world:
        account = {"metadata": {"name": "runner", "labels": OPEN_NAMESPACE}}
        await world.target.create(SERVICE_ACCOUNTS, account, namespace="default")
        uid = (await world.create_pod({KEYS.identity_annotation: "target"})).metadata.uid
        await world.shows("Running")

        assert not (await ask(world, "c2", uid))[0].files


async def test_a_target_gets_no_token_after_the_pod_has_ended():
    async with running() as world:
        uid = (await world.create_pod()).metadata.uid
        await world.shows("Running")
        status = {"status": {"phase": "Succeeded"}}
        name = (await world.delegate()).metadata.name
        await world.target.patch(PODS, name, status, namespace="default", subresource="status")
        await world.shows("Succeeded")

        assert not (await ask(world, "c2", uid))[0].files
        assert not await world.read_secrets()


async def test_a_pod_that_imitates_a_delegate_before_it_exists_gets_no_secret():
    async with running() as world:
        requested, imitated = asyncio.Event(), asyncio.Event()

        async def delay_tokens(request):
            if request.subresource == "token":
                requested.set()
                await imitated.wait()

        world.source.before = delay_tokens
        uid = (await world.create_pod()).metadata.uid
        await requested.wait()
        await world.target.create(NAMESPACES, {"metadata": {"name": "other"}})
        metadata = {
            "name": "imitation",
            "labels": {KEYS.proxy_uid_label: uid, KEYS.attempt_label: "1", KEYS.source_label: "c1"},
            "annotations": {KEYS.tokens_annotation: "any"},
        }
        await world.target.create(PODS, {**POD, "metadata": metadata}, namespace="other")
        await asyncio.sleep(0.1)

        imitated.set()
        await asyncio.sleep(0.5)

        assert not await world.read_secrets("other")
