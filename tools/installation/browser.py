"""Chromium for tests of the web UI. The Debian package is installed on first use."""

from __future__ import annotations

import shutil
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from playwright.async_api import Browser, async_playwright

from tools.installation.debian_packages import install

_NAMES = ("chromium", "chromium-browser", "google-chrome")


def locate_chromium() -> str:
    """Return the path of Chromium or Chrome, and install Chromium if neither is on PATH.

    Raises:
        NotInstalled: apt-get could not install Chromium.
    """
    if not any(map(shutil.which, _NAMES)):
        install({"chromium": "chromium"})
    return next(filter(None, map(shutil.which, _NAMES)))


@asynccontextmanager
async def launch_browser() -> AsyncGenerator[Browser, None]:
    """Run a headless Chromium for the duration of a `with` block."""
    async with async_playwright() as playwright:
        started = await playwright.chromium.launch(
            executable_path=locate_chromium(),
            # Chromium refuses to run as root with its sandbox enabled.
            args=["--no-sandbox"],
        )
        yield started
        await started.close()
