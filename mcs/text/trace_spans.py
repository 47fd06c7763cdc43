"""The trace spans of a pod, in the form that `mcs trace` passes to an exporter."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec


class SpanEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An event of the log that is attached to a trace span. `name` is the event's type."""

    time_ns: int
    name: str
    attributes: Mapping[str, str | int]


class PodSpan(msgspec.Struct, frozen=True, kw_only=True):
    """A completed span in the trace of a pod.

    Attributes:
        parent_id: The id of the parent span, or 0 for the root span.
        error: The reason why the span failed, or an empty string if it succeeded.
    """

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
