"""Operations on nested values. As in Helm, maps are merged, and lists are replaced."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

Values = Mapping[str, Any]
"""Nested values, as in a values file. None restores a default, or removes an entry."""


def merge_values(*layers: Values) -> dict[str, Any]:
    """Return a merged copy of the layers, in which later layers win."""
    merged: dict[str, Any] = {}
    for layer in layers:
        for key, value in layer.items():
            earlier = merged[key] if isinstance(merged.get(key), dict) else {}
            merged[key] = merge_values(earlier, value) if isinstance(value, dict) else value
    return merged


def drop_nulls(values: Values) -> dict[str, Any]:
    """Return a copy without the entries that are None."""
    return {
        key: drop_nulls(value) if isinstance(value, dict) else value
        for key, value in values.items()
        if value is not None
    }


def flatten_values(values: Values, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the full name and the content of each value that is not a map."""
    for key, value in values.items():
        name = prefix + key.replace(".", r"\.")
        if isinstance(value, dict):
            yield from flatten_values(value, f"{name}.")
        else:
            yield name, value


def find_value(values: Values, name: str) -> Any:
    """Return a value such as `agent.replicas`, or None if it is not set."""
    found: Any = values
    for key in name.split("."):
        found = found.get(key) if isinstance(found, dict) else None
    return found


def mentions_value(values: Values, name: str) -> bool:
    """Return whether `values` sets or resets a value, or any value in a group."""
    return any(f"{each}.".startswith(f"{name}.") for each, _ in flatten_values(values))


def format_value(value: Any) -> str:
    """Format a value as the chart does in an environment variable."""
    if isinstance(value, list):
        return " ".join(map(format_value, value))
    return value if isinstance(value, str) else json.dumps(value)
