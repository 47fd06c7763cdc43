"""Tests of building and joining styled text."""

from mcs.text.phrases import Span, bad, cluster, listed, phrase, plain, pod


def test_spans_are_concatenated_and_empty_ones_are_omitted():
    inner = phrase("to ", cluster("c1"))

    words = phrase(pod("default", "a"), " goes ", inner, "", Span(""))

    assert plain(words) == "default/a goes to c1"
    assert words == (pod("default", "a"), Span(" goes "), Span("to "), cluster("c1"))


def test_texts_are_joined_with_a_separator():
    assert plain(listed([phrase("a"), phrase(bad("b")), phrase("c")], "; ")) == "a; b; c"
    assert listed([]) == ()
