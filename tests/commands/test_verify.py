"""`mcs verify` from the command line, on exported logs: output and exit codes."""

import asyncio
import json
import pathlib

import msgspec
import pytest

from mcs import cli
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.ports import Stream
from mcs.query.audit.export import copy_log_to_archive
from tests.log_builder import World, deleted, node, proxy
from tests.stored_log import StoredLog


@pytest.fixture
def run(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "120")

    def call(*arguments):
        with pytest.raises(SystemExit) as end:
            cli.main(["verify", *arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out, captured.err

    return call


def world():
    made = World()
    made.join("c1", node("n1", cpu=300))
    made.join("c2", node("n1", cpu=500))
    made.proxies("c1", proxy("u1"), proxy("u2"))
    made.cycle()
    made.tick(1)
    made.proxies("c1", deleted("u1"))
    made.cycle()
    return made


def exported(log, folder):
    with open_archive(folder, SystemClock()) as archive:
        asyncio.run(copy_log_to_archive(log, archive))
        return str(folder), archive.manifest.checkpoint


def cut(log):
    """Remove the last cycle from a log, together with the observation that caused it."""
    del log.streams[Stream.OBSERVATIONS][-1]
    del log.streams[Stream.DECISIONS][-1]
    return log


@pytest.fixture
def good(tmp_path):
    return exported(StoredLog.of(world()), tmp_path / "good")


def test_a_clean_log_exits_with_0(run, good):
    folder, checkpoint = good

    code, text, _ = run("--log", folder, "--expect", checkpoint)

    assert code == 0
    assert "The log contains the expected checkpoint." in text
    assert "Clean: no gap up to cycle 3" in text


def test_a_checkpoint_mismatch_exits_with_7(run, good):
    folder, checkpoint = good
    decision, _, rest = checkpoint.split(":", 2)

    code, text, _ = run("--log", folder, "--expect", f"{decision}:{'0' * 32}:{rest}")

    assert code == 7
    assert "differs from the expected checkpoint" in text


def test_a_log_that_is_shorter_than_its_checkpoint_exits_with_7(run, good, tmp_path):
    shorter, _ = exported(cut(StoredLog.of(world())), tmp_path / "shorter")

    assert run("--log", shorter)[0] == 0
    code, text, _ = run("--log", shorter, "--expect", good[1])

    assert code == 7
    assert "its end is missing" in text


def test_verify_shows_a_tampered_observation_with_the_preceding_events(run, tmp_path):
    log = StoredLog.of(world())
    messages = log.streams[Stream.OBSERVATIONS]
    changed = messages[-1].data.replace(b'"grace_s":30', b'"grace_s":31')
    assert changed != messages[-1].data
    messages[-1] = msgspec.structs.replace(messages[-1], data=changed)
    folder, _ = exported(log, tmp_path / "changed")

    code, text, _ = run("--log", folder)

    assert code == 7
    assert "one was removed, changed, swapped or added" in " ".join(text.split())
    assert "observations_digest" in text
    led = text.partition("Events before it:")[2]
    assert "default/pod-u1" in led
    assert f"obs {len(messages)}" in led


def test_verify_shows_a_tampered_decision_beside_the_recomputed_decision(run, tmp_path):
    log = StoredLog.of(world())
    messages = log.streams[Stream.DECISIONS]
    stored = messages[-1]
    changed = stored.data.replace(b'"target":"c2"', b'"target":"c1"')
    assert changed != stored.data
    messages[-1] = msgspec.structs.replace(stored, data=changed)
    folder, _ = exported(log, tmp_path / "changed")

    code, text, _ = run("--log", folder, "--json")

    assert code == 7
    (found,) = json.loads(text)["differences"]
    assert found["flaw"] == "decision"
    assert {"path": "events[0].target", "expected": '"c2"', "found": '"c1"'} in found["fields"]
    assert any("default/pod-u1" in line for line in found["led"])


def test_verify_exits_with_8_if_observations_were_trimmed(run, tmp_path):
    log = StoredLog.of(world())
    log.trim(Stream.OBSERVATIONS, 5)
    folder, _ = exported(log, tmp_path / "trimmed")

    code, text, _ = run("--log", folder)

    assert code == 8
    assert "chain only" in text


def test_mcs_verify_exits_with_4_if_a_file_of_an_exported_log_is_damaged(run, good, tmp_path):
    folder, _ = good
    (segment,) = (tmp_path / "good").glob("decisions-*")
    segment.write_bytes(segment.read_bytes()[:-3])

    code, _, errors = run("--log", folder)

    assert code == 4
    assert "damaged" in errors


def with_manifest(folder, change):
    path = pathlib.Path(folder) / "manifest.json"
    manifest = json.loads(path.read_text())
    change(manifest)
    path.write_text(json.dumps(manifest))


def test_an_export_is_compared_with_the_checkpoint_in_its_manifest(run, good, tmp_path):
    folder, checkpoint = good

    _, text, _ = run("--log", folder)
    _, data, _ = run("--log", folder, "--json")

    assert "The log contains its manifest's checkpoint." in text
    assert "--expect" in text
    assert json.loads(data)["expected"] == "manifest"

    shorter, _ = exported(cut(StoredLog.of(world())), tmp_path / "shorter")
    with_manifest(shorter, lambda manifest: manifest.update(checkpoint=checkpoint))
    code, text, _ = run("--log", shorter)

    assert code == 7
    assert "its end is missing" in text


def test_an_export_manifest_with_a_malformed_checkpoint_is_reported_as_damaged(run, good):
    with_manifest(good[0], lambda manifest: manifest.update(checkpoint="12:x"))

    code, _, errors = run("--log", good[0])

    assert code == 4
    assert "manifest.json is damaged" in errors


def test_a_malformed_checkpoint_exits_with_2(run, good):
    code, _, errors = run("--log", good[0], "--expect", "12")

    assert code == 2
    assert "is not a checkpoint" in errors


def test_a_missing_log_exits_with_2(run, tmp_path):
    assert run("--log", str(tmp_path))[0] == 2
