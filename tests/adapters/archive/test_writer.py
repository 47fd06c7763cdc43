"""Tests that repeated, killed or damaged exports keep each message once and in order."""

import asyncio
import json
import shutil
import subprocess

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.adapters.archive import writer
from mcs.adapters.archive.format import MANIFEST
from mcs.adapters.archive.reader import open_exported_log
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.errors import BadSettings, LogLost
from mcs.events.checkpoints import Checkpoint
from mcs.events.frames import digest, running_digest
from mcs.ports import Stream
from tests.adapters.archive.exports import (
    DEC,
    OBS,
    create_broker,
    export_to_folder,
    fill,
    get_stored_messages,
    read_all,
)


def files_of(folder):
    return {path.name for path in folder.iterdir()}


def named(folder):
    streams = open_exported_log(folder).manifest.streams
    return {each.file for kept in streams.values() for each in kept.segments}


async def test_an_export_consists_of_a_manifest_a_lock_file_and_segment_files(tmp_path):
    made = create_broker(7, 2)
    await export_to_folder(made, tmp_path)

    assert files_of(tmp_path) == {
        "manifest.json",
        "lock",
        "observations-000000000001-000000000003.jsonl.gz",
        "observations-000000000004-000000000006.jsonl.gz",
        "observations-000000000007-000000000007.jsonl.gz",
        "decisions-000000000001-000000000002.jsonl.gz",
    }


def test_gzip_and_sha256sum_can_read_a_segment(tmp_path):
    made = create_broker(4, 0)
    asyncio.run(export_to_folder(made, tmp_path, segment_messages=100))
    (segment,) = json.loads((tmp_path / MANIFEST).read_text())["streams"]["OBSERVATIONS"][
        "segments"
    ]

    text = subprocess.run(
        ["gzip", "-dc", tmp_path / segment["file"]], check=True, capture_output=True, text=True
    ).stdout
    summed = subprocess.run(
        ["sha256sum", tmp_path / segment["file"]], check=True, capture_output=True, text=True
    ).stdout

    assert [json.loads(line)["frame"]["number"] for line in text.splitlines()] == [1, 2, 3, 4]
    assert summed.split()[0] == segment["sha256"]


async def test_the_export_manifest_lists_the_sequences_times_and_digests_of_the_exported_messages(
    tmp_path,
):
    made = create_broker(7, 2)
    await export_to_folder(made, tmp_path)

    manifest = open_exported_log(tmp_path).manifest
    for stream, kept in manifest.streams.items():
        messages = made.streams[stream].messages
        assert kept.identity == made.streams[stream].identity
        assert (kept.first, kept.last) == (1, len(messages))
        for segment in kept.segments:
            first, last = messages[segment.first - 1], messages[segment.last - 1]
            assert (segment.first_time_ns, segment.last_time_ns) == (first.time_ns, last.time_ns)
            assert segment.last_digest == digest(last.subject, last.data)
    seen = ""
    for each in made.streams[OBS].messages:
        seen = running_digest(seen, each.sequence, each.subject, each.time_ns, each.data)
    last = made.streams[DEC].messages[-1]
    assert manifest.streams[OBS].segments[-1].running_digest == seen
    checkpoint = Checkpoint.parse(manifest.checkpoint)
    assert (checkpoint.observed.sequence, checkpoint.observed.digest) == (7, seen)
    assert (checkpoint.decided.sequence, checkpoint.decided.digest) == (
        2,
        digest(last.subject, last.data),
    )


async def test_the_checkpoint_in_the_export_of_a_trimmed_log_has_observation_sequence_zero(
    tmp_path,
):
    made = create_broker(7, 2)
    made.trim(OBS, 4)
    await export_to_folder(made, tmp_path)

    assert await read_all(tmp_path) == get_stored_messages(made)
    assert Checkpoint.parse(open_exported_log(tmp_path).manifest.checkpoint).observed.sequence == 0


async def test_an_empty_log_can_be_exported(tmp_path):
    made = create_broker()
    await export_to_folder(made, tmp_path)

    assert await read_all(tmp_path) == {OBS: [], DEC: []}


async def test_a_second_export_writes_only_new_messages(tmp_path):
    made = create_broker(9, 3)
    await export_to_folder(made, tmp_path)
    before = {path.name: path.stat().st_mtime_ns for path in tmp_path.iterdir()}
    fill(made, 2, 1)
    copied = await export_to_folder(made, tmp_path)

    assert [each.messages for each in copied] == [2, 1]
    assert await read_all(tmp_path) == get_stored_messages(made)
    after = {path.name: path.stat().st_mtime_ns for path in tmp_path.iterdir()}
    assert {name: after[name] for name in before if name not in (MANIFEST, "lock")} == {
        name: time for name, time in before.items() if name not in (MANIFEST, "lock")
    }


