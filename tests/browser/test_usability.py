"""The web UI is accessible and navigable, and it displays untrusted text safely."""

import asyncio

import msgspec
import pytest

from mcs.events.observations import DelegateRejected, Phase
from tests.browser.pages import exported, served, shown
from tests.log_builder import World, delegate, deleted, node, pod, proxy

pytestmark = pytest.mark.browser
# The time at which the log of a `World` begins.
CREATED = "2023-11-14T22:13:20Z"
LONG = "x" * 253
# The right-to-left override, which reverses the text after it.
REVERSED = "\u202e"
NARROW = {"width": 360, "height": 700}

# This script returns the texts whose rendered contrast is below the minimum of WCAG AA.
FIND_LOW_CONTRAST = """() => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", {willReadFrequently: true});
  const rgba = (colour) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = colour;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data];
  };
  const light = (rgb) => rgb.slice(0, 3).map((each) => each / 255)
    .map((each) => each <= 0.04045 ? each / 12.92 : ((each + 0.055) / 1.055) ** 2.4)
    .reduce((sum, each, part) => sum + each * [0.2126, 0.7152, 0.0722][part], 0);
  const back = (each) => {
    for (; each; each = each.parentElement) {
      const colour = rgba(getComputedStyle(each).backgroundColor);
      if (colour[3] === 255) return colour;
    }
  };
  const found = [];
  const walk = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (walk.nextNode()) {
    const each = walk.currentNode.parentElement;
    if (!walk.currentNode.data.trim() || !each.checkVisibility()) continue;
    if (each.closest("noscript, [aria-disabled=true]")) continue;
    const [one, other] = [light(rgba(getComputedStyle(each).color)), light(back(each))];
    const ratio = (Math.max(one, other) + 0.05) / (Math.min(one, other) + 0.05);
    if (ratio < 4.5) found.push(`${walk.currentNode.data.trim()}: ${ratio.toFixed(1)}`);
  }
  return found;
}"""


def two_clusters():
    """Build a log in which pods wait in c1 until c2 joins and runs them."""
    world = World()
    world.join("c1", node("c1-n1"), node("c1-n2"), pod("dns", "c1-n1", 900))
    world.proxies(
        "c1", *(proxy(f"u{each}", cpu=700, created=CREATED, user="ann") for each in range(3))
    )
    world.cycle()
    running = delegate("u0.1", node="c1-n2", phase=Phase.RUNNING, requests={"cpu": 700})
    world.delegates("c1", "c1", running)
    for _ in range(2):
        world.tick(60)
        world.cycle()
    world.join("c2", node("c2-n1"), node("c2-n2"))
    world.cycle()
    world.tick(60)
    world.proxies("c1", deleted("u1"))
    world.cycle()
    world.tick(60)
    return world


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    folder = tmp_path_factory.mktemp("reading") / "log"
    with served("--log", asyncio.run(exported(two_clusters(), folder))) as found:
        yield found


async def test_the_web_ui_shows_what_changed_when_a_cluster_joined(address):
    async with shown(f"{address}/#at=2023-11-14T22:15:50Z") as page:
        told = page.get_by_role("region", name="What happened").get_by_role("listitem")
        joined = told.filter(has_text="c2 joined")
        await joined.get_by_text("cores 2 → 4, pods 1 → 3, waiting 2 → 0").wait_for()
        await page.get_by_text("2 clusters, 3 pods placed, 0 waiting").wait_for()


async def test_node_details_are_available_by_keyboard_and_to_screen_readers(address):
    async with shown(f"{address}/#at=2023-11-14T22:13:50Z") as page:
        nodes = page.get_by_role("listbox", name="Nodes of c1")
        await nodes.focus()
        await page.get_by_role(
            "option", name="c1-n1: 0.1 of 1 cores free", selected=True
        ).wait_for()
        await page.keyboard.press("ArrowRight")
        chosen = nodes.get_by_role("option", selected=True)
        words = "c1-n2: 0.3 of 1 cores free, pods from c1 0.7, other pods 0"
        assert await chosen.get_attribute("aria-label") == words
        assert await nodes.get_attribute("aria-activedescendant") == await chosen.get_attribute(
            "id"
        )
        assert await page.locator(".tip").inner_text() == words
        await page.keyboard.press("Tab")
        assert not await page.locator(".tip").is_visible()


async def test_the_keyboard_focus_is_always_visible(address):
    async with shown(f"{address}/#at=2023-11-14T22:13:50Z", viewport=NARROW) as page:
        seen = set()
        for _ in range(30):
            await page.keyboard.press("Tab")
            name, outline, hidden = await page.evaluate("""() => {
              const each = document.activeElement;
              const place = each.getBoundingClientRect();
              const bar = document.querySelector("footer");
              const styled = each.type === "range" ? each.parentElement : each;
              return [each.outerHTML.slice(0, 60), getComputedStyle(styled).outlineStyle,
                !bar.contains(each) && place.top >= bar.getBoundingClientRect().top];
            }""")
            if name.startswith("<body"):
                break
            seen.add(name)
            assert (outline, hidden) == ("solid", False), name
        assert len(seen) > 10


@pytest.mark.parametrize("colors", ["light", "dark"])
async def test_all_text_has_the_contrast_of_wcag_aa(address, colors):
    link = f"{address}/#at=2023-11-14T22:13:50Z&pod=c1/default/pod-u1"
    async with shown(link, color_scheme=colors) as page:
        await page.get_by_role("complementary").get_by_text("not enough cpu").first.wait_for()
        assert await page.evaluate(FIND_LOW_CONTRAST) == []


