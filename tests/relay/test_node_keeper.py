"""The source's relay keeps healthy remote pods ready while no agent renews their node's Lease."""

import asyncio
import contextlib

import pytest

from mcs.errors import Forbidden
from mcs.kubernetes.kinds import LEASES, PODS
from mcs.kubernetes.nodes.virtual_nodes import (
    LEASE_NAMESPACE,
    LEASE_RENEWAL_S,
    LEASE_SECONDS,
    VIRTUAL_NODE_LABELS,
    build_lease_patch,
)
from mcs.networking.agentless_status import STAND_IN_NOT_READY_REASON
from mcs.networking.stand_ins import parse_stand_in
from mcs.ports import Patch
from mcs.relay.node_keeper import TAKEOVER_S, WITHDRAWAL_S
from mcs.runtime.timestamps import format_metav1_micro_time
from tests.relay.stand_in_paths import KEYS, NAMESPACE, STAND_IN, read_instruction, run_path

pytestmark = pytest.mark.virtual_time

NODE = "mcs-c2"
READY = ("True", None, STAND_IN)
UNREADY = ("False", STAND_IN_NOT_READY_REASON, STAND_IN)


async def set_readiness(cluster, status, namespace="default", **fields):
    patch = {"status": {"conditions": [{"type": "Ready", "status": status, **fields}]}}
    where = {"namespace": namespace, "subresource": "status", "type": Patch.STRATEGIC}
    await cluster.api.patch(PODS, "web", patch, **where)
    await asyncio.sleep(0.1)


@contextlib.asynccontextmanager
async def run_without_agent():
    """Run a path with a ready proxy, whose node has a Lease that no agent renews."""
    async with run_path() as path:
        source, api = path.source, path.source.api
        proxy = await source.add_pod("web", STAND_IN, {}, nodeName=NODE)
        label = {"metadata": {"labels": {KEYS.stand_in_label: proxy.metadata.uid}}}
        await api.patch(PODS, "web", label, namespace=NAMESPACE)
        await path.target.api.delete(PODS, "web", namespace="default", grace_s=0)
        await path.add_delegate(proxy.metadata.uid)
        await set_readiness(source, "True")
        await set_readiness(source, "True", NAMESPACE)
        metadata = {"name": NODE, "labels": VIRTUAL_NODE_LABELS}
        await api.create(LEASES, {"metadata": metadata}, namespace=LEASE_NAMESPACE)
        await renew_like_an_agent(path)
        yield path


async def renew_like_an_agent(path, clock_skew_s=0):
    at = format_metav1_micro_time(path.peers.clock.now() + clock_skew_s)
    patch = build_lease_patch(holder=NODE, at=at)
    await path.source.api.patch(LEASES, NODE, patch, namespace=LEASE_NAMESPACE)


async def is_lease_renewed(path):
    """Wait for the duration of a Lease, and return whether it was renewed in that time."""
    before = await path.source.api.get(LEASES, NODE, namespace=LEASE_NAMESPACE)
    await asyncio.sleep(LEASE_SECONDS)
    after = await path.source.api.get(LEASES, NODE, namespace=LEASE_NAMESPACE)
    assert after.spec.renew_time >= before.spec.renew_time
    return after.spec.renew_time != before.spec.renew_time


async def show(path):
    status = (await path.source.api.get(PODS, "web", namespace="default")).status
    [ready] = [each for each in status.conditions if each.type == "Ready"]
    return ready.status, ready.reason, status.pod_ip


async def test_the_lease_never_expires_while_a_stand_in_is_ready():
    async with run_without_agent() as path:
        for _ in range(10):
            assert await is_lease_renewed(path)
        assert await show(path) == READY


async def test_a_proxy_follows_its_stand_in_and_the_lease_expires_without_a_ready_one():
    async with run_without_agent() as path:
        await asyncio.sleep(TAKEOVER_S + 1)

        await set_readiness(path.source, "False", NAMESPACE)
        assert await show(path) == UNREADY
        assert not await is_lease_renewed(path)
        await set_readiness(path.source, "True", NAMESPACE)
        assert await show(path) == READY
        assert await is_lease_renewed(path)


@pytest.mark.parametrize("clock_skew_s", [-300, 0, 300])
async def test_a_takeover_advances_the_renewal_time_even_without_a_ready_stand_in(clock_skew_s):
    async with run_without_agent() as path:
        await renew_like_an_agent(path, clock_skew_s)
        await set_readiness(path.source, "False", NAMESPACE)

        assert await is_lease_renewed(path)
        assert not await is_lease_renewed(path)


async def test_a_proxy_that_was_unready_for_another_reason_stays_unready():
    async with run_without_agent() as path:
        await set_readiness(path.source, "False", reason="ReadinessGatesNotReady")
        await asyncio.sleep(LEASE_SECONDS)

        assert await show(path) == ("False", "ReadinessGatesNotReady", STAND_IN)


@pytest.mark.parametrize("grace_s", [0, 600])
async def test_a_proxy_loses_its_address_no_later_than_its_stand_in(grace_s):
    async with run_without_agent() as path:
        api = path.source.api
        binding = {"metadata": {"name": "web"}, "target": {"kind": "Node", "name": "n1"}}
        await api.create(PODS, binding, namespace=NAMESPACE, name="web", subresource="binding")
        await asyncio.sleep(TAKEOVER_S + 1)

        await api.delete(PODS, "web", namespace=NAMESPACE, grace_s=grace_s)
        if grace_s:
            await asyncio.sleep(grace_s - 2 * WITHDRAWAL_S)
            assert await show(path) == READY
            await asyncio.sleep(1.5 * WITHDRAWAL_S)
            assert parse_stand_in(await api.get(PODS, "web", namespace=NAMESPACE), KEYS).is_ready
        await asyncio.sleep(0.1)

        assert await show(path) == ("False", STAND_IN_NOT_READY_REASON, None)


async def test_the_lease_expires_if_a_failed_proxy_cannot_be_updated():
    async def refuse(request):
        if request.verb == "patch" and request.name == "other":
            raise Forbidden("a policy refuses this change")

    async with run_without_agent() as path:
        await asyncio.sleep(TAKEOVER_S + 1)
        await path.source.add_pod("other", "10.0.0.9", {}, nodeName=NODE)
        path.source.api.before = refuse

        assert not await is_lease_renewed(path)


async def test_the_relay_leaves_a_node_without_stand_ins_alone():
    async with run_without_agent() as path:
        await path.source.api.delete(PODS, "web", namespace=NAMESPACE, grace_s=0)

        assert not await is_lease_renewed(path)
        assert await show(path) == READY


async def test_a_stand_in_needs_a_ready_delegate_only_until_an_agent_returns():
    async with run_without_agent() as path:
        connection = await path.greet()
        assert (await read_instruction(connection))["problem"] == ""
        assert "not ready" in (await read_instruction(connection, TAKEOVER_S + 15))["problem"]
        await set_readiness(path.target, "True")
        assert (await read_instruction(connection, 6))["problem"] == ""

        await renew_like_an_agent(path)
        await asyncio.sleep(6)
        await set_readiness(path.target, "False")
        await set_readiness(path.source, "False", NAMESPACE)

        for _ in range(5):
            assert (await read_instruction(connection, LEASE_RENEWAL_S))["problem"] == ""
            await renew_like_an_agent(path)
        assert await show(path) == READY
