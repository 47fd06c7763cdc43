"""Compares two versions of a frame field by field, and shortens long values for display."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

_EXCERPT_WIDTH: Final = 72
# The excerpt of a long value begins this many characters before the first differing character.
_CONTEXT_WIDTH: Final = 24
_MAX_FIELDS: Final = 40
_encoder = msgspec.json.Encoder()
_MISSING: Final = object()


class FieldDifference(msgspec.Struct, frozen=True):
    """A field that differs between two frames. A missing value is an empty string."""

    path: str
    expected: str
    found: str


def diff_frames(expected: bytes | None, found: bytes | None) -> tuple[FieldDifference, ...]:
    """Return the fields in which two frames differ, or nothing if either frame is missing."""
    if expected is None or found is None or expected == found:
        return ()
    trees = _parse(expected), _parse(found)
    readable = all(isinstance(each, dict) for each in trees)
    fields = [_shorten(*each) for each in _walk("", *trees)] if readable else []
    if not fields:
        # Show the raw bytes, because either one frame is not a JSON object, or the two frames
        # encode the same data in different ways.
        fields = [_shorten("(bytes)", repr(expected)[2:-1], repr(found)[2:-1])]
    if len(fields) > _MAX_FIELDS:
        more = len(fields) - _MAX_FIELDS
        fields = [*fields[:_MAX_FIELDS], FieldDifference(f"… and {more} more", "", "")]
    return tuple(fields)


def _walk(path: str, left: object, right: object) -> Iterator[tuple[str, str, str]]:
    """Yield the path and both values of each leaf in which two JSON trees differ."""
    if isinstance(left, dict) and isinstance(right, dict):
        for key in [*left, *(key for key in right if key not in left)]:
            inner = f"{path}.{key}" if path else str(key)
            yield from _walk(inner, left.get(key, _MISSING), right.get(key, _MISSING))
    elif isinstance(left, list) and isinstance(right, list):
        for number in range(max(len(left), len(right))):
            yield from _walk(f"{path}[{number}]", _get_item(left, number), _get_item(right, number))
    elif left != right or type(left) is not type(right):
        yield path, _format_value(left), _format_value(right)


def _parse(data: bytes) -> object:
    try:
        return msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return _MISSING


def _get_item(values: list[object], number: int) -> object:
    return values[number] if number < len(values) else _MISSING


def _format_value(value: object) -> str:
    return "" if value is _MISSING else _encoder.encode(value).decode()


def _shorten(path: str, left: str, right: str) -> FieldDifference:
    """Shorten two long values to an excerpt that begins just before their first difference."""
    if max(len(left), len(right)) <= _EXCERPT_WIDTH:
        return FieldDifference(path, left, right)
    pairs = enumerate(zip(left, right, strict=False))
    first = next((n for n, (a, b) in pairs if a != b), min(len(left), len(right)))
    return FieldDifference(path, _cut_excerpt(left, first), _cut_excerpt(right, first))


def _cut_excerpt(text: str, first: int) -> str:
    start = max(0, first - _CONTEXT_WIDTH)
    piece = text[start : start + _EXCERPT_WIDTH]
    return f"{'…' if start else ''}{piece}{'…' if start + _EXCERPT_WIDTH < len(text) else ''}"
