"""The timeline charts the number of pods over time, and selects the time for every page."""

import asyncio
from datetime import UTC, datetime

import pytest
from playwright.async_api import expect

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.testing.nats_server import embedded_server
from tests.browser.pages import exported, find_row, open_link, open_tab, read_cells, served, shown
from tests.browser.usability import two_clusters
from tests.log_builder import World, node

pytestmark = pytest.mark.browser


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    folder = tmp_path_factory.mktemp("timeline") / "log"
    with served("--log", asyncio.run(exported(two_clusters(), folder))) as found:
        yield found


def find_timeline(page):
    return page.get_by_role("region", name="Timeline")


def find_slider(page):
    return page.get_by_role("slider", name="Point in time")


async def type_time(page, text):
    field = page.get_by_role("textbox", name="Go to time")
    await field.fill(text)
    await field.press("Enter")


async def locate_time(page, time):
    """Return the coordinates of an ISO time in the chart of the timeline."""
    slider = find_slider(page)
    start_ms, end_ms = [int(await slider.get_attribute(name)) for name in ("min", "max")]
    fraction = (datetime.fromisoformat(time).timestamp() * 1000 - start_ms) / (end_ms - start_ms)
    box = await find_timeline(page).locator(".chart-plot").bounding_box()
    return box["x"] + fraction * box["width"], box["y"] + box["height"] / 2


async def test_the_axes_and_the_tooltip_show_times_and_numbers_of_pods(gpu_ui):
    async with shown(gpu_ui, timezone_id="UTC") as page:
        timeline = find_timeline(page)
        ticks = timeline.locator(".chart-time-axis span")
        await expect(ticks).to_have_text([f"22:{minute}" for minute in range(15, 51, 5)])
        await expect(timeline.locator(".chart-value-axis span").first).to_have_text("160")
        tick = await ticks.filter(has_text="22:30").bounding_box()
        x, _ = await locate_time(page, "2023-11-14T22:30:00Z")
        assert tick["x"] + tick["width"] / 2 == pytest.approx(x, abs=1)

        # The Job has been Pending since 22:31, and a cluster gets lost after 22:45.
        tooltip = timeline.get_by_role("tooltip")
        await page.mouse.move(*await locate_time(page, "2023-11-14T22:25:50Z"))
        await expect(tooltip).to_contain_text("2023-11-14 22:25:")
        await expect(tooltip).to_contain_text("Pending 0 Running", use_inner_text=True)

        await page.mouse.move(*await locate_time(page, "2023-11-14T22:52:50Z"))
        statuses = (await (await page.request.get(f"{gpu_ui}/api/pods")).json())["statuses"]
        await expect(tooltip).to_contain_text(
            "Pending {Pending} Unknown (cluster lost) {Unknown} Running {Running}".format(
                **statuses
            ),
            use_inner_text=True,
        )
        await expect(tooltip).to_contain_text("onprem-fra")
        await expect(tooltip).not_to_contain_text("gke-europe-west4")
        await expect(timeline.locator(".chart-legend")).to_have_text("Running Unknown Pending")


async def test_the_timeline_can_be_navigated_by_mouse_and_keyboard(address):
    async with shown(f"{address}/#view=clusters") as page:
        slider, header = find_slider(page), page.get_by_role("banner")
        clusters = find_row(page, "Clusters", "")
        message = page.locator(".timeline-message")
        await expect(clusters).to_have_count(2)

        await slider.focus()
        await page.keyboard.press("Home")
        await expect(header).to_contain_text("Past 2023-11-14 22:13:20")
        await expect(slider).to_be_focused()
        await page.keyboard.press("ArrowRight")
        await expect(header).to_contain_text("Past 2023-11-14 22:13:21")
        await expect(clusters).to_have_count(1)

        await page.get_by_role("button", name="Next event").click()
        await expect(message).to_have_text("c2 joined")
        await expect(clusters).to_have_count(2)
        await page.get_by_role("button", name="Previous event").click()
        await expect(message).to_have_text("2 pods pending")
        await expect(clusters).to_have_count(1)

        await page.mouse.click(*await locate_time(page, "2023-11-14T22:16:00.500Z"))
        await expect(header).to_contain_text("Past 2023-11-14 22:16:00")
        await page.get_by_role("button", name="Live").click()
        await expect(header).not_to_contain_text("Past")
        await page.go_back()
        await expect(header).to_contain_text("Past 2023-11-14 22:16:00")


