"""Tests for the RoleBindings that the agent creates in labeled namespaces."""

import asyncio

import pytest

from mcs.agent.copies.namespace_access import ROLE_BINDINGS
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import NAMESPACES
from tests.agent.copies.namespaces import PLAIN, access
from tests.support.members import Log, Member, running
from tools.polling import eventually

LABELLED = {"metadata": {"labels": {"multicluster-scheduler": "enabled"}}}


async def bound(member):
    listed = await member.cluster.list(ROLE_BINDINGS)
    return {item.metadata.namespace for item in listed.items}


async def test_the_agents_role_binding_exists_only_while_the_namespace_has_the_opt_in_label():
    member = Member(Log(), "c1")
    await member.opt_in()
    async with running(access(member)):
        await eventually(lambda: _is(bound(member), {"default"}))
        await member.cluster.patch(NAMESPACES, "kube-system", LABELLED)
        await eventually(lambda: _is(bound(member), {"default", "kube-system"}))
        await member.cluster.patch(NAMESPACES, "default", PLAIN)
        await eventually(lambda: _is(bound(member), {"kube-system"}))

    await member.cluster.patch(NAMESPACES, "kube-system", PLAIN)
    async with running(access(member)):
        await eventually(lambda: _is(bound(member), set()))


def refuse_in_default(request):
    if request.kind is ROLE_BINDINGS and request.namespace == "default":
        raise Forbidden("no", code=403, reason="Forbidden")


@pytest.mark.virtual_time
async def test_a_missing_permission_is_logged_and_does_not_delay_other_namespaces(caplog):
    member = Member(Log(), "c1")
    member.cluster.validators.append(refuse_in_default)
    for name in ("default", "kube-system"):
        await member.opt_in(name)
    async with running(access(member)):
        await asyncio.sleep(1)
        assert await bound(member) == {"kube-system"}
        await asyncio.sleep(3600)
        assert 1 <= caplog.text.count("run `mcs install` or `helm upgrade` again") <= 20

        member.cluster.validators.remove(refuse_in_default)
        await asyncio.sleep(301)
        assert await bound(member) == {"default", "kube-system"}


@pytest.mark.virtual_time
async def test_a_namespace_is_bound_soon_if_admission_sees_its_label_later_than_the_agent(caplog):
    member = Member(Log(), "c1")
    member.cluster.validators.append(refuse_in_default)
    await member.opt_in()
    async with running(access(member)):
        await asyncio.sleep(1)
        member.cluster.validators.remove(refuse_in_default)
        await asyncio.sleep(2)

        assert await bound(member) == {"default"}
        assert "mcs install" not in caplog.text


@pytest.mark.virtual_time
async def test_a_binding_that_someone_deletes_is_restored_within_a_minute():
    member = Member(Log(), "c1")
    await member.opt_in()
    async with running(access(member)):
        await asyncio.sleep(1)
        await member.cluster.delete(ROLE_BINDINGS, "mcs-copies", namespace="default")
        await asyncio.sleep(60)

        assert await bound(member) == {"default"}


@pytest.mark.virtual_time
async def test_a_binding_that_a_backup_restores_into_a_disabled_namespace_is_deleted():
    member = Member(Log(), "c1")
    async with running(access(member)):
        await asyncio.sleep(1)
        binding = {"metadata": {"name": "mcs-copies"}}
        await member.cluster.create(ROLE_BINDINGS, binding, namespace="kube-system")
        await asyncio.sleep(70)

        assert await bound(member) == set()


async def _is(found, expected):
    return await found == expected
