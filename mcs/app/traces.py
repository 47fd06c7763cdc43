"""Sends the trace spans of pods to an OpenTelemetry collector, for `mcs trace`."""

from __future__ import annotations

import logging
from contextlib import aclosing, closing
from typing import TYPE_CHECKING, Final

from mcs.adapters.extras import format_extra_install_hint
from mcs.adapters.process.clock import SystemClock
from mcs.errors import BadSettings, Refused, Unavailable
from mcs.query.history import History
from mcs.query.pods.references import NameArgument
from mcs.runtime.retry import retry
from mcs.text.trace_spans import PodSpan

if TYPE_CHECKING:
    from mcs.adapters.otlp import SpanSender

_logger = logging.getLogger(__name__)

_RETRY_S: Final = 1.0
_MAX_RETRY_S: Final = 30.0


async def send_traces(
    history: History,
    *,
    pod: str | NameArgument = "",
    namespace: str = "",
    since: str = "",
    follow: bool = False,
    whole_log: bool = False,
) -> int:
    """Send trace spans of pods from the log to OpenTelemetry, and return how many were sent.

    The spans are those that `History.spans` yields for these arguments.

    Raises:
        BadSettings: The extra `otel` is not installed, or `follow` is set for an exported log.
        Unavailable: The collector does not accept the spans. With `follow`, they are sent again
            instead, or dropped if the collector will never accept them.
    """
    sent = 0
    with closing(_create_sender()) as sender:
        batches = history.spans(
            pod=pod, namespace=namespace, since=since, follow=follow, whole_log=whole_log
        )
        async with aclosing(batches):
            async for spans in batches:
                await send_span_batch(sender, spans, keep_trying=follow)
                sent += len(spans)
    return sent


def _create_sender() -> SpanSender:
    try:
        from mcs.adapters.otlp import SpanSender
    except ImportError as error:
        raise BadSettings(
            f"mcs trace needs the OpenTelemetry exporter ({error}). "
            f"{format_extra_install_hint('otel')}"
        ) from error
    return SpanSender()


async def send_span_batch(sender: SpanSender, spans: list[PodSpan], *, keep_trying: bool) -> None:
    """Send a batch of trace spans to the OpenTelemetry collector.

    With `keep_trying`, retry until the spans are accepted or permanently rejected.

    Raises:
        Unavailable: The collector does not accept the spans, and `keep_trying` is not set.
    """
    if not keep_trying:
        await sender.send(spans)
        return
    clock = SystemClock()

    async def attempt() -> None:
        try:
            await sender.send(spans)
        except Refused as error:
            # The trace collector has refused these spans and would refuse a retry too. Drop the
            # spans, so that they do not block the export of later spans.
            _logger.warning("%d spans are dropped: %s", len(spans), error)
        except Unavailable:
            await clock.sleep(sender.retry_after_s)
            raise

    await retry(
        attempt,
        clock,
        on=Unavailable,
        what="sending traces",
        wait_s=_RETRY_S,
        max_wait_s=_MAX_RETRY_S,
    )
