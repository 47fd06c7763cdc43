"""Colours do not change the text."""

from mcs.text.phrases import bad, phrase
from mcs.text.styles import paint


def test_rich_text_keeps_the_characters_and_styles():
    text = paint(phrase("all is ", bad("lost")))

    assert text.plain == "all is lost"
    assert [str(span.style) for span in text.spans] == ["bold red"]


def test_truncated_text_is_not_wrapped():
    assert paint(phrase("x"), cut=True).no_wrap
    assert not paint(phrase("x")).no_wrap
