"""The race between the deletion of an idle namespace and a new guest claim."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.agent.executor.created_namespaces import CreatedNamespaceController
from mcs.errors import Unreachable
from mcs.events.tenancy import ReportedSourceRule
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.objects.tenancy import NamespaceTemplate, SourceRule, build_namespace_manifest
from mcs.testing.api_server.cluster import MemoryCluster

pytestmark = pytest.mark.virtual_time


async def create_namespace_and_context():
    clock, template = SystemClock(), NamespaceTemplate(delete_after="10s")
    cluster = MemoryCluster("c2", clock)
    namespace = await cluster.create(NAMESPACES, build_namespace_manifest("ci-1", "c1", template))
    context = Mock(cluster=cluster, clock=clock)
    context.namespaces.objects = {"": {"ci-1": namespace}}
    context.placements.ledger.placements = {}
    rule = SourceRule(ReportedSourceRule(patterns=("ci-*",)), template)
    context.objects.tenancy.fetch_rule = AsyncMock(return_value=rule)
    return namespace, context


@pytest.mark.parametrize(
    ("age_s", "claims", "waits"), [(20, ("data",), True), (20, (), False), (0, ("data",), False)]
)
async def test_a_new_leader_waits_for_a_deletion_by_its_predecessor(age_s, claims, waits):
    namespace, context = await create_namespace_and_context()
    await asyncio.sleep(age_s)
    controller, placement = CreatedNamespaceController(context), Mock(claims=claims)

    assert ("previous agent" in await controller.prepare_namespace(placement, namespace)) is waits
    await asyncio.sleep(66)
    assert "previous agent" not in await controller.prepare_namespace(placement, namespace)


async def test_no_guest_claim_is_created_while_an_unanswered_deletion_may_take_effect():
    namespace, context = await create_namespace_and_context()
    controller, attempted = CreatedNamespaceController(context), asyncio.Event()

    async def time_out(request):
        if request.verb == "delete":
            attempted.set()
            raise Unreachable("timeout")

    context.cluster.before = time_out
    async with asyncio.TaskGroup() as tasks:
        sweeping = tasks.create_task(controller.run())
        await attempted.wait()
        sweeping.cancel()

    placement = Mock(claims=("data",))
    assert "is being deleted" in (await controller.prepare_namespace(placement, namespace)).message
    await asyncio.sleep(66)
    assert "is waiting for" in await controller.prepare_namespace(placement, namespace)
