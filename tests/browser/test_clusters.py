"""The web UI's Overview and Clusters pages show correct figures, and link to nodes and pods."""

import json

import aiohttp
import pytest
from playwright.async_api import expect

from tests.browser.logs import CI_RUNNER, GPU, Federation
from tests.browser.pages import exported, find_row, load_page, open_link, read_cells, served, shown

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

        other_pods = await read_cells(find_row(page, "Pods that are not elected", ""))
        assert other_pods == [f"monitor-{cluster}-node-99", "kube-system", "0.5", "1 GiB"]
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


async def read_first_update(address):
    """Return the update that a browser receives first, after the server has read the log."""
    async with aiohttp.ClientSession(read_bufsize=2**20) as client:
        async with client.get(f"{address}/api/live") as response:
            async for line in response.content:
                if line.startswith(b"data:") and json.loads(line[5:])["read"] == 1:
                    break
        # The first update of a connection is complete, but later updates contain only changes.
        async with client.get(f"{address}/api/live") as response:
            async for line in response.content:
                if line.startswith(b"data:"):
                    return json.loads(line[5:])
    raise AssertionError("the server sent no update")


async def test_the_page_selects_the_scarcest_resource_after_the_log_is_read_or_a_cluster_joins(
    gpu_ui,
):
    update = await read_first_update(gpu_ui)
    resources = {summary["name"]: summary for summary in update["picture"]["resources"]}

    def format_update(names, fraction_read=1):
        picture = {**update["picture"], "resources": [resources[name] for name in names]}
        data = json.dumps({**update, "picture": picture, "read": fraction_read})
        return f"event: now\ndata: {data}\n\n"

    async def send_updates(route):
        # The last update makes the page show that all earlier updates have arrived.
        stream = "".join(updates) + f"retry: 600000\nevent: now\ndata: {last}\n\n"
        await route.fulfill(body=stream, content_type="text/event-stream")

    last = json.dumps({**update, "picture": {"statuses": {"Running": 7777}}})
    gpu_first, cpu_first = [GPU, "cpu", "memory"], ["cpu", GPU, "memory"]
    async with shown(gpu_ui) as page:
        await page.route("**/api/live", send_updates)
        totals = page.get_by_role("region", name="Totals")
        for case, updates in {  # noqa: B007
            "the log is being read": [format_update(cpu_first, 0.1), format_update(gpu_first)],
            "a GPU cluster joins": [format_update(["cpu", "memory"]), format_update(gpu_first)],
            "the load changes": [format_update(gpu_first), format_update(cpu_first)],
        }.items():
            await load_page(page)
            await expect(totals).to_contain_text("7,777")
            assert "GPU" in await totals.get_by_role("button", pressed=True).inner_text(), case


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
