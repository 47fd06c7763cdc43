"""Evaluation of Kubernetes label selectors."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from mcs.events.constraints import Requirement
from mcs.kubernetes.kinds import CamelCaseStruct, RequirementSpec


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
