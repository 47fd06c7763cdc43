"""The web UI shows which cluster stores each claim."""

import pytest
from playwright.async_api import expect

from tests.browser.pages import (
    exported,
    find_cut_off_content,
    find_row,
    open_link,
    read_cells,
    served,
    shown,
)
from tests.log_builder import World, node, proxy
from tests.support.volume_reports import claim, guest, mounts, only_on, store

pytestmark = pytest.mark.browser

TABLE = "Volume claims"
MARKUP = "<img src=x>"


async def test_the_list_of_claims_and_the_details_of_a_pod_show_where_data_is(tmp_path):
    world = World()
    world.join("c1", node(), claim("gone", "remote", "c2"), *(claim(f"n{n}") for n in range(25)))
    world.join("c2", node(), guest("old", claim=MARKUP))
    store(world, "data", affinity=only_on("zone", "a"))
    world.proxies("c1", proxy(name="p", dependencies=mounts("data", "gone")))
    world.cycle()

    with served("--log", await exported(world, tmp_path)) as address:
        async with shown(f"{address}/#view=clusters") as page:
            rows = find_row(page, TABLE, "")
            cells = await read_cells(find_row(page, TABLE, "Remote"))
            assert cells[:8] == [
                "data",
                "default",
                "c1",
                "c2",
                "Remote",
                "1 GiB",
                "standard",
                "zone=a",
            ]
            assert (await read_cells(find_row(page, TABLE, "Retained")))[0] == MARKUP
            assert not await find_cut_off_content(page)
            await page.get_by_role("button", name="Next page").click()
            await expect(rows).to_have_count(3)

            await open_link(page, "view=clusters&cluster=c2&pod=c1/default/p")
            await expect(rows).to_have_count(3)
            details = page.get_by_role("complementary", name="Pod details")
            await expect(details).to_contain_text("gone in c2 VolumeMissing")
            await details.get_by_role("link", name="gone").click()
            await expect(rows).to_have_count(1)
