"""The web UI answers the everyday questions of someone who starts on the Overview."""

import pytest
from playwright.async_api import expect

from mcs.query.listings.pods import PodFilter, PodStatus, list_pods
from tests.browser.logs import INFERENCE, NOTEBOOK, WEB, Federation, build_gpu_world
from tests.browser.pages import exported, find_row, read_cells, served, shown

pytestmark = pytest.mark.browser


async def search_for(page, text):
    await page.keyboard.press("/")
    await page.keyboard.type(text)
    await page.keyboard.press("Enter")


async def test_searching_for_a_pod_shows_its_cluster_and_node(gpu_ui):
    running = PodFilter(search="batch-infer", statuses=(PodStatus.RUNNING,))
    pod = list_pods(build_gpu_world().state, running)[0]
    async with shown(gpu_ui) as page:
        await page.get_by_role("combobox", name="Search").fill(pod.name)
        suggestion = page.get_by_role("listbox", name="Suggestions").get_by_role("option")
        await expect(suggestion).to_contain_text(f"ml-prod · {pod.cluster} · {pod.node}")

        await page.keyboard.press("Enter")

        await expect(page.get_by_role("complementary")).to_contain_text(pod.name)
        assert (await read_cells(find_row(page, "Pods", pod.name)))[:9] == [
            pod.name,
            "ml-prod from eks-us-east-1",
            "1/1",
            "Running",
            "0",
            f"{pod.cluster} {pod.node}",
            "4",
            "16 GiB",
            "2",
        ]


async def test_the_overview_and_the_search_show_why_a_job_is_pending(gpu_ui):
    reason = "No node has enough free nvidia.com/gpu in gpu-a100"
    async with shown(gpu_ui) as page:
        await expect(page.get_by_role("region", name="Pending pods")).to_contain_text(reason)

        await search_for(page, "train-llm")

        assert (await read_cells(find_row(page, "Pods", "train-llm")))[:6] == [
            "train-llm Job · 12 pods",
            "ml-research from onprem-fra",
            "\N{EN DASH}",
            "12 Pending",
            "0",
            reason,
        ]


async def test_the_overview_shows_the_free_gpus_of_each_cluster_and_node(gpu_ui):
    async with shown(gpu_ui) as page:
        total = page.get_by_role("region", name="Totals").get_by_role("button", pressed=True)
        await expect(total).to_contain_text("NVIDIA GPU free 38 of 80")
        capacity = page.get_by_role("region", name="Free capacity")
        clusters = capacity.get_by_role("listitem")
        await expect(clusters).to_have_text(
            [
                "gpu-a100 20 of 48 free Up to 5 GPUs on one node",
                "gpu-l4 18 of 32 free Up to 4 GPUs on one node",
            ]
        )
        await capacity.get_by_role("link", name="l4-08: 4 of 4 NVIDIA GPU free").wait_for()

        await capacity.get_by_role("button", name="CPU").click()

        await expect(clusters.first).to_contain_text("onprem-fra 332 of 512 free")


async def test_the_page_of_a_node_can_show_the_pods_that_ran_ten_minutes_ago(tmp_path):
    federation = Federation()
    federation.join("gpu-l4", "l4", 1, 24, 96, {"nvidia.com/gpu": 4})
    federation.submit("gpu-l4", INFERENCE._replace(minutes=8), name="earlier")
    federation.run(minutes=13)
    federation.submit("gpu-l4", WEB, name="later")
    federation.run(minutes=1)
    with served("--log", await exported(federation.world, tmp_path / "log")) as address:
        async with shown(address) as page:
            await search_for(page, "l4-01")
            names = page.get_by_role("table", name="Pods on this node").locator("td:first-child")
            await expect(names).to_have_text(["later"])

            await page.get_by_role("button", name="10 min ago").click()

            await expect(names).to_have_text(["earlier"])
            await expect(page.get_by_role("region", name="Capacity")).to_contain_text(
                "NVIDIA GPU free 2 of 4"
            )
            await expect(page.get_by_role("banner")).to_contain_text("Past")


async def test_the_usage_page_sorts_namespaces_by_their_gpu_hours_in_the_chosen_period(tmp_path):
    # One team uses 2 GPUs from 22:13:20, and another team uses 3 GPUs from 22:33:20.
    federation = Federation()
    federation.join("gpu-a100", "a100", 1, 96, 1024, {"nvidia.com/gpu": 8})
    federation.submit("gpu-a100", INFERENCE._replace(minutes=100))
    federation.run(minutes=20)
    federation.submit("gpu-a100", NOTEBOOK, 3)
    federation.run(minutes=15)
    with served("--log", await exported(federation.world, tmp_path / "log")) as address:
        async with shown(address, timezone_id="UTC") as page:
            await page.get_by_role("link", name="Usage").click()
            table = "Usage in the period"
            teams = find_row(page, table, "").locator("td:first-child")
            await expect(teams).to_have_text(["ml-prod", "ml-research", "kube-system"])

            for label, time in ("From", "2023-11-14 22:35"), ("To", "2023-11-14 22:45"):
                field = page.get_by_role("textbox", name=label, exact=True)
                await field.fill(time)
                await field.press("Enter")

            hours = find_row(page, table, "").locator("[data-label='NVIDIA GPU hours']")
            await expect(hours).to_have_text(["0.50", "0.33", "0.00"])
            await expect(teams).to_have_text(["ml-research", "ml-prod", "kube-system"])
