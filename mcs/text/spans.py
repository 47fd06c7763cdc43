"""Trace spans of a pod, in the form in which `mcs trace` passes them to an exporter."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec


class SpanEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An event of the log. ``name``: its tag."""

    time_ns: int
    name: str
    attributes: Mapping[str, str | int]


class PodSpan(msgspec.Struct, frozen=True, kw_only=True):
    """A span that has ended. ``parent_id`` 0: it is the root. ``error``: why it failed, if so."""

    trace_id: int
    span_id: int
    parent_id: int
    name: str
    service: str
    cluster: str
    begun_ns: int
    ended_ns: int
    attributes: Mapping[str, str | int]
    events: tuple[SpanEvent, ...] = ()
    error: str = ""
