"""The table of pods can be searched, filtered, sorted, grouped and paged."""

import pytest
from playwright.async_api import expect

from tests.browser.pages import find_row, load_page, open_link, read_cells, shown, wait_until_loaded

pytestmark = pytest.mark.browser


async def test_filters_combine_and_can_be_cleared(gpu_ui):
    async with shown(f"{gpu_ui}/#view=pods&group=none") as page:
        rows, main = find_row(page, "Pods", ""), page.get_by_role("main")
        await page.get_by_label("Namespace", exact=True).select_option("ml-research")
        await expect(rows).to_have_count(26)
        await page.get_by_role("button", name="Running 14").click()
        await expect(rows).to_have_count(14)
        await page.get_by_label("Cluster", exact=True).select_option("gpu-a100")
        await page.get_by_label("Node", exact=True).select_option("a100-02")
        await expect(rows).to_have_count(3)

        await page.get_by_label("Source cluster").select_option("gpu-l4")
        await expect(main).to_contain_text("No pods match at this time")

        await page.get_by_role("button", name="Clear the filters").click()
        await expect(main).to_contain_text("1–50 of 133")  # noqa: RUF001


@pytest.mark.soak
async def test_sorting_and_paging_cover_all_pods(gpu_ui):
    async with shown(f"{gpu_ui}/#view=pods&group=none") as page:
        rows = find_row(page, "Pods", "")
        await page.get_by_role("button", name="NVIDIA GPU").click()
        await wait_until_loaded(page)
        gpus = await rows.locator("[data-label='NVIDIA GPU']").all_inner_texts()
        assert (gpus[:12], gpus[12]) == (["8"] * 12, "2")

        names = []
        for count in 50, 50, 33:
            await wait_until_loaded(page)
            await expect(rows).to_have_count(count)
            names += await rows.locator("td:first-child").all_inner_texts()
            await page.get_by_role("button", name="Next page").click(force=True)
        assert len(set(names)) == 133

        # Sorting by another column returns to the first page. The first click on Age shows the
        # oldest pod first, and the second click shows the newest pod first.
        for age in "40 min", "60 s":
            await page.get_by_role("button", name="Age", exact=True).click()
            await expect(rows.first.locator("[data-label=Age]")).to_have_text(age)


@pytest.mark.soak
async def test_clicking_a_workload_shows_its_pods(gpu_ui):
    async with shown(f"{gpu_ui}/#view=pods") as page:
        pods = find_row(page, "Pods", "notebook-")
        await page.get_by_role("button", name="notebook StatefulSet · 14 pods").click()
        await expect(pods).to_have_count(10)
        await load_page(page)
        await page.get_by_role("link", name="Show all 14 pods").click()
        await expect(pods).to_have_count(14)
        await expect(find_row(page, "Pods", "")).to_have_count(14)

        # If a search finds only a few pods, their workload expands automatically, so that their
        # nodes are visible without a click.
        await open_link(page, "view=pods&search=notebook-6")
        await expect(pods.locator("[data-label=Placement]")).to_have_text(
            ["gpu-a100 a100-02", "gpu-a100 a100-03"]
        )


@pytest.mark.soak
async def test_the_requests_of_a_pod_name_the_type_of_its_accelerator(hundred_clusters_ui):
    async with shown(f"{hundred_clusters_ui}/#view=pods&group=none") as page:
        for workload, requests in [
            ("render", "2 AMD GPUs"),
            ("embeddings", "1 × MIG 1g.10gb"),  # noqa: RUF001
            ("train-llm", "8 GPUs"),
        ]:
            await page.get_by_role("searchbox", name="Filter pods").fill(workload)
            assert requests in await read_cells(find_row(page, "Pods", workload).first)


@pytest.mark.soak
async def test_a_link_with_invalid_parameters_shows_an_error_that_names_the_problem(gpu_ui):
    async with shown(gpu_ui) as page:
        for link, message in [
            ("view=pods&sort=color", "cannot sort pods by 'color'"),
            ("view=pods&status=Sleeping", "Sleeping"),
            ("view=pods&page=99", "Page 99 is past the end of the list"),
            ("view=clusters&cluster=nowhere", "This cluster is not in the federation"),
            ("view=clusters&cluster=gpu-l4&node=none", "This node is not in the cluster"),
            ("view=settings", "The web UI has no such view"),
            ("at=2001-01-01T00:00:00Z", "No data for this time"),
        ]:
            await open_link(page, link)
            await expect(page.get_by_role("main")).to_contain_text(message)
