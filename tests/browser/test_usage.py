"""The Usage page shows who used which resources, with the same figures as `mcs usage`."""

import asyncio
import subprocess

import pytest
from playwright.async_api import expect

from tests.browser.logs import AMD_GPU, GPU, MIG, build_gpu_world
from tests.browser.pages import (
    MCS,
    exported,
    find_row,
    open_link,
    open_tab,
    read_cells,
    served,
    shown,
)
from tests.browser.usability import two_clusters
from tests.log_builder import World, node, proxy

pytestmark = pytest.mark.browser
HOURS = "Usage in the period"


@pytest.fixture(scope="module")
def gpu_log(tmp_path_factory):
    """Export the log that `gpu_ui` serves, and return its folder."""
    return asyncio.run(exported(build_gpu_world(), tmp_path_factory.mktemp("usage") / "log"))


def run_usage(log, *options):
    command = [*MCS, "usage", "--log", log, *options]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


async def read_table(page, name):
    """Return the cells of a table's body, after the view has loaded its data."""
    rows = find_row(page, name, "")
    await rows.first.wait_for()
    await expect(page.locator("[aria-busy=true]")).to_have_count(0)
    return [await read_cells(row) for row in await rows.all()]


async def type_period(page, **times):
    for label, text in times.items():
        field = page.get_by_role("textbox", name=label, exact=True)
        await field.fill(text)
        async with page.expect_response("**/api/time?*"):
            await field.press("Enter")


async def test_the_usage_table_and_its_csv_download_equal_the_output_of_mcs_usage(
    gpu_ui, gpu_log, tmp_path
):
    period = ["--since", "2023-11-14 22:35", "--until", "2023-11-14 22:50"]
    async with shown(gpu_ui, timezone_id="UTC") as page:
        await page.get_by_role("navigation", name="Main").get_by_role("link", name="Usage").click()
        await type_period(page, From="22:35", To="22:50")

        await expect(page.get_by_role("region", name=HOURS)).to_contain_text("22:35:00 to 22:50:00")
        rows = await read_table(page, HOURS)
        totals = page.get_by_role("region", name="Totals").locator(".stat")
        await expect(totals.first).to_contain_text("NVIDIA GPU hours")
        await expect(totals.first).to_contain_text("Most: ml-prod")
        # Each of the 14 notebooks used one GPU for the whole quarter of an hour.
        assert rows[1][:2] == ["ml-research", "3.50"]
        printed = run_usage(gpu_log, *period).split("\n\n")[1].splitlines()
        assert rows == [line.split() for line in printed[1:]]

        async with page.expect_download() as download:
            await page.get_by_role("button", name="Download CSV").click()
        await (await download.value).save_as(tmp_path / "usage.csv")
        csv = (tmp_path / "usage.csv").read_text()
        assert csv == run_usage(gpu_log, *period, "--by=namespace", "--output=csv")

        # In the first minutes of the log, ml-research used more GPU hours than ml-prod.
        await type_period(page, From="22:14", To="22:18")
        await expect(totals.first).to_contain_text("Most: ml-research")
        await page.go_back()
        await page.go_back()
        await expect(find_row(page, HOURS, "ml-research")).to_contain_text("3.50")


async def test_usage_is_sorted_by_gpu_hours_even_if_the_link_selects_another_resource(gpu_ui):
    async with shown(f"{gpu_ui}/#view=usage&resource=cpu") as page:
        assert [row[0] for row in await read_table(page, HOURS)][:2] == ["ml-prod", "ml-research"]
        requests = await read_table(page, "Requests at the selected time")
        assert requests[1] == ["ml-research", "14", "28", "224 GiB", "14"]

        await page.get_by_role("button", name="CPU core hours").click()

        await expect(find_row(page, HOURS, "").first).to_contain_text("analytics")


async def test_an_invalid_period_or_a_period_outside_the_log_shows_an_error(gpu_ui):
    async with shown(f"{gpu_ui}/#view=usage", timezone_id="UTC") as page:
        problem = page.get_by_role("main").get_by_role("alert")
        await expect(page.get_by_role("main")).to_contain_text(
            "covers only this part of the period"
        )

        await type_period(page, From="1M")
        await expect(problem).to_contain_text("'1M' is not a valid time")
        await type_period(page, From="22:40", To="22:30")
        await expect(problem).to_contain_text("The period ends before it begins.")
        await type_period(page, From="2023-10", To="2023-11")
        await expect(problem).to_contain_text("The event log does not cover this period.")
        await expect(page.get_by_role("table", name=HOURS)).to_have_count(0)
        await expect(page.get_by_role("button", name="Download CSV")).to_be_disabled()


async def test_the_usage_of_each_user_and_cluster_is_summed_over_the_visible_range(tmp_path):
    with served("--log", await exported(two_clusters(), tmp_path / "log")) as address:
        async with shown(f"{address}/#view=usage&at=2023-11-14T22:16:20Z") as page:
            await page.get_by_label("Period", exact=True).select_option("Range of the timeline")
            await page.get_by_role("button", name="User").click()
            # Three pods of 0.7 cores ran for 4, 2 and 2 minutes. A pod of 0.9 cores that is not
            # elected ran for 4 minutes in c1.
            await page.get_by_role("button", name="CPU core minutes").wait_for()
            assert await read_table(page, HOURS) == [
                ["ann", "5.60", "0.00", "8.00", "100%"],
                ["Unknown", "3.60", "0.00", "4.00", "0%"],
            ]

            await page.get_by_role("button", name="Cluster", exact=True).click()
            expected = [
                ["c1", "6.40", "0.00", "8.00", "44%"],
                ["c2", "2.80", "0.00", "4.00", "100%"],
            ]
            assert await read_table(page, HOURS) == expected

            other = await open_tab(page, page.url)
            assert await read_table(other, HOURS) == expected

            await open_link(page, "held=over&cluster=c2")
            await page.get_by_role("button", name="Remove the cluster filter").wait_for()
            assert await read_table(page, HOURS) == [["default", "2.80", "0.00", "4.00"]]


async def test_each_accelerator_has_a_column_and_only_whole_gpus_are_added_up(tmp_path):
    world = World()
    devices = {GPU: 1, AMD_GPU: 2, MIG: 3, "nvidia.com/gpumem": 200}
    world.join("c1", node(more=devices))
    world.proxies("c1", proxy(requests={"cpu": 1000, **devices}))
    world.cycle()
    world.tick(7200)
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#held=over") as page:
            [cells] = await read_table(page, HOURS)
            headings = page.get_by_role("table", name=HOURS).get_by_role("columnheader")
            columns = dict(zip(await headings.all_text_contents(), cells, strict=True))

            assert [(name.strip(), value) for name, value in columns.items()][1:7] == [
                ("Total GPU hours", "6.00"),
                ("AMD GPU hours", "4.00"),
                ("NVIDIA GPU hours", "2.00"),
                ("nvidia.com/gpumem hours", "400.00"),
                ("MIG 1g.10gb hours", "6.00"),
                ("CPU core hours", "2.00"),
            ]
            totals = page.get_by_role("region", name="Totals")
            await expect(totals).to_contain_text("CPU core hours")
