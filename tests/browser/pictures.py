"""Takes the pictures of the web UI for the manual and the README.

    python -m tests.browser.pictures

The pictures use the font Inter if it is installed (Debian package fonts-inter).
"""

import asyncio
import io
import tempfile
from pathlib import Path

from PIL import Image

from mcs.query.listings.pods import PodFilter, list_pods
from tests.browser.logs import build_gpu_world
from tests.browser.pages import exported, open_link, served, shown

FOLDER = Path(__file__).parents[2] / "docs" / "images"
# The whole Overview fits into a window of this size.
WINDOW = {"width": 1440, "height": 940}


def list_links(world):
    """Return the URL fragment of the page for each screenshot, by the screenshot's file name."""
    pod = list_pods(world.state, PodFilter(search="train-llm"))[0]
    return {
        "web-ui.png": "view=overview",
        "web-ui-pods.png": "view=pods&toggled=eks-us-east-1/ml-prod/Job/batch-infer",
        "web-ui-pod-details.png": (
            f"view=clusters&cluster=gpu-a100&pod={pod.source}/{pod.namespace}/{pod.name}"
        ),
    }


def save_with_palette(screenshot, path):
    """Save a screenshot with 256 colors, which makes its file several times smaller."""
    image = Image.open(io.BytesIO(screenshot)).convert("RGB")
    image = image.quantize(method=Image.Quantize.MAXCOVERAGE, dither=Image.Dither.NONE, kmeans=1)
    image.save(path, optimize=True)


async def take_pictures(log_folder):
    world = build_gpu_world()
    settings = {"viewport": WINDOW, "device_scale_factor": 1.5, "timezone_id": "UTC"}
    with served("--log", await exported(world, log_folder)) as address:
        async with shown(address, reduced_motion="reduce", **settings) as page:
            await page.get_by_text("Since then:").wait_for()
            for name, link in list_links(world).items():
                await open_link(page, link)
                await page.get_by_text("Loading…").first.wait_for(state="detached")
                save_with_palette(await page.screenshot(), FOLDER / name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(take_pictures(Path(folder) / "log"))
