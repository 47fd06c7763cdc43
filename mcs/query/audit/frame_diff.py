"""Compares two versions of a frame by field. Long values are cut to the part that differs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

_WIDTH: Final = 72  # of a value that is shown
_BEFORE: Final = 24  # of it, before the first difference
_MAX_FIELDS: Final = 40
_encoder = msgspec.json.Encoder()
_NOTHING: Final = object()


class Field(msgspec.Struct, frozen=True):
    """One field that differs; an empty string means that it is missing."""

    path: str
    expected: str
    found: str


def differing(expected: bytes | None, found: bytes | None) -> tuple[Field, ...]:
    """The fields of two frames that differ, in order; None is a missing frame."""
    if expected is None or found is None or expected == found:
        return ()
    trees = _parsed(expected), _parsed(found)
    readable = all(isinstance(each, dict) for each in trees)
    fields = [_cut(*each) for each in _walk("", *trees)] if readable else []
    if not fields:  # the same data, written otherwise
        fields = [_cut("(bytes)", repr(expected)[2:-1], repr(found)[2:-1])]
    if len(fields) > _MAX_FIELDS:
        more = len(fields) - _MAX_FIELDS
        fields = [*fields[:_MAX_FIELDS], Field(f"… and {more} more", "", "")]
    return tuple(fields)


def _walk(path: str, left: object, right: object) -> Iterator[tuple[str, str, str]]:
    """The leaves at which two trees differ, as text."""
    if isinstance(left, dict) and isinstance(right, dict):
        for key in [*left, *(key for key in right if key not in left)]:
            inner = f"{path}.{key}" if path else str(key)
            yield from _walk(inner, left.get(key, _NOTHING), right.get(key, _NOTHING))
    elif isinstance(left, list) and isinstance(right, list):
        for number in range(max(len(left), len(right))):
            yield from _walk(f"{path}[{number}]", _item(left, number), _item(right, number))
    elif left != right or type(left) is not type(right):
        yield path, _text(left), _text(right)


def _parsed(data: bytes) -> object:
    try:
        return msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return _NOTHING


def _item(values: list[object], number: int) -> object:
    return values[number] if number < len(values) else _NOTHING


def _text(value: object) -> str:
    return "" if value is _NOTHING else _encoder.encode(value).decode()


def _cut(path: str, left: str, right: str) -> Field:
    """Long values, from shortly before their first difference."""
    if max(len(left), len(right)) <= _WIDTH:
        return Field(path, left, right)
    pairs = enumerate(zip(left, right, strict=False))
    first = next((n for n, (a, b) in pairs if a != b), min(len(left), len(right)))
    return Field(path, _window(left, first), _window(right, first))


def _window(text: str, first: int) -> str:
    start = max(0, first - _BEFORE)
    piece = text[start : start + _WIDTH]
    return f"{'…' if start else ''}{piece}{'…' if start + _WIDTH < len(text) else ''}"
