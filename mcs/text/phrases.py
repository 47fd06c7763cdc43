"""Text as spans, with a colour for each meaning, such as a cluster's name."""

from __future__ import annotations

import re
from functools import partial
from typing import Final, NamedTuple

CONTROL: Final = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff]"
)
"""All but tab and newline; also those that change the direction of text."""


_ONE_LINE: Final = str.maketrans({"\n": "␤", "\t": " "})


def one_line(text: str) -> str:
    """``text`` without line breaks: what others wrote must not look like a line of ours."""
    return text if text.isprintable() else text.translate(_ONE_LINE)


def printable(text: str) -> str:
    """``text`` with a replacement character in the place of each control character."""
    return CONTROL.sub("\ufffd", text)


class Span(NamedTuple):
    """A piece of text, with a style of rich."""

    text: str
    style: str = ""


cluster: Final = partial(Span, style="bold cyan")
node: Final = partial(Span, style="blue")
quantity: Final = partial(Span, style="magenta")
verb: Final = partial(Span, style="bold")  # what happened
good: Final = partial(Span, style="green")
bad: Final = partial(Span, style="bold red")
wait: Final = partial(Span, style="yellow")  # something that is not finished
quiet: Final = partial(Span, style="bright_black")  # a detail
command: Final = partial(Span, style="bold green")  # to type


def pod(namespace: str, name: str) -> Span:
    """A pod's name."""
    return Span(f"{namespace}/{name}", "bold")


Phrase = tuple[Span, ...]
Piece = Span | str | Phrase


def phrase(*pieces: Piece) -> Phrase:
    """Join spans, phrases and strings to one line; empty pieces are left out."""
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
    """The text alone."""
    return "".join(span.text for span in words)


def listed(items: list[Phrase], separator: str = ", ") -> Phrase:
    """Join several phrases with a separator."""
    pieces: list[Piece] = []
    for number, item in enumerate(items):
        pieces += [separator, item] if number else [item]
    return phrase(*pieces)
