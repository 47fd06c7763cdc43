"""When the web UI opens, it selects the scarcest resource, such as GPUs, for the Overview."""

import json

import pytest
from playwright.async_api import expect

from tests.browser.pages import load_page, shown

pytestmark = pytest.mark.browser


def encode_update(snapshot, fraction_read):
    """Encode a summary of the federation as a server-sent event of the route `api/live`."""
    names = [cluster["name"] for cluster in snapshot["clusters"]]
    picture = {**snapshot, "names": names}
    update = {"picture": picture, "read": fraction_read, "live": False, "missing": "", "reader": ""}
    return f"event: now\ndata: {json.dumps(update)}\n\n"


async def test_the_overview_selects_the_scarcest_resource_once_the_log_is_fully_read(gpu_ui):
    async with shown(gpu_ui) as page:
        final = await (await page.request.get(f"{gpu_ui}/api/moment")).json()
        early = {**final, "resources": final["resources"][::-1]}
        stream = encode_update(early, 0.1) + encode_update(final, 1)
        await page.route(
            "**/api/live",
            lambda route: route.fulfill(body=stream, content_type="text/event-stream"),
        )

        await load_page(page)

        selected = page.get_by_role("region", name="Totals").get_by_role("button", pressed=True)
        await expect(selected).to_contain_text("NVIDIA GPU")
