"""A copy of a ConfigMap or Secret that the target has taken over is left alone."""

import pytest

from mcs.agent.copies.copy_table import CopyKey
from mcs.agent.copies.copy_writer import CopyWriter
from mcs.errors import Conflict
from mcs.kubernetes.kinds import LAST_APPLIED
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME
from tests.support.members import KEYS, Log, Member

APPLIED = {"manager": "argocd", "operation": "Apply", "fieldsV1": {"f:data": {"f:a": {}}}}
TAKEOVERS = {
    "server-side apply": {"managedFields": [APPLIED]},
    "client-side apply": {"annotations": {LAST_APPLIED: "{}"}},
    "helm": {"annotations": {"meta.helm.sh/release-name": "shop"}},
    "operator": {"ownerReferences": [{"name": "db", "controller": True}]},
}


class Copy:
    """One copy in an in-memory target."""

    def __init__(self, kind):
        self.cluster = Member(Log(), "c2").cluster
        self.writer = CopyWriter(self.cluster, KEYS)
        self.key = CopyKey("c1", "default", kind, "app")

    async def write(self, value):
        return await self.writer.write(self.key, {"data": {"a": value}})

    async def change_metadata(self, metadata):
        kind, patch = COPY_KINDS_BY_NAME[self.key.kind], {"metadata": metadata}
        await self.cluster.patch(kind, self.key.copy_name, patch, namespace="default")

    async def read(self):
        return await self.cluster.read(
            COPY_KINDS_BY_NAME[self.key.kind], self.key.copy_name, namespace="default"
        )


@pytest.mark.parametrize("kind", ["ConfigMap", "Secret"])
@pytest.mark.parametrize("takeover", TAKEOVERS.values(), ids=TAKEOVERS)
async def test_a_copy_that_another_tool_now_manages_is_neither_changed_nor_deleted(kind, takeover):
    copy = Copy(kind)
    created = await copy.write("AAAA")
    await copy.change_metadata(takeover)
    owned = await copy.read()

    refusal = await copy.write("BBBB")
    await copy.writer.delete(copy.key)
    await copy.writer.delete(copy.key, created.uid)

    assert await copy.read() == owned
    assert "is not managed by mcs" in refusal


async def test_a_copy_stays_managed_by_mcs_when_another_controller_adds_a_label():
    copy = Copy("ConfigMap")
    await copy.write("old")
    applied = APPLIED | {"fieldsV1": {"f:metadata": {"f:labels": {"f:team": {}}}}}
    await copy.change_metadata({"labels": {"team": "a"}, "managedFields": [applied]})

    await copy.write("new")

    assert (await copy.read())["data"] == {"a": "new"}


@pytest.mark.parametrize("verb", ["patch", "delete"])
async def test_a_copy_is_not_overwritten_if_another_tool_takes_ownership_just_before_the_write(
    verb,
):
    copy = Copy("ConfigMap")
    await copy.write("old")

    async def race(request):
        if request.verb == verb:
            copy.cluster.before = None
            await copy.change_metadata(TAKEOVERS["helm"])

    copy.cluster.before = race
    with pytest.raises(Conflict):
        await (copy.write("new") if verb == "patch" else copy.writer.delete(copy.key))

    assert (await copy.read())["data"] == {"a": "old"}
