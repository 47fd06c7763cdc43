"""Takes the pictures of the web UI for the manual and the README.

    python -m tests.browser.pictures

The pictures use the font Inter if it is installed (Debian package fonts-inter).
"""

import asyncio
import io
import tempfile
import time
from pathlib import Path

from PIL import Image

from tests.browser.logs import build_mixed_federation
from tests.browser.pages import exported, open_link, served, shown

FOLDER = Path(__file__).parents[2] / "docs" / "images"
WINDOW = {"width": 1440, "height": 940}
LINKS = {
    "web-ui.png": "view=overview",
    "web-ui-pod-details.png": (
        "view=clusters&cluster=gke-europe-west4&pod=eks-us-east-1/ml-research/train-on-h100-0"
    ),
}


def save_with_palette(screenshot, path):
    """Save a screenshot with 256 colors, which makes its file several times smaller."""
    image = Image.open(io.BytesIO(screenshot)).convert("RGB")
    image = image.quantize(method=Image.Quantize.MAXCOVERAGE, dither=Image.Dither.NONE, kmeans=1)
    image.save(path, optimize=True)


async def take_pictures(log_folder):
    # The log ends at the last full hour.
    start_ns = (int(time.time()) // 3600 - 2) * 3600 * 10**9
    world = build_mixed_federation(start_ns).world
    settings = {"viewport": WINDOW, "device_scale_factor": 1.5, "timezone_id": "UTC"}
    with served("--log", await exported(world, log_folder, start_ns=start_ns)) as address:
        async with shown(address, reduced_motion="reduce", **settings) as page:
            await page.get_by_text("1 pod pending").first.wait_for()
            for name, link in LINKS.items():
                await open_link(page, link)
                await page.get_by_text("Loading…").first.wait_for(state="detached")
                save_with_palette(await page.screenshot(), FOLDER / name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(take_pictures(Path(folder) / "log"))
