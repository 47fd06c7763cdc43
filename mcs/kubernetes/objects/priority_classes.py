"""The PriorityClasses of a target: how they are reported, and which sources may use them.

A system class is closed to other clusters by default, and any other class is open. The label
`from.multicluster-scheduler/ALL` overrides that default, and the label for one source overrides
both. The value `enabled` opens the class, and any other value closes it.

The reported value is the priority, followed by these optional parts:

- `;Never`: pods of the class do not preempt other pods.
- `;default`: pods without a class get this class.
- `;only=c1,c3` or `;except=c1,c3`: the sources that may, or may not, use the class.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.events.object_values import find_default_class_name, parse_priority_class
from mcs.kubernetes.kinds import PriorityClass
from mcs.names import ALL_SOURCES, NAMESPACE_ENABLED, SOURCE_LABELS

HIGHEST_USER_PRIORITY: Final = 1_000_000_000
"""Kubernetes reserves higher values for its system classes (`HighestUserDefinablePriority`)."""

MAX_SOURCES: Final = 64
"""The maximum number of sources reported for one object, so its labels cannot fill the log."""


def encode_priority_class(item: PriorityClass) -> str:
    """Encode a PriorityClass as the string in its observation, such as `1000;Never;default`."""
    never = ";Never" if item.preemption_policy == "Never" else ""
    default = ";default" if item.global_default else ""
    return f"{item.value}{never}{default}{_format_sources(item)}"


def _format_sources(item: PriorityClass) -> str:
    is_enabled = {
        key.removeprefix(SOURCE_LABELS): value == NAMESPACE_ENABLED
        for key, value in sorted((item.metadata.labels or {}).items())
        if key.startswith(SOURCE_LABELS)
    }
    is_open = is_enabled.pop(ALL_SOURCES, item.value <= HIGHEST_USER_PRIORITY)
    refused = [source for source, enabled in is_enabled.items() if not enabled]
    # The reported list of sources has at most `MAX_SOURCES` entries. Truncating a list of refused
    # sources would give the omitted sources access to the PriorityClass. If too many sources are
    # refused, report the list of accepted sources instead.
    if is_open and len(refused) <= MAX_SOURCES:
        return f";except={','.join(refused)}" if refused else ""
    accepted = [source for source, enabled in is_enabled.items() if enabled]
    return f";only={','.join(accepted[:MAX_SOURCES])}"


def may_use_priority_class(source: str, encoded_class: str) -> bool:
    """Return whether pods of `source` may use the PriorityClass in `encoded_class`."""
    return parse_priority_class(encoded_class).is_open_to(source)


def find_default_priority_class(
    priority_classes: Iterable[tuple[str, str]],
) -> tuple[str, str] | None:
    """Return the name and encoded value of a cluster's default PriorityClass, or None.

    If several classes are the default, Kubernetes uses the one with the lowest priority.

    Args:
        priority_classes: The name and reported value of each class in a cluster.
    """
    values = dict(priority_classes)
    decoded = {name: parse_priority_class(value) for name, value in values.items()}
    default = find_default_class_name(decoded)
    return None if default is None else (default, values[default])
