"""Prints reports, listings, JSON and YAML, and neutralizes control characters in untrusted text."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable, Sequence
from typing import IO, Any, Final

import click
import msgspec
import yaml
from rich.console import Console, ConsoleOptions, ConsoleRenderable, RenderableType, RenderHook
from rich.segment import Segment
from rich.text import Text

from mcs.commands.cli_support.messages import get_program_name
from mcs.text.styled_text import CONTROL_CHARACTERS, replace_control_characters
from mcs.text.tables import align_columns
from mcs.text.whole_words import UNLIMITED_WIDTH, keep_words_whole

_AMBIGUOUS_IN_YAML: Final = re.compile(r"[yYnN]|[-+.]?[0-9][0-9a-fA-FoOxX_.+-]*")
"""Matches strings such as `y` and `1e3`, which only some YAML parsers read as strings."""


def echo_json(value: object) -> None:
    """Print a value as one line of JSON, with control characters escaped so that no data is lost.

    A value of type `bytes` must already be JSON.
    """
    _echo_encoded_json(_encode_json(value))


def echo_data(value: object, output: str, *, stream: bool = False) -> None:
    """Print a value in the format that `--output` selects.

    Args:
        value: Any value that msgspec can encode, or JSON as `bytes`.
        output: `json` or `yaml`. JSON is indented in a terminal, and takes one line in a pipe.
        stream: Whether more values may follow. If so, JSON always takes one line, and YAML starts
            with `---`.
    """
    encoded = _encode_json(value)
    if output == "yaml":
        text = yaml.dump(
            msgspec.json.decode(encoded),
            Dumper=_YamlDumper,
            sort_keys=False,
            explicit_start=stream,
            width=UNLIMITED_WIDTH,
        )
        click.echo(text, nl=False)
    elif _is_terminal(sys.stdout) and not stream:
        _echo_encoded_json(msgspec.json.format(encoded, indent=2))
    else:
        _echo_encoded_json(encoded)


def echo_columns(rows: Sequence[Sequence[str]]) -> None:
    """Print rows of plain text in aligned columns, as `kubectl get` does."""
    if rows:
        click.echo("\n".join(align_columns(rows)))


def _encode_json(value: object) -> bytes:
    return value if isinstance(value, bytes) else msgspec.json.encode(value)


def _echo_encoded_json(encoded: bytes) -> None:
    click.echo(CONTROL_CHARACTERS.sub(lambda match: f"\\u{ord(match[0]):04x}", encoded.decode()))


def _represent_string(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    style = "'" if _AMBIGUOUS_IN_YAML.fullmatch(text) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


# The dumper of libyaml is several times faster, but not every build of PyYAML includes it.
_YamlDumper: Any = type("_YamlDumper", (getattr(yaml, "CSafeDumper", yaml.SafeDumper),), {})
_YamlDumper.add_representer(str, _represent_string)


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


class ReportConsole(SanitizingConsole):
    """A console that wraps only at spaces, truncates nothing, and prints no trailing spaces."""

    def print(self, *objects: Any, **settings: Any) -> None:
        """Print objects without cropping the lines that are wider than the terminal."""
        super().print(*objects, **{**settings, "crop": False})

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterable[Segment]:
        """Render an object with enough width for its longest word."""
        options = options or self.options
        # The cells of a table are left unchanged, because their width is already fixed.
        if isinstance(renderable, Text) and options.max_width == self.width:
            renderable = _insert_program_name(renderable)
        return super().render(*keep_words_whole(self, renderable, options))


def _insert_program_name(text: Text) -> Text:
    """Write `kubectl mcs` in the commands that a text suggests, if the user typed that name."""
    prefix = get_program_name().removesuffix("mcs")
    offsets = [match.start() for match in re.finditer("(?<=`)mcs ", text.plain)]
    return text.blank_copy(prefix).join(text.divide(offsets)) if prefix and offsets else text


class _TrimmedLines:
    """A renderable that omits the spaces at the end of each line of another renderable."""

    def __init__(self, renderable: ConsoleRenderable) -> None:
        self._renderable = renderable

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterable[Segment]:
        for line in Segment.split_lines(console.render(self._renderable, options)):
            while line and not line[-1].text.strip(" "):
                line.pop()
            if line:
                line[-1] = line[-1]._replace(text=line[-1].text.rstrip(" "))
            yield from line
            yield Segment.line()


class _TrimmingHook(RenderHook):
    """The hook through which a console trims everything that it prints."""

    def process_renderables(self, renderables: list[ConsoleRenderable]) -> list[ConsoleRenderable]:
        return [_TrimmedLines(each) for each in renderables]


def create_console(file: IO[str] | None = None) -> ReportConsole:
    """Create the console for a command's report, which by default goes to standard output.

    In a terminal, text is wrapped at spaces. In a pipe or a file, nothing is wrapped, so that tools
    such as `grep` find every name and sentence on one line. Each call of `print` ends its line.
    """
    width = None if _is_terminal(file or sys.stdout) else UNLIMITED_WIDTH
    console = ReportConsole(file=file, highlight=False, emoji=False, width=width)
    console.push_render_hook(_TrimmingHook())
    return console


def _is_terminal(file: IO[str]) -> bool:
    """Return whether a file is a terminal, or `TTY_COMPATIBLE=1` declares it to be one."""
    return file.isatty() or os.environ.get("TTY_COMPATIBLE") == "1"