async def test_many_small_exports_do_not_leave_many_files(tmp_path):
    made = create_broker()
    for _ in range(20):
        fill(made, 1, 1)
        await export_to_folder(made, tmp_path, segment_messages=20)
        assert await read_all(tmp_path) == get_stored_messages(made)

    assert len(named(tmp_path)) <= 4


async def test_an_open_reader_of_an_export_still_works_after_more_messages_are_exported(tmp_path):
    made = create_broker(4, 1)
    await export_to_folder(made, tmp_path, segment_messages=20)
    before, was = open_exported_log(tmp_path), get_stored_messages(made)
    fill(made, 4, 1)
    await export_to_folder(made, tmp_path, segment_messages=20)

    assert [await before.get(OBS, n) for n in range(1, 5)] == was[OBS]


async def test_an_export_writes_nothing_if_the_log_has_no_new_messages(tmp_path):
    made = create_broker(9, 3)
    await export_to_folder(made, tmp_path)
    before = (tmp_path / MANIFEST).read_bytes()
    await export_to_folder(made, tmp_path)

    assert (tmp_path / MANIFEST).read_bytes() == before


async def test_the_size_of_each_exported_segment_file_is_limited(tmp_path):
    made = create_broker(30)
    await export_to_folder(made, tmp_path, segment_messages=1000, segment_bytes=500)

    sizes = [
        each.uncompressed_bytes
        for each in open_exported_log(tmp_path).manifest.streams[OBS].segments
    ]
    assert len(sizes) > 3 and all(500 <= size < 700 for size in sizes[:-1])


