"""Tests of `mcs export`: rejected exports, progress, and the consistency of both streams."""

import contextlib
from unittest import mock

import msgspec
import pytest

from mcs.adapters.archive.format import MANIFEST
from mcs.adapters.archive.reader import open_exported_log
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.errors import BadSnapshot, LogLost, Unavailable
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.projections.state import State
from mcs.query.audit.export import copy_log_to_archive
from mcs.query.audit.verify import verify_streams
from mcs.testing.snapshots import MemorySnapshots
from tests.adapters.archive.exports import (
    DEC,
    OBS,
    create_broker,
    export_to_folder,
    fill,
    get_stored_messages,
    read_all,
)
from tests.log_builder import World, node, proxy
from tests.stored_log import StoredLog

# These tests need real time, because exports are compressed and written in threads.
pytestmark = pytest.mark.real_time


async def refused(made, folder):
    """Return the error of a rejected export, after checking that the folder is unchanged."""
    before = {path.name: path.read_bytes() for path in folder.iterdir()}
    with pytest.raises(LogLost) as error:
        await export_to_folder(made, folder)
    assert {path.name: path.read_bytes() for path in folder.iterdir()} == before
    assert str(folder) in str(error.value)
    return str(error.value)


async def test_an_export_into_the_folder_of_another_log_is_rejected(tmp_path):
    await export_to_folder(create_broker(3, 3), tmp_path)

    why = await refused(create_broker(9, 9, identity="other"), tmp_path)
    assert "another log" in why and "test-observations" in why and "other-observations" in why


async def test_an_export_is_rejected_if_the_log_has_lost_already_exported_messages(tmp_path):
    made = create_broker(9, 9)
    await export_to_folder(made, tmp_path)
    made.lose_tail(OBS, 7)

    why = await refused(made, tmp_path)
    assert "OBSERVATIONS ends at message 7" in why
    assert "messages 8 to 9 (the newest is from 20" in why


async def test_an_export_is_rejected_if_the_log_differs_from_the_messages_exported_earlier(
    tmp_path,
):
    made = create_broker(9, 9)
    await export_to_folder(made, tmp_path)
    made.lose_tail(DEC, 4)
    made.store([("mcs.dec.c1.c1", b"another history") for _ in range(6)])

    why = await refused(made, tmp_path)
    assert "DECISIONS differs from the export" in why
    assert "message 6 or earlier (it matches at message 3)" in why


async def test_an_export_is_rejected_if_messages_were_trimmed_before_being_exported(tmp_path):
    made = create_broker(9)
    await export_to_folder(made, tmp_path)
    fill(made, 5)
    made.trim(OBS, 12)

    assert "messages 10 to 11 were trimmed" in await refused(made, tmp_path)


async def test_a_later_export_succeeds_if_only_already_exported_messages_were_trimmed(tmp_path):
    made = create_broker(9, 1)
    await export_to_folder(made, tmp_path)
    whole = get_stored_messages(made)[OBS]
    made.trim(OBS, 8)
    fill(made, 2)
    await export_to_folder(made, tmp_path)
    assert (await read_all(tmp_path))[OBS] == whole + get_stored_messages(made)[OBS][-2:]

    made.trim(OBS, 12)
    await export_to_folder(made, tmp_path)
    assert len((await read_all(tmp_path))[OBS]) == 11


async def test_the_requests_of_an_incremental_export_do_not_grow_with_the_log(tmp_path):
    made = create_broker(200)
    await export_to_folder(made, tmp_path, segment_messages=2)
    log = made.connect()
    with (
        mock.patch.object(log, "get", wraps=log.get) as get,
        open_archive(tmp_path, SystemClock()) as archive,
    ):
        await copy_log_to_archive(log, archive)

    assert get.call_count <= 16
    assert get.call_args.args == (OBS, 200)


