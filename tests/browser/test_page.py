"""The web UI in a real Chromium, on the log of a finished demo and on a running demo."""

import re
import subprocess
from datetime import UTC, datetime
from itertools import pairwise
from urllib.parse import quote

import aiohttp
import pytest
from playwright.async_api import expect

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events.observations import DelegateRejected
from mcs.testing.nats_server import embedded_server
from tests.browser.pages import (
    MCS,
    exported,
    find_row,
    load_page,
    open_link,
    open_page,
    running_demo,
    served,
    shown,
)
from tests.log_builder import World, deleted, node, proxy
from tools.servers.partitionable_link import PartitionableLink

pytestmark = pytest.mark.browser
# The time at which the log of a `World` begins.
CREATED = "2023-11-14T22:13:20Z"
HOSTILE = "<img src=x onerror=document.title='owned'>"


@pytest.fixture(scope="module")
def demo(tmp_path_factory):
    folder = tmp_path_factory.mktemp("demo")
    subprocess.run([*MCS, "demo", "--plain", "--speed=5", f"--dir={folder}"], check=True)
    with served("--demo-dir", str(folder)) as address:
        yield address


def is_light(color):
    return int(re.search(r"\d+", color)[0]) > 128


async def find_busy_time(address):
    """Return a time at which pods were running in both clusters and other pods were waiting."""
    found = []
    async with aiohttp.ClientSession() as client:
        # Retry until the server has read enough of the log.
        while not found:
            async with client.get(f"{address}/api/line") as answer:
                samples = (await answer.json())["samples"]
            found = [
                (end_ms - begin_ms, (begin_ms + end_ms) // 2)
                for (begin_ms, waiting, running), (end_ms, _, _) in pairwise(samples)
                if waiting and len(running) == 2
            ]
    # A sample has the time at which its cycle began, and NATS stores the decisions slightly later.
    # The middle of the longest busy period is after both.
    _, middle_ms = max(found)
    return datetime.fromtimestamp(middle_ms / 1000, UTC).isoformat().replace("+00:00", "Z")


async def test_a_link_to_a_past_time_shows_the_waiting_pods_and_their_reasons(demo):
    at = await find_busy_time(demo)
    async with shown(f"{demo}/#at={at}") as page:
        pending = page.get_by_role("region", name="Pending pods")
        await pending.get_by_text("No node has enough free cpu").wait_for()
        pod = pending.get_by_role("link", name="default/").first
        name = (await pod.inner_text()).removeprefix("default/")
        await pod.click()
        details = page.get_by_role("complementary", name="Pod")
        verdict = details.get_by_role("region", name="Verdict").get_by_role("listitem")
        await expect(verdict.filter(has_text="cluster2")).to_contain_text(
            re.compile(r"not enough cpu.*requests 200m cpu", re.IGNORECASE | re.DOTALL)
        )
        link = page.url

    # Open the copied link in a new browser.
    async with shown(link) as page:
        await page.get_by_role("complementary").get_by_role("heading", name=name).wait_for()
        await expect(page.get_by_role("banner")).to_contain_text("Past")
        await page.get_by_role("button", name="Live").click()
        await page.get_by_text("No pods are pending").wait_for()


async def test_the_web_ui_shows_whose_credentials_read_the_log(demo):
    async with shown(demo) as page:
        await page.get_by_role("button", name="Help").click()
        await page.get_by_role("dialog").get_by_text("operator default").wait_for()


@pytest.mark.parametrize("colors", ["light", "dark"])
async def test_the_web_ui_fits_a_narrow_window_in_both_themes(demo, colors):
    size = {"width": 360, "height": 700}
    async with shown(
        f"{demo}/#at={await find_busy_time(demo)}", viewport=size, color_scheme=colors
    ) as page:
        assert await page.evaluate("document.documentElement.scrollWidth") <= size["width"]
        back = await page.evaluate("getComputedStyle(document.body).backgroundColor")
        assert is_light(back) == (colors == "light")

        # The switch overrides the system's theme, also after a reload.
        await page.get_by_role("button", name="Switch to the").click()
        await load_page(page)
        await page.get_by_role("heading", name="Overview").wait_for()
        back = await page.evaluate("getComputedStyle(document.body).backgroundColor")
        assert is_light(back) == (colors == "dark")


async def test_the_web_ui_follows_a_running_demo_and_works_after_it_ends(tmp_path):
    with running_demo(tmp_path) as running, served("--demo-dir", str(tmp_path)) as address:
        async with shown(f"{address}/#view=pods&group=none") as page:
            await find_row(page, "Pods", "from cluster1").first.wait_for()
            await page.get_by_role("banner").get_by_text("Live", exact=True).wait_for()
            running.stdout.read()
            assert running.wait() == 0
            await open_link(page, "view=overview")
            await page.get_by_text("left").first.wait_for()
            await page.get_by_text("No cluster is ready at this time").wait_for()
            await page.get_by_role("slider").focus()
            # The demo's NATS server has stopped, so this reads the log through a new server.
            await page.keyboard.press("Home")
            await page.get_by_role("banner").get_by_text("Past", exact=True).wait_for()


async def test_the_web_ui_reports_a_nats_outage_and_shows_the_last_known_state(tmp_path):
    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.close()
        with served("--nats", f"nats://127.0.0.1:{link.port}") as address:
            async with shown(address) as page:
                for view, text in [
                    ("pods", "There are no pods"),
                    ("clusters", "No cluster has joined yet"),
                    ("usage", "No usage yet"),
                    ("planning", "No manifest checked yet"),
                    ("overview", "No cluster has joined yet"),
                ]:
                    await open_link(page, f"view={view}")
                    await expect(page.get_by_role("main")).to_contain_text(text)
                link.close()
                header = page.get_by_role("banner")
                await header.get_by_text("is unreachable. The page shows the last known").wait_for()
                await expect(header).to_contain_text("Disconnected")


async def test_the_web_ui_does_not_claim_to_be_live_after_its_server_has_stopped(tmp_path):
    with running_demo(tmp_path) as running:
        async with open_page() as page:
            header = page.get_by_role("banner")
            with served("--demo-dir", str(tmp_path)) as address:
                await load_page(page, address)
                await header.get_by_text("Live", exact=True).wait_for()
                await page.get_by_role("region", name="Totals").wait_for()
            running.terminate()

            await header.get_by_text("Disconnected").wait_for()
            await expect(header).not_to_contain_text("Live")
            await expect(page.get_by_role("region", name="Totals")).to_be_visible()
            await open_link(page, "view=pods")
            await expect(page.get_by_role("alert")).to_contain_text("mcs ui is not responding")


async def test_the_focus_stays_on_a_pod_when_its_list_changes(tmp_path):
    world = World()
    world.join("c0", node("n1"))
    world.proxies("c0", *(proxy(f"u{each}", cpu=700, created=CREATED) for each in range(3)))
    world.cycle()
    world.tick(60)
    world.proxies("c0", deleted("u1"))
    world.cycle()
    world.tick(60)
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#at=2023-11-14T22:13:30Z") as page:
            pending = page.get_by_role("region", name="Pending pods")
            last = pending.get_by_role("link", name="default/pod-u2")
            await expect(pending.get_by_role("listitem").last).to_have_text("default/pod-u2 10 s")
            await last.focus()
            await open_link(page, "at=2023-11-14T22:14:50Z")
            await pending.get_by_role("link", name="default/pod-u1").wait_for(state="detached")
            await page.keyboard.press("Enter")
            details = page.get_by_role("complementary", name="Pod")
            await details.get_by_role("heading", name="pod-u2").wait_for()
            await expect(details).to_be_focused()
            await page.keyboard.press("Escape")
            await expect(last).to_be_focused()


async def test_untrusted_text_is_never_rendered_as_markup(tmp_path):
    world = World()
    world.join("c1", node(HOSTILE, labels={HOSTILE: HOSTILE}, pool=HOSTILE))
    hostile = [proxy(uid, name=f"{HOSTILE}-{uid}", workload=f"Job/{HOSTILE}") for uid in "ab"]
    world.proxies("c1", proxy("u1"), *hostile)
    world.cycle()
    rejected = DelegateRejected(
        placement="u1.1", namespace="default", name="pod-u1", reason="Forbidden", message=HOSTILE
    )
    world.delegates("c1", "c1", rejected)
    world.cycle()
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#pod=c1/default/pod-u1") as page:
            await page.get_by_role("complementary").get_by_text(HOSTILE).first.wait_for()
            assert await page.locator("img").count() == 0
            for link in [
                "view=overview",
                "view=pods",
                "view=pods&search=onerror",
                "view=clusters&cluster=c1",
                f"view=clusters&cluster=c1&node={quote(HOSTILE)}",
            ]:
                await open_link(page, link)
                await page.get_by_role("main").get_by_text(HOSTILE).first.wait_for()
                assert await page.locator("img").count() == 0
                assert (await page.title()).endswith(" · mcs")
