"""Typed access to the objects in a manifest, which no API server has validated yet."""

from __future__ import annotations

from collections.abc import Collection
from difflib import get_close_matches
from typing import Final, TypeVar, overload

from mcs.errors import BadManifest
from mcs.kubernetes.json_data import Json

GroupKind = tuple[str, str]
"""An API group and a kind, such as `("apps", "Deployment")`. The core group is ""."""

OBJECT_FIELDS: Final = ("apiVersion", "kind", "metadata", "spec", "status")
MAX_COUNT: Final = 2**31 - 1
"""The largest value of an `int32`, which is the type of every replica count."""
_MAX_NAME_LENGTH: Final = 253
_MAX_QUOTED_LENGTH: Final = 60
_STRING: Final = "a string in quotation marks"

_T = TypeVar("_T")


class Fields:
    """A mapping in a manifest, with accessors that check the type of each value.

    A null value counts as a missing field, as it does in Kubernetes. Every accessor raises
    `BadManifest` for a value of the wrong type.

    Attributes:
        data: The mapping. YAML aliases can share it between objects, so never modify it.
        title: The kind and name of the enclosing object, such as `Job/train`.
        path: The location of the mapping in that object, such as `spec.template`.
    """

    def __init__(self, data: Json, title: str, path: str = "") -> None:
        self.data, self.title, self.path = data, title, path

    def has(self, key: str) -> bool:
        """Return whether a field is set."""
        return self.data.get(key) is not None

    def get_object(self, key: str, *, required: bool = False) -> Fields:
        """Return a nested mapping, which is empty if an optional field is missing."""
        if required and not self.has(key):
            raise self.build_error(key, "is missing: add this field")
        return Fields(self._get(key, dict, "a mapping") or {}, self.title, self.locate(key))

    def list_objects(self, key: str) -> list[Fields]:
        """Return the mappings in a list."""
        items = []
        for index, item in enumerate(self._get(key, list, "a list") or ()):
            if not isinstance(item, dict):
                raise self.build_error(f"{key}[{index}]", f"is {_quote(item)}: use a mapping")
            items.append(Fields(item, self.title, self.locate(f"{key}[{index}]")))
        return items

    def get_text(self, key: str, default: str = "") -> str:
        """Return a string, or `default` if the string is missing or empty."""
        return self._get(key, str, _STRING) or default

    def get_choice(self, key: str, choices: Collection[str], default: str = "") -> str:
        """Return a string that must be one of `choices`, or `default` if the field is missing."""
        value = self.get_text(key)
        if value and value not in choices:
            raise self.build_error(key, f"is {_quote(value)}: use one of {', '.join(choices)}")
        return value or default

    def get_texts(self, key: str) -> dict[str, str]:
        """Return a copy of a mapping of strings, such as `labels`."""
        texts = self.get_object(key)
        return {name: texts.get_text(name) for name in texts.data}

    def list_texts(self, key: str) -> list[str]:
        """Return a list of strings."""
        items = self._get(key, list, "a list") or []
        for index, item in enumerate(items):
            if not isinstance(item, str):
                raise self.build_error(f"{key}[{index}]", f"is {_quote(item)}: use {_STRING}")
        return items

    def get_flag(self, key: str, *, default: bool = False) -> bool:
        """Return a Boolean value."""
        value = self._get(key, bool, "true or false, without quotation marks")
        return default if value is None else value

    @overload
    def get_count(self, key: str, default: int, *, minimum: int = 0) -> int: ...

    @overload
    def get_count(self, key: str, default: None, *, minimum: int = 0) -> int | None: ...

    def get_count(self, key: str, default: int | None, *, minimum: int = 0) -> int | None:
        """Return a whole number, such as `replicas`."""
        value = self.data.get(key)
        if value is None:
            return default
        # kubectl sends 16.0 to the API server as 16.
        if isinstance(value, float) and value.is_integer():
            value = int(value)
        if type(value) is not int or not minimum <= value <= MAX_COUNT:
            remedy = f"use a whole number from {minimum} to {MAX_COUNT}"
            if isinstance(value, str):
                remedy += ", without quotation marks or variables"
            raise self.build_error(key, f"is {_quote(value)}: {remedy}")
        return value

    def refuse_unknown_fields(self, known: Collection[str]) -> None:
        """Raise `BadManifest` for a field that is not in `known`, as `kubectl apply` does."""
        for key in self.data:
            if key not in known:
                similar = get_close_matches(key[:_MAX_QUOTED_LENGTH], known, n=1, cutoff=0.8)
                remedy = f"rename it to {similar[0]}" if similar else "check its indentation"
                raise self.build_error(key, f"is an unknown field: {remedy}, or remove it")

    def build_error(self, key: str, problem: str) -> BadManifest:
        """Return an error that names the object and the field, followed by `problem`."""
        return BadManifest(f"{self.title}: {self.locate(key)} {problem}")

    def locate(self, key: str) -> str:
        """Return the path of a field in the enclosing object."""
        key = key[:_MAX_NAME_LENGTH]
        return f"{self.path}.{key}" if self.path else key

    def _get(self, key: str, expected: type[_T], description: str) -> _T | None:
        value = self.data.get(key)
        if value is not None and not isinstance(value, expected):
            raise self.build_error(key, f"is {_quote(value)}: use {description}")
        return value


