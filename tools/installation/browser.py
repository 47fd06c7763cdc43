"""Chromium for tests of the page: Debian's package, installed on first use."""

from __future__ import annotations

import shutil
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from playwright.async_api import Browser, async_playwright

from tools.installation.debian_packages import install

_NAMES = ("chromium", "chromium-browser", "google-chrome")


def chromium() -> str:
    """The path of a Chromium. Raises NotInstalled if there is none, and apt-get installs none."""
    if not any(map(shutil.which, _NAMES)):
        install({"chromium": "chromium"})
    return next(filter(None, map(shutil.which, _NAMES)))


@asynccontextmanager
async def browser() -> AsyncGenerator[Browser, None]:
    """A headless browser."""
    async with async_playwright() as playwright:
        started = await playwright.chromium.launch(
            executable_path=chromium(),
            args=["--no-sandbox"],  # which Chromium refuses to root
        )
        yield started
        await started.close()
