"""The web UI in a real Chromium, on the log of a finished demo and on a running demo."""

import re
import subprocess
from datetime import UTC, datetime

import aiohttp
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events.observations import DelegateRejected
from mcs.testing.nats_server import embedded_server
from tests.browser.pages import MCS, exported, running_demo, served, shown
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


async def find_busy_time(address):
    """Return a time at which pods were running in both clusters and other pods were waiting."""
    found = []
    async with aiohttp.ClientSession() as client:
        # Retry until the server has read enough of the log.
        while not found:
            async with client.get(f"{address}/api/line") as answer:
                samples = (await answer.json())["samples"]
            found = [each[0] for each in samples if each[1] and len(each[2]) == 2]
    return datetime.fromtimestamp(found[0] / 1000, UTC).isoformat().replace("+00:00", "Z")


async def test_a_link_to_a_past_time_shows_the_waiting_pods_and_their_reasons(demo):
    at = await find_busy_time(demo)
    async with shown(f"{demo}/#at={at}") as page:
        waiting = page.get_by_role("region", name="Waiting")
        await waiting.get_by_text("not enough cpu on any one node").wait_for()
        pod = waiting.get_by_role("button").first
        name = await pod.inner_text()
        await pod.click()
        story = page.get_by_role("complementary", name="Pod")
        await story.get_by_text(
            re.compile("^cluster2 not enough cpu: requests 200m cpu")
        ).wait_for()
        link = page.url

    # Open the copied link in a new browser.
    async with shown(link) as page:
        await page.get_by_role("complementary").get_by_role("heading", name=name).wait_for()
        assert await page.get_by_text("past", exact=True).is_visible()
        await page.get_by_role("button", name="now").click()
        await page.get_by_text("No pods are waiting.").wait_for()


async def test_the_timeline_can_be_navigated_by_mouse_and_keyboard(demo):
    async with shown(demo) as page:
        slider = page.get_by_role("slider", name="Point in time")
        await slider.focus()
        await page.keyboard.press("Home")
        await page.get_by_text("past", exact=True).wait_for()
        assert await slider.evaluate("each => each === document.activeElement")
        await page.keyboard.press("ArrowRight")
        await page.get_by_role("button", name="previous").click()
        await page.get_by_role("button", name="next").click()
        await page.get_by_role("heading", name="cluster1").wait_for()
        assert await page.get_by_role("heading", name="cluster2").count() == 0
        waiting = page.get_by_text("not enough cpu on any one node").first
        # The first event is either the cluster joining or the start of the wait.
        if not await waiting.count():
            await page.get_by_role("button", name="next").click()
            await waiting.wait_for()
        await page.get_by_role("button", name="next").click()
        # The next event is cluster2 joining.
        await page.get_by_role("heading", name="cluster2").wait_for()
        before = await slider.input_value()
        await page.get_by_role("button", name="play").click()
        await page.wait_for_function(
            "before => document.querySelector('[type=range]').value > before", arg=before
        )


async def test_the_web_ui_shows_whose_credentials_read_the_log(demo):
    async with shown(demo) as page:
        await page.get_by_text("Read with the credentials of operator default").wait_for()


async def test_the_web_ui_shows_resource_usage(demo):
    async with shown(f"{demo}/#at={await find_busy_time(demo)}") as page:
        rows = page.get_by_role("region", name="Usage").get_by_role("row")
        await rows.nth(2).wait_for()
        assert (await rows.nth(1).inner_text()).split()[:2] == ["cluster1", "default"]


@pytest.mark.parametrize("colors", ["light", "dark"])
async def test_the_web_ui_fits_a_narrow_window(demo, colors):
    size = {"width": 360, "height": 700}
    async with shown(
        f"{demo}/#at={await find_busy_time(demo)}", viewport=size, color_scheme=colors
    ) as page:
        assert await page.evaluate("document.documentElement.scrollWidth") <= size["width"]
        back = await page.evaluate("getComputedStyle(document.body).backgroundColor")
        assert (int(re.search(r"\d+", back)[0]) > 128) == (colors == "light")


async def test_the_web_ui_follows_a_running_demo_and_works_after_it_ends(tmp_path):
    with running_demo(tmp_path) as running, served("--demo-dir", str(tmp_path)) as address:
        async with shown(address) as page:
            await page.get_by_text(re.compile(r"^\d pods? from cluster1$")).first.wait_for()
            running.stdout.read()
            assert running.wait() == 0
            await page.get_by_text("left").first.wait_for()
            await page.get_by_role("slider").focus()
            # The demo's NATS server has stopped, so this reads the log through a new server.
            await page.keyboard.press("Home")
            await page.get_by_text("past", exact=True).wait_for()


async def test_the_web_ui_reports_a_nats_outage_and_shows_the_last_known_state(tmp_path):
    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.close()
        with served("--nats", f"nats://127.0.0.1:{link.port}") as address:
            async with shown(address) as page:
                await page.get_by_text("No cluster has joined yet.").wait_for()
                link.close()
                status = page.get_by_role("status")
                await status.get_by_text("is unreachable: showing the last known state").wait_for()


async def test_a_selected_pod_can_be_followed_over_time_by_keyboard(tmp_path):
    world = World()
    for number in range(9):
        world.join(f"c{number}", *[node("n1")] * (number == 0))
    world.proxies("c0", *(proxy(f"u{each}", cpu=700, created=CREATED) for each in range(3)))
    world.cycle()
    world.tick(60)
    world.proxies("c0", deleted("u1"))
    world.cycle()
    world.tick(60)
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#at=2023-11-14T22:13:30Z") as page:
            await page.get_by_text("in other clusters").wait_for()
            await page.get_by_label("show").select_option("1 min")
            slider = page.get_by_role("slider", name="Point in time")
            assert await slider.evaluate("each => each.max - each.min") in {60_000, 60_001}
            await page.get_by_text("c0, 10 s old").first.wait_for()
            last = page.get_by_role("button", name="default/pod-u2")
            await last.focus()
            await page.evaluate("location.hash = 'at=2023-11-14T22:14:50Z'")
            await page.get_by_role("button", name="default/pod-u1").wait_for(state="detached")
            await page.keyboard.press("Enter")
            story = page.get_by_role("complementary", name="Pod")
            await story.get_by_text("it waits to be placed").wait_for()
            await page.keyboard.press("Escape")
            assert await last.evaluate("each => each === document.activeElement")

            await page.evaluate("location.hash = 'at=2023-11-14T22:13:30Z&pod=c0/default/pod-u1'")
            await story.locator(".later").first.wait_for()
            await page.get_by_role("button", name="next").click()
            await story.get_by_text("it is released").wait_for()
            assert await page.get_by_text("past", exact=True).is_visible()

            await page.evaluate("location.hash = 'pod=c0/default/none'")
            await story.get_by_text("there is no elected pod default/none").wait_for()


async def test_untrusted_text_is_never_rendered_as_markup(tmp_path):
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    rejected = DelegateRejected(
        placement="u1.1", namespace="default", name="pod-u1", reason="Forbidden", message=HOSTILE
    )
    world.delegates("c1", "c1", rejected)
    world.cycle()
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#pod=c1/default/pod-u1") as page:
            await page.get_by_text(HOSTILE).first.wait_for()
            assert await page.locator("img").count() == 0
            assert await page.title() == "mcs"
