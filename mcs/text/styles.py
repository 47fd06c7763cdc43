"""Converts words to rich text."""

from __future__ import annotations

from rich.text import Text

from mcs.text.phrases import Phrase


def paint(words: Phrase, *, cut: bool = False) -> Text:
    """Words in colour; with ``cut``, truncated to one line."""
    text = Text(no_wrap=cut, overflow="ellipsis" if cut else "fold")
    for span in words:
        text.append(*span)
    return text
