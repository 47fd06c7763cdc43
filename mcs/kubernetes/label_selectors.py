"""Parsing and evaluation of Kubernetes label selectors."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.events.constraints import Requirement
from mcs.kubernetes.kinds import CamelCaseStruct, RequirementSpec

_KEY: Final = r"\w[\w./-]*"
_TERM: Final = re.compile(
    rf"!\s*(?P<absent>{_KEY})|(?P<key>{_KEY})(?:"
    r"\s*(?P<equality>==?|!=)\s*(?P<value>[\w.-]*)"
    r"|\s*(?P<order>[<>])\s*(?P<number>\d+)"
    r"|\s+(?P<set>in|notin)\s*\((?P<values>[\w.,\s-]*)\))?",
    re.ASCII,
)
_OPERATORS: Final = {
    **dict.fromkeys(("=", "==", "in"), "In"),
    **dict.fromkeys(("!=", "notin"), "NotIn"),
    ">": "Gt",
    "<": "Lt",
}


class LabelSelector(CamelCaseStruct, frozen=True, kw_only=True):
    """A label selector, which matches an object if all of its requirements hold."""

    match_labels: dict[str, str] | None = None
    match_expressions: tuple[RequirementSpec, ...] | None = None

    def iterate_requirements(self) -> Iterator[Requirement]:
        """Yield a requirement for each label and expression, with its values sorted."""
        for key, value in (self.match_labels or {}).items():
            yield Requirement(key=key, operator="In", values=(value,))
        for each in self.match_expressions or ():
            values = tuple(sorted(each.values or ()))
            yield Requirement(key=each.key, operator=each.operator, values=values)


def matches_selector(selector: Mapping[str, object], labels: Mapping[str, str]) -> bool:
    """Return whether labels match a selector in JSON form. An empty selector matches everything."""
    requirements = msgspec.convert(selector, LabelSelector).iterate_requirements()
    return all(each.holds(labels) for each in requirements)


def parse_selector(text: str) -> list[Requirement]:
    """Parse a selector as `kubectl get --selector` does, such as `a=1,b in (2,3),!c`.

    Raises:
        BadSettings: The text is not a selector.
    """
    terms = re.split(r",(?![^(]*\))", text) if text.strip() else []
    return [_parse_term(term.strip()) for term in terms]


def _parse_term(term: str) -> Requirement:
    if match := _TERM.fullmatch(term):
        if match["absent"]:
            return Requirement(key=match["absent"], operator="DoesNotExist")
        operator = match["equality"] or match["order"] or match["set"]
        if not operator:
            return Requirement(key=match["key"], operator="Exists")
        listed = match["value"] or match["number"] or match["values"] or ""
        values = tuple(each.strip() for each in listed.split(","))
        if all(len(each.split()) <= 1 for each in values):
            return Requirement(key=match["key"], operator=_OPERATORS[operator], values=values)
    raise BadSettings(
        f"{term!r} is not valid in a label selector: use KEY=VALUE, KEY!=VALUE, 'KEY in (A,B)', "
        "'KEY notin (A,B)', KEY or '!KEY', separated by commas"
    )
