"""`mcs version` prints the client's version, and the versions that the log records."""

import json
from pathlib import Path

import pytest

import mcs
from mcs.events import SCHEMA
from tests.log_builder import World
from tests.stored_log import exported
from tests.support import command_line

run, default_address = command_line.run, command_line.default_address

EXPORTS = Path(__file__).parents[1] / "histories/exports/5ecdc32"


def test_without_an_installation_only_the_client_version_is_printed(run):
    code, text, note = run("version")

    assert code == 0
    assert text.startswith(f"Client:     {mcs.__version__} (schema {SCHEMA}, ")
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


def test_versions_that_were_trimmed_from_the_log_are_unknown(run):
    code, text, note = run("version", "--log", EXPORTS / "trimmed")

    assert code == 0
    assert "Scheduler:  unknown (schema " in text
    assert "trimmed" in note
