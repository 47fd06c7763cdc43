"""The web UI's Overview and Clusters pages show correct figures, and link to nodes and pods."""

import pytest
from playwright.async_api import expect

from tests.browser.logs import CI_RUNNER, Federation
from tests.browser.pages import exported, find_row, open_link, read_cells, served, shown

pytestmark = pytest.mark.browser


async def test_clicking_a_cluster_and_then_a_node_shows_the_pods_of_that_node(hundred_clusters_ui):
    cluster = "prod-europe-west4-01"
    async with shown(f"{hundred_clusters_ui}/#view=clusters") as page:
        await page.get_by_role("searchbox", name="Filter clusters").fill("west4-01")
        await find_row(page, "Clusters", "").get_by_role("link", name=cluster).click()
        tiles = page.get_by_role("group", name=f"Nodes of {cluster}").get_by_role("link")
        await expect(tiles).to_have_count(120)
        sizes = await tiles.evaluate_all("all => all.map(t => [t.offsetWidth, t.offsetHeight])")
        assert sizes == [sizes[0]] * 120
        await expect(find_row(page, "Nodes", "")).to_have_count(25)

        await page.get_by_role("searchbox", name="Filter nodes").fill("node-99")
        await find_row(page, "Nodes", "node-99").get_by_role("link").click()

        other_pods = await read_cells(find_row(page, "Pods on this node", "other pod"))
        assert other_pods == ["1 other pod, not placed by mcs", "", "", "0.5", "1 GiB", ""]
        assert await page.title() == f"{cluster}-node-99 · {cluster} · Clusters · mcs"


async def test_a_lost_or_cordoned_cluster_shows_no_free_capacity(hundred_clusters_ui):
    lost, cordoned = "prod-ap-southeast-2-10", "prod-us-east-1-20"
    async with shown(f"{hundred_clusters_ui}/#view=clusters") as page:
        cells = await read_cells(find_row(page, "Clusters", lost))
        assert cells[1:3] == ["Lost", "0 of 9"]
        assert cells[4:] == ["0 of 576", "0 of 4.5 TiB", "0 of 72 NVIDIA GPU"]
        cells = await read_cells(find_row(page, "Clusters", cordoned))
        assert cells[1:3] == ["Cordoned", "7 of 7"]
        assert cells[4:] == ["0 of 448", "0 of 3.5 TiB", "0 of 56 NVIDIA GPU"]

        await open_link(page, f"view=clusters&cluster={lost}&resource=cpu")
        await expect(page.get_by_role("link", name=": 0 of 64 CPU free")).to_have_count(9)
        await expect(find_row(page, "Nodes", "Unknown")).to_have_count(9)
        await open_link(page, f"view=pods&cluster={lost}")
        await expect(page.get_by_role("button", name="Running 0")).to_be_visible()


@pytest.mark.soak
async def test_free_memory_is_not_rounded_up_to_the_total_if_some_memory_is_used(
    hundred_clusters_ui,
):
    async with shown(f"{hundred_clusters_ui}/#view=clusters") as page:
        # In this cluster, four pods that mcs did not place request 4 GiB of the 2 TiB of memory, so
        # the free memory must not be shown as 2 TiB.
        cells = await read_cells(find_row(page, "Clusters", "prod-ap-southeast-2-26"))
        assert "1.99 of 2 TiB" in cells


async def test_recent_events_show_when_pods_became_pending_and_when_their_number_peaked(tmp_path):
    federation = Federation()
    federation.join("small", "node", 1, 1, 1)
    for count in 1, 0, 44, 0:
        federation.submit("small", CI_RUNNER, count)
        federation.run()
    with served("--log", await exported(federation.world, tmp_path / "log")) as address:
        async with shown(address) as page:
            events = page.get_by_role("region", name="Recent events").get_by_role("listitem")
            pending = events.filter(has_not_text="small joined")
            await expect(pending).to_have_text(
                ["22:15:20 Peak of 45 pending pods", "22:13:20 1 pod pending"]
            )

            # When the user selects a time before the peak, the list must not mention the peak.
            await open_link(page, "at=2023-11-14T22:14:00Z")
            await expect(pending).to_have_text(["22:13:20 1 pod pending"])
