"""Prints a sentence so that a command in it can be copied from a narrow terminal."""

from __future__ import annotations

import textwrap
from typing import Final

from rich.console import Console, ConsoleOptions, RenderResult
from rich.measure import Measurement
from rich.text import Text

_INDENT: Final = "  "
_CONTINUATION: Final = " \\"


class CommandSentence:
    """A sentence whose kubectl commands get their own lines if the sentence has to wrap.

    A plain line break would make a shell run the first half of a command.
    """

    def __init__(self, text: Text) -> None:
        self._text = text
        self._has_command = "`kubectl -n " in text.plain

    def __rich_measure__(self, console: Console, options: ConsoleOptions) -> Measurement:
        """Return the width of the sentence, with room to continue a line after any word."""
        size = Measurement.get(console, options, self._text)
        margin = len(_INDENT + _CONTINUATION) if self._has_command else 0
        return Measurement(size.minimum + margin, size.maximum)

    def __rich_console__(self, _console: Console, options: ConsoleOptions) -> RenderResult:
        """Yield the whole sentence, or its text and commands on separate lines if it must wrap."""
        if not self._has_command or self._text.cell_len <= options.max_width:
            yield self._text
            return
        width = max(options.max_width - len(_INDENT + _CONTINUATION), 1)
        for index, part in enumerate(self._text.plain.split("`")):
            if index % 2:
                lines = textwrap.wrap(part, width, break_long_words=False, break_on_hyphens=False)
                yield Text(f"{_CONTINUATION}\n".join(_INDENT + line for line in lines))
            elif prose := part.lstrip("., ").rstrip():
                yield Text(prose)