class ManifestObject(Fields):
    """A Kubernetes object in a manifest.

    Attributes:
        api_version: The API group and version, such as `apps/v1`.
        group: The API group, which is "" for the core group.
        kind: The kind of the object.
        name: The name of the object. A `generateName` is followed by `*`.
        unique_name: The name that the object would get, with a substitute for a generated suffix.
        position: The index of the object in the manifest.
        namespace: The object's namespace, or else the default namespace. An object of a
            cluster-scoped kind has a namespace here too, which has no meaning.
        metadata: The object's `metadata`.
        uid: The object's UID, or else a substitute that is unique in the manifest.
    """

    def __init__(self, data: Json, default_namespace: str, position: int = 0) -> None:
        super().__init__(data, f"object {position + 1} of the manifest")
        self.api_version, self.kind = self.get_text("apiVersion"), self.get_text("kind")
        for key in ("kind", "apiVersion"):
            if not self.get_text(key):
                raise self.build_error(key, "is missing: pass only Kubernetes objects")
        self.group = self.api_version.rpartition("/")[0]
        metadata = self.get_object("metadata")
        self.name = metadata.get_text("name") or f"{metadata.get_text('generateName')}*"
        self.unique_name, self.position = self.name.replace("*", f"x{position}", 1), position
        self.namespace = metadata.get_text("namespace", default_namespace)
        self.uid = metadata.get_text("uid", f"object-{position}")
        # Each pod repeats these names, so long names would use a lot of memory.
        for key, text in (
            ("kind", self.kind),
            ("metadata.name", self.name.removesuffix("*")),
            ("metadata.namespace", self.namespace),
            ("metadata.uid", self.uid),
        ):
            if len(text) > _MAX_NAME_LENGTH:
                raise self.build_error(
                    key, f"has more than {_MAX_NAME_LENGTH} characters: shorten it"
                )
        self.title = f"{self.kind}/{self.name}"
        self.metadata = self.get_object("metadata")

    @property
    def group_kind(self) -> GroupKind:
        """The API group and the kind."""
        return self.group, self.kind

    @property
    def spec(self) -> Fields:
        """The object's `spec`, which must exist."""
        return self.get_object("spec", required=True)


def _quote(value: object) -> str:
    """Describe a value briefly for an error message."""
    if isinstance(value, dict | list):
        return "a mapping" if isinstance(value, dict) else "a list"
    if value is None or isinstance(value, bool):
        return "empty" if value is None else str(value).lower()
    return f'"{value[:_MAX_QUOTED_LENGTH]}"' if isinstance(value, str) else str(value)