async def test_the_manifest_of_an_old_export_is_not_rewritten_for_every_new_segment(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(writer, "_LISTED_PER_UNLISTED_SEGMENT", 2)
    made = create_broker(200)
    await export_to_folder(made, tmp_path, segment_messages=2)
    fill(made, 80)
    written = []
    write = writer.ExportFolderWriter._write

    def record(self, name, data):
        written.append(name)
        write(self, name, data)

    monkeypatch.setattr(writer.ExportFolderWriter, "_write", record)
    await export_to_folder(made, tmp_path, segment_messages=2)

    assert written.count(MANIFEST) == 2
    assert await read_all(tmp_path) == get_stored_messages(made)


class Killed(BaseException):
    """An exception that simulates the death of the process."""


@pytest.mark.parametrize("half", [0.0, 0.5, 1.0])
@pytest.mark.parametrize("at", range(14))
def test_an_export_resumes_after_being_killed_at_any_write(tmp_path, monkeypatch, at, half):
    """The interrupted write may leave a part of its data, or all, in the temporary file."""
    made = create_broker(8, 4)
    writes = iter(range(100))
    write = writer.ExportFolderWriter._write

    def dying(self, name, data):
        if next(writes) == at:
            (self.folder / f"{name}.part").write_bytes(data[: int(len(data) * half)])
            raise Killed
        write(self, name, data)

    with monkeypatch.context() as patched:
        patched.setattr(writer.ExportFolderWriter, "_write", dying)
        try:
            asyncio.run(export_to_folder(made, tmp_path))
        except Killed:
            died = True
        else:
            died = False
    # A full run has 11 writes: an initial manifest, then five segments, each followed by a
    # manifest.
    assert died == (at < 11)
    if (tmp_path / MANIFEST).exists():
        assert bool(open_exported_log(tmp_path).manifest.unexported_message_count) == died
        found = asyncio.run(read_all(tmp_path))
        for stream in Stream:
            assert found[stream] == made.streams[stream].messages[: len(found[stream])]
        assert not found[DEC] or len(found[OBS]) == 8
    fill(made, 1, 1)
    asyncio.run(export_to_folder(made, tmp_path))

    assert asyncio.run(read_all(tmp_path)) == get_stored_messages(made)
    assert files_of(tmp_path) - {MANIFEST, "lock"} >= named(tmp_path)
    asyncio.run(export_to_folder(made, tmp_path))
    assert files_of(tmp_path) == named(tmp_path) | {MANIFEST, "lock"}


@settings(deadline=None, max_examples=25)
@given(
    steps=st.lists(
        st.tuples(st.integers(0, 9), st.integers(0, 5), st.integers(0, 9)), min_size=1, max_size=6
    ),
    segment_messages=st.integers(1, 8),
)
def test_repeatedly_killed_exports_store_each_message_exactly_once(
    tmp_path_factory, steps, segment_messages
):
    folder = tmp_path_factory.mktemp("export")
    made = create_broker()
    write = writer.ExportFolderWriter._write
    for observations, decisions, kill_at in steps:
        fill(made, observations, decisions)
        writes = iter(range(10**6))

        def dying(self, name, data, writes=writes, kill_at=kill_at):
            if next(writes) == kill_at:
                raise Killed
            write(self, name, data)

        with pytest.MonkeyPatch.context() as patched:
            patched.setattr(writer.ExportFolderWriter, "_write", dying)
            try:
                asyncio.run(export_to_folder(made, folder, segment_messages=segment_messages))
            except Killed:
                continue
        assert asyncio.run(read_all(folder)) == get_stored_messages(made)
    asyncio.run(export_to_folder(made, folder, segment_messages=segment_messages))
    assert asyncio.run(read_all(folder)) == get_stored_messages(made)


async def test_two_concurrent_exports_to_the_same_folder_are_rejected(tmp_path):
    with (
        open_archive(tmp_path, SystemClock()),
        pytest.raises(BadSettings, match="another `mcs export` is writing"),
        open_archive(tmp_path, SystemClock()),
    ):
        pass


async def test_exporting_to_a_folder_that_has_only_unrelated_files_fails_and_changes_nothing(
    tmp_path,
):
    (tmp_path / "thesis.txt").write_text("mine")

    with pytest.raises(BadSettings, match=r"thesis\.txt"):
        await export_to_folder(create_broker(3), tmp_path)
    assert files_of(tmp_path) == {"thesis.txt"}


async def test_exporting_to_a_folder_with_segment_files_but_no_manifest_fails_and_changes_nothing(
    tmp_path,
):
    await export_to_folder(create_broker(3), tmp_path)
    (tmp_path / MANIFEST).unlink()
    before = files_of(tmp_path)

    with pytest.raises(BadSettings, match=r"no manifest\.json"):
        await export_to_folder(create_broker(3), tmp_path)
    assert files_of(tmp_path) == before


async def test_unrelated_files_in_an_export_folder_are_kept(tmp_path):
    made = create_broker(3)
    await export_to_folder(made, tmp_path)
    (tmp_path / "README.part").write_text("mine")
    fill(made, 1)
    await export_to_folder(made, tmp_path)

    assert (tmp_path / "README.part").read_text() == "mine"


async def test_an_export_does_not_delete_segment_files_of_another_log(tmp_path):
    made = create_broker(3)
    await export_to_folder(made, tmp_path / "mine")
    await export_to_folder(create_broker(2, identity="other"), tmp_path / "other")
    (theirs,) = named(tmp_path / "other")
    data = (tmp_path / "other" / theirs).read_bytes()
    (tmp_path / "mine" / theirs).write_bytes(data)
    for _ in range(3):
        fill(made, 1)
        await export_to_folder(made, tmp_path / "mine")

    assert (tmp_path / "mine" / theirs).read_bytes() == data


async def test_a_folder_that_cannot_be_created_is_reported(tmp_path):
    (tmp_path / "file").write_text("")

    with pytest.raises(BadSettings, match="cannot write"):
        await export_to_folder(create_broker(3), tmp_path / "file" / "export")


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (lambda path: path.unlink(), "is missing"),
        (lambda path: path.write_bytes(path.read_bytes()[:-5]), "bytes instead of"),
    ],
)
async def test_adding_to_an_export_fails_if_one_of_its_segment_files_is_missing_or_truncated(
    tmp_path, damage, words
):
    made = create_broker(9)
    await export_to_folder(made, tmp_path)
    first = open_exported_log(tmp_path).manifest.streams[OBS].segments[0]
    damage(tmp_path / first.file)
    before = files_of(tmp_path)
    fill(made, 9)

    with pytest.raises(LogLost, match=f"{first.file} .*{words}"):
        await export_to_folder(made, tmp_path)
    assert files_of(tmp_path) == before


async def test_adding_to_an_export_fails_if_its_last_segment_file_is_damaged(tmp_path):
    made = create_broker(4)
    await export_to_folder(made, tmp_path, segment_messages=100)
    (name,) = named(tmp_path)
    (tmp_path / name).write_bytes(bytes((tmp_path / name).stat().st_size))
    fill(made, 1)

    with pytest.raises(LogLost, match=name):
        await export_to_folder(made, tmp_path, segment_messages=100)


async def test_a_copy_of_an_export_folder_can_be_read(tmp_path):
    made = create_broker(4, 2)
    await export_to_folder(made, tmp_path / "a")
    shutil.copytree(tmp_path / "a", tmp_path / "b")

    assert await read_all(tmp_path / "b") == get_stored_messages(made)
