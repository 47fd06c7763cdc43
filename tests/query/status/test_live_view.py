"""The live view draws its scenes, and restores the terminal."""

import asyncio
import io

import pytest
from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

from mcs.query.status.live_view import LiveView
from tests.query.status.live_scenes import scene
from tools.polling import eventually

pytestmark = pytest.mark.virtual_time

BOUND_S = 60.0


async def test_the_live_view_is_redrawn_periodically_and_cleared_on_exit():
    console = Console(
        file=io.StringIO(), width=100, height=30, force_terminal=True, color_system=None
    )
    looks = []

    def look():
        looks.append(1)
        return scene() if len(looks) > 2 else None

    async with asyncio.timeout(BOUND_S), LiveView(console, look) as view:
        await eventually(lambda: len(looks) >= 5)
        assert "the title" in console.file.getvalue()
        view.print("to stay")
        console.file.truncate(0)

    assert "the title" not in console.file.getvalue()
    assert "\x1b[?25h" in console.file.getvalue()  # the cursor is shown again


async def test_the_live_view_leaves_two_columns_free_for_the_terminal_to_echo_ctrl_c():
    console = Console(file=io.StringIO(), width=60, height=30, force_terminal=True)

    async with asyncio.timeout(BOUND_S), LiveView(console, scene) as view:
        view.refresh()
        drawn = console.file.getvalue()

    assert "the title" in drawn
    assert max(cell_len(line) for line in Text.from_ansi(drawn).plain.splitlines()) <= 58
