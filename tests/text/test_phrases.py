"""Sentences are spans; empty ones are omitted."""

from mcs.text.phrases import Span, bad, cluster, listed, phrase, plain, pod


def test_spans_are_joined_to_one_sentence():
    inner = phrase("to ", cluster("c1"))

    words = phrase(pod("default", "a"), " goes ", inner, "", Span(""))

    assert plain(words) == "default/a goes to c1"
    assert words == (pod("default", "a"), Span(" goes "), Span("to "), cluster("c1"))


def test_a_list_is_separated():
    assert plain(listed([phrase("a"), phrase(bad("b")), phrase("c")], "; ")) == "a; b; c"
    assert listed([]) == ()
