"""Colours do not change the text."""

from mcs.text.phrases import bad, phrase
from mcs.text.styles import paint


def test_a_painted_sentence_has_its_text_and_colour():
    text = paint(phrase("all is ", bad("lost")))

    assert text.plain == "all is lost"
    assert [str(span.style) for span in text.spans] == ["bold red"]


def test_a_cut_sentence_is_not_wrapped():
    assert paint(phrase("x"), cut=True).no_wrap
    assert not paint(phrase("x")).no_wrap
