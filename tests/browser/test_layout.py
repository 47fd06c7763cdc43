"""No page of the web UI cuts off a table or scrolls sideways."""

import pytest

from tests.browser.pages import (
    SCREEN_SIZES,
    find_cut_off_content,
    find_row,
    open_link,
    shown,
    wait_until_loaded,
)

pytestmark = pytest.mark.browser


async def assert_nothing_is_cut_off(page):
    for size in SCREEN_SIZES:
        await page.set_viewport_size(size)
        assert await find_cut_off_content(page) == [], (page.url, size)


async def assert_no_page_is_cut_off(page, cluster, node):
    for link in [
        "view=overview",
        "view=pods",
        "view=clusters",
        f"view=clusters&cluster={cluster}",
        f"view=clusters&cluster={cluster}&node={node}",
        "view=usage",
        "view=usage&by=user",
        "view=pods&group=none",
    ]:
        await open_link(page, link)
        await page.get_by_role("table").first.wait_for()
        await assert_nothing_is_cut_off(page)

    await find_row(page, "Pods", "Pending").get_by_role("link").first.click()
    await page.get_by_role("complementary").get_by_role("listitem").first.wait_for()
    await wait_until_loaded(page)
    await assert_nothing_is_cut_off(page)

    # Check only the empty forms of the Planning page here. test_simulations.py checks the tables
    # that appear after a simulation.
    for link in "view=planning", "view=planning&tool=what-if":
        await open_link(page, link)
        await assert_nothing_is_cut_off(page)


async def test_no_page_cuts_off_a_table_in_a_federation_with_gpu_clusters(gpu_ui):
    async with shown(gpu_ui) as page:
        await assert_no_page_is_cut_off(
            page, "gke-europe-west4", "gke-prod-default-pool-8f3a21bc-01"
        )


@pytest.mark.soak
async def test_no_page_cuts_off_a_table_in_a_federation_of_a_hundred_clusters(hundred_clusters_ui):
    async with shown(hundred_clusters_ui) as page:
        await assert_no_page_is_cut_off(page, "prod-us-east-1-00", "prod-us-east-1-00-node-01")


@pytest.mark.soak
async def test_find_cut_off_content_reports_a_table_that_is_wider_than_the_screen(gpu_ui):
    async with shown(f"{gpu_ui}/#view=pods", viewport=SCREEN_SIZES[-1]) as page:
        await page.get_by_role("table").wait_for()
        await page.locator(".table-frame").evaluate(
            "frame => { frame.dataset.layout = 'wide'; frame.style.overflowX = 'auto'; }"
        )
        assert "Pods: 12 Pending" in await find_cut_off_content(page)
