"""Tests of building and joining styled text."""

from mcs.text.styled_text import (
    TextSpan,
    bad,
    build_text,
    cluster,
    join_texts,
    style_pod_name,
    to_plain_text,
)


def test_building_styled_text_concatenates_its_parts_and_omits_empty_parts():
    inner = build_text("to ", cluster("c1"))

    words = build_text(style_pod_name("default", "a"), " goes ", inner, "", TextSpan(""))

    assert to_plain_text(words) == "default/a goes to c1"
    assert words == (
        style_pod_name("default", "a"),
        TextSpan(" goes "),
        TextSpan("to "),
        cluster("c1"),
    )


def test_texts_are_joined_with_a_separator():
    assert (
        to_plain_text(join_texts([build_text("a"), build_text(bad("b")), build_text("c")], "; "))
        == "a; b; c"
    )
    assert join_texts([]) == ()
