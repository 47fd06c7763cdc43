"""Conversion of styled text to `rich.text.Text` for terminal output."""

from __future__ import annotations

from rich.text import Text

from mcs.text.styled_text import StyledText


def to_rich_text(styled_text: StyledText, *, cut: bool = False) -> Text:
    """Convert styled text to a `rich.text.Text`. With `cut`, it is truncated, not wrapped."""
    text = Text(no_wrap=cut, overflow="ellipsis" if cut else "fold")
    for span in styled_text:
        text.append(*span)
    return text
