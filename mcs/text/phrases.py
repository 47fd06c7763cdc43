"""Styled text, represented as spans whose style depends on their meaning."""

from __future__ import annotations

import re
from functools import partial
from typing import Final, NamedTuple

CONTROL: Final = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff]"
)
"""Matches control characters except tab and newline, including bidirectional text controls."""


_ONE_LINE: Final = str.maketrans({"\n": "␤", "\t": " "})


def one_line(text: str) -> str:
    """Replace newlines and tabs, so that untrusted text cannot imitate a line of mcs output."""
    return text if text.isprintable() else text.translate(_ONE_LINE)


def printable(text: str) -> str:
    """Replace each control character in `text` with the Unicode replacement character."""
    return CONTROL.sub("\ufffd", text)


class Span(NamedTuple):
    """A piece of text with a style name of the `rich` library."""

    text: str
    style: str = ""


# Each of these functions creates a span in the style for one kind of content.
cluster: Final = partial(Span, style="bold cyan")
node: Final = partial(Span, style="blue")
quantity: Final = partial(Span, style="magenta")
verb: Final = partial(Span, style="bold")
"""The style for the word that says what happened."""
good: Final = partial(Span, style="green")
bad: Final = partial(Span, style="bold red")
wait: Final = partial(Span, style="yellow")
"""The style for something that is still pending."""
quiet: Final = partial(Span, style="bright_black")
"""The style for a minor detail."""
command: Final = partial(Span, style="bold green")
"""The style for a command that the user can run."""


def pod(namespace: str, name: str) -> Span:
    """Return `namespace/name` as a span in the style for pod names."""
    return Span(f"{namespace}/{name}", "bold")


Phrase = tuple[Span, ...]
"""One line of styled text."""
Piece = Span | str | Phrase


def phrase(*pieces: Piece) -> Phrase:
    """Concatenate strings, spans and styled text into one line, omitting empty pieces."""
    spans: list[Span] = []
    for piece in pieces:
        if isinstance(piece, Span):
            spans.append(Span(one_line(piece.text), piece.style))
        elif isinstance(piece, str):
            spans.append(Span(one_line(piece)))
        else:
            spans.extend(piece)
    return tuple(span for span in spans if span.text)


def plain(words: Phrase) -> str:
    """Return the characters of styled text, without the styles."""
    return "".join(span.text for span in words)


def listed(items: list[Phrase], separator: str = ", ") -> Phrase:
    """Join several styled texts with a separator."""
    pieces: list[Piece] = []
    for number, item in enumerate(items):
        pieces += [separator, item] if number else [item]
    return phrase(*pieces)
