"""Pages of `mcs ui` in a real Chromium."""

import contextlib
import re
import subprocess
import sys

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.query.audit.export import export
from tests.support.logs import WorldLog
from tools.installation.browser import launch_browser

MCS = [sys.executable, "-m", "mcs"]


@contextlib.contextmanager
def served(*source):
    """A running `mcs ui`; its address."""
    command = [*MCS, "ui", *source, "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield re.search(r"http://\S+", process.stdout.readline())[0]
        finally:
            process.terminate()


def running_demo(folder):
    """A demo that has just begun, on its own nats-server."""
    command = [*MCS, "demo", "--plain", "--speed=3", f"--dir={folder}"]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    process.stdout.readline()
    return process


@contextlib.asynccontextmanager
async def shown(address, **settings):
    """A page of this address, without an error in its console at the end; of refused questions, the
    page itself tells.
    """
    async with launch_browser() as started:
        page = await (await started.new_context(**settings)).new_page()
        errors = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on(
            "console",
            lambda said: (
                errors.append(said.text)
                if said.type == "error" and not re.search(r"status of (400|429)", said.text)
                else None
            ),
        )
        await page.goto(address)
        await page.get_by_role("slider").wait_for()
        yield page
        assert errors == []


async def exported(world, folder):
    """The log of a world, for `--log`."""
    with open_archive(folder, SystemClock()) as archive:
        await export(WorldLog(world).connection, archive)
    return str(folder)
