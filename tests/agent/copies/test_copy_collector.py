from mcs.agent.copies.copy_collector import CopyGarbageCollector
from mcs.agent.copies.copy_table import CopyUsageTable
from mcs.agent.copies.copy_writer import CopyWriter
from mcs.errors import Forbidden
from tests.support.members import KEYS, Log, Member, running
from tools.polling import eventually


async def test_the_copy_collector_logs_a_forbidden_namespace_only_once(caplog):
    member = Member(Log(), "c2")
    await member.opt_in()
    lists = 0

    async def refuse(request):
        nonlocal lists
        if request.verb == "list" and request.kind.plural in {"configmaps", "secrets"}:
            lists += 1
            raise Forbidden("no access", code=403, reason="Forbidden")

    member.cluster.before = refuse
    table = CopyUsageTable()
    table.namespaces_to_collect.add("default")
    writer = CopyWriter(member.cluster, KEYS)
    collector = CopyGarbageCollector(member.context(), writer, table, lambda _: None)
    async with running(member.namespaces, collector):
        await eventually(lambda: lists > 3)

    warnings = [each.getMessage() for each in caplog.records if each.levelname == "WARNING"]
    assert warnings == ["cannot search namespace default for unused copies: no access"]
