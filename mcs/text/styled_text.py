"""Styled text, made of spans that are colored by their meaning, such as a cluster name."""

from __future__ import annotations

import re
from functools import partial
from typing import Final, NamedTuple

CONTROL_CHARACTERS: Final = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff]"
)
"""Matches control characters except tab and newline, including bidirectional text controls."""


_ONE_LINE: Final = str.maketrans({"\n": "␤", "\t": " "})


def collapse_to_one_line(text: str) -> str:
    """Replace newlines and tabs, so that untrusted text cannot imitate a line of mcs output."""
    return text if text.isprintable() else text.translate(_ONE_LINE)


def replace_control_characters(text: str) -> str:
    """Replace each control character in `text` with the Unicode replacement character."""
    return CONTROL_CHARACTERS.sub("\ufffd", text)


class TextSpan(NamedTuple):
    """A piece of text with a style name of the `rich` library."""

    text: str
    style: str = ""


# Each of the following functions styles a piece of text by its meaning, such as a cluster name, a
# node name or an error.
cluster: Final = partial(TextSpan, style="bold cyan")
node: Final = partial(TextSpan, style="blue")
quantity: Final = partial(TextSpan, style="magenta")
verb: Final = partial(TextSpan, style="bold")
"""The style for the word that says what happened."""
good: Final = partial(TextSpan, style="green")
bad: Final = partial(TextSpan, style="bold red")
wait: Final = partial(TextSpan, style="yellow")
"""The style for something that is still pending."""
quiet: Final = partial(TextSpan, style="bright_black")
"""The style for a minor detail."""
command: Final = partial(TextSpan, style="bold green")
"""The style for a command that the user can run."""


def style_pod_name(namespace: str, name: str) -> TextSpan:
    """Return `namespace/name` as a span in the style for pod names."""
    return TextSpan(f"{namespace}/{name}", "bold")


StyledText = tuple[TextSpan, ...]
"""One line of styled text."""
TextPiece = TextSpan | str | StyledText


def build_text(*pieces: TextPiece) -> StyledText:
    """Concatenate strings, spans and styled text into one line, omitting empty pieces."""
    spans: list[TextSpan] = []
    for piece in pieces:
        if isinstance(piece, TextSpan):
            spans.append(TextSpan(collapse_to_one_line(piece.text), piece.style))
        elif isinstance(piece, str):
            spans.append(TextSpan(collapse_to_one_line(piece)))
        else:
            spans.extend(piece)
    return tuple(span for span in spans if span.text)


def to_plain_text(styled_text: StyledText) -> str:
    """Return the characters of styled text, without the styles."""
    return "".join(span.text for span in styled_text)


def join_texts(items: list[StyledText], separator: str = ", ") -> StyledText:
    """Join several styled texts with a separator."""
    pieces: list[TextPiece] = []
    for number, item in enumerate(items):
        pieces += [separator, item] if number else [item]
    return build_text(*pieces)
