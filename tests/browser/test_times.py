"""The options of mcs accept the times and durations that the web UI prints."""

import random

import pytest

from mcs.durations import parse_duration_ns
from mcs.text.times import parse_time_to_ns
from tests.browser.pages import exported, open_link, served, shown
from tests.support.pod_lives import whole_life

pytestmark = pytest.mark.browser

NOW_MS = 1_798_286_400_000
FORMAT_AGES = """async ([now, ages]) => {
  const script = document.querySelector("script[type=module]").src;
  const { formatTimestamp, formatDuration } = await import(new URL("format/times.js", script));
  return ages.map((age) => [formatTimestamp(now - age), formatDuration(age)]);
}"""


async def test_times_and_durations_of_the_web_ui_are_parsed_in_every_time_zone(tmp_path):
    chance = random.Random(1)
    ages_ms = [round(10 ** chance.uniform(0, 8)) * 1000 for _ in range(200)]
    await exported(whole_life(), tmp_path)

    with served("--log", str(tmp_path)) as address:
        async with shown(address) as page:
            printed_by_zone = []
            for zone in ("UTC", "Asia/Kolkata", "America/St_Johns"):
                await open_link(page, f"tz={zone}")
                printed_by_zone.append(await page.evaluate(FORMAT_AGES, [NOW_MS, ages_ms]))

    assert len({printed[0][0] for printed in printed_by_zone}) == 3
    for printed in printed_by_zone:
        for age_ms, (time, duration) in zip(ages_ms, printed, strict=True):
            assert parse_time_to_ns(time, NOW_MS / 1000) == (NOW_MS - age_ms) * 10**6, time
            assert parse_duration_ns(duration) / 10**6 == pytest.approx(age_ms, rel=0.25)