async def test_an_export_interrupted_by_an_outage_keeps_the_messages_copied_so_far(tmp_path):
    made = create_broker(9, 2)
    log = made.connect()
    with open_archive(tmp_path, SystemClock(), segment_messages=3) as archive:

        def cut(copied):
            fill(made, 1)
            log.closed = True
            for reader in log.readers:
                reader.fail(Unavailable("gone"))
            log.cut()

        with pytest.raises(Unavailable):
            await copy_log_to_archive(log, archive, cut)
    assert len((await read_all(tmp_path))[OBS]) == 9
    await export_to_folder(made, tmp_path)
    assert await read_all(tmp_path) == get_stored_messages(made)


async def test_an_export_reports_its_progress_and_the_number_of_copied_messages(tmp_path):
    made = create_broker(2500, 3)
    reports = []
    log = made.connect()
    with open_archive(tmp_path, SystemClock()) as archive:
        copied = await copy_log_to_archive(log, archive, reports.append)

    steps = [(each.stream, each.messages, each.total, each.last) for each in reports]
    assert steps == [
        (OBS, 1000, 2500, 1000),
        (OBS, 2000, 2500, 2000),
        (OBS, 2500, 2500, 2500),
        (DEC, 3, 3, 3),
    ]
    assert [each.bytes for each in copied] == [
        sum(len(each.data) for each in made.streams[stream].messages) for stream in (OBS, DEC)
    ]


async def test_messages_appended_during_an_export_are_left_for_the_next_export(tmp_path):
    made = create_broker(5, 3)
    log = made.connect()
    with open_archive(tmp_path, SystemClock()) as archive:
        await copy_log_to_archive(log, archive, lambda _: fill(made, 3, 3))
        assert [archive.archived(stream).info.last for stream in (OBS, DEC)] == [5, 3]
    await export_to_folder(made, tmp_path)
    assert await read_all(tmp_path) == get_stored_messages(made)


class Growing(StoredLog):
    """A log that stores its last decision just after the first request for its end."""

    asked = False

    async def info(self, stream):
        found = await super().info(stream)
        if stream is DEC and not self.asked:
            self.asked = True
            return msgspec.structs.replace(found, last=found.last - 1)
        return found


async def test_an_export_includes_every_decision_that_an_exported_heartbeat_refers_to(tmp_path):
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.mark()
    world.heartbeat("c1", decision=world.state.decided)
    with open_archive(tmp_path, SystemClock()) as archive:
        await copy_log_to_archive(Growing.of(world), archive)

    found = await verify_streams(open_exported_log(tmp_path), now_s=0)

    assert found.has_no_differences, found.differences


async def test_an_export_folds_to_the_same_state_as_the_original_log(tmp_path):
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    made = create_broker()
    for _, subject, _, data in world.observations:
        made.store([(subject, data)])
    for _, subject, data, _ in world.decisions:
        made.store([(subject, data)])
    await export_to_folder(made, tmp_path)
    live, read = State(), State()
    log = made.connect()
    await fold(log, live, await StreamPositions.from_log(log))
    folder = open_exported_log(tmp_path)
    await fold(folder, read, await StreamPositions.from_log(folder))

    assert read.digest() == live.digest()
    assert (tmp_path / MANIFEST).exists()


class Killed(BaseException):
    """An exception that simulates killing the process."""


@pytest.mark.parametrize("problem", [Unavailable("no answer"), BadSnapshot("none"), Killed()])
async def test_a_second_export_adds_a_missing_base_snapshot(tmp_path, caplog, problem):
    made = create_broker(9, 9)
    made.trim(DEC, 5)
    bucket = {"base-000000000004": b"the state there"}

    class Failing(MemorySnapshots):
        async def load(self, name):
            raise problem

    async def run(snapshots):
        with open_archive(tmp_path, SystemClock()) as archive:
            await copy_log_to_archive(made.connect(), archive, snapshots=snapshots)

    with contextlib.suppress(Killed):
        await run(Failing(bucket))
        assert "begins with decision 5, but the snapshot for that position" in caplog.text
    await run(MemorySnapshots(bucket))

    log = open_exported_log(tmp_path)
    assert await log.snapshots.load("base-000000000004") == b"the state there"
    assert log.manifest.unexported_message_count == 0
    assert len((await read_all(tmp_path))[DEC]) == 5
