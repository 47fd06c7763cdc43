"""An export continues after a gap, and its readers reach the events on both sides of the gap."""

import asyncio
import itertools
import json
import shutil
import subprocess
from pathlib import Path

import pyarrow.parquet as pq
import pytest

from mcs.adapters.archive import format as export_format
from mcs.adapters.archive.format import format_utc, read_manifest
from mcs.adapters.archive.writer import ExportFolderWriter
from mcs.errors import BadSettings, LogLost, Unavailable
from mcs.history import open_history
from mcs.projections.state import RULES
from mcs.query.audit import export as copying
from tests.adapters.archive.exports import DEC, OBS, read_all
from tests.docs.pages import blocks
from tests.support import command_line
from tests.support.snapshots import forged
from tests.support.trimmed_logs import export_as_mcs_does, export_copies, record_trimmed_logs

default_address = command_line.default_address
run = command_line.run


def get_messages(name):
    streams = record_trimmed_logs()[name].streams
    return {stream: each.messages for stream, each in streams.items()}


def read_part(folder):
    return asyncio.run(read_all(folder))


def read_files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.fixture
def folder(tmp_path, caplog):
    """An export that missed the evenings of the first two days."""
    export_copies(tmp_path / "export", "day1", "day2", "day3")
    caplog.clear()
    return tmp_path / "export"