async def test_the_reduced_motion_preference_disables_transitions(address):
    moving = """() => [...document.querySelectorAll("*")]
        .filter((each) => getComputedStyle(each).transitionDuration !== "0s").length"""
    for motion, some in ("reduce", False), ("no-preference", True):
        async with shown(address, reduced_motion=motion) as page:
            assert (await page.evaluate(moving) > 0) is some


async def test_pod_details_show_the_events_behind_a_verdict_and_a_copyable_kubectl_command(address):
    link = f"{address}/#at=2023-11-14T22:13:50Z&pod=c1/default/pod-u1"
    async with shown(link, permissions=["clipboard-read", "clipboard-write"]) as page:
        story = page.get_by_role("complementary", name="Pod")
        await story.get_by_text(
            "requests 700m cpu, the best of 2 nodes (c1-n2) has 300m free"
        ).click()
        await story.get_by_text("node c1-n2 has 1 cpu").wait_for()
        await story.get_by_role("button", name="copy").click()
        await story.get_by_role("button", name="copied").wait_for()
        copied = await page.evaluate("navigator.clipboard.readText()")
        assert copied == "kubectl logs -n default pod-u1"


async def test_navigation_and_links_preserve_the_cluster_filter_and_visible_range(address):
    async with shown(f"{address}/#at=2023-11-14T22:13:50Z") as page:
        await page.get_by_role("heading", name="c1").get_by_role("button").click()
        await page.get_by_label("show").select_option("1 min")
        told = page.get_by_role("banner")
        await page.get_by_role("button", name="next").click()
        await told.get_by_text("placed default/pod-u1 on c2").wait_for()
        await page.get_by_role("button", name="previous").click()
        await told.get_by_text("placed default/pod-u0 on c1").wait_for()
        await page.get_by_role("heading", name="What happened to c1").wait_for()
        assert await page.get_by_text("c2 joined").count() == 0
        slider, link = page.get_by_role("slider", name="Point in time"), page.url
        span = [await slider.get_attribute(each) for each in ("min", "max", "aria-valuetext")]

    # Open the copied link in a new browser.
    async with shown(link) as page:
        await page.get_by_role("heading", name="What happened to c1").wait_for()
        slider = page.get_by_role("slider", name="Point in time")
        assert span == [
            await slider.get_attribute(each) for each in ("min", "max", "aria-valuetext")
        ]
        await page.get_by_role("button", name="Clear the filter").click()
        await page.get_by_role("heading", name="What happened", exact=True).wait_for()


async def test_navigation_respects_the_namespace_filter(address):
    async with shown(f"{address}/#at=2023-11-14T22:15:50Z") as page:
        await page.get_by_role("cell", name="default").get_by_role("button").first.click()
        await page.get_by_role("button", name="next").click()
        await page.get_by_role("banner").get_by_text("withdrew default/pod-u1 from c2").wait_for()
        assert "namespace=c1%2Fdefault" in page.url


async def test_the_usage_table_sums_up_each_user_over_the_visible_range(address):
    async with shown(f"{address}/#at=2023-11-14T22:16:20Z") as page:
        await page.get_by_role("button", name="over the period shown").click()
        rows = page.get_by_role("region", name="Usage").get_by_role("row")
        await rows.filter(has_text="core min").wait_for()
        link, told = page.url, await rows.all_inner_texts()
        assert [each.split()[:4] for each in told[1:]] == [
            ["c1", "default", "ann", "c1"],
            ["c1", "default", "ann", "c2"],
        ]

    # Open the copied link in a new browser.
    async with shown(link) as page:
        rows = page.get_by_role("region", name="Usage").get_by_role("row")
        await rows.filter(has_text="core min").wait_for()
        assert await rows.all_inner_texts() == told


async def test_playback_uses_the_speed_that_the_user_enters(address):
    async with shown(address) as page:
        await page.get_by_label("speed").fill("0.5")
        await page.get_by_label("speed").press("Enter")
        await page.get_by_role("button", name="play").click()
        slider = page.get_by_role("slider", name="Point in time")
        begin = int(await slider.get_attribute("min"))
        await page.wait_for_function(
            "begin => document.querySelector('[type=range]').value > begin", arg=begin
        )
        await page.get_by_role("button", name="pause").click()
        assert (int(await slider.input_value()) - begin) % 125 == 0


async def test_long_and_right_to_left_names_do_not_break_the_layout(tmp_path):
    world = World()
    world.join("c1", node(LONG), node("n2", cpu=100))
    waits = proxy("u1", name=LONG, cpu=5000, user=LONG)
    runs = msgspec.structs.replace(
        proxy("u2", name=f"a{REVERSED}b; rm -rf x", user=LONG), namespace="שלום"
    )
    world.proxies("c1", waits, runs)
    world.cycle()
    message = f"{REVERSED}{LONG} مرحبا"
    rejected = DelegateRejected(
        placement="u2.1", namespace="default", name="d", reason="Forbidden", message=message
    )
    world.delegates("c1", "c1", rejected)
    world.cycle()
    with served("--log", await exported(world, tmp_path / "log")) as address:
        async with shown(f"{address}/#at=2023-11-14T22:13:21Z", viewport=NARROW) as page:
            for name in f"default/{LONG}", "b; rm -rf x":
                await page.get_by_role("button", name=name).click()
                await page.get_by_role("complementary").locator(".standing").wait_for()
                assert await page.evaluate("document.documentElement.scrollWidth") <= 360
                assert REVERSED not in await page.locator("body").inner_text()
            # No command is offered for a name that a shell would interpret.
            assert await page.get_by_text("kubectl logs").count() == 0
