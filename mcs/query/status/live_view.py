"""Keeps a live view of the federation up to date in the terminal while a command runs.

Drawing happens in the event loop and not in a thread, so it never reads half-updated data.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, Self

from rich.console import Console, RenderableType
from rich.constrain import Constrain
from rich.live import Live
from rich.text import Text

from mcs.query.status.live_panels import draw_live_view
from mcs.query.status.live_scene import LiveViewContent

_REDRAW_INTERVAL_S: Final = 1 / 8
# The view leaves the last two terminal columns empty. When the user presses Ctrl-C, the terminal
# prints "^C". Without room for these two characters, the line would wrap and shift the view.
_ECHO_COLUMNS: Final = 2


class LiveView:
    """A terminal view that is redrawn eight times a second, and erased when its context exits."""

    def __init__(self, console: Console, get_scene: Callable[[], LiveViewContent | None]) -> None:
        """Create a view that draws what `get_scene` returns. A result of None draws nothing."""
        self._console = console
        self._get_scene = get_scene

    async def __aenter__(self) -> Self:
        self._live = Live(
            console=self._console,
            auto_refresh=False,
            get_renderable=self._draw,
            transient=True,
            vertical_overflow="crop",
        )
        self._live.start()
        self._task = asyncio.create_task(self._redraw())
        return self

    async def __aexit__(self, *_: object) -> None:
        self._task.cancel()
        await asyncio.wait({self._task})
        # When the `rich` library stops a live display, it draws once more without cropping to the
        # terminal's height. Make that last drawing empty.
        self._get_scene = lambda: None
        self._live.stop()

    def refresh(self) -> None:
        """Redraw the view immediately."""
        self._live.refresh()

    def print(self, output: RenderableType) -> None:
        """Print output above the view, where it remains after the view is erased."""
        self._console.print(output)

    async def _redraw(self) -> None:
        while True:
            self.refresh()
            await asyncio.sleep(_REDRAW_INTERVAL_S)

    def _draw(self) -> RenderableType:
        scene = self._get_scene()
        size = self._console.size
        width = max(1, size.width - _ECHO_COLUMNS)
        return (
            Text() if scene is None else Constrain(draw_live_view(scene, width, size.height), width)
        )
