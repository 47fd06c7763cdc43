"""Parsing of label and field selectors into predicates on manifests."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from mcs.errors import Invalid
from mcs.testing.api_server import Json

Matches = Callable[[Json], bool]
"""A predicate that returns whether a manifest matches a selector."""

_BY_METADATA: Final = {
    "metadata.name": ("metadata", "name"),
    "metadata.namespace": ("metadata", "namespace"),
}
_FIELDS: Final[Mapping[str, Mapping[str, tuple[str, str]]]] = {
    "Pod": {
        "spec.nodeName": ("spec", "nodeName"),
        "spec.hostNetwork": ("spec", "hostNetwork"),
        "spec.restartPolicy": ("spec", "restartPolicy"),
        "spec.schedulerName": ("spec", "schedulerName"),
        "status.phase": ("status", "phase"),
        "status.podIP": ("status", "podIP"),
    },
    "Event": {
        "involvedObject.kind": ("involvedObject", "kind"),
        "involvedObject.uid": ("involvedObject", "uid"),
        "reason": ("reason", ""),
        "source": ("source", "component"),
    },
    "Secret": {"type": ("type", "")},
    "Namespace": {"status.phase": ("status", "phase")},
}
_COMMA = re.compile(r",(?![^(]*\))")
_SET = re.compile(r"(\S+)\s+(in|notin)\s+\(([^)]*)\)\Z")
_EQUAL = re.compile(r"([^=!\s]+)\s*(==|=|!=)\s*(\S*)\Z")


def selector(kind: str, namespace: str, labels: str, fields: str) -> Matches:
    """Build the predicate for the namespace and selectors of a list or watch request.

    Raises:
        Invalid: A selector cannot be parsed, or uses a field that is not selectable.
    """
    predicates = [_parse_label_term(term.strip()) for term in _COMMA.split(labels) if term.strip()]
    predicates += [
        _parse_field_term(kind, term.strip()) for term in fields.split(",") if term.strip()
    ]
    if namespace:
        predicates.append(lambda manifest: manifest["metadata"].get("namespace") == namespace)
    return lambda manifest: all(matches(manifest) for matches in predicates)


def _parse_label_term(term: str) -> Matches:
    if match := _SET.match(term):
        key, operator, text = match.groups()
        values = {value.strip() for value in text.split(",")}
        if operator == "in":
            return lambda manifest: _labels(manifest).get(key) in values
        return lambda manifest: _labels(manifest).get(key) not in values
    if match := _EQUAL.match(term):
        key, operator, value = match.groups()
        if operator == "!=":
            return lambda manifest: _labels(manifest).get(key) != value
        return lambda manifest: _labels(manifest).get(key) == value
    if any(character in term for character in " =()"):
        raise Invalid(f"unable to parse requirement: {term!r}", code=400, reason="BadRequest")
    if term.startswith("!"):
        return lambda manifest: term[1:] not in _labels(manifest)
    return lambda manifest: term in _labels(manifest)


def _parse_field_term(kind: str, term: str) -> Matches:
    match = _EQUAL.match(term)
    if match is None:
        raise Invalid(f"invalid selector: {term!r}", code=400, reason="BadRequest")
    key, operator, value = match.groups()
    path = _FIELDS.get(kind, {}).get(key) or _BY_METADATA.get(key)
    if path is None:
        raise Invalid(f"field label not supported: {key}", code=400, reason="BadRequest")
    outer, inner = path
    same = operator != "!="

    def matches(manifest: Json) -> bool:
        part: Any = manifest.get(outer) or {}
        actual = part.get(inner) if inner else part
        return ("true" if actual is True else actual or "") == value

    return matches if same else lambda manifest: not matches(manifest)


def _labels(manifest: Json) -> Mapping[str, str]:
    return manifest["metadata"].get("labels") or {}
