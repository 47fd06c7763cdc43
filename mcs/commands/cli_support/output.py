"""Prints what others wrote without their control characters, which could command a terminal."""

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
    """Print a value as JSON; control characters are escaped, so readers get them unchanged."""
    text = (value if isinstance(value, bytes) else msgspec.json.encode(value)).decode()
    click.echo(CONTROL_CHARACTERS.sub(lambda found: f"\\u{ord(found[0]):04x}", text))


class Output(Console):
    """A console that leaves closed pipes (`mcs log | head`) to ``cli.main``."""

    def on_broken_pipe(self) -> None:
        """Raise, in place of rich's exit with code 1."""
        raise BrokenPipeError

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """See ``Console.render``."""
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else replace_control_characters(text), style, control)


def create_wide_output() -> Output:
    """Create a console that is wide enough for tables, unless a terminal limits its width."""
    is_limited = sys.stdout.isatty() or "COLUMNS" in os.environ
    return Output(highlight=False, width=None if is_limited else _WIDE_COLUMNS)
