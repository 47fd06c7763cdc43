"""Export of spans to an OpenTelemetry collector, using OTLP over HTTP.

The standard `OTEL_EXPORTER_OTLP_*` environment variables set the endpoint, headers, certificates
and compression. See https://opentelemetry.io/docs/specs/otel/protocol/exporter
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
from mcs.text.trace_spans import PodSpan

_RETRYABLE_STATUSES: Final = {429, 502, 503, 504}
"""The HTTP status codes after which OTLP allows a client to resend spans.

See "Failures" in https://opentelemetry.io/docs/specs/otlp
"""
_MAX_RETRY_AFTER_S: Final = 600.0
_CREDENTIAL_PROVIDER_VARIABLES: Final = {
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_CREDENTIAL_PROVIDER",
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_TRACES_CREDENTIAL_PROVIDER",
}
_SCOPE = InstrumentationScope("mcs", mcs.__version__)


class SpanSender:
    """A client that sends spans to an OpenTelemetry collector.

    Attributes:
        retry_after_s: The delay that the collector requested in the Retry-After header of its last
            response, or 0.
    """

    def __init__(self) -> None:
        self.retry_after_s = 0.0
        self._status = 0
        # The OTLP exporter reports only success or failure. To learn the HTTP status, pass it a
        # session with a response hook. If an OpenTelemetry credential provider is configured, pass
        # no session, because the exporter must use the provider's session.
        session = None if _CREDENTIAL_PROVIDER_VARIABLES & os.environ.keys() else requests.Session()
        if session is not None:
            session.hooks["response"].append(self._record_response)
        self._exporter = OTLPSpanExporter(session=session)

    async def send(self, spans: Sequence[PodSpan]) -> None:
        """Send spans to the collector. Spans keep their IDs when they are sent again.

        Raises:
            Refused: The collector rejected the spans permanently.
            Unavailable: The collector rejected the spans temporarily, or did not respond in time.
        """
        self.retry_after_s, self._status = 0.0, 0
        sdk_spans = [_to_sdk_span(span) for span in spans]
        if await asyncio.to_thread(self._exporter.export, sdk_spans) is SpanExportResult.SUCCESS:
            return
        outcome = (
            f"responded with HTTP status {self._status}" if self._status else "did not respond"
        )
        error_type = (
            Refused if self._status and self._status not in _RETRYABLE_STATUSES else Unavailable
        )
        raise error_type(
            f"the OpenTelemetry collector {outcome}: check OTEL_EXPORTER_OTLP_ENDPOINT (by default "
            "http://localhost:4318)"
        )

    def _record_response(self, response: requests.Response, **_: object) -> None:
        self._status = response.status_code
        retry_after = response.headers.get("Retry-After", "")
        self.retry_after_s = (
            min(float(retry_after), _MAX_RETRY_AFTER_S) if retry_after.isdecimal() else 0.0
        )

    def close(self) -> None:
        """Close the connection to the collector."""
        self._exporter.shutdown()  # type: ignore[no-untyped-call]  # the SDK lacks type hints


def _to_sdk_span(span: PodSpan) -> ReadableSpan:
    status = Status(StatusCode.ERROR, span.error) if span.error else Status()
    return ReadableSpan(
        name=span.name,
        context=_build_span_context(span.trace_id, span.span_id),
        parent=_build_span_context(span.trace_id, span.parent_id) if span.parent_id else None,
        resource=Resource({"service.name": span.service, "k8s.cluster.name": span.cluster}),
        attributes=span.attributes,
        events=[Event(event.name, event.attributes, event.time_ns) for event in span.events],
        status=status,
        start_time=span.begun_ns,
        end_time=span.ended_ns,
        instrumentation_scope=_SCOPE,
    )


def _build_span_context(trace_id: int, span_id: int) -> SpanContext:
    sampled = TraceFlags(TraceFlags.SAMPLED)
    return SpanContext(trace_id, span_id, is_remote=False, trace_flags=sampled)
