"""The web UI reads the older part of a log in NATS only when the user opens that part."""

import contextlib
import time

import pytest
from playwright.async_api import expect

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.testing.nats_server import embedded_server
from tests.browser.pages import open_link, served, shown
from tests.support.aged_log import UIDS
from tools.aging.history import HistoryWriter, LogAge, write_history_to_nats
from tools.polling import eventually

pytestmark = pytest.mark.browser


@contextlib.asynccontextmanager
async def serve_old_log(folder):
    async with embedded_server(folder) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        age = LogAge(hours=3, heartbeat_s=30, long_running_pods=2)
        await write_history_to_nats(log, HistoryWriter(UIDS, age, end_s=time.time()))
        await log.close()
        with served("--nats", server.url) as address:
            yield address


async def has_read_everything(page):
    timeline = await page.evaluate("fetch('api/line').then((response) => response.json())")
    return timeline["read_since_ms"] == 0


async def test_only_a_longer_range_makes_the_web_ui_read_older_events(tmp_path):
    async with serve_old_log(tmp_path) as address, shown(address) as page:
        events = page.get_by_role("region", name="Recent events")
        chosen_range = page.get_by_label("Range of the timeline").locator("option:checked")
        await expect(chosen_range).to_have_text("Read so far")
        for link in "view=pods&search=service", "view=clusters&cluster=c1", "view=planning", "":
            await open_link(page, link)
        await expect(events).to_contain_text("No recent events")
        assert not await has_read_everything(page)

        await events.get_by_role("link", name="Show older").click()

        await expect(events).to_contain_text("c1 and c2 joined")
        await expect(chosen_range).to_have_text("All")
        await eventually(lambda: has_read_everything(page), timeout_s=30)


async def test_the_details_of_an_old_pod_read_its_first_events_only_on_request(tmp_path):
    async with (
        serve_old_log(tmp_path) as address,
        shown(f"{address}/#view=pods&pod=c1/default/service-1") as page,
    ):
        details = page.locator(".pod-details")
        await expect(details).to_contain_text("are not loaded")
        assert not await has_read_everything(page)

        await details.get_by_role("button", name="Load older events").click()

        await expect(details).to_contain_text("placed on c1 node n0")
