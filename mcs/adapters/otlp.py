"""Sends spans to an OpenTelemetry collector, by OTLP over HTTP.

Endpoint, headers, certificates and compression are those of the environment variables
``OTEL_EXPORTER_OTLP_…`` (opentelemetry.io/docs/specs/otel/protocol/exporter).
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from typing import Final

import requests
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import Event, ReadableSpan
from opentelemetry.sdk.trace.export import SpanExportResult
from opentelemetry.sdk.util.instrumentation import InstrumentationScope
from opentelemetry.trace import SpanContext, Status, StatusCode, TraceFlags

import mcs
from mcs.errors import Refused, Unavailable
from mcs.text.spans import PodSpan

_AGAIN: Final = {429, 502, 503, 504}
"""Only after these may spans be sent again (opentelemetry.io/docs/specs/otlp, "Failures")."""
_LONGEST_WAIT_S: Final = 600.0
_PROVIDERS: Final = {
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_CREDENTIAL_PROVIDER",
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_TRACES_CREDENTIAL_PROVIDER",
}
_SCOPE = InstrumentationScope("mcs", mcs.__version__)


class SpanSender:
    """A connection to the collector. ``asked_s``: how long it asked us to wait, when it refused."""

    def __init__(self) -> None:
        self.asked_s = 0.0
        self._status = 0
        # The exporter says only that it failed. A provider of credentials has a session of its own.
        session = None if _PROVIDERS & os.environ.keys() else requests.Session()
        if session is not None:
            session.hooks["response"].append(self._answered)
        self._exporter = OTLPSpanExporter(session=session)

    async def send(self, spans: Sequence[PodSpan]) -> None:
        """Send spans; those that the collector has already get the same ids.

        Raises:
            Refused: the collector will never accept them.
            Unavailable: it does not accept them now, or does not answer in time.
        """
        self.asked_s, self._status = 0.0, 0
        found = [_readable(span) for span in spans]
        if await asyncio.to_thread(self._exporter.export, found) is SpanExportResult.SUCCESS:
            return
        answer = f"answers with status {self._status}" if self._status else "does not answer"
        kind = Refused if self._status and self._status not in _AGAIN else Unavailable
        raise kind(
            f"the OpenTelemetry collector {answer}: check OTEL_EXPORTER_OTLP_ENDPOINT (by default "
            "http://localhost:4318)"
        )

    def _answered(self, response: requests.Response, **_: object) -> None:
        self._status = response.status_code
        asked = response.headers.get("Retry-After", "")
        self.asked_s = min(float(asked), _LONGEST_WAIT_S) if asked.isdecimal() else 0.0

    def close(self) -> None:
        """Close the connection."""
        self._exporter.shutdown()  # type: ignore[no-untyped-call]  # it has no annotations


def _readable(span: PodSpan) -> ReadableSpan:
    status = Status(StatusCode.ERROR, span.error) if span.error else Status()
    return ReadableSpan(
        name=span.name,
        context=_context(span.trace_id, span.span_id),
        parent=_context(span.trace_id, span.parent_id) if span.parent_id else None,
        resource=Resource({"service.name": span.service, "k8s.cluster.name": span.cluster}),
        attributes=span.attributes,
        events=[Event(each.name, each.attributes, each.time_ns) for each in span.events],
        status=status,
        start_time=span.begun_ns,
        end_time=span.ended_ns,
        instrumentation_scope=_SCOPE,
    )


def _context(trace_id: int, span_id: int) -> SpanContext:
    sampled = TraceFlags(TraceFlags.SAMPLED)
    return SpanContext(trace_id, span_id, is_remote=False, trace_flags=sampled)