def test_an_export_records_the_missing_messages_and_their_period_and_warns(tmp_path, caplog):
    (gap,) = export_copies(tmp_path, "day1", "day2").gaps

    before, after = get_messages("day1"), get_messages("day2")
    for stream in (OBS, DEC):
        first = before[stream][-1].sequence + 1
        last = after[stream][0].sequence - 1
        assert (gap.missing[stream].first, gap.missing[stream].last) == (first, last)
        assert f"{stream} {first} to {last}" in caplog.text
    assert gap.since == format_utc(min(each[-1].time_ns for each in before.values()) // 10**9)
    assert gap.until == format_utc(after[DEC][0].time_ns // 10**9)
    assert f"from {gap.since} to {gap.until} is missing" in caplog.text


def test_later_exports_continue_after_several_gaps_and_keep_every_part(folder, caplog):
    manifest = export_copies(folder, "evening3")

    assert not caplog.text
    assert [gap.folder for gap in manifest.gaps] == ["before-gap-1", "before-gap-2"]
    assert read_part(folder / "before-gap-1") == get_messages("day1")
    assert read_part(folder / "before-gap-2") == get_messages("day2")
    assert read_part(folder) == get_messages("evening3")


def test_only_a_manifest_with_gaps_needs_the_new_format_version(folder, tmp_path, monkeypatch):
    export_copies(tmp_path / "whole", "day1", "evening1")
    monkeypatch.setattr(export_format, "VERSION", 2)

    for part in (tmp_path / "whole", folder / "before-gap-1", folder / "before-gap-2"):
        assert read_manifest(part).version == 2
    with pytest.raises(BadSettings, match="written by a newer mcs: format 3"):
        read_manifest(folder)


def test_an_export_continues_on_a_file_system_without_hard_links(tmp_path, monkeypatch):
    def refuse(*_):
        raise PermissionError("Operation not permitted")

    monkeypatch.setattr(Path, "hardlink_to", refuse)
    export_copies(tmp_path, "day1", "day2")

    assert read_part(tmp_path / "before-gap-1") == get_messages("day1")


def test_an_export_continues_if_a_newer_scheduler_wrote_the_base_snapshot(tmp_path):
    export_copies(tmp_path, "day1")
    broker, snapshots = record_trimmed_logs()["day2"].restore()
    for name, data in snapshots.bucket.items():
        snapshots.bucket[name] = forged(data, rules=RULES + 1)

    assert asyncio.run(export_as_mcs_does(broker, snapshots, tmp_path)).gaps


def test_an_export_that_missed_its_base_snapshot_becomes_readable_after_the_next_trim(
    tmp_path, run
):
    """No message is missing, but the trim has deleted the first base snapshot."""
    broker, snapshots = record_trimmed_logs()["night2"].restore()
    snapshots.cut()
    asyncio.run(export_as_mcs_does(broker, snapshots, tmp_path))
    assert run("status", "--log", tmp_path)[0] == 4

    (gap,) = export_copies(tmp_path, "day3").gaps

    assert not gap.missing
    assert run("status", "--log", tmp_path)[0] == 0


def purge(broker, snapshots):
    broker.trim(DEC, broker.streams[DEC].first + 1)


def purge_observations(broker, snapshots):
    broker.trim(OBS, broker.streams[OBS].first + 2)


def replace_log(broker, snapshots):
    broker.streams[DEC].identity = "another"


def disconnect_snapshots(broker, snapshots):
    snapshots.cut()


@pytest.mark.parametrize(
    ("damage", "error", "words"),
    [
        (purge, LogLost, "are lost in NATS.*does not exist"),
        (purge_observations, LogLost, "are lost in NATS.*too old"),
        (replace_log, LogLost, "another log"),
        (disconnect_snapshots, Unavailable, "not connected"),
    ],
)
def test_no_gap_is_recorded_unless_the_scheduler_trimmed_the_same_log(
    tmp_path, damage, error, words
):
    export_copies(tmp_path, "day1", segment_messages=1000)
    before = read_files(tmp_path)
    broker, snapshots = record_trimmed_logs()["day2"].restore()
    damage(broker, snapshots)

    with pytest.raises(error, match=words):
        asyncio.run(export_as_mcs_does(broker, snapshots, tmp_path))
    assert read_files(tmp_path) == before


def test_a_log_that_was_restored_from_a_backup_is_rejected_after_a_gap(folder):
    with pytest.raises(LogLost, match="are lost in NATS"):
        export_copies(folder, "evening2")


@pytest.mark.parametrize("pages", [1, 4, 9, 10])
def test_an_export_continues_if_the_log_is_trimmed_while_it_runs(tmp_path, monkeypatch, run, pages):
    """The observations take nine pages, and the decisions follow."""
    monkeypatch.setattr(copying, "_PAGE_SIZE", 5)
    broker, snapshots = record_trimmed_logs()["evening1"].restore()
    later = record_trimmed_logs()["day2"]
    reports = []

    def trim(progress):
        reports.append(progress)
        if len(reports) == pages:
            for stream, each in later.streams.items():
                broker.streams[stream].messages = list(each.messages)
                broker.streams[stream].first = each.first
            snapshots.bucket.update(later.bucket)
            # This is how a reader fails if it has not prefetched the trimmed messages.
            (connection,) = broker.connections
            for reader in connection.readers:
                reader._buffer.clear()
                reader.fail(LogLost("the stream was trimmed"))

    manifest = asyncio.run(export_as_mcs_does(broker, snapshots, tmp_path, on_progress=trim))

    assert len(manifest.gaps) == 1
    assert read_part(tmp_path) == get_messages("day2")
    kept = read_part(tmp_path / "before-gap-1")
    assert len(kept[reports[pages - 1].step]) == reports[pages - 1].done
    assert run("verify", "--log", tmp_path)[0] == 8


class Killed(BaseException):
    """An exception that simulates the death of the process."""


@pytest.mark.parametrize("next_copy", ["day2", "day3"])
def test_an_export_that_is_killed_at_any_change_of_a_file_loses_nothing(tmp_path, next_copy):
    export_copies(tmp_path / "start", "day1", segment_messages=100)
    changes = [(ExportFolderWriter, "_write"), (Path, "hardlink_to"), (Path, "unlink")]

    def export_until(step, folder):
        steps = itertools.count()

        def die_before(change):
            def call(*arguments, **options):
                if next(steps) == step:
                    raise Killed
                return change(*arguments, **options)

            return call

        with pytest.MonkeyPatch.context() as patched:
            for owner, name in changes:
                patched.setattr(owner, name, die_before(getattr(owner, name)))
            export_copies(folder, "day2", segment_messages=100)

    for step in itertools.count():
        folder = shutil.copytree(tmp_path / "start", tmp_path / str(step))
        try:
            export_until(step, folder)
        except Killed:
            pass
        else:
            break
        first_part = folder / "before-gap-1" if read_manifest(folder).gaps else folder
        assert read_part(first_part) == get_messages("day1")

        manifest = export_copies(folder, next_copy, next_copy, segment_messages=100)

        assert read_part(folder / "before-gap-1") == get_messages("day1")
        assert read_part(folder) == get_messages(next_copy)
        assert all(gap.since and gap.missing for gap in manifest.gaps)
        assert [path.name for path in folder.glob("base-*")] == [f"{manifest.base}.gz"]
        assert not list(folder.glob("*-000000000001-*"))
    assert step > 10


@pytest.mark.parametrize(
    "command",
    [
        "status",
        "get pods -A",
        "log --all",
        "usage",
        "replay",
        "what-if --policy spread",
        "why default/pod-day1",
    ],
)
def test_a_command_reads_one_part_and_names_the_gaps_and_the_other_parts(
    folder, tmp_path, run, caplog, command
):
    def read(part):
        code, output, _ = run(*command.split(), "--log", part)
        assert code == 0
        return output.replace(str(part), "")

    newest = read(folder)
    for gap in read_manifest(folder).gaps:
        assert gap.describe() in caplog.text
        assert f"The events before the gap are in {folder / gap.folder}" in caplog.text
    assert f"covers only the time since {gap.until}" in caplog.text
    oldest = read(folder / "before-gap-1")

    for output, name in ((newest, "day3"), (oldest, "day1")):
        export_copies(tmp_path / name, name)
        assert output.split() == read(tmp_path / name).split()


def test_the_python_api_warns_about_gaps_and_opens_each_part(folder, caplog):
    async def list_pods(part):
        async with open_history(part) as history:
            return sorted(pod.name for pod in await history.pods())

    assert asyncio.run(list_pods(folder / "before-gap-1")) == ["pod-day1"]
    assert not caplog.text
    assert asyncio.run(list_pods(folder)) == ["pod-day1", "pod-day2", "pod-day3"]
    assert caplog.text.count("has a gap") == 2


def test_mcs_verify_checks_every_part_and_never_calls_an_export_with_gaps_clean(folder, run):
    code, output, _ = run("verify", "--log", folder)
    report = json.loads(run("verify", "-o", "json", "--log", folder)[1])

    assert code == 8
    assert output.count("Clean") == 3
    assert output.splitlines()[-1].startswith("Whole export: Partial")
    assert report["verdict"] == "partial"
    assert list(report["earlier_parts"]) == [str(folder / f"before-gap-{n}") for n in (1, 2)]

    segment = next((folder / "before-gap-1").glob("decisions-*"))
    segment.write_bytes(segment.read_bytes()[:-1])
    code, _, error = run("verify", "--log", folder)
    assert code == 4
    assert f"{segment} is damaged" in error


def test_mcs_verify_compares_a_checkpoint_with_the_part_that_contains_it(folder, run):
    checkpoint = read_manifest(folder / "before-gap-1").checkpoint
    sequence, digest, rest = checkpoint.split(":", 2)
    wrong = f"{sequence}:{digest[::-1]}:{rest}"

    code, output, _ = run("verify", "--expect", checkpoint, "--log", folder)
    assert code == 8
    assert "contains the expected checkpoint" in output
    assert run("verify", "--expect", wrong, "--log", folder)[0] == 7


def test_deleting_an_earlier_part_stops_neither_exports_nor_readers(folder, run, caplog):
    shutil.rmtree(folder / "before-gap-2")
    export_copies(folder, "evening3")

    assert run("verify", "--log", folder)[0] == 8
    assert f"{folder / 'before-gap-2'} with the events before the gap was deleted" in caplog.text


def test_a_recurring_copy_of_an_export_gets_all_parts(tmp_path, run):
    source, copy = tmp_path / "source", tmp_path / "copy"
    for names in (["day1"], ["evening1", "day2", "day3"], ["evening3"]):
        manifest = export_copies(source, *names)
        code, output, _ = run("export", copy, "--log", source)
        assert code == 0

    assert read_manifest(copy).gaps == manifest.gaps
    assert all(gap.describe() in output for gap in manifest.gaps)
    for part in ("before-gap-1", "before-gap-2", "."):
        assert read_part(copy / part) == read_part(source / part)


def test_a_recurring_conversion_to_parquet_gets_the_events_of_all_parts(tmp_path, run):
    for name in ("day1", "day2", "day3"):
        export_copies(tmp_path / "export", name)
        assert run("export", "--parquet", tmp_path / "tables", "--log", tmp_path / "export")[0] == 0

    placed = pq.read_table(tmp_path / "tables" / "pod.placed.parquet")
    assert placed["uid"].to_pylist() == ["day1", "day2", "day3"]


def test_parquet_tables_have_each_event_once_if_two_parts_overlap(tmp_path, run):
    """The scheduler trims DECISIONS first, so an export can find a gap in that stream only."""
    export_copies(tmp_path / "export", "day1")
    broker, snapshots = record_trimmed_logs()["day2"].restore()
    broker.streams[OBS].messages[:0] = get_messages("night1")[OBS]
    broker.streams[OBS].first = 1
    (gap,) = asyncio.run(export_as_mcs_does(broker, snapshots, tmp_path / "export")).gaps
    assert list(gap.missing) == [DEC]

    assert run("export", "--parquet", tmp_path / "tables", "--log", tmp_path / "export")[0] == 0
    observed = pq.read_table(tmp_path / "tables" / "proxy.observed.parquet")
    assert observed["uid"].to_pylist() == ["day1", "day2"]


@pytest.mark.needs("jq")
@pytest.mark.parametrize("parts", [["evening1"], ["evening1", "day2", "day3"]])
def test_the_documented_jq_commands_list_each_decision_once(tmp_path, parts):
    export_copies(tmp_path, "day1", *parts, segment_messages=1000)
    (block,) = (each for each in blocks("administration/backup.md", "console") if "zcat" in each)
    script = "\n".join(line.removeprefix("$ ") for line in block.splitlines())

    output = subprocess.check_output(
        ["bash", "-eo", "pipefail", "-c", script.replace("/backup/mcs", str(tmp_path))], text=True
    )

    lines = [json.loads(line) for line in output.splitlines()]
    assert sum(isinstance(line, dict) for line in lines) == len(parts) - 1
    sequences = [each.sequence for name in parts for each in get_messages(name)[DEC]]
    assert [line[0] for line in lines if isinstance(line, list)] == sequences
