"""Colours do not change the text."""

from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import bad, build_text


def test_rich_text_keeps_the_characters_and_styles():
    text = to_rich_text(build_text("all is ", bad("lost")))

    assert text.plain == "all is lost"
    assert [str(span.style) for span in text.spans] == ["bold red"]


def test_truncated_text_is_not_wrapped():
    assert to_rich_text(build_text("x"), cut=True).no_wrap
    assert not to_rich_text(build_text("x")).no_wrap
