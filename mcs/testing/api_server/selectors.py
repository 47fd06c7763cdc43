"""Parsing of label and field selectors into predicates on manifests."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from mcs.errors import BadSettings, Invalid
from mcs.events.constraints import Requirement
from mcs.kubernetes.label_selectors import parse_selector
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
_EQUAL = re.compile(r"([^=!\s]+)\s*(==|=|!=)\s*(\S*)\Z")


def selector(kind: str, namespace: str, labels: str, fields: str) -> Matches:
    """Build the predicate for the namespace and selectors of a list or watch request.

    Raises:
        Invalid: A selector cannot be parsed, or uses a field that is not selectable.
    """
    try:
        predicates = [_match_labels(each) for each in parse_selector(labels)]
    except BadSettings as error:
        message = f"unable to parse requirement: {error}"
        raise Invalid(message, code=400, reason="BadRequest") from None
    predicates += [
        _parse_field_term(kind, term.strip()) for term in fields.split(",") if term.strip()
    ]
    if namespace:
        predicates.append(lambda manifest: manifest["metadata"].get("namespace") == namespace)
    return lambda manifest: all(matches(manifest) for matches in predicates)


def _match_labels(requirement: Requirement) -> Matches:
    return lambda manifest: requirement.holds(_labels(manifest))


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
