"""Conversion of YAML to JSON data, with the same result as in kubectl.

PyYAML's own rules differ from kubectl's in many details. For example, PyYAML rejects the value `=`
and repeated anchors, reads `1:30` as a number and `1e3` as a string, and creates dates and keys
that are not strings. This module therefore builds the data directly from the parser's events.

The rules follow `resolve.go` and `decode.go` in go.yaml.in/yaml/v2, and `convertToJSONableObject`
in sigs.k8s.io/yaml.
"""

from __future__ import annotations

import base64
import math
import re
from collections.abc import Iterator
from typing import Final, cast

import yaml

_WORDS: Final[dict[str, bool | None]] = {
    **dict.fromkeys(
        ("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True
    ),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE"), False),
    **dict.fromkeys(("off", "Off", "OFF"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL")),
}
_NUMBER_STARTS: Final = frozenset("+-.0123456789")
_INTEGER: Final = re.compile(r"[-+]?(0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO][0-7]+|[1-9][0-9]*)")
_OCTAL: Final = re.compile(r"[-+]?0[0-7]*")
_FLOAT: Final = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_NOT_FINITE: Final = re.compile(r"[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")
# A longer text cannot be a 64-bit integer, and Python needs quadratic time to convert it.
_MAX_INTEGER_CHARACTERS: Final = 100
# Go's JSON encoder writes smaller whole numbers without a fraction or an exponent.
_SMALLEST_WITH_EXPONENT: Final = 1e21
_TAG_PREFIX: Final = "tag:yaml.org,2002:"
_TYPES_BY_TAG: Final[dict[str, tuple[type, ...]]] = {
    "bool": (bool,),
    "int": (int,),
    "float": (int, float),
    "null": (type(None),),
}


def build_documents(events: Iterator[yaml.Event]) -> Iterator[object]:
    """Yield the JSON data of each YAML document. The caller must limit the depth of nesting.

    Raises:
        yaml.MarkedYAMLError: A value or a key has no equivalent in JSON.
    """
    for event in events:
        if isinstance(event, yaml.DocumentStartEvent):
            yield _build_value(next(events), events, {})


def parse_float(text: str) -> int | float:
    """Parse a decimal number. A whole number becomes an integer, so `16.0` is a valid count.

    Raises:
        ValueError: The number is too large.
    """
    number = float(text)
    if not math.isfinite(number):
        raise ValueError("the number is not finite")
    return int(number) if number.is_integer() and abs(number) < _SMALLEST_WITH_EXPONENT else number


def _build_value(
    event: yaml.Event, events: Iterator[yaml.Event], anchors: dict[str, object]
) -> object:
    """Build the value that starts with `event`, and consume the rest of its events."""
    value: object
    if isinstance(event, yaml.ScalarEvent):
        value = _build_scalar(event)
    elif isinstance(event, yaml.MappingStartEvent):
        value = _build_mapping(events, anchors)
    elif isinstance(event, yaml.SequenceStartEvent):
        value = items = list[object]()
        while not isinstance(item := next(events), yaml.SequenceEndEvent):
            items.append(_build_value(item, events, anchors))
    else:
        name = cast(yaml.AliasEvent, event).anchor or ""
        if name not in anchors:
            raise _build_error(event, "an alias refers to an undefined anchor")
        return anchors[name]
    if event.anchor is not None:
        anchors[event.anchor] = value
    return value


def _build_mapping(events: Iterator[yaml.Event], anchors: dict[str, object]) -> dict[str, object]:
    """Build a mapping. A later entry replaces an earlier entry, even if it comes from a merge."""
    mapping: dict[str, object] = {}
    while not isinstance(event := next(events), yaml.MappingEndEvent):
        key = _build_value(event, events, anchors)
        value = _build_value(next(events), events, anchors)
        if key == "<<" and isinstance(event, yaml.ScalarEvent) and not event.style:
            for merged in reversed(value) if isinstance(value, list) else (value,):
                if not isinstance(merged, dict):
                    raise _build_error(event, "the merge key << needs a mapping")
                mapping.update(merged)
        elif isinstance(key, str):
            mapping[key] = value
        elif isinstance(key, int | float):
            # This also turns a Boolean key, such as `on`, into `true` or `false`.
            mapping[str(key).lower()] = value
        else:
            hint = "If the file is a template, render it first"
            raise _build_error(event, f"a key is neither a string nor a number. {hint}")
    return mapping


def _build_scalar(event: yaml.ScalarEvent) -> object:
    text, tag = event.value, (event.tag or "").removeprefix(_TAG_PREFIX)
    try:
        if not tag:
            return text if event.style else _resolve_plain_scalar(text)
        if tag == "binary":
            return base64.b64decode("".join(text.split()), validate=True).decode(errors="replace")
        if tag not in _TYPES_BY_TAG:
            return text
        value = _resolve_plain_scalar(text)
    except ValueError:
        raise _build_error(event, f"invalid {tag or 'number'}") from None
    if type(value) not in _TYPES_BY_TAG[tag]:
        raise _build_error(event, f"invalid {tag}")
    return value


def _resolve_plain_scalar(text: str) -> object:
    """Return the value of an unquoted scalar, or raise `ValueError` for infinity and NaN."""
    if text[:1] not in _NUMBER_STARTS:
        return _WORDS.get(text, text)
    if _NOT_FINITE.fullmatch(text):
        raise ValueError("JSON has no such number")
    digits = text.replace("_", "")
    if len(digits) <= _MAX_INTEGER_CHARACTERS:
        base = 8 if _OCTAL.fullmatch(digits) else 0
        if (base or _INTEGER.fullmatch(digits)) and -(2**63) <= int(digits, base) < 2**64:
            return int(digits, base)
    # A number that is too large, such as the commit hash `12e45678`, stays a string.
    if _FLOAT.fullmatch(digits) and math.isfinite(float(digits)):
        return parse_float(digits)
    return text


def _build_error(event: yaml.Event, problem: str) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=cast(yaml.Mark, event.start_mark))
