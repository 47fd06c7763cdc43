"""The introduction says what the demo will show, and how long that takes."""

import pytest

from mcs.demo.introduction import render_introduction
from mcs.demo.scenarios import build_scenarios
from mcs.names import Keys
from tests.demo.rendering import text_of

SCENARIOS = build_scenarios(Keys())


def test_the_introduction_lists_every_scenario_within_80_columns():
    text = text_of(render_introduction(SCENARIOS, speed=1), width=200)

    assert all(scenario.title in text for scenario in SCENARIOS)
    assert max(len(line) for line in text.splitlines()) < 80


@pytest.mark.parametrize(
    ("speed", "duration"),
    [(1, "80 seconds"), (10, "15 seconds"), (100, "5 seconds"), (0.1, "13 minutes")],
)
def test_the_announced_duration_depends_on_the_speed(speed, duration):
    assert f"takes about {duration}" in text_of(render_introduction(SCENARIOS, speed=speed))
