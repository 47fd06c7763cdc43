"""The web UI is accessible and navigable, and it displays untrusted text safely."""

import asyncio

import msgspec
import pytest
from playwright.async_api import expect

from mcs.events.observations import DelegateRejected
from tests.browser.pages import (
    exported,
    find_cut_off_content,
    open_link,
    served,
    shown,
    wait_until_loaded,
)
from tests.browser.usability import FIND_LOW_CONTRAST, NARROW, two_clusters
from tests.log_builder import World, node, proxy

pytestmark = pytest.mark.browser
LONG = "x" * 253
# The right-to-left override, which reverses the text after it.
REVERSED = "\u202e"


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    folder = tmp_path_factory.mktemp("reading") / "log"
    with served("--log", asyncio.run(exported(two_clusters(), folder))) as found:
        yield found


async def test_the_web_ui_shows_what_changed_when_a_cluster_joined(address):
    async with shown(f"{address}/#at=2023-11-14T22:15:50Z") as page:
        events = page.get_by_role("region", name="Recent events").get_by_role("listitem")
        await expect(events.filter(has_text="c2 joined")).to_contain_text(
            "CPU capacity 2 → 4, placed pods 1 → 3, pending pods 2 → 0"
        )
        await expect(page.get_by_role("region", name="Totals")).to_contain_text(
            "Running pods 1 2 Starting Pending pods 0 Ready clusters 2 of 2"
        )
        await expect(page.get_by_role("region", name="Starting pods")).to_contain_text(
            "Placed in c2"
        )


async def test_node_details_are_available_by_keyboard_and_to_screen_readers(address):
    async with shown(f"{address}/#at=2023-11-14T22:13:50Z") as page:
        nodes = page.get_by_role("group", name="Nodes of c1")
        await page.get_by_role("link", name="c1", exact=True).first.press("Tab")
        await expect(nodes.get_by_role("link", name="c1-n1: 0.1 of 1 CPU free")).to_be_focused()
        await page.keyboard.press("ArrowRight")
        description = "c1-n2: 0.3 of 1 CPU free, 1 pod placed by mcs"
        await expect(nodes.get_by_role("link", name=description)).to_be_focused()
        await expect(page.locator(".tooltip")).to_have_text(description)

        # All nodes together are one stop for the Tab key.
        await page.keyboard.press("Shift+Tab")
        await expect(page.get_by_role("link", name="c1", exact=True).first).to_be_focused()
        await expect(page.locator(".tooltip")).to_be_hidden()


async def test_the_skip_link_and_the_search_work_by_keyboard(address):
    async with shown(f"{address}/#view=clusters") as page:
        await page.keyboard.press("Tab")
        await expect(page.get_by_role("button", name="Skip to content")).to_be_focused()
        await page.keyboard.press("Enter")
        await page.keyboard.press("Tab")
        # A slash that is typed into a field is text, and not the shortcut for the search.
        await page.keyboard.type("a/b")
        await expect(page.get_by_role("searchbox", name="Filter clusters")).to_have_value("a/b")

        await page.keyboard.press("Tab")
        await page.get_by_role("heading", level=1).press("/")
        await page.keyboard.type("c2-n")
        await page.locator("#suggestions[aria-busy=false]").wait_for()
        for key in "ArrowDown", "ArrowDown", "Enter":
            await page.keyboard.press(key)
        await expect(page.get_by_role("heading", name="c2-n2")).to_be_focused()


async def test_the_keyboard_focus_is_always_visible(address):
    async with shown(f"{address}/#at=2023-11-14T22:13:50Z", viewport=NARROW) as page:
        seen = set()
        for _ in range(60):
            await page.keyboard.press("Tab")
            name, outline, hidden = await page.evaluate("""() => {
              const each = document.activeElement;
              const place = each.getBoundingClientRect();
              const bar = document.querySelector("footer");
              const styled = each.type === "range" ? each.parentElement : each;
              const outlines = [each, styled].map((part) => getComputedStyle(part).outlineStyle);
              return [each.outerHTML.slice(0, 100), outlines.includes("solid") ? "solid" : "none",
                !bar.contains(each) && place.top >= bar.getBoundingClientRect().top];
            }""")
            if name.startswith("<body"):
                break
            seen.add(name)
            assert (outline, hidden) == ("solid", False), name
        assert len(seen) > 10


async def test_all_text_has_the_contrast_of_wcag_aa_in_both_themes(address):
    async def assert_contrast():
        for colors in "light", "dark":
            await page.emulate_media(color_scheme=colors)
            assert await page.evaluate(FIND_LOW_CONTRAST) == [], (page.url, colors)

    async with shown(f"{address}/#at=2023-11-14T22:13:50Z&pod=c1/default/pod-u1") as page:
        await page.get_by_role("complementary").get_by_text("not enough cpu").first.wait_for()
        await assert_contrast()
        for view in "pods", "clusters", "clusters&cluster=c1", "usage", "planning":
            await open_link(page, f"view={view}")
            await assert_contrast()


async def test_the_reduced_motion_preference_disables_transitions(address):
    moving = """() => [...document.querySelectorAll("*")]
        .filter((each) => getComputedStyle(each).transitionDuration !== "0s").length"""
    async with shown(address) as page:
        for motion, some in ("reduce", False), ("no-preference", True):
            await page.emulate_media(reduced_motion=motion)
            assert (await page.evaluate(moving) > 0) is some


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
            for view in "overview", "clusters&cluster=c1", f"clusters&cluster=c1&node={LONG}":
                await open_link(page, f"view={view}")
                assert await find_cut_off_content(page) == [], view
                assert REVERSED not in await page.locator("body").inner_text()
            await open_link(page, "view=pods")
            for name in LONG, "b; rm -rf x":
                await page.get_by_role("link", name=name).first.click()
                details = page.get_by_role("complementary")
                await details.get_by_role("heading", name=name).wait_for()
                await wait_until_loaded(page)
                assert await find_cut_off_content(page) == []
                assert await details.evaluate("each => each.scrollWidth <= each.clientWidth")
                assert REVERSED not in await page.locator("body").inner_text()
                # No command is offered for a name that a shell would interpret.
                assert await page.get_by_text("kubectl logs").count() == (name == LONG)
                await page.keyboard.press("Escape")
