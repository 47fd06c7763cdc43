"""The web UI's pod details show the answer of `mcs why`, and the verdicts and events behind it."""

import asyncio

import msgspec
import pytest
from playwright.async_api import expect

from mcs.events.observations import DelegateRejected
from tests.browser.pages import exported, find_row, open_link, served, shown
from tests.browser.usability import two_clusters
from tests.log_builder import World, node, proxy

pytestmark = pytest.mark.browser
HOSTILE = "<img src=x onerror=document.title='owned'>"


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pod-details") / "log"
    with served("--log", asyncio.run(exported(two_clusters(), folder))) as found:
        yield found


def find_details(page):
    return page.get_by_role("complementary", name="Pod details")


async def test_the_details_of_a_pending_pod_open_from_the_table_and_from_the_search(gpu_ui):
    answer = "It needs 8 nvidia.com/gpu on one node, but the free capacity is fragmented"
    async with shown(f"{gpu_ui}/#view=pods") as page:
        details = find_details(page)
        await find_row(page, "Pods", "train-llm").get_by_role("button", name="train-llm").click()
        await page.get_by_role("link", name="train-llm-").first.click()

        await expect(details.locator(".answer")).to_contain_text(answer)
        await expect(details.locator(".answer")).to_be_in_viewport(ratio=1)
        await expect(details).to_contain_text("32 cores, 256 GiB, 8 GPUs")
        advice = details.get_by_role("region", name="What you can do")
        await expect(advice).to_contain_text("Request at most 5 nvidia.com/gpu")
        verdicts = details.get_by_role("region", name="Verdicts").locator("summary")
        await expect(verdicts.first).to_contain_text("gpu-a100 Full")
        # For a cluster without GPUs, the verdict must name the missing GPUs, although the cluster's
        # nodes also have too little memory.
        without_gpus = verdicts.filter(has_text="eks-us-east-1")
        await expect(without_gpus).to_contain_text("Too small no node has any nvidia.com/gpu")

        await open_link(page, "view=usage")
        await page.get_by_role("combobox", name="Search").fill("train-llm")
        await page.get_by_role("option", name="train-llm-").first.click()
        await expect(details.locator(".answer")).to_contain_text(answer)


async def test_a_long_list_of_verdicts_first_shows_only_clusters_that_are_large_enough(
    hundred_clusters_ui,
):
    link = f"{hundred_clusters_ui}/#view=pods&group=none&status=Pending&search=batch-infer"
    async with shown(link) as page:
        await page.get_by_role("link", name="batch-infer-").first.click()
        verdicts = find_details(page).get_by_role("region", name="Verdicts")
        await expect(verdicts.locator("summary .badge")).to_have_text(["Full"] * 6)

        await verdicts.get_by_role("button", name="Show all 100 clusters").click()

        await expect(verdicts.locator("summary")).to_have_count(100)


async def test_pod_details_show_the_events_behind_a_verdict_and_a_copyable_kubectl_command(address):
    link = f"{address}/#at=2023-11-14T22:13:50Z&pod=c1/default/pod-u1"
    async with shown(link, permissions=["clipboard-read", "clipboard-write"]) as page:
        details = find_details(page)
        verdicts = details.get_by_role("region", name="Verdicts")
        await verdicts.get_by_text(
            "requests 700m cpu, the best of 2 nodes (c1-n2) has 300m"
        ).click()
        await verdicts.get_by_text("node c1-n2 has 1 cpu").wait_for()

        await details.get_by_role("button", name="Copy").click()

        await details.get_by_role("button", name="Copied").wait_for()
        copied = await page.evaluate("navigator.clipboard.readText()")
        assert copied == "kubectl logs -n default pod-u1"


async def test_the_keyboard_steps_through_the_events_of_the_selected_pod(address):
    async with shown(f"{address}/#at=2023-11-14T22:13:30Z&pod=c1/default/pod-u1") as page:
        details = find_details(page)
        status = details.locator(".pod-heading .badge")
        later_events = details.get_by_role("region", name="Events").locator(".later")
        await expect(status).to_have_text("Pending")
        await expect(later_events.first).to_contain_text("placed on c2")

        await page.get_by_role("button", name="Next event of this pod").press("Enter")
        await expect(status).to_have_text("Starting")
        await expect(page.get_by_role("banner")).to_contain_text("Past 2023-11-14 22:15:20")
        await page.keyboard.press("Enter")
        await expect(page.get_by_role("banner")).to_contain_text("Past 2023-11-14 22:16:20")
        await expect(status).not_to_have_text("Starting")

        await open_link(page, "pod=c1/default/none")
        await expect(details).to_contain_text("there is no elected pod default/none")
        await page.keyboard.press("Escape")
        await expect(details).to_have_count(0)


async def test_the_details_of_a_pod_that_is_created_later_link_to_its_creation_time(gpu_ui):
    link = f"{gpu_ui}/#at=2023-11-14T22:20:00Z&pod=onprem-fra/ml-research/train-llm-2zhps"
    async with shown(link) as page:
        details = find_details(page)
        await expect(details).to_contain_text("The pod did not exist yet at the selected time.")

        await details.get_by_role("link", name="Go to its creation").click()

        await expect(details.locator(".pod-heading .badge")).to_have_text("Pending")


async def test_untrusted_text_is_not_rendered_as_html_or_put_into_a_kubectl_command(tmp_path):
    world = World()
    world.join("c1", node("n1"))
    unsafe_pods = [
        proxy("u2", name="a; rm -rf x"),
        msgspec.structs.replace(proxy("u3"), namespace="$(id)"),
    ]
    world.proxies("c1", proxy("u1"), *unsafe_pods)
    world.cycle()
    rejected = DelegateRejected(
        placement="u1.1", namespace="default", name="pod-u1", reason="Forbidden", message=HOSTILE
    )
    world.delegates("c1", "c1", rejected)
    world.cycle()
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#pod=c1/default/pod-u1") as page:
            details = find_details(page)
            await details.get_by_text(HOSTILE).first.wait_for()
            await details.get_by_text("kubectl logs -n default pod-u1").wait_for()
            assert await page.locator("img").count() == 0
            assert await page.title() == "pod-u1 · Overview · mcs"

            for pod in unsafe_pods:
                await page.goto(f"{address}/#pod=c1/{pod.namespace}/{pod.name}")
                await details.get_by_role("heading", name=pod.name).wait_for()
                await details.get_by_role("region", name="Events").wait_for()
                assert await details.get_by_text("kubectl logs").count() == 0
