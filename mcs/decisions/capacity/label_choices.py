"""Matches a pod against node labels whose values an autoscaler chooses when it adds the node.

The logic follows `Requirements.Compatible` in sigs.k8s.io/karpenter/pkg/scheduling. A pod matches
if, for each label, some value satisfies both the node pool and the pod.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from mcs.events.constraints import Requirement
from mcs.events.node_pools import LabelChoices

_INT64_LIMIT: Final = 1 << 63


def can_satisfy_requirements(
    requirements: Iterable[Requirement], labels: Mapping[str, str], choices: LabelChoices
) -> bool:
    """Return whether a new node with the fixed `labels` can satisfy all of a pod's requirements."""
    undecided: dict[str, list[Requirement]] = defaultdict(list)
    for requirement in requirements:
        if requirement.key not in labels and choices.includes(requirement.key):
            undecided[requirement.key].append(requirement)
        elif not requirement.holds(labels):
            return False
    return all(
        _have_common_value([*of_pod, *(each for each in choices.requirements if each.key == key)])
        for key, of_pod in undecided.items()
    )


def _have_common_value(requirements: Sequence[Requirement]) -> bool:
    """Return whether some value of a label, or its absence, satisfies all requirements on it."""
    operators = {each.operator for each in requirements}
    if operators <= {"NotIn", "DoesNotExist"}:
        return True
    if not operators <= {"In", "NotIn", "Exists", "Gt", "Lt"}:
        return False
    excluded = {value for each in requirements if each.operator == "NotIn" for value in each.values}
    try:
        above = [int(each.values[0]) for each in requirements if each.operator == "Gt"]
        below = [int(each.values[0]) for each in requirements if each.operator == "Lt"]
    except (ValueError, IndexError):
        return False
    numbers = range(max(above, default=-_INT64_LIMIT) + 1, min(below, default=_INT64_LIMIT))
    if "In" not in operators:
        # The range can be huge, but `any` stops at the first number that is not excluded.
        return any(str(number) not in excluded for number in numbers)
    allowed = set.intersection(
        *(set(each.values) for each in requirements if each.operator == "In")
    )
    is_bounded = bool(above or below)
    return any(not is_bounded or _is_in_range(value, numbers) for value in allowed - excluded)


def _is_in_range(value: str, numbers: range) -> bool:
    try:
        return int(value) in numbers
    except ValueError:
        return False
