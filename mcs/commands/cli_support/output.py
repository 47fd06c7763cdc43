"""Terminal output that neutralizes the control characters in untrusted text."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable

import click
import msgspec
from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from mcs.text.styled_text import CONTROL_CHARACTERS, replace_control_characters

_WIDE_COLUMNS = 160


def echo_json(value: object) -> None:
    """Print a value as JSON, with control characters escaped so that no data is lost."""
    text = (value if isinstance(value, bytes) else msgspec.json.encode(value)).decode()
    click.echo(CONTROL_CHARACTERS.sub(lambda match: f"\\u{ord(match[0]):04x}", text))


class SanitizingConsole(Console):
    """A console that replaces control characters and lets `mcs.cli` handle closed pipes."""

    def on_broken_pipe(self) -> None:
        """Raise `BrokenPipeError` instead of exiting with code 1, as rich would."""
        raise BrokenPipeError

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """Render an object, and replace the control characters in its text."""
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else replace_control_characters(text), style, control)


def create_wide_console() -> SanitizingConsole:
    """Create a console as wide as the terminal, or wide enough for tables without a terminal."""
    is_limited = sys.stdout.isatty() or "COLUMNS" in os.environ
    return SanitizingConsole(highlight=False, width=None if is_limited else _WIDE_COLUMNS)
