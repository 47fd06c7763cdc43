"""Seeded generators of oversized reports, which follow the types of the events' fields."""

import msgspec
from msgspec import inspect
from msgspec.structs import replace

from mcs.events.shortening import measure_encoded_size


def invent_resources(count, amount=1, prefix="example.com"):
    return {f"{prefix}/r{number}": amount for number in range(count)}


def list_growable_fields(kind):
    """Return the fields of a struct type that can have any size."""
    return [field for field in kind.fields if _can_grow(field.type)]


def inflate(event, field, size, random):
    """Return the event with a random value of about `size` bytes in one field."""
    return replace(event, **{field.name: _build(field.type, size, random)})


def _can_grow(kind):
    if isinstance(kind, inspect.Metadata):
        return _can_grow(kind.type)
    if isinstance(kind, inspect.UnionType):
        return any(map(_can_grow, kind.types))
    containers = inspect.VarTupleType | inspect.DictType | inspect.StructType
    return isinstance(kind, inspect.StrType | inspect.RawType | containers)


def _build(kind, size, random):  # noqa: PLR0911 (a table)
    count = min(random.choice([1, 1, 20, 2000]), 1 + size // 400)
    match kind:
        case inspect.Metadata():
            return _build(kind.type, size, random)
        case inspect.UnionType():
            return _build(kind.types[0], size, random)
        case inspect.StrType():
            character = random.choice('xx"\x01é\U0001f600')
            return character * (size // (measure_encoded_size(character) - 2))
        case inspect.VarTupleType():
            return (_build(kind.item_type, size // count, random),) * count
        case inspect.DictType():
            in_value = random.choice([0, size // count]) if _can_grow(kind.value_type) else 0
            key = _build(kind.key_type, size // count - in_value, random)
            value = _build(kind.value_type, in_value, random)
            return {f"{number}{key}": value for number in range(count)}
        case inspect.StructType():
            values = {f.name: _build(f.type, 6, random) for f in kind.fields if f.required}
            field = random.choice(list_growable_fields(kind))
            return inflate(kind.cls(**values), field, size, random)
        case inspect.RawType():
            text = _build(inspect.StrType(), size // count, random)
            conditions = [{"type": "Odd", "status": "True", "message": text}] * count
            return msgspec.Raw(msgspec.json.encode({"conditions": conditions}))
        case inspect.LiteralType():
            return kind.values[0]
    return 1
