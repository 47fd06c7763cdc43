"""Validates values against the chart's JSON schema.

Only the keywords that this schema uses are implemented, which saves a dependency with native code.
"""

from __future__ import annotations

import difflib
import math
import re
from collections.abc import Iterator
from typing import Any, Final

from mcs.deployment.values.chart import load_chart_data
from mcs.deployment.values.trees import Values
from mcs.errors import BadSettings

_TYPES: Final[dict[str, tuple[tuple[type, ...], str]]] = {
    "object": ((dict,), "a map"),
    "array": ((list,), "a list ([a, b] in a file, or {a,b} in --set)"),
    "string": ((str,), "a string"),
    "integer": ((int,), "a whole number"),
    "number": ((int, float), "a number"),
    "boolean": ((bool,), "true or false"),
}


def validate_values(values: Values, origin: str, *, allows_null_groups: bool) -> dict[str, Any]:
    """Return the values without null groups, or raise `BadSettings` for an invalid value.

    Args:
        values: The values of one file or option.
        origin: The file or option, for error messages.
        allows_null_groups: Whether a group may be null, as in a file in which all entries of the
            group are commented out. `--set GROUP=null` must not be ignored in the same way.
    """

    def check(value: Any, schema: Any, name: str) -> Any:
        if value is None:
            # The fields under `pod` can be removed as a whole.
            if "object" not in schema.get("type", ()) or "pod" in name.split(".")[:-1]:
                return None
            if allows_null_groups:
                return {}
            raise BadSettings(f"{origin}: {name} is a group: set each of its values to null")
        # The message omits the value, because a URL can contain a password.
        if problem := next(_find_problems(value, schema), ""):
            raise BadSettings(
                f"{origin}: {name} {problem}. {schema.get('description', '')}".strip()
            )
        if isinstance(value, list):
            if None in value:
                raise BadSettings(f"{origin}: {name} has an empty item: remove that item")
            items = {"description": schema.get("description", ""), **schema.get("items", {})}
            return [check(item, items, f"{name}[{index}]") for index, item in enumerate(value)]
        if not isinstance(value, dict):
            return value
        checked = {}
        for key, item in value.items():
            path = f"{name}.{key}" if name else key
            inner = schema.get("properties", {}).get(key, schema.get("additionalProperties", {}))
            if inner is False:
                raise BadSettings(f"{origin}: there is no value {path}. {_suggest(path, schema)}")
            if problem := next(_find_problems(key, schema.get("propertyNames", {})), ""):
                raise BadSettings(f"{origin}: the key {key!r} of {name} {problem}")
            checked[key] = check(
                item, {"description": schema.get("description", ""), **inner}, path
            )
        return checked

    return dict(check(values, load_chart_data()["schema"], ""))


def _find_problems(value: Any, schema: Any) -> Iterator[str]:
    types = [each for name, each in _TYPES.items() if name in schema.get("type", _TYPES)]
    if not any(type(value) in classes for classes, _ in types):
        yield f"must be {' or '.join(text for _, text in types)}"
    if value not in schema.get("enum", [value]):
        yield f"must be one of {', '.join(schema['enum'])}"
    if schema.get("not") == {"const": value}:
        yield "is reserved for mcs"
    if isinstance(value, str) and "pattern" in schema:
        if not re.fullmatch(schema["pattern"], value):
            yield "has an invalid format"
    elif type(value) in {int, float}:
        if not value >= schema.get("minimum", -math.inf):
            yield f"must be at least {schema.get('minimum', 0)}"
        if value > schema.get("maximum", math.inf):
            yield f"must be at most {schema['maximum']}"
    yield from _find_size_problems(value, schema)


def _find_size_problems(value: Any, schema: Any) -> Iterator[str]:
    if isinstance(value, str) and len(value) > schema.get("maxLength", math.inf):
        yield f"must have at most {schema['maxLength']} characters"
    if isinstance(value, dict) and len(value) > schema.get("maxProperties", math.inf):
        yield f"must have at most {schema['maxProperties']} entries"
    if isinstance(value, list):
        if len(value) < schema.get("minItems", 0):
            yield "has too few items"
        if schema.get("uniqueItems") and len({*map(repr, value)}) < len(value):
            yield "must not repeat an item"


def _suggest(name: str, group: Any) -> str:
    """Suggest a value for a name that is misspelled, or is in the wrong group."""
    known = list(list_value_names(load_chart_data()["schema"]))
    if name in known:
        return "In a file, write nested keys instead of a name with dots"
    last = re.sub("[-_]", "", name.rpartition(".")[2]).lower()
    moved = [each for each in known if each.rpartition(".")[2].lower() == last]
    if similar := difflib.get_close_matches(name, moved or known, n=1, cutoff=0 if moved else 0.8):
        return f"Did you mean {similar[0]}?"
    return f"The values at that level are: {', '.join(group['properties'])}"


def list_value_names(schema: Any, prefix: str = "") -> Iterator[str]:
    """Yield the full name of each value and each group in a schema."""
    for key, inner in schema.get("properties", {}).items():
        yield prefix + key
        yield from list_value_names(inner, f"{prefix}{key}.")
