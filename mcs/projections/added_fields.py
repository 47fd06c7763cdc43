"""Keeps the state digests in existing logs valid when a new version adds a field to a struct.

The state digest covers the JSON of structs, and every cycle in a stored log records that digest.
A new key in the JSON would make `mcs verify` reject all of those cycles. A field with a default
therefore enters the digest only while its value differs from that default.

There are two exceptions:

- The digests in existing logs include some fields even at their default.
  `mark_fields_always_hashed` lists those fields.
- Events and their parts are hashed as they are written to the log, which omits their defaults.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar, cast, get_args

import msgspec
from msgspec.structs import FieldInfo, fields

from mcs.events.event import Event, EventPart

S = TypeVar("S", bound=msgspec.Struct)

_always_hashed: dict[type, frozenset[str]] = {}
_hashed_by_digest: dict[type, tuple[str, str]] = {}


def mark_fields_always_hashed(*names: str) -> Callable[[type[S]], type[S]]:
    """Return a class decorator that marks fields to be hashed even if they have their default.

    Never change an existing list, because stored digests depend on it. A new field or a new struct
    needs no entry.

    Args:
        *names: Field names. One string can hold several names, separated by spaces.
    """

    def register(cls: type[S]) -> type[S]:
        _always_hashed[cls] = frozenset(" ".join(names).split())
        return cls

    return register


def mark_field_hashed_by_digest(name: str, digest_name: str) -> Callable[[type[S]], type[S]]:
    """Return a class decorator that lets a digest replace a large field in the state's hash.

    The field `name` is not hashed while the field `digest_name` is set.
    """

    def register(cls: type[S]) -> type[S]:
        _hashed_by_digest[cls] = name, digest_name
        return cls

    return register


def omit_new_fields_at_default(value: Any) -> Any:
    """Prepare a value for hashing by omitting newly added fields that have their default.

    The argument is not changed. The result is only fit for encoding with sorted keys.
    """
    if isinstance(value, msgspec.Struct):
        omit = build_field_omitter(type(value))
        return value if omit is None else omit(value)
    if isinstance(value, dict):
        return {key: omit_new_fields_at_default(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [omit_new_fields_at_default(item) for item in value]
    return value


@cache
def build_field_omitter(cls: type) -> Callable[[Any], Any] | None:
    """Return a faster `omit_new_fields_at_default` for one type, or None if it omits nothing.

    Raises:
        TypeError: The struct or one of its nested structs is array-like.
    """
    if not _contains_added_fields(cls, set()):
        return None
    assert issubclass(cls, msgspec.Struct)
    # The encoder sorts the keys of each struct, which is fastest if they are already in order.
    ordered = sorted(fields(cls), key=lambda field: field.encode_name)
    hashed_type = msgspec.defstruct(
        cls.__name__,
        [field.name for field in ordered],
        rename={field.name: field.encode_name for field in ordered},
        tag=cls.__struct_config__.tag,
        tag_field=cls.__struct_config__.tag_field,
        gc=False,
    )
    names = {f"default_{field.name}": _get_default(field) for field in _list_added_fields(cls)}
    names |= {"Hashed": hashed_type, "UNSET": msgspec.UNSET, "omit": omit_new_fields_at_default}
    # One cycle can hash 100,000 pods, and a loop over their fields would dominate it. So generate
    # the function, as `dataclasses` does. Its source contains only the names of the fields.
    arguments = ", ".join(_write_expression(cls, field) for field in ordered)
    omit = eval(f"lambda struct: Hashed({arguments})", names)  # noqa: S307
    return cast("Callable[[Any], Any]", omit)


def _write_expression(cls: type[msgspec.Struct], field: FieldInfo) -> str:
    """Return the Python expression for a field's hashed value, which is `UNSET` to omit it."""
    value = expression = f"struct.{field.name}"
    if _contains_added_fields(field.type, set()):
        expression = f"{value} and omit({value})"
    is_added = any(each.name == field.name for each in _list_added_fields(cls))
    if is_added and field.type in (bool, int, str) and field.default == field.type():
        # The default is False, 0 or "", so a truth test can replace the slower comparison.
        expression = f"{value} or UNSET"
    elif is_added:
        # Compare with the default by equality. The `omit_defaults` option of msgspec compares by
        # identity, so two equal values could be encoded differently and get different digests.
        expression = f"UNSET if {value} == default_{field.name} else {expression}"
    large_name, digest_name = _hashed_by_digest.get(cls, ("", ""))
    if field.name == large_name:
        expression = f"UNSET if struct.{digest_name} else {expression}"
    return expression


def _contains_added_fields(annotation: Any, visited: set[type]) -> bool:
    if not (isinstance(annotation, type) and issubclass(annotation, msgspec.Struct)):
        return any(_contains_added_fields(argument, visited) for argument in get_args(annotation))
    if issubclass(annotation, Event | EventPart) or annotation in visited:
        return False
    visited.add(annotation)
    return bool(_list_added_fields(annotation)) or any(
        _contains_added_fields(field.type, visited) for field in fields(annotation)
    )


@cache
def _list_added_fields(cls: type[msgspec.Struct]) -> list[FieldInfo]:
    if cls.__struct_config__.array_like:
        raise TypeError(
            f"{cls.__name__} is array-like, so its fields cannot be omitted from a digest: "
            "remove array_like=True"
        )
    listed = _always_hashed.get(cls, ())
    return [field for field in fields(cls) if not field.required and field.name not in listed]


def _get_default(field: FieldInfo) -> object:
    return field.default_factory() if field.default is msgspec.NODEFAULT else field.default
