"""Helpers that open the web UI in a real Chromium."""

import contextlib
import re
import subprocess
import sys
from contextvars import ContextVar
from weakref import WeakKeyDictionary

from playwright.async_api import Error as BrowserError
from playwright.async_api import expect

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.query.audit.export import copy_log_to_archive
from tests.support.logs import WorldLog
from tools.installation.browser import launch_browser
from tools.polling import eventually

NETWORK_CHANGED = "net::ERR_NETWORK_CHANGED"
MCS = [sys.executable, "-m", "mcs"]
SCREEN_SIZES = [
    {"width": 1440, "height": 900},
    {"width": 1024, "height": 768},
    {"width": 390, "height": 844},
]
# Assertions wait as long as actions do. The default of 5 seconds is too short on a busy machine.
expect.set_options(timeout=30_000)
_shared_browser = ContextVar("shared_browser", default=None)
_console_errors = WeakKeyDictionary()
_FIND_CUT_OFF_CONTENT = """async () => {
  // The page chooses the layout of its tables in the frame after a change of size.
  await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
  const problems = [];
  const width = document.documentElement.clientWidth;
  if (document.documentElement.scrollWidth > width) problems.push("The page scrolls sideways");
  for (const cell of document.querySelectorAll("th, td")) {
    if (!cell.checkVisibility()) continue;
    const box = cell.getBoundingClientRect();
    const container = cell.closest(".card, aside, main").getBoundingClientRect();
    const isOutside = box.left < container.left - 1 || box.right > container.right + 1;
    const isClipped = [cell, ...cell.querySelectorAll(":not(.visually-hidden, .meter)")]
      .some((part) => part.clientWidth && part.scrollWidth > part.clientWidth + 1);
    if (isOutside || isClipped) {
      problems.push(`${cell.closest("table").ariaLabel}: ${cell.innerText}`);
    }
  }
  return problems;
}"""


@contextlib.contextmanager
def served(*source):
    """Run `mcs ui`, and yield its address."""
    command = [*MCS, "ui", *source, "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield re.search(r"http://\S+", process.stdout.readline())[0]
        finally:
            process.terminate()


def running_demo(folder):
    """Start a demo with its own nats-server, and return the process once it is running."""
    command = [*MCS, "demo", "--plain", "--speed=3", f"--dir={folder}"]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    process.stdout.readline()
    return process


@contextlib.asynccontextmanager
async def share_browser():
    """Yield the browser of an enclosing `share_browser` block, or else start a browser."""
    if browser := _shared_browser.get():
        yield browser
        return
    async with launch_browser() as browser:
        token = _shared_browser.set(browser)
        try:
            yield browser
        finally:
            _shared_browser.reset(token)


@contextlib.asynccontextmanager
async def open_page(**settings):
    """Yield a blank page that shares no storage or history with other pages."""
    async with share_browser() as browser, await browser.new_context(**settings) as context:
        yield await context.new_page()


@contextlib.asynccontextmanager
async def shown(address, **settings):
    """Open the web UI, yield the page, and check afterwards that its console has no errors.

    Responses with status 400 or 429 are allowed, because the web UI displays them itself.
    """
    async with open_page(**settings) as page:
        errors = _console_errors[page] = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on(
            "console",
            lambda message: (
                errors.append(message.text)
                if message.type == "error" and not re.search(r"status of (400|429)", message.text)
                else None
            ),
        )
        await load_page(page, address)
        yield page
        assert errors == []


async def open_tab(page, address):
    """Load an address in a second tab of the same browser context, and return that tab."""
    tab = await page.context.new_page()
    await load_page(tab, address)
    return tab


async def load_page(page, address=None, until="main h1"):
    """Load or reload the web UI until an element is visible, and retry aborted attempts.

    Chromium aborts its pending connections, even those to loopback, whenever the host gains or
    loses an IP address. That happens when a test in another process starts a cluster.
    """
    aborted, address = [], address or await page.evaluate("location.href")
    errors = _console_errors.get(page, [])
    earlier_count = len(errors)
    page.on("requestfailed", lambda request: aborted.append(request.failure))

    async def is_loaded_or_aborted():
        return NETWORK_CHANGED in aborted or await page.locator(until).first.is_visible()

    async def attempt():
        aborted.clear()
        await page.goto("about:blank")
        del errors[earlier_count:]
        try:
            await page.goto(address)
        except BrowserError as error:
            if NETWORK_CHANGED not in str(error):
                raise
            return False
        await eventually(is_loaded_or_aborted, what="a view of the web UI", timeout_s=30)
        return NETWORK_CHANGED not in aborted

    await eventually(attempt, what="a page load without a network change", timeout_s=120)


async def find_cut_off_content(page):
    """Describe each table cell that is clipped, or that needs sideways scrolling."""
    return await page.evaluate(_FIND_CUT_OFF_CONTENT)


def find_row(page, table, text):
    """Return the locator of the rows of a table that contain a text."""
    body = page.get_by_role("table", name=table, exact=True).locator("tbody")
    return body.get_by_role("row").filter(has_text=text)


async def read_cells(row):
    """Wait for a row, and return the text of each of its cells on one line."""
    await row.wait_for()
    return [" ".join(text.split()) for text in await row.get_by_role("cell").all_inner_texts()]


async def open_link(page, fragment):
    """Follow a link such as `view=pods`, and wait until the view has loaded its data."""
    await page.evaluate(
        """(fragment) => new Promise((resolve) => {
          if (location.hash === `#${fragment}`) resolve();
          addEventListener("hashchange", () => resolve(), { once: true });
          location.hash = fragment;
        })""",
        fragment,
    )
    await wait_until_loaded(page)


async def wait_until_loaded(page):
    """Wait until the view shows the data for the current link."""
    await page.locator(".loading, [aria-busy=true]").first.wait_for(state="detached")


async def exported(world, folder, **options):
    """Export the log of a `World`, and return the folder for `--log`."""
    with open_archive(folder, SystemClock()) as archive:
        await copy_log_to_archive(WorldLog(world, **options).connection, archive)
    return str(folder)
