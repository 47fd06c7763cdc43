"""The web UI runs dry runs and what-ifs, by mouse and by keyboard."""

import asyncio
import re

import pytest
from playwright.async_api import expect

from tests.browser.logs import GPU, TRAINING, WEB, Federation
from tests.browser.pages import (
    SCREEN_SIZES,
    exported,
    find_cut_off_content,
    find_row,
    load_page,
    open_page,
    open_tab,
    read_cells,
    served,
    shown,
)
from tests.browser.usability import FIND_LOW_CONTRAST, NARROW
from tests.log_builder import node
from tests.planning.histories import RunningPodsWorld, generate_busy_log

pytestmark = pytest.mark.browser
HOSTILE = "<img src=x onerror=document.title='owned'>"
POD = "kind: Pod\napiVersion: v1\nmetadata: {{name: {}}}\nspec: {{containers: [{{name: c}}]}}\n"
GPU_POD = """kind: Pod
apiVersion: v1
metadata: {{name: train, namespace: ml-research}}
spec: {{containers: [{{name: c, resources: {{limits: {{nvidia.com/gpu: {}}}}}}}]}}
"""
DROP = """text => {
  const data = new DataTransfer();
  data.items.add(new File([text], "pod.yaml"));
  document.body.dispatchEvent(
    new DragEvent("drop", {dataTransfer: data, bubbles: true, cancelable: true}));
}"""


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    folder = tmp_path_factory.mktemp("questions") / "log"
    with served("--log", asyncio.run(exported(generate_busy_log(1, pods=60), folder))) as found:
        yield found


async def assert_nothing_is_cut_off(page):
    for size in SCREEN_SIZES:
        await page.set_viewport_size(size)
        assert await find_cut_off_content(page) == [], size


async def test_dropping_a_manifest_file_starts_a_dry_run(address):
    async with shown(address) as page:
        await page.evaluate(DROP, POD.format(f'"{HOSTILE}"'))
        result = page.get_by_role("region", name="Result")
        await result.get_by_text("1 pod").first.wait_for()
        await result.get_by_text("would start now").first.wait_for()
        assert await page.locator("img").count() == 0
        assert await page.title() == "Planning · mcs"

        files = page.get_by_label("Choose files")
        data = POD.format("größer").replace("\n", "\r\n").encode("utf-16")
        await files.set_input_files({"name": "a.yaml", "mimeType": "", "buffer": data})
        await result.get_by_role("heading", name="Pod/größer").wait_for()
        large = {"name": "core", "mimeType": "", "buffer": b"x" * (3 * 2**20 + 1)}
        await files.set_input_files(large)
        await result.get_by_text("core has more than 3 MiB").wait_for()


async def test_a_pod_that_exceeds_every_node_can_never_start_although_a_cluster_is_lost(gpu_ui):
    async with shown(f"{gpu_ui}/#view=planning") as page:
        result = page.get_by_role("region", name="Result")
        await page.get_by_label("as if they had the elect annotation").check()
        await page.get_by_role("combobox", name="Source cluster").select_option("eks-us-east-1")
        for gpus, answer in (16, "Can never start"), (8, "Would be Pending"), (1, "Would start"):
            await page.get_by_role("textbox", name="Manifest").fill(GPU_POD.format(gpus))
            await page.get_by_role("button", name="Check", exact=True).click()

            await expect(result.locator(".badge")).to_have_text(answer)
            if gpus > 1:
                lost = find_row(page, "Verdicts for Pod/train", "gke-europe-west4")
                await expect(lost).to_contain_text("no node has any nvidia.com/gpu")
                await assert_nothing_is_cut_off(page)

        await page.get_by_role("textbox", name="Manifest").fill("kind: [")
        await page.get_by_role("button", name="Check", exact=True).click()
        await expect(result.get_by_role("alert")).to_contain_text("is not valid YAML")


async def test_commands_in_answers_and_errors_are_shown_as_code(gpu_ui):
    async with shown(f"{gpu_ui}/#view=planning") as page:
        result = page.get_by_role("region", name="Result")
        manifest = page.get_by_role("textbox", name="Manifest")
        await page.get_by_role("combobox", name="Source cluster").select_option("eks-us-east-1")
        await manifest.fill("{apiVersion: example.com/v1, kind: Widget, metadata: {name: a}}")
        await page.get_by_role("button", name="Check", exact=True).click()

        await expect(result.locator("code")).to_have_text("mcs ask --assume-no-pods Widget")

        error = '{"error": "Use `mcs <b>ask</b>`"}\n'
        await page.route("**/api/ask?*", lambda route: route.fulfill(body=error))
        await page.get_by_role("button", name="Check", exact=True).click()

        await expect(result.get_by_role("alert").locator("code")).to_have_text("mcs <b>ask</b>")


