"""`mcs version` prints the client's version, and the versions that the log records."""

import asyncio
import json
from pathlib import Path

import pytest

import mcs
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.source_commit import identify_build
from mcs.events import SCHEMA
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.query.versions import read_versions
from mcs.testing.event_log import MemoryBroker
from tests.log_builder import World
from tests.stored_log import exported
from tests.support import command_line
from tests.support.older_schemas import build_world_with_schema

run, default_address = command_line.run, command_line.default_address

EXPORTS = Path(__file__).parents[1] / "histories/exports/5ecdc32"


def test_without_an_installation_only_the_client_version_is_printed(run):
    code, text, note = run("version")

    assert code == 0
    assert text.startswith(f"Client:     {identify_build(mcs.__version__)} (schema {SCHEMA}, ")
    assert "NATS credentials" in note
    assert run("version", "--client", "--log", "/nonexistent") == (0, text, "")


def test_the_client_version_is_printed_even_if_the_log_cannot_be_read(run):
    code, text, error = run("version", "-o", "json", "--log", "/nonexistent")

    assert (code, error[:5]) == (2, "mcs: ")
    assert json.loads(text)["client"]["version"] == mcs.__version__
    assert json.loads(text)["scheduler"] is None


@pytest.mark.parametrize("later_frames", [0, 1, 6])
def test_the_version_of_the_most_recently_active_scheduler_is_printed(run, tmp_path, later_frames):
    world = World()
    for term in (2, 3):
        world.mark()
        world.take_over(f"0.{term}.0")
    for _ in range(later_frames):
        world.mark()

    text = run("version", "--log", exported(world, tmp_path / "log"))[1]

    assert f"Scheduler:  0.3.0 (schema {SCHEMA}, rules 1)" in text


def test_the_version_of_each_agent_comes_from_its_latest_join_event(run, tmp_path):
    world = World()
    world.join("c2", version="0.1.0")
    world.join("c1", version="0.1.0")
    world.join("c1", id="upgraded", version="0.2.0")

    text = run("version", "-o", "json", "--log", exported(world, tmp_path / "log"))[1]

    agents = [(each["cluster"], each["version"]) for each in json.loads(text)["agents"]]
    assert agents == [("c1", "0.2.0"), ("c2", "0.1.0")]


def test_the_commit_is_printed_after_the_version_and_has_its_own_json_key(run, tmp_path):
    world = World()
    world.take_over("0.2.0+0123456789ab")
    world.join("c1", version="0.2.0+ba9876543210.modified")
    log = exported(world, tmp_path / "log")

    text = run("version", "--log", log)[1]
    data = json.loads(run("version", "-o", "json", "--log", log)[1])

    assert "Scheduler:  0.2.0+0123456789ab (" in text
    assert "0.2.0+ba9876543210.modified" in text
    builds = (data["scheduler"], *data["agents"])
    assert [(each["version"], each["commit"], each["modified"]) for each in builds] == [
        ("0.2.0", "0123456789ab", False),
        ("0.2.0", "ba9876543210", True),
    ]


def test_a_held_schema_is_shown_with_the_command_that_ends_the_hold(run, tmp_path):
    log = exported(build_world_with_schema(20), tmp_path / "log")

    _, text, note = run("version", "--log", log)

    assert "(schema 20 held, rules 1)" in text
    assert "You can roll back" in note
    assert "--set scheduler.options.holdSchema=null" in note


def test_an_older_scheduler_is_not_mistaken_for_a_held_schema(run):
    _, text, note = run("version", "--log", EXPORTS.with_name("e8f8c85") / "clusters")

    assert "Scheduler:  0.1.0 (schema 20, rules 1)" in text
    assert note == ""


def test_after_a_trim_the_snapshot_names_the_scheduler_but_not_the_agents(run):
    code, text, note = run("version", "--log", EXPORTS / "trimmed")

    assert code == 0
    assert "Scheduler:  0.1.0 (schema " in text
    assert text.splitlines()[-1].split()[1] == "unknown"
    assert "trimmed" in note


def test_the_builds_are_known_without_the_events_that_named_them():
    world = World()
    world.join("c1", version="0.1.0+aaaaaaaaaaaa")
    world.take_over("0.1.0+bbbbbbbbbbbb.modified")
    world.mark()
    log = MemoryBroker(SystemClock()).connect()

    versions = asyncio.run(read_versions(log, deserialize_state(serialize_state(world.state))))

    assert versions.scheduler.format_build() == "0.1.0+bbbbbbbbbbbb.modified"
    assert [agent.commit for agent in versions.agents] == ["aaaaaaaaaaaa"]
