"""Shortens events, so that no single object can exceed the message size of the log.

The parts of a value share the available bytes equally, and a part that needs less than its share
stays unchanged. Only the oversized parts of an event therefore lose content. Callers decide which
fields may be shortened, and what the loss means for placement.

Stored decisions depend on these functions, so a change of their results needs a new log schema.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final, TypeVar

import msgspec

from mcs.quantities import CPU, EPHEMERAL_STORAGE, MEMORY, PODS, Resources, is_whole_gpu

StructT = TypeVar("StructT", bound=msgspec.Struct)

SHORTENED_BYTES: Final = 128 * 1024
"""The approximate size to which an oversized event is shortened."""
MAX_RESOURCES: Final = 256
"""The maximum number of resources per node. Each resource needs an array in the scheduler."""
MAX_NAME_LENGTH: Final = 253 + 1 + 63
"""The length of the longest qualified name in Kubernetes. Texts of this size are never cut."""

_MAX_TOTAL_NAME_LENGTH: Final = 16 * 1024
_NATIVE_RESOURCES: Final = (PODS, CPU, MEMORY, EPHEMERAL_STORAGE)
# The bytes of a collection are divided into at most this many shares. A longer collection loses its
# last entries instead, because smaller shares would make every entry too short to be useful.
_MAX_SHARES: Final = 32
_MAX_DEPTH: Final = 16
_ELLIPSIS: Final = "..."

_encoder: Final = msgspec.json.Encoder()


def measure_encoded_size(value: object) -> int:
    """Return the number of bytes that a value occupies in the event log."""
    return len(_encoder.encode(value))


def limit_resources(amounts: Resources) -> Resources:
    """Return the amounts of at most `MAX_RESOURCES` resources, or the same object if all fit.

    The names also have a limit on their total length.
    """
    if len(amounts) <= MAX_RESOURCES and len("".join(amounts)) <= _MAX_TOTAL_NAME_LENGTH:
        return amounts
    kept: Resources = {}
    left = _MAX_TOTAL_NAME_LENGTH
    for name in _sort_by_importance(amounts):
        if len(kept) < MAX_RESOURCES and len(name) <= left:
            kept[name], left = amounts[name], left - len(name)
    return dict(sorted(kept.items()))


def shorten_fields(
    value: StructT, names: Sequence[str] | None = None, max_bytes: int = SHORTENED_BYTES
) -> StructT:
    """Return a copy in which the named fields, or else all fields, take about `max_bytes`."""
    names = value.__struct_fields__ if names is None else names
    fields = {name: getattr(value, name) for name in names}
    share = compute_share(fields.values(), max_bytes)
    return msgspec.structs.replace(
        value, **{name: _shorten(field, share) for name, field in fields.items()}
    )


def compute_share(parts: Iterable[object], max_bytes: int) -> int:
    """Return the size to which the largest parts must shrink, so that all parts fit together."""
    sizes = sorted(map(measure_encoded_size, parts))
    left = max_bytes
    for index, size in enumerate(sizes):
        share = left // (len(sizes) - index)
        if size > share:
            return share
        left -= size
    return max_bytes


def _shorten(value: Any, max_bytes: int, depth: int = 0) -> Any:
    """Return a value of the same type that takes about `max_bytes` or less."""
    max_bytes = max(max_bytes, MAX_NAME_LENGTH + len('""'))
    if measure_encoded_size(value) <= max_bytes:
        return value
    match value:
        case str():
            value = _shorten_text(value, max_bytes)
        case msgspec.Struct():
            value = shorten_fields(value, max_bytes=max_bytes)
        case msgspec.Raw():
            value = _shorten_json(value, max_bytes)
        case dict():
            has_amounts = all(isinstance(each, int) for each in value.values())
            keys = _sort_by_importance(value) if has_amounts else value
            value = dict(_shorten_entries([(key, value[key]) for key in keys], max_bytes, depth))
        case tuple() | list():
            entries = _shorten_entries([("", each) for each in value], max_bytes, depth)
            value = tuple(each for _, each in entries)
    return value


def _shorten_text(text: str, max_bytes: int) -> str:
    text = text[:max_bytes]
    # One character takes up to six bytes in JSON.
    while (size := measure_encoded_size(text + _ELLIPSIS)) > max_bytes:
        text = text[: len(text) * max_bytes // size]
    return text + _ELLIPSIS


def _shorten_json(raw: msgspec.Raw, max_bytes: int) -> msgspec.Raw:
    try:
        return msgspec.Raw(_encoder.encode(_shorten(msgspec.json.decode(raw), max_bytes)))
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return msgspec.Raw(b"{}")


def _shorten_entries(
    entries: list[tuple[str, object]], max_bytes: int, depth: int
) -> list[tuple[str, object]]:
    """Shorten the values of a collection, and omit the entries that still do not fit."""
    if depth >= _MAX_DEPTH:
        return []
    share = max(compute_share(entries, max_bytes), max_bytes // _MAX_SHARES)
    kept, left = [], max_bytes
    for key, value in entries:
        # A shortened value can slightly exceed its limit, for example by the names of its fields.
        entry = key, _shorten(value, (share - len(key)) * 7 // 8, depth + 1)
        size = measure_encoded_size(entry)
        if size <= min(share, left):
            kept.append(entry)
            left -= size
    return kept


def _sort_by_importance(amounts: Resources) -> list[str]:
    """Return the resource names, beginning with those that pods are most likely to need."""
    return sorted(
        amounts,
        key=lambda name: (
            name not in _NATIVE_RESOURCES,
            not amounts[name],
            "/" in name,
            not is_whole_gpu(name),
            len(name),
            name,
        ),
    )
