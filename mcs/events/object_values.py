"""Decodes the `value` of an `ObjectObserved` event into typed fields.

The value is text in the log, in snapshots and in the state digest, so its format cannot change.
It depends on the kind of the object:

    Namespace                               c1,c3;restricted
    ServiceAccount, PersistentVolumeClaim   c1,c3
    PriorityClass                           100;Never;default;only=c1,c3
    RuntimeClass                            {"selector":{"pool":"sandbox"},"overhead":{"cpu":250}}
    Consent                                 {"services":["ALL"],"identity":["c2"]}

Agents write these values in `mcs.kubernetes.objects`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

import msgspec

from mcs.events.constraints import Toleration
from mcs.events.event import Count, EventPart
from mcs.names import ALL_SOURCES

_PRIORITY_CLASS: Final = re.compile(
    r"(?P<priority>-?\d{1,10})(?P<never>;Never)?(?:;default)?"
    r"(?:;(?P<rule>only|except)=(?P<sources>[^;]*))?\Z"
)


class AllowedSources(msgspec.Struct, frozen=True):
    """The source clusters whose pods may use a Namespace, ServiceAccount or PVC of a target.

    Attributes:
        names: The cluster names. `ALL` stands for every cluster.
    """

    names: frozenset[str]

    def is_open_to(self, source: str) -> bool:
        """Return whether pods of the source cluster may use the object."""
        return source in self.names or ALL_SOURCES in self.names


class Consent(EventPart, frozen=True, kw_only=True):
    """The targets in which remote pods may use the Services and ServiceAccounts of a source.

    `ALL` stands for every target.

    Attributes:
        services: The targets to which the Services are open.
        identity: The targets to which the ServiceAccounts are lent.
        pods: Further targets that may run the pods of a namespace, but get no such access.
    """

    services: tuple[str, ...] = ()
    identity: tuple[str, ...] = ()
    pods: tuple[str, ...] = ()


@lru_cache(maxsize=1024)
def parse_consent(value: str) -> Consent:
    """Decode the value of a `Consent` object. A malformed value allows nothing."""
    try:
        return msgspec.json.decode(value, type=Consent)
    except (msgspec.DecodeError, RecursionError):
        return Consent()


class ReportedPriorityClass(msgspec.Struct, frozen=True, kw_only=True):
    """A PriorityClass as the agent of its cluster reported it.

    Attributes:
        priority: The priority value. It is None if the reported text has none, as in the events
            for a scheduler before schema 5.
        preempts: Whether pods of the class may preempt other pods.
        is_default: Whether pods without a class get this class.
        only: The only source clusters that may use the class, or None if there is no such list.
        refused: The source clusters that may not use the class.
    """

    priority: int | None = None
    preempts: bool = True
    is_default: bool = False
    only: frozenset[str] | None = None
    refused: frozenset[str] = frozenset()

    def is_open_to(self, source: str) -> bool:
        """Return whether pods of the source cluster may use this PriorityClass."""
        return source not in self.refused and (self.only is None or source in self.only)


class ReportedRuntimeClass(EventPart, frozen=True, kw_only=True):
    """The node selector, tolerations and overhead that a RuntimeClass adds to its pods."""

    selector: dict[str, str] = {}
    tolerations: tuple[Toleration, ...] = ()
    overhead: dict[str, Count] = {}


@lru_cache(maxsize=1024)
def parse_runtime_class(value: str) -> ReportedRuntimeClass:
    """Parse the text in which an agent reports a RuntimeClass.

    Empty or malformed text gives a class that adds nothing to its pods.
    """
    try:
        return msgspec.json.decode(value, type=ReportedRuntimeClass)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return ReportedRuntimeClass()


@lru_cache(maxsize=1024)
def parse_allowed_sources(value: str) -> AllowedSources:
    """Parse the allowed source clusters from a reported Namespace, ServiceAccount or PVC."""
    # The value of a Namespace has the form "<sources>;<Pod Security level>", and only the sources
    # are needed. Agents append the level so that the reported value changes when the level changes.
    return AllowedSources(frozenset(value.partition(";")[0].split(",")))


ELECT_SCOPE_PREFIX: Final = ";elect="
"""The prefix of the `elect` label in the `ObjectObserved.value` of a Namespace."""


def parse_elect_scope(value: str) -> str:
    """Return the `elect` label of a reported Namespace, or "" if it has none."""
    return value.partition(ELECT_SCOPE_PREFIX)[2]


@lru_cache(maxsize=1024)
def parse_priority_class(value: str) -> ReportedPriorityClass:
    """Parse the text in which an agent reports a PriorityClass.

    Malformed text gives a class without a priority.
    """
    is_default = ";default" in value
    match = _PRIORITY_CLASS.match(value)
    if match is None:
        return ReportedPriorityClass(is_default=is_default)
    sources = frozenset((match["sources"] or "").split(","))
    return ReportedPriorityClass(
        priority=int(match["priority"]),
        preempts=not match["never"],
        is_default=is_default,
        only=sources if match["rule"] == "only" else None,
        refused=sources if match["rule"] == "except" else frozenset(),
    )


def strip_class_sources(value: str) -> str:
    """Remove the list of source clusters from the text that reports a PriorityClass.

    Schema 6 added this list.
    """
    return value.partition(";only=")[0].partition(";except=")[0]


def find_default_class_name(classes: Mapping[str, ReportedPriorityClass]) -> str | None:
    """Return the name of the default PriorityClass, or None if there is no default.

    If several classes are the default, Kubernetes uses the one with the lowest priority.
    """
    defaults = [
        (reported.priority, name)
        for name, reported in classes.items()
        if reported.is_default and reported.priority is not None
    ]
    return min(defaults)[1] if defaults else None
