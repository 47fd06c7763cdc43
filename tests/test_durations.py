"""Durations are accepted as people type them, and as mcs prints them."""

import random
import re

import pytest
from hypothesis import given, settings, strategies

from mcs.demo.introduction import _format_rough_duration
from mcs.durations import SECOND_NS, parse_duration_ns
from mcs.errors import BadSettings
from mcs.kubernetes.objects.tenancy import DURATION_SYNTAX, NamespaceTemplate
from mcs.lifecycle.reason_text import _format_rounded_up
from mcs.log.snapshots import _format_age
from mcs.planning.statistics import format_wait
from mcs.query.pods.history_table import format_short_duration
from mcs.text.amounts import format_duration
from tools.packaging.chart.values import build_values

HOUR_S, DAY_S = 3600, 86_400
TYPED = {
    "90s": 90,
    "0.5s": 0.5,
    "18ms": 0.018,
    "1w": 7 * DAY_S,
    "1.5h": 5400,
    ".5h": 1800,
    "30D": 30 * DAY_S,
    "1h30m": 5400,
    "1H30M": 5400,
    "1h0m0s": HOUR_S,
    "1h 30m": 5400,
    "90 min": 5400,
    "90 MIN": 5400,
    " 2 Days ": 2 * DAY_S,
    "1 day, 2 hours and 3 minutes": DAY_S + 2 * HOUR_S + 180,
    "1,200 s": 1200,
    "PT1H": HOUR_S,
    "PT1M": 60,
    "p1dt30m": DAY_S + 1800,
    "P2W": 14 * DAY_S,
    "0": 0,
}


@pytest.mark.parametrize(
    ("text", "seconds"),
    [*TYPED.items(), ("an hour", HOUR_S), ("\u200b90\u00a0min\n", 5400), ("\uff11\uff48", HOUR_S)],
)
def test_a_typed_duration_is_parsed(text, seconds):
    assert parse_duration_ns(text) == round(seconds * SECOND_NS)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "empty"),
        ("\u00a0", "empty"),
        ("1M", "minutes or months"),
        ("1M2D", "minutes or months"),
        ("P1M", "no fixed length"),
        ("1 month", "no fixed length"),
        ("1y", "no fixed length"),
        ("1h30", "30 has no unit"),
        ("1,5h", "comma"),
        ("1,500h", "comma"),
        ("-5m", "negative"),
        ("3 fortnights", "'fortnights' is unknown"),
        ("P", "unknown"),
        ("1h 2 hours", "same unit"),
        ("99999999w", "10,000 years"),
        ("400000w 2000000d", "10,000 years"),
        pytest.param("1w" * 100_000, "100 characters", id="many terms"),
    ],
)
def test_an_invalid_duration_is_rejected_with_the_cause_and_an_example(text, cause):
    with pytest.raises(BadSettings, match=f"{cause}.*such as 90s") as caught:
        parse_duration_ns(text)
    assert len(str(caught.value)) < 250


@pytest.mark.parametrize(
    ("formatter", "tolerance"),
    [
        (format_duration, 0.1),
        (format_short_duration, 0.1),
        (format_wait, 0.1),
        (_format_age, 0.5),
        (_format_rough_duration, 0.5),
        (_format_rounded_up, 1),
        ("{:,.0f} s".format, 0),
    ],
)
def test_every_printed_duration_is_parsed_up_to_its_rounding(formatter, tolerance):
    chance = random.Random(1)
    for seconds in (round(10 ** chance.uniform(1, 8)) for _ in range(300)):
        parsed_s = parse_duration_ns(formatter(seconds)) / SECOND_NS
        assert parsed_s == pytest.approx(seconds, rel=tolerance), formatter(seconds)


@pytest.mark.parametrize("seconds", [0, 0.4, 9.5])
@pytest.mark.parametrize("formatter", [format_duration, format_short_duration, format_wait])
def test_a_printed_duration_below_ten_seconds_is_parsed_exactly(formatter, seconds):
    assert parse_duration_ns(formatter(seconds)) == seconds * SECOND_NS


@settings(max_examples=100, derandomize=True, deadline=None)
@given(strategies.from_regex(DURATION_SYNTAX, fullmatch=True))
def test_every_duration_that_the_tenancy_policy_admits_is_valid_and_positive(text):
    assert NamespaceTemplate(delete_after=text).delete_after_s >= 1


@pytest.mark.parametrize("text", ["999999h", "15s", "1w", "7d", "1.5h", "1h30m", "2d 1h", "1h0m0s"])
def test_the_tenancy_policy_admits_common_durations(text):
    assert re.search(DURATION_SYNTAX, text)


def test_the_helm_chart_admits_durations_with_units():
    [scheduler] = (each for each in build_values() if each.name == "scheduler")
    schemas = {each.name: each.schema for each in scheduler.parts[-1].parts}
    for schema in (schemas["lostAfter"], schemas["keep"]):
        assert "string" in schema["type"]
        assert [text for text in TYPED if not re.search(schema["pattern"], text)] == []
        assert not any(re.search(schema["pattern"], text) for text in ("soon", "1M", "1y", ""))
