"""`mcs usage` from the command line, on an exported log."""

import json

import pytest

from mcs import cli
from mcs.events.observations import DelegateGone, End, Phase
from tests.log_builder import World, delegate, node, proxy
from tests.stored_log import exported

HOUR_S = 3600
USER = "[bold]ann[/bold]"


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    """A log in which one pod of c1 runs in c2 for two hours, and a second pod runs after it."""
    world = World()
    world.join("c1")
    world.join("c2", node("n1", cpu=1000, more={"nvidia.com/gpu": 4}))
    asks = {"cpu": 1000, "nvidia.com/gpu": 4}
    world.proxies("c1", proxy("u1", requests=asks, user=USER), proxy("u2", requests=asks))
    (placed, *_) = world.cycle()
    world.tick(2 * HOUR_S)
    ended = delegate(placed.placement, phase=Phase.SUCCEEDED, requests=asks)
    gone = DelegateGone(
        placement=placed.placement, namespace="default", name=ended.name, end=End.SUCCEEDED
    )
    world.delegates("c2", "c1", ended, gone)
    world.cycle()
    world.tick(HOUR_S)
    return exported(world, tmp_path_factory.mktemp("log") / "log")


@pytest.fixture
def usage(capsys, monkeypatch, log):
    monkeypatch.setenv("COLUMNS", "120")

    def call(*arguments):
        with pytest.raises(SystemExit) as end:
            cli.main(["usage", "--log", log, *arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out, captured.err

    return call


def rows(answer, *fields):
    return [tuple(round(r[f], 2) if "hours" in f else r[f] for f in fields) for r in answer]


def test_usage_counts_only_the_hours_in_the_requested_period(usage):
    _, text, _ = usage("--json", "--since", "1d")
    answer = json.loads(text)
    fields = ("source", "target", "user", "core_hours", "gpu_hours")
    assert rows(answer["rows"], *fields) == [("c1", "c2", "", 3.0, 12.0)]
    assert answer["checkpoint"]

    _, text, _ = usage("--json", "--since", "90m", "--by", "user")
    assert rows(json.loads(text)["rows"], "user", "source", "core_hours") == [
        ("", "", 1.0),
        (USER, "", 0.5),
    ]


def test_markup_in_a_user_name_is_printed_literally(usage):
    code, text, error = usage("--by", "user,target", "--since", "2h")
    assert (code, error) == (0, "")
    assert USER in text
    assert "12" not in text.split(USER)[0].splitlines()[-1]


def test_mcs_usage_rejects_an_unknown_field_in_the_by_option(usage):
    code, _, error = usage("--by", "team")
    assert code == 2
    assert "source, namespace, user, target" in error
