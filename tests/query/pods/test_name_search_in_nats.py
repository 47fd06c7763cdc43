"""A real scheduler indexes an old log in NATS, and an auditor's searches use that index."""

import contextlib
import sys
import time

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.app.log_source import LogSource
from mcs.app.operator_commands import erase_log
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import DEFAULT_MEMBER_NAME
from mcs.log.name_index import SHARDS, decode_shard
from mcs.query.errors import NotInLog
from mcs.query.history import History
from mcs.query.pods.event_filter import to_name_argument
from mcs.query.reader import StateReader
from mcs.testing.fork import InlineFork
from tests.support.aged_log import UIDS
from tests.support.log_traffic import CountedLog
from tools.aging.history import HistoryWriter, LogAge, write_history_to_nats
from tools.polling import eventually
from tools.process.processes import Process
from tools.servers.nats import NatsServer
from tools.servers.nats_credentials import FederationCredentials

pytestmark = pytest.mark.live

# This program is `mcs`, except that its indexer waits less and writes small segments.
PROGRAM = """
from mcs.__main__ import main
from mcs.scheduler import name_indexer

name_indexer._CHECK_EVERY_S = 0.1
name_indexer._PAUSE_S = 0.0
name_indexer._SEGMENT_MESSAGES = 50
main()
"""


async def count_messages_for_a_mistyped_name(log):
    counted = CountedLog(log)
    reader = StateReader(log=counted, snapshots=log.snapshots, clock=SystemClock())
    with pytest.raises(NotInLog, match="similar pod names: default/service-1"):
        await History(reader, InlineFork()).find_pod(to_name_argument("default/servise-1"))
    return counted.traffic.messages


async def count_entry_bytes(log):
    shards = [decode_shard(await log.snapshots.name_index.load(n), n) for n in range(SHARDS)]
    return sum(len(each.entries) for shard in shards if shard for each in shard.segments)


async def test_an_auditor_searches_with_the_schedulers_index_until_it_is_erased(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("mcs.query.pods.recent_log._BUDGET_MESSAGES", 40)
    monkeypatch.setattr("mcs.log.ranges._PAGE_SIZE", 40)
    users = FederationCredentials(tmp_path / "users", [])
    server = NatsServer(tmp_path / "nats", configuration=users.configuration())
    source = LogSource(url=server.url, nats_dir=str(tmp_path / "users"))
    options = ["--nats", source.url, "--nats-dir", source.nats_dir]
    command = [sys.executable, "-c", PROGRAM, "scheduler", *options]
    scheduler = Process("scheduler", command, log=tmp_path / "scheduler.log", ready=lambda: True)
    async with contextlib.AsyncExitStack() as stack:
        stack.callback(server.close)
        await server.start()
        writer = await connect(server.url, credentials=users.credentials)
        stack.push_async_callback(writer.close)
        await create_or_validate_streams(writer)
        age = LogAge(hours=3, heartbeat_s=100, pods_per_hour=200, long_running_pods=1)
        await write_history_to_nats(writer, HistoryWriter(UIDS, age, end_s=time.time()))
        login = users.folder.get_login(NatsMember(NatsRole.AUDITOR, DEFAULT_MEMBER_NAME))
        auditor = await connect(server.url, credentials=login.credentials)
        stack.push_async_callback(auditor.close)
        scanned = await count_messages_for_a_mistyped_name(auditor)

        stack.callback(scheduler.kill)
        scheduler.spawn()
        await eventually(lambda: auditor.snapshots.name_index.load(SHARDS - 1))

        assert await count_messages_for_a_mistyped_name(auditor) < scanned / 4
        reader = StateReader(log=auditor, snapshots=auditor.snapshots, clock=SystemClock())
        (pod,) = await History(reader, InlineFork()).explain("default/job-2")
        assert pod.explanation.answer.cluster

        assert await count_entry_bytes(auditor)
        await erase_log(source, by="ann", on_sent=lambda _: None)
        assert not await count_entry_bytes(auditor)
        await eventually(lambda: auditor.snapshots.name_index.load(SHARDS - 1))
        assert not await count_entry_bytes(auditor)
