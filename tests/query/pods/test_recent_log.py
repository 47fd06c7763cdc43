"""Questions about a pod read only a part of an export, and work with the filters of real NATS."""

import time

import pytest

from mcs.adapters.archive import reader as archive_reader
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.history import open_history
from mcs.query.pods.history_table import history_to_json
from mcs.testing.nats_server import embedded_server
from tests.query.pods.aged_pods import AgedLog, read_histories_from_whole_log
from tests.support.aged_log import UIDS
from tools.aging.history import HistoryWriter, LogAge, write_history_to_nats

pytestmark = pytest.mark.real_time


@pytest.fixture(autouse=True)
def small_budgets(monkeypatch):
    monkeypatch.setattr("mcs.query.pods.recent_log._BUDGET_MESSAGES", 40)
    monkeypatch.setattr("mcs.query.pods.recent_log._BUDGET_SEQUENCES_IN_EXPORT", 200)


async def test_a_pod_is_explained_from_as_few_files_of_a_five_times_older_export(
    tmp_path, monkeypatch
):
    files = []
    read_segment = archive_reader.read_segment
    monkeypatch.setattr(
        archive_reader, "read_segment", lambda *args: files.append(args) or read_segment(*args)
    )
    counts = []
    for hours in (3, 15):
        log = await AgedLog.write(hours=hours)
        folder = tmp_path / str(hours)
        with open_archive(folder, log.broker.clock, segment_messages=100) as archive:
            await log.open().export(archive)
        async with open_history(folder) as history:
            files.clear()
            found = await history.pod_history("default/deleted")
            assert [entry async for entry in history.events(pod="default/recent")]
            assert await history.explain("default/recent")
            assert await history.explain("default/long-running")
            counts.append(len(files))
            expected = await read_histories_from_whole_log(history, "deleted")
        assert history_to_json(found[0])["steps"] == expected[0]["steps"]

    assert counts[1] <= counts[0] + 2


@pytest.mark.live
async def test_old_and_recent_pods_are_found_in_nats_as_in_the_whole_log(tmp_path):
    age = LogAge(hours=2, heartbeat_s=30, pods_per_hour=60, long_running_pods=1)
    async with embedded_server(tmp_path) as server, open_history(nats=server.url) as history:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await write_history_to_nats(log, HistoryWriter(UIDS, age, end_s=time.time()))
        await log.close()
        everything = [entry.line async for entry in history.events(routine=False)]

        for name in ("service-1", "job-2", "job-100"):
            entries = history.events(pod=f"default/{name}", routine=False)
            expected = [line for line in everything if line.proxy and line.proxy.name == name]

            assert len(expected) >= 5
            assert [entry.line async for entry in entries] == expected
            assert len(await history.explain(f"default/{name}")) == 1