async def test_a_what_if_runs_by_keyboard_and_is_drawn_below_the_recorded_timeline(address):
    async with shown(f"{address}/#view=planning", viewport=NARROW) as page:
        await page.get_by_role("link", name="What-if").press("Enter")
        # The first request is never answered, so that there is a run to cancel.
        await page.route("**/api/what-if?*", lambda route: None, times=1)
        await page.get_by_label("Placement policy").fill("binpack")
        await page.keyboard.press("Enter")
        await page.get_by_role("button", name="Cancel").press("Enter")
        await page.get_by_text("Cancelled.").wait_for()
        await expect(page.get_by_role("button", name="Simulate")).to_be_focused()

        await page.keyboard.press("Enter")

        await page.get_by_role("heading", name="Scenario: binpack").wait_for()
        charts = page.get_by_role("region", name="Pods over time")
        await expect(charts.get_by_role("heading", level=3)).to_have_text(["Recorded", "Scenario"])
        await expect(charts.locator(".chart-plot path.tone-good")).to_have_count(2)
        await find_row(page, "Waits by job size", "of a node").first.wait_for()
        assert await find_cut_off_content(page) == []
        for colors in "light", "dark":
            await page.emulate_media(color_scheme=colors, reduced_motion="reduce")
            assert await page.evaluate(FIND_LOW_CONTRAST) == []


async def test_the_waits_of_a_what_if_include_the_pods_that_never_started(tmp_path):
    federation = Federation()
    federation.join("gpu-l4", "l4", 1, 24, 96, {GPU: 4})
    federation.submit("gpu-l4", WEB, 3)
    federation.submit("gpu-l4", TRAINING)
    federation.run(minutes=10)
    with served("--log", await exported(federation.world, tmp_path / "log")) as address:
        async with shown(f"{address}/#view=planning&tool=what-if") as page:
            await page.get_by_label("kube-scheduler").select_option("packing")
            await page.get_by_role("button", name="Simulate").click()

            expected_figures = {
                "Still pending at the end": "1",
                "Started without waiting": "75.0%",
                "Mean wait": "≥ 2m 30s",
                "Longest wait": "≥ 10m",
                "NVIDIA GPU utilization": "0%",
            }
            for label, value in expected_figures.items():
                assert await read_cells(find_row(page, "Outcomes", label)) == [label, *[value] * 3]
            await expect(page.get_by_role("region", name="Result")).to_contain_text(
                "still pending at the end, while other jobs ran: 8 GPUs (1 job)"
            )
            await assert_nothing_is_cut_off(page)


async def test_a_link_and_the_back_button_show_the_result_of_a_what_if_again(address):
    async with shown(f"{address}/#view=planning&tool=what-if") as page:
        policy = page.get_by_label("Placement policy")
        await policy.fill("binpack")
        await policy.press("Enter")
        await page.get_by_role("heading", name="Scenario: binpack").wait_for()
        await page.wait_for_url("**run=1**")
        link, figures = page.url, await find_row(page, "Outcomes", "").all_text_contents()

        await policy.fill("")
        await page.get_by_label("Arrival rate").press_sequentially("1.5")
        await page.get_by_text("The result below is for other settings.").wait_for()
        await page.keyboard.press("Enter")
        await page.get_by_role("heading", name=re.compile(r"Scenario: .*1\.5")).wait_for()

        await page.go_back()
        await page.get_by_role("heading", name="Scenario: binpack").wait_for()
        await expect(policy).to_have_value("binpack")

        other = await open_tab(page, link)
        await other.get_by_role("heading", name="Scenario: binpack").wait_for()
        await expect(find_row(other, "Outcomes", "")).to_have_text(figures)

        await other.goto(f"{link}&without=nowhere")
        await expect(other.get_by_role("main").get_by_role("alert")).to_contain_text("nowhere")


async def test_a_waiting_pod_shows_its_forecast_start_time(tmp_path):
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    for number in range(6):
        world.submit("c1", (f"job-{number}", 60, 1000))
        world.wait(61)
    world.submit("c1", ("job-6", 60, 1000), ("job-7", 60, 1000))
    world.wait(5)
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#pod=c1/default/pod-job-7") as page:
            details = page.get_by_role("complementary", name="Pod details")
            await details.get_by_text("starts in about 60 s, within").wait_for()


async def test_a_page_of_another_origin_cannot_call_the_api(address):
    """`localhost` and 127.0.0.1 are different origins, although they are the same machine."""
    ask = "address => { location = `${address}/api/policies`; }"
    async with open_page() as page:
        other = address.replace("127.0.0.1", "localhost")
        await page.route("**/blank", lambda route: route.fulfill(body="<title>other</title>"))
        await page.goto(f"{other}/blank")
        async with page.expect_response(f"{address}/api/policies") as refused:
            await page.evaluate(ask, address)
        assert (await refused.value).status == 403


async def test_the_web_ui_shows_a_notice_while_its_server_is_busy(address):
    busy_text = "mcs ui is busy with 4 requests"

    async def refuse(route):
        await route.fulfill(status=429, json={"error": busy_text})

    async with shown(address) as page:
        await page.route("**/api/ask?*", refuse)
        await page.evaluate(DROP, POD.format("web"))
        result = page.get_by_role("region", name="Result")
        await result.get_by_text(busy_text, exact=True).wait_for()

        await page.route("**/api/live", refuse)
        await load_page(page, until=f"text={busy_text}")
        notice = page.get_by_role("status").filter(has_text=busy_text)
        await notice.wait_for()
        await page.unroute("**/api/live")
        await notice.wait_for(state="detached")
