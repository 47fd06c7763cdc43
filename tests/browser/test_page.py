"""The page of `mcs ui` in a real Chromium, on a demo's log and on a running demo."""

import re
import subprocess
from datetime import UTC, datetime

import aiohttp
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import apply_streams
from mcs.events.observations import DelegateRejected
from mcs.testing.nats_server import embedded_server
from tests.browser.pages import MCS, exported, running_demo, served, shown
from tests.log_builder import World, deleted, node, proxy
from tools.servers.partitionable_link import PartitionableLink

pytestmark = pytest.mark.browser
CREATED = "2023-11-14T22:13:20Z"  # when the log of a World begins
HOSTILE = "<img src=x onerror=document.title='owned'>"


@pytest.fixture(scope="module")
def demo(tmp_path_factory):
    folder = tmp_path_factory.mktemp("demo")
    subprocess.run([*MCS, "demo", "--plain", "--speed=5", f"--dir={folder}"], check=True)
    with served("--demo-dir", str(folder)) as address:
        yield address


async def crowded(address):
    """A moment at which pods ran in both clusters, and others waited."""
    found = []
    async with aiohttp.ClientSession() as client:
        while not found:  # the log is being read
            async with client.get(f"{address}/api/line") as answer:
                samples = (await answer.json())["samples"]
            found = [each[0] for each in samples if each[1] and len(each[2]) == 2]
    return datetime.fromtimestamp(found[0] / 1000, UTC).isoformat().replace("+00:00", "Z")


async def test_a_link_shows_who_waited_then_and_why(demo):
    at = await crowded(demo)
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

    async with shown(link) as page:  # as a colleague opens it
        await page.get_by_role("complementary").get_by_role("heading", name=name).wait_for()
        assert await page.get_by_text("then", exact=True).is_visible()
        await page.get_by_role("button", name="now").click()
        await page.get_by_text("No pod waits.").wait_for()


async def test_the_time_line_leads_to_what_happened_by_mouse_and_keys(demo):
    async with shown(demo) as page:
        slider = page.get_by_role("slider", name="Moment")
        await slider.focus()
        await page.keyboard.press("Home")
        await page.get_by_text("then", exact=True).wait_for()
        assert await slider.evaluate("each => each === document.activeElement")
        await page.keyboard.press("ArrowRight")
        await page.get_by_role("button", name="before").click()
        await page.get_by_role("button", name="next").click()
        await page.get_by_role("heading", name="cluster1").wait_for()
        assert await page.get_by_role("heading", name="cluster2").count() == 0
        waiting = page.get_by_text("not enough cpu on any one node").first
        if not await waiting.count():  # the first moment may be that of the join, or already this
            await page.get_by_role("button", name="next").click()
            await waiting.wait_for()
        await page.get_by_role("button", name="next").click()
        await page.get_by_role("heading", name="cluster2").wait_for()  # it joined then
        before = await slider.input_value()
        await page.get_by_role("button", name="play").click()
        await page.wait_for_function(
            "before => document.querySelector('[type=range]').value > before", arg=before
        )


async def test_it_says_whose_credentials_read_the_log(demo):
    async with shown(demo) as page:
        await page.get_by_text("Read with the credentials of operator default").wait_for()


async def test_it_shows_who_holds_what(demo):
    async with shown(f"{demo}/#at={await crowded(demo)}") as page:
        rows = page.get_by_role("region", name="Who").get_by_role("row")
        await rows.nth(2).wait_for()
        assert (await rows.nth(1).inner_text()).split()[:2] == ["cluster1", "default"]


@pytest.mark.parametrize("colors", ["light", "dark"])
async def test_it_fits_a_narrow_window(demo, colors):
    size = {"width": 360, "height": 700}
    async with shown(
        f"{demo}/#at={await crowded(demo)}", viewport=size, color_scheme=colors
    ) as page:
        assert await page.evaluate("document.documentElement.scrollWidth") <= size["width"]
        back = await page.evaluate("getComputedStyle(document.body).backgroundColor")
        assert (int(re.search(r"\d+", back)[0]) > 128) == (colors == "light")


async def test_a_running_demo_moves_without_a_reload_and_stays_after_its_end(tmp_path):
    with running_demo(tmp_path) as running, served("--demo-dir", str(tmp_path)) as address:
        async with shown(address) as page:
            await page.get_by_text(re.compile(r"^\d pods? of cluster1$")).first.wait_for()
            running.stdout.read()
            assert running.wait() == 0
            await page.get_by_text("left").first.wait_for()
            await page.get_by_role("slider").focus()
            await page.keyboard.press("Home")  # from the log, which has another server now
            await page.get_by_text("then", exact=True).wait_for()


async def test_it_says_when_nats_is_away_and_shows_what_it_knew(tmp_path):
    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(server.url)
        await apply_streams(log)
        await log.close()
        with served("--nats", f"nats://127.0.0.1:{link.port}") as address:
            async with shown(address) as page:
                await page.get_by_text("No cluster has joined yet.").wait_for()
                link.close()
                status = page.get_by_role("status")
                await status.get_by_text("is unreachable: the page shows what it knew").wait_for()


async def test_a_chosen_pod_is_followed_through_its_life_by_keyboard(tmp_path):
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
            slider = page.get_by_role("slider", name="Moment")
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
            assert await page.get_by_text("then", exact=True).is_visible()

            await page.evaluate("location.hash = 'pod=c0/default/none'")
            await story.get_by_text("there is no elected pod default/none").wait_for()


async def test_text_of_others_is_never_markup(tmp_path):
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
