"""Conversion of parsed YAML documents to Kubernetes objects, within limits on their total size."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from mcs.errors import BadManifest
from mcs.planning.workloads.manifest_objects import ManifestObject

MAX_VALUES: Final = 2_000_000
"""The largest number of values in a manifest. Each use of a YAML alias counts in full."""
MAX_CHARACTERS: Final = 64 * 2**20
"""The largest total length of the strings in a manifest, counted in the same way."""
_MAX_DEPTH: Final = 100
_LARGEST_NUMBER: Final = 10**300


class _Normalizer:
    """Converts YAML values to JSON values, and measures them as if all aliases were expanded."""

    def __init__(self) -> None:
        self._values = self._characters = 0
        self._done: dict[int, tuple[object, int, int, int]] = {}

    def normalize(self, value: object, depth: int = 0) -> tuple[object, int]:
        """Return a value with only string keys and JSON types, and the levels of nesting in it."""
        if not isinstance(value, dict | list | tuple):
            value = _normalize_scalar(value)
            self._count(1, len(value) if isinstance(value, str) else 0, depth)
            return value, 0
        if id(value) in self._done:
            result, height, values, characters = self._done[id(value)]
            self._count(values, characters, depth + height)
            return result, height
        values, characters = self._values, self._characters
        keys = [_format_key(key) for key in value] if isinstance(value, dict) else []
        self._count(1, sum(map(len, keys)), depth)
        children = value.values() if isinstance(value, dict) else value
        items = [self.normalize(child, depth + 1) for child in children]
        plain = [item for item, _ in items]
        result = dict(zip(keys, plain, strict=True)) if isinstance(value, dict) else plain
        height = 1 + max((height for _, height in items), default=0)
        self._done[id(value)] = result, height, self._values - values, self._characters - characters
        return result, height

    def _count(self, values: int, characters: int, depth: int) -> None:
        self._values += values
        self._characters += characters
        if depth > _MAX_DEPTH:
            raise BadManifest(
                "the manifest is nested too deeply: check for a YAML alias that contains itself"
            )
        if self._values > MAX_VALUES or self._characters > MAX_CHARACTERS:
            raise BadManifest(
                f"the manifest has more than {MAX_VALUES:,} values or {MAX_CHARACTERS >> 20} MiB "
                "of text once its YAML aliases are expanded: pass fewer objects or aliases"
            )


def parse_objects(documents: Sequence[object], namespace: str) -> list[ManifestObject]:
    """Return the objects in YAML documents, including the items of lists.

    Args:
        documents: The parsed documents. Empty documents are ignored.
        namespace: The namespace of objects that do not declare one.

    Raises:
        BadManifest: A document is not a Kubernetes object, or the documents are too large.
    """
    normalized, _ = _Normalizer().normalize(list(documents))
    objects = []
    for position, item in enumerate(_flatten(normalized)):
        if not isinstance(item, dict):
            raise BadManifest(
                f"object {position + 1} of the manifest is not a mapping, so it describes no pod: "
                "pass only Kubernetes objects"
            )
        objects.append(ManifestObject(item, namespace, position))
    return objects


def _flatten(value: object) -> Iterator[object]:
    if isinstance(value, list):
        for item in value:
            yield from _flatten(item)
    elif isinstance(value, dict) and "items" in value and str(value.get("kind")).endswith("List"):
        yield from _flatten(value["items"])
    elif value is not None and value != {}:
        yield value


def _normalize_scalar(value: object) -> object:
    # kubectl reads an integer that does not fit in 64 bits as a floating-point number.
    if isinstance(value, int) and value.bit_length() > 63:
        return float(min(max(value, -_LARGEST_NUMBER), _LARGEST_NUMBER))
    if value is None or isinstance(value, int | float):
        return value
    # YAML also has dates and binary data, which kubectl sends as strings. An escape sequence can
    # produce half of a surrogate pair, which cannot be encoded.
    text = str(value)
    return text if text.isascii() else text.encode(errors="replace").decode()


def _format_key(key: object) -> str:
    return str(key).lower() if isinstance(key, bool) else str(_normalize_scalar(key))