async def test_a_time_typed_into_the_timeline_applies_to_every_page(gpu_ui):
    async with shown(gpu_ui, timezone_id="UTC") as page:

        async def open_view(name):
            await page.get_by_role("navigation", name="Main").get_by_role("link", name=name).click()
            await expect(page.get_by_role("heading", level=1)).to_have_text(name)

        main = page.get_by_role("main")
        await expect(main).to_contain_text("train-llm")

        # At 22:20, the Job train-llm does not exist yet, and no cluster is lost.
        await type_time(page, "22:20")

        await expect(page.get_by_role("banner")).to_contain_text("Past 2023-11-14 22:20:00 UTC")
        await expect(main).not_to_contain_text("train-llm")
        await open_view("Pods")
        await find_row(page, "Pods", "notebook").wait_for()
        await expect(main).not_to_contain_text("train-llm")
        await open_view("Clusters")
        await expect(find_row(page, "Clusters", "gke-europe-west4")).to_contain_text("Ready")
        await open_view("Usage")
        await expect(page.get_by_label("To", exact=True)).to_have_value("2023-11-14 22:20:00")
        # Seven pods with 2 GPUs each have started, one in each minute.
        requests = find_row(page, "Requests at the selected time", "ml-prod")
        assert (await read_cells(requests))[:2] == ["ml-prod", "14"]
        await open_view("Planning")
        await page.get_by_role("button", name="try an example").click()
        await expect(main).to_contain_text("Checked against the state at 2023-11-14 22:20:00 UTC")

        await type_time(page, "10m ago")
        await expect(main).to_contain_text("Checked against the state at 2023-11-14 22:43:")
        await type_time(page, "now")
        await expect(page.get_by_role("banner")).not_to_contain_text("Past")


async def test_a_time_that_is_invalid_or_outside_the_log_is_rejected_with_the_reason(gpu_ui):
    problems = {
        "10": "a number without a unit is ambiguous",
        "01/02/2023": "the order of day and month is ambiguous",
        "<b>noon</b>": "'<b>noon</b>' is not a valid time",
        "2h": "is before the event log begins. Choose 2023-11-14 22:13:20 UTC or later.",
        "2023-11-15": "2023-11-15 00:00:00 UTC is after the event log ends.",
    }
    async with shown(f"{gpu_ui}/#at=2023-11-14T22:30:00.000Z", timezone_id="UTC") as page:
        field = page.get_by_role("textbox", name="Go to time")
        message, header = page.locator(".timeline-message"), page.get_by_role("banner")
        for text, problem in problems.items():
            await type_time(page, text)
            await expect(message).to_contain_text(problem)
            await expect(field).to_have_attribute("aria-invalid", "true")
            await expect(header).to_contain_text("Past 2023-11-14 22:30:00")

        await field.press("Escape")
        await expect(field).to_have_value("2023-11-14 22:30:00")
        await expect(message).to_be_empty()

        # If a link contains an invalid time, the error disappears when the user opens another page.
        await open_link(page, "at=2h")
        await expect(header).to_contain_text("is before the log begins")
        await page.get_by_role("navigation", name="Main").get_by_role("link", name="Usage").click()
        await expect(header).not_to_contain_text("is before the log begins")


async def test_the_time_zone_applies_to_shown_and_typed_times_and_is_part_of_the_link(gpu_ui):
    link = f"{gpu_ui}/#at=2023-11-14T22:30:00.000Z"
    async with shown(link, timezone_id="America/St_Johns") as page:
        field = page.get_by_role("textbox", name="Go to time")
        await expect(field).to_have_value("2023-11-14 19:00:00")
        await expect(page.locator(".zone-picker")).to_contain_text("UTC-3:30")

        await page.get_by_label("Time zone").select_option("Asia/Tokyo")
        await expect(field).to_have_value("2023-11-15 07:30:00")
        await expect(page.locator(".chart-time-axis span").first).to_have_text("07:15")
        await type_time(page, "07:40")
        await page.wait_for_url("**/#at=2023-11-14T22%3A40%3A00.000Z&tz=Asia%2FTokyo")
        link = page.url

    async with shown(link, timezone_id="UTC") as page:
        await expect(page.get_by_role("banner")).to_contain_text("2023-11-15 07:40:00+09:00")


