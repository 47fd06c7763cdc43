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
from copy import copy
from functools import cache
from typing import Any, NamedTuple, TypeVar, get_args

import msgspec
from msgspec.structs import FieldInfo, fields, force_setattr

from mcs.events.event import Event, EventPart

S = TypeVar("S", bound=msgspec.Struct)

_always_hashed: dict[type, frozenset[str]] = {}


class _Omissions(NamedTuple):
    """The fields of a struct type that may have to be left out when the struct is hashed.

    Attributes:
        defaults: The name and default of each added field.
        nested: The names of the fields that can contain another struct with added fields.
    """

    defaults: tuple[tuple[str, object], ...]
    nested: tuple[str, ...]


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


def omit_new_fields_at_default(value: Any) -> Any:
    """Prepare a value for hashing by omitting newly added fields that have their default.

    The argument is not changed. The result is only fit for encoding.
    """
    # Check for integers first, because most of the values that are hashed in a cycle are integers.
    if type(value) is int:
        return value
    if isinstance(value, msgspec.Struct):
        return _omit_from_struct(value) if has_fields_omitted_from_hash(type(value)) else value
    if isinstance(value, dict):
        return {key: omit_new_fields_at_default(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [omit_new_fields_at_default(item) for item in value]
    return value


@cache
def has_fields_omitted_from_hash(cls: type) -> bool:
    """Return whether a struct type has fields that are not hashed while at their default.

    Nested struct types count too.

    Raises:
        TypeError: One of the structs is array-like.
    """
    return _contains_added_fields(cls, set())


def _omit_from_struct(struct: msgspec.Struct) -> msgspec.Struct:
    omissions = _find_omissions(type(struct))
    hashed = copy(struct)
    for name in omissions.nested:
        force_setattr(hashed, name, omit_new_fields_at_default(getattr(struct, name)))
    # Compare with the defaults by equality. The `omit_defaults` option of msgspec compares by
    # identity, so two equal values could be encoded differently and get different digests.
    for name, default in omissions.defaults:
        if getattr(struct, name) == default:
            force_setattr(hashed, name, msgspec.UNSET)
    return hashed


@cache
def _find_omissions(cls: type[msgspec.Struct]) -> _Omissions:
    return _Omissions(
        defaults=tuple((field.name, _get_default(field)) for field in _list_added_fields(cls)),
        nested=tuple(
            field.name for field in fields(cls) if _contains_added_fields(field.type, set())
        ),
    )


def _contains_added_fields(annotation: Any, visited: set[type]) -> bool:
    if not (isinstance(annotation, type) and issubclass(annotation, msgspec.Struct)):
        return any(_contains_added_fields(argument, visited) for argument in get_args(annotation))
    if issubclass(annotation, Event | EventPart) or annotation in visited:
        return False
    visited.add(annotation)
    return bool(_list_added_fields(annotation)) or any(
        _contains_added_fields(field.type, visited) for field in fields(annotation)
    )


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
