"""``mcs history`` on a terminal, and as data."""

import io
import json

import msgspec
import pytest
from rich.console import Console

from mcs.query.pods.history_table import (
    format_pod_histories,
    format_short_duration,
    history_to_json,
)
from tests.log_builder import proxy
from tests.query.pods.pod_histories import history
from tests.support.pod_lives import born, whole_life


def shown(*histories):
    console = Console(file=io.StringIO(), width=120, color_system=None)
    console.print(format_pod_histories(histories))
    return [line.rstrip() for line in console.file.getvalue().splitlines()]


def test_each_event_is_printed_with_its_time_log_position_and_description():
    lines = [" ".join(line.split()) for line in shown(history(whole_life()))]

    assert lines[0] == "default/pod-u1 of c1 (uid u1)"
    assert "00:00:00 created" in lines
    assert "00:00:02.000 +2.0s obs 6 c1 proxy default/pod-u1 requests 200m cpu" in lines
    assert any(line.startswith("00:00:03.001 +1.0s dec 2 c1 → c1 placed") for line in lines)
    assert (
        "waiting 3.0s placing 1.0s starting 3.0s running 10s ending 4.0s ended 1m total 1m 21s"
    ) in lines


def test_a_note_explains_where_the_pods_creation_time_comes_from():
    text = " ".join(shown(history(born())))

    assert "The time of creation is the pod's creation" in text
    assert "so far" in text


def test_pods_with_the_same_name_are_printed_separately():
    world = whole_life()
    world.proxies("c1", proxy("u2", name="pod-u1", created="2026-01-01T00:01:30Z"))

    text = "\n".join(shown(history(world, "u1"), history(world, "u2")))

    assert "(uid u1), 1 of 2 with this name" in text
    assert "(uid u2), 2 of 2 with this name" in text
    assert "API server's clock is at least" in text


def test_dates_are_shown_if_a_pods_history_spans_several_days():
    world = born()
    world.tick(100_000)
    world.cycle()

    assert any("2026-01-02 03:46:" in line for line in shown(history(world)))


def test_json_output_gives_durations_and_attempts_as_numbers():
    found = json.loads(msgspec.json.encode(history_to_json(history(whole_life()))))

    assert found["stages_s"]["running"] == pytest.approx(10, abs=0.1)
    assert found["over"] is True
    assert found["steps"][0] == {
        "time": "2026-01-01T00:00:00.000000000Z",
        "text": "created",
        "after_s": 0.0,
        "attempt": 0,
        "stage": "waiting",
    }
    assert found["steps"][2]["stream"] == "DECISIONS"
    assert found["steps"][2]["attempt"] == 1


@pytest.mark.parametrize(
    ("seconds", "text"), [(0.0, "0ms"), (0.0184, "18ms"), (1.2, "1.2s"), (125, "2m 5s")]
)
def test_durations_below_a_second_are_shown_in_milliseconds(seconds, text):
    assert format_short_duration(seconds) == text
