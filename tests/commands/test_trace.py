"""`mcs trace` sends spans from an exported log, and from a live one as they end."""

import asyncio
import sys

import pytest

from mcs import cli
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.otlp import SpanSender
from mcs.app.history import create_history
from mcs.app.traces import send_span_batch, send_traces
from mcs.events.subjects import TICKS
from mcs.testing.nats_server import embedded_server
from tests.adapters.archive.exports import export_to_folder
from tests.otlp_collector import VARIABLE, collecting
from tests.support.logs import WorldLog
from tests.support.pod_lives import born, whole_life
from tests.support.traces import spans_of
from tools.polling import eventually
from tools.process.free_ports import reserve_port


@pytest.fixture
def folder(tmp_path):
    """An exported log with the life of one pod."""
    asyncio.run(export_to_folder(WorldLog(whole_life()).broker, tmp_path / "log"))
    return tmp_path / "log"


def trace(*arguments):
    """Run `mcs trace`, and return its exit code."""
    with pytest.raises(SystemExit) as end:
        cli.main(["trace", *map(str, arguments)])
    return end.value.code or 0


def names(collector):
    return sorted(span.name for _, span in collector.spans)


def test_sending_an_exported_log_twice_uses_the_same_span_ids(folder, monkeypatch, capsys):
    with collecting() as collector:
        monkeypatch.setenv(VARIABLE, collector.url)

        assert trace("--log", folder) == 0
        assert trace("--log", folder) == 0

    assert capsys.readouterr().out == "sent 7 spans\n" * 2
    ids = [(span.trace_id, span.span_id) for _, span in collector.spans]
    assert sorted(ids[:7]) == sorted(ids[7:])


def test_the_pod_and_since_options_filter_spans(folder, monkeypatch):
    with collecting() as collector:
        monkeypatch.setenv(VARIABLE, collector.url)
        assert trace("--log", folder, "--pod", "default/other") == 0
        assert names(collector) == []

        assert trace("--log", folder, "--pod", "default/pod-u1", "--since", "65s") == 0

    assert names(collector) == ["ending", "ending", "running"]


def test_mcs_trace_rejects_the_follow_option_for_an_exported_log(folder, capsys):
    assert trace("--log", folder, "--follow") == 2
    assert "leave out --follow" in capsys.readouterr().err


def test_without_the_otel_exporter_the_error_says_what_to_install(folder, monkeypatch, capsys):
    monkeypatch.setitem(sys.modules, "mcs.adapters.otlp", None)

    assert trace("--log", folder) == 2
    assert "'opentelemetry-exporter-otlp-proto-http>=" in capsys.readouterr().err


async def test_trace_follow_keeps_sending_spans_after_the_collector_rejects_a_batch(
    monkeypatch, caplog
):
    spans = spans_of(whole_life())
    with collecting() as collector:
        monkeypatch.setenv(VARIABLE, collector.url)
        sender = SpanSender()
        collector.status = 400
        await send_span_batch(sender, spans[:3], keep_trying=True)
        collector.status = 200
        await send_span_batch(sender, spans[3:], keep_trying=True)
        sender.close()

    assert len(collector.spans) == len(spans) - 3
    assert (
        "3 spans are dropped: the OpenTelemetry collector responded with HTTP status 400"
        in caplog.text
    )


@pytest.mark.live
async def test_trace_follow_retries_spans_until_the_collector_is_reachable(
    tmp_path, monkeypatch, caplog
):
    world, lease = born(), reserve_port()
    world.cycle()
    monkeypatch.setenv(VARIABLE, f"http://127.0.0.1:{lease.port}")
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "0.1")
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        task = asyncio.create_task(send_traces(create_history(log), follow=True))
        for _, subject, _, data in world.observations:
            await log.append([(subject, data)])
        await log.append([(subject, data) for _, subject, data, _ in world.decisions])

        async def tick_and_check_log():
            await log.append([(TICKS, b"{}")])
            return "sending traces" in caplog.text

        await eventually(tick_and_check_log, interval_s=0.1)
        with collecting(lease.port) as collector:
            await eventually(lambda: names(collector) == ["waiting"])
        task.cancel()
        await asyncio.wait({task})
        await log.close()
    lease.release()
