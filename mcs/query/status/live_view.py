"""Redraws a scene on the terminal while a program runs.

The event loop redraws, not a thread, so it never sees data that is half updated.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, Self

from rich.console import Console, RenderableType
from rich.constrain import Constrain
from rich.live import Live
from rich.text import Text

from mcs.query.status.live_panels import draw
from mcs.query.status.live_scene import Scene

_EVERY_S: Final = 1 / 8
_ECHO: Final = 2  # columns left free: "^C" at a full line's end would move the picture by a line


class LiveView:
    """Shows the scene that ``look`` returns, eight times a second; nothing for None.

    The view disappears at the end; ``print`` adds lasting lines above it.
    """

    def __init__(self, console: Console, look: Callable[[], Scene | None]) -> None:
        self._console = console
        self._look = look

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
        self._look = lambda: None  # rich draws once more at the end, uncropped
        self._live.stop()

    def refresh(self) -> None:
        """Redraw now."""
        self._live.refresh()

    def print(self, what: RenderableType) -> None:
        """Print a lasting line above the view."""
        self._console.print(what)

    async def _redraw(self) -> None:
        while True:
            self.refresh()
            await asyncio.sleep(_EVERY_S)

    def _draw(self) -> RenderableType:
        scene = self._look()
        size = self._console.size
        width = max(1, size.width - _ECHO)
        return Text() if scene is None else Constrain(draw(scene, width, size.height), width)
