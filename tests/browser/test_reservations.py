"""The web UI's pod details show a node reservation to its holder and to other pods."""

import pytest

from tests.browser.pages import exported, open_link, served, shown
from tests.support.reserved_gpus import gpu_pod, reserve

pytestmark = pytest.mark.browser


async def test_the_pod_panel_shows_a_reservation_to_both_sides(tmp_path):
    await exported(reserve(gpu_pod("large", 4)), tmp_path)
    sentences = {"large": "It has reserved node n1 in c1.", "small": "It is kept off the capacity"}

    with served("--log", str(tmp_path)) as address:
        async with shown(address) as page:
            details = page.get_by_role("complementary", name="Pod details")
            for name, sentence in sentences.items():
                await open_link(page, f"pod=c0/default/pod-{name}")
                await details.get_by_text(sentence).wait_for()