async def test_times_are_right_when_daylight_saving_time_changes(tmp_path):
    """In Berlin, the clocks went back from 03:00 to 02:00 on 27 October 2024."""
    world = World()
    world.now_ns = int(datetime(2024, 10, 26, 21, 30, tzinfo=UTC).timestamp()) * 10**9
    world.join("c1", node())
    world.tick(3600, times=7)
    world.cycle()
    expected_times = {
        "01:30": "2024-10-27 01:30:00+02:00",
        "02:30": "2024-10-27 02:30:00+02:00",
        "02:30+01:00": "2024-10-27 02:30:00+01:00",
        "03:30": "2024-10-27 03:30:00+01:00",
        "23:45": "2024-10-26 23:45:00+02:00",
        # In spring, the clocks skipped the hour from 02:00 to 03:00.
        "2024-03-31 02:30": "2024-03-31 03:30:00+02:00",
    }
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#show={7 * 3600}", timezone_id="Europe/Berlin") as page:
            await expect(page.locator(".chart-time-axis span")).to_have_text(
                ["Oct 27", "01:00", "02:00", "02:00", "03:00", "04:00", "05:00"]
            )
            for text, time in expected_times.items():
                await type_time(page, text)
                await expect(page.get_by_role("banner")).to_contain_text(time)
            await expect(page.locator(".zone-picker")).to_contain_text("UTC+2")


async def test_navigation_and_links_preserve_the_cluster_filter_and_visible_range(address):
    async def read_range(page):
        names = ("min", "max", "aria-valuetext")
        return [await find_slider(page).get_attribute(name) for name in names]

    async with shown(f"{address}/#view=clusters&at=2023-11-14T22:13:50Z") as page:
        await find_row(page, "Clusters", "c1").get_by_role("link", name="c1").click()
        await page.get_by_label("Range of the timeline").select_option("1 min")
        message = page.locator(".timeline-message")
        await page.get_by_role("button", name="Next decision about this cluster").click()
        await expect(message).to_contain_text("placed default/pod-u1 on c2")
        await page.get_by_role("button", name="Previous decision about this cluster").click()
        await expect(message).to_contain_text("placed default/pod-u0 on c1")
        await page.wait_for_url("**from=2023-11-14T22%3A13%3A20*")
        start_ms, end_ms, description = await read_range(page)
        assert int(end_ms) - int(start_ms) == 60_000
        assert description.endswith("running in c1")

        other = await open_tab(page, page.url)
        await expect(other.get_by_role("heading", level=1)).to_have_text("c1")
        await expect(find_slider(other)).to_have_attribute("aria-valuetext", description)
        assert await read_range(other) == [start_ms, end_ms, description]


async def test_stepping_to_the_next_decision_keeps_the_namespace_filter(address):
    async with shown(f"{address}/#at=2023-11-14T22:15:50Z&namespace=c1%2Fdefault") as page:
        await page.get_by_role("button", name="Next decision about this namespace").click()

        await expect(find_timeline(page)).to_contain_text("withdrew default/pod-u1 from c2")
        assert "namespace=default" in page.url
        assert "source=c1" in page.url


async def test_playback_uses_the_speed_that_the_user_enters(address):
    async with shown(address) as page:
        await page.get_by_label("Playback speed").fill("0.5")
        await page.get_by_label("Playback speed").press("Enter")
        slider = find_slider(page)
        start_ms = int(await slider.get_attribute("min"))

        await page.get_by_role("button", name="Play").click()
        await page.get_by_role("banner").get_by_text("Past").wait_for()
        await page.wait_for_function(
            "start => document.querySelector('[type=range]').value > start", arg=start_ms
        )
        await page.get_by_role("button", name="Pause").click()

        # Playback takes a step every 250 ms, so at the speed 0.5 each step advances the time by 125
        # ms. At the default speed, a single step would advance the time by 2 seconds.
        played_ms = int(await slider.input_value()) - start_ms
        assert played_ms % 125 == 0
        assert 0 < played_ms < 2000


async def test_the_web_ui_offers_no_time_fields_if_the_event_log_is_empty(tmp_path):
    expected_texts = {
        "view=usage": "No usage yet",
        "view=planning&tool=what-if": "Nothing to simulate yet",
    }
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.close()
        with served("--nats", server.url) as address:
            async with shown(address) as page:
                await page.get_by_text("The event log has no events yet.").wait_for()
                for link, text in expected_texts.items():
                    await open_link(page, link)
                    await page.get_by_text(text).wait_for()
                    await expect(page.get_by_role("textbox")).to_have_count(0)
