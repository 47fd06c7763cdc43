"""Two frames are shown by the fields in which they differ, and no others."""

import json

from mcs.query.audit.frame_diff import FieldDifference, diff_frames


def of(left, right):
    return diff_frames(json.dumps(left).encode(), json.dumps(right).encode())


def test_equal_frames_do_not_differ():
    assert of({"a": 1}, {"a": 1}) == ()


def test_the_frame_diff_is_empty_if_one_of_the_two_frames_is_missing():
    assert diff_frames(None, b"{}") == ()


def test_the_frame_diff_lists_only_the_differing_fields_with_their_json_paths():
    left = {"cycle": 3, "last": {"sequence": 1}, "events": [{"type": "a"}, {"uid": "u1"}]}
    right = {"cycle": 3, "last": {"sequence": 2}, "events": [{"type": "a"}, {"uid": "u2"}]}

    assert of(left, right) == (
        FieldDifference("last.sequence", "1", "2"),
        FieldDifference("events[1].uid", '"u1"', '"u2"'),
    )


def test_a_field_that_one_frame_lacks_is_shown_as_empty_for_that_frame():
    assert of({"events": [1]}, {"events": [1, 2], "more": True}) == (
        FieldDifference("events[1]", "", "2"),
        FieldDifference("more", "", "true"),
    )


def test_the_frame_diff_distinguishes_json_true_from_the_number_1():
    assert of({"a": 1}, {"a": True}) == (FieldDifference("a", "1", "true"),)


def test_the_frame_diff_shortens_long_strings_to_the_part_that_differs():
    (field,) = of({"a": "x" * 500 + "1" + "y" * 500}, {"a": "x" * 500 + "2" + "y" * 500})

    assert len(field.expected) < 80
    assert field.expected.startswith("…xxx")
    assert "x1y" in field.expected
    assert "x2y" in field.found


def test_the_frame_diff_shows_raw_bytes_if_only_the_json_formatting_differs():
    (field,) = diff_frames(b'{"a":1}', b'{"a": 1}')

    assert field == FieldDifference("(bytes)", '{"a":1}', '{"a": 1}')


def test_the_frame_diff_shows_raw_bytes_if_a_frame_is_not_valid_json():
    (field,) = diff_frames(b'{"a":1}', b"\xff{")

    assert (field.path, field.found) == ("(bytes)", "\\xff{")


def test_a_long_list_of_differing_fields_is_truncated():
    fields = of({str(n): 0 for n in range(100)}, {str(n): 1 for n in range(100)})

    assert len(fields) == 41
    assert fields[-1].path == "… and 60 more"
