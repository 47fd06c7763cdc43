"""The work of ``mcs trace``: read the log, make spans of it, and send them."""

from __future__ import annotations

import logging
import time
from collections.abc import AsyncGenerator, AsyncIterator, Container
from contextlib import aclosing, closing
from typing import TYPE_CHECKING, Final

import click

from mcs.adapters.extras import install_advice
from mcs.adapters.process.clock import SystemClock
from mcs.app.log_source import LogSource, open_log
from mcs.commands.read_log import Selection, settled
from mcs.errors import BadSettings, Refused, Unavailable
from mcs.log.reader import Ends, chronicle
from mcs.log.starting_state import starting_state
from mcs.ports import Stored
from mcs.projections.state import State
from mcs.query.pods.pod_trace import PodSpan, PodTraces
from mcs.runtime.retry import retry
from mcs.text.log_lines import LogFormatter

if TYPE_CHECKING:
    from mcs.adapters.otlp import SpanSender

_logger = logging.getLogger(__name__)

_BATCH: Final = 512  # spans, as many as OpenTelemetry's own processor sends at once
_HOLD_S: Final = 1.0  # spans wait so long for others
_RETRY_S: Final = 1.0
_MAX_RETRY_S: Final = 30.0


async def send_traces(source: LogSource, selection: Selection) -> None:
    """Send the selected pods' spans that ended since ``selection.since_ns``.

    Raises:
        BadSettings: the extra ``otel`` is not installed, or this log has no new events to follow.
        Unavailable: the collector does not accept them. With ``follow``, they are sent again,
            or dropped if it will never accept them.
    """
    sent = 0
    async with open_log(source, name="mcs trace") as log:
        ends = await Ends.of(log)
        selection = await settled(source, log, ends, selection)
        before = await starting_state(log, log.snapshots, ends, State, whole=True)
        messages = chronicle(log, ends, follow=selection.follow)
        batches = _batches(messages, selection, before.backlog.proxies)
        with closing(_sender()) as sender:
            async with aclosing(messages), aclosing(batches):
                async for spans in batches:
                    await send(sender, spans, insist=selection.follow)
                    sent += len(spans)
    click.echo(f"sent {sent} spans")


def _sender() -> SpanSender:
    try:
        from mcs.adapters.otlp import SpanSender
    except ImportError as error:
        raise BadSettings(
            f"mcs trace needs the OpenTelemetry exporter ({error}). {install_advice('otel')}"
        ) from error
    return SpanSender()


async def send(sender: SpanSender, spans: list[PodSpan], *, insist: bool) -> None:
    """Send a batch; ``insist``: until the collector has it, or refuses it for good.

    Raises:
        Unavailable: without ``insist``, if the collector does not accept it.
    """
    if not insist:
        await sender.send(spans)
        return
    clock = SystemClock()

    async def attempt() -> None:
        try:
            await sender.send(spans)
        except Refused as error:  # it would refuse them again, and delay all others
            _logger.warning("%d spans are dropped: %s", len(spans), error)
        except Unavailable:
            await clock.sleep(sender.asked_s)
            raise

    await retry(
        attempt,
        clock,
        on=Unavailable,
        what="sending traces",
        wait_s=_RETRY_S,
        max_wait_s=_MAX_RETRY_S,
    )


async def _batches(
    messages: AsyncIterator[Stored], selection: Selection, older: Container[str]
) -> AsyncGenerator[list[PodSpan], None]:
    """Spans in batches. An active scheduler appends every few seconds, so none waits for long."""
    formatter, traces = LogFormatter(), PodTraces(older)
    spans: list[PodSpan] = []
    sent_s = time.monotonic()
    async for stored in messages:
        for line in formatter.lines(stored):
            if selection.has_pod(line):
                spans += [s for s in traces.take(line) if s.ended_ns >= selection.since_ns]
        if len(spans) >= _BATCH or (spans and time.monotonic() - sent_s > _HOLD_S):
            yield spans
            spans, sent_s = [], time.monotonic()
    if spans:
        yield spans
