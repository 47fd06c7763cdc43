"""Every view has a link, the Back button works, and links from older versions keep working."""

import pytest
from playwright.async_api import expect

from tests.browser.pages import find_row, load_page, open_link, open_tab, shown, wait_until_loaded

pytestmark = pytest.mark.browser


async def test_a_link_accepts_the_same_times_as_the_command_line(gpu_ui):
    link = f"{gpu_ui}/#at=2023-11-14%2022:30&held=over"
    async with shown(link, timezone_id="Asia/Kolkata") as page:
        await page.wait_for_url("**/#*at=2023-11-14T22%3A30%3A00.000Z*")
        await page.get_by_role("banner").get_by_text("2023-11-15 04:00:00+05:30").wait_for()

        await open_link(page, "at=01/02/2023")
        await page.get_by_text("the order of day and month is ambiguous").wait_for()


async def test_links_from_before_the_views_keep_working(gpu_ui):
    async with shown(f"{gpu_ui}/#pod=onprem-fra/ml-research/train-llm-2zhps") as page:
        heading = page.get_by_role("heading", level=1)
        await expect(heading).to_have_text("Overview")
        await expect(page.get_by_role("complementary")).to_contain_text("train-llm-2zhps")

        await open_link(page, "cluster=gpu-l4")
        await expect(heading).to_have_text("gpu-l4")

        await open_link(page, "namespace=onprem-fra%2Fml-research")
        await expect(find_row(page, "Pods", "")).to_contain_text(["train-llm", "notebook"])
        await expect(page.get_by_role("main")).to_contain_text("26 matching pods")

        await open_link(page, "held=over&cluster=gpu-l4")
        await expect(heading).to_have_text("Usage")

        await open_link(page, "at=2023-11-14T22:30:00.000Z&show=600&from=2023-11-14T22:25:00.000Z")
        await expect(page.get_by_role("banner")).to_contain_text("Past 2023-11-14 22:30:00 UTC")
        slider = page.get_by_role("slider")
        await expect(slider).to_have_attribute("min", "1700000700000")
        await expect(slider).to_have_attribute("max", "1700001300000")


async def test_every_view_has_a_link_and_loads_nothing_from_other_hosts(gpu_ui):
    async with shown(gpu_ui) as page:
        requested = []
        page.on("request", lambda request: requested.append(request.url))
        await load_page(page)
        heading, navigation = page.get_by_role("heading", level=1), page.get_by_label("Main")
        titles = ["Pods", "Clusters", "Usage", "Planning", "Overview"]
        for title in titles:
            await navigation.get_by_role("link", name=title).click()
            await expect(heading).to_have_text(title)
            await wait_until_loaded(page)
            assert page.url.partition("#")[2] in {f"view={title.lower()}", ""}

        for title in reversed(titles[:-1]):
            await page.go_back()
            await expect(heading).to_have_text(title)
            assert page.url.endswith(f"#view={title.lower()}")

        assert f"{gpu_ui}/main.js" in requested
        assert [url for url in requested if not url.startswith(f"{gpu_ui}/")] == []


async def test_back_and_forward_retrace_the_steps_but_not_each_typed_letter(gpu_ui):
    async with shown(f"{gpu_ui}/#at=2023-11-14T22:40:00.000Z") as page:
        search = page.get_by_role("searchbox", name="Filter pods")
        await page.get_by_role("navigation", name="Main").get_by_role("link", name="Pods").click()
        await search.press_sequentially("notebook-69zrn")
        await page.get_by_role("link", name="a100-02").click()
        await page.get_by_role("link", name="notebook-d7rhv").click()
        await expect(page).to_have_title("notebook-d7rhv · a100-02 · gpu-a100 · Clusters · mcs")
        await expect(page.get_by_role("banner")).to_contain_text("Past 2023-11-14 22:40:00")

        await page.go_back()
        await expect(page).to_have_title("a100-02 · gpu-a100 · Clusters · mcs")
        await page.go_back()
        await expect(search).to_have_value("notebook-69zrn")
        await page.go_back()
        await expect(page).to_have_title("Overview · mcs")
        await page.go_forward()
        await expect(search).to_have_value("notebook-69zrn")


async def test_a_copied_link_restores_the_filters_the_order_and_the_page(gpu_ui):
    async with shown(f"{gpu_ui}/#view=pods") as page:
        await page.get_by_label("Group by workload").uncheck()
        await page.get_by_role("button", name="Running 119").click()
        await page.get_by_role("button", name="Memory").click()
        await page.get_by_role("button", name="Next page").click()
        await page.locator("[data-page='2'][aria-busy=false]").wait_for()
        rows = await find_row(page, "Pods", "").all_text_contents()

        other = await open_tab(page, page.url)

        await expect(find_row(other, "Pods", "")).to_have_text(rows)
