"""Tests for the RoleBindings that the agent creates in labeled namespaces."""

from mcs.agent.copies import namespace_access
from mcs.agent.copies.namespace_access import ROLE_BINDINGS
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import NAMESPACES
from tests.agent.copies.namespaces import PLAIN, access
from tests.support.members import Log, Member, running, settled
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


async def test_a_missing_permission_is_logged_and_does_not_delay_other_namespaces(
    caplog, monkeypatch
):
    monkeypatch.setattr(namespace_access, "FORBIDDEN_RETRY_S", 0.01)
    member = Member(Log(), "c1")

    def refuse(request):
        if request.kind is ROLE_BINDINGS and request.namespace == "default":
            raise Forbidden("no", code=403, reason="Forbidden")

    member.cluster.validators.append(refuse)
    for name in ("default", "kube-system"):
        await member.opt_in(name)
    async with running(access(member)):
        await eventually(lambda: _is(bound(member), {"kube-system"}))
        await settled()
        assert "run `mcs install` or `helm upgrade` again" in caplog.text

        member.cluster.validators.remove(refuse)
        await eventually(lambda: _is(bound(member), {"default", "kube-system"}))


async def _is(found, expected):
    return await found == expected
