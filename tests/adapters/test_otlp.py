"""Tests that spans reach an OpenTelemetry collector unchanged, with standard attribute names."""

import socket

import pytest
from opentelemetry.semconv._incubating.attributes import k8s_attributes, service_attributes
from opentelemetry.trace import format_trace_id

from mcs.adapters.otlp import SpanSender
from mcs.errors import Refused, Unavailable
from tests.otlp_collector import VARIABLE, attributes, collecting
from tests.support.pod_lives import whole_life
from tests.support.traces import spans_of


@pytest.fixture
def collector(monkeypatch):
    with collecting() as collector:
        monkeypatch.setenv(VARIABLE, collector.url)
        yield collector


async def send_spans(spans):
    sender = SpanSender()
    try:
        await sender.send(spans)
    finally:
        sender.close()


async def test_exported_spans_reach_the_otlp_collector_with_their_ids_times_and_events(collector):
    spans = spans_of(whole_life())

    await send_spans(spans)

    arrived = {span.span_id: span for _, span in collector.spans}
    assert len(arrived) == len(spans)
    for span in spans:
        found = arrived[span.span_id.to_bytes(8)]
        assert found.trace_id.hex() == format_trace_id(span.trace_id)
        assert int.from_bytes(found.parent_span_id) == span.parent_id
        assert found.name == span.name
        assert (found.start_time_unix_nano, found.end_time_unix_nano) == (
            span.begun_ns,
            span.ended_ns,
        )
        assert [each.name for each in found.events] == [each.name for each in span.events]


async def test_span_attribute_names_follow_the_opentelemetry_semantic_conventions(collector):
    await send_spans(spans_of(whole_life()))

    own = {"mcs.attempts", "mcs.placement", "mcs.target"}
    found = {name for _, span in collector.spans for name in attributes(span)}
    assert found - own == {
        k8s_attributes.K8S_NAMESPACE_NAME,
        k8s_attributes.K8S_NODE_NAME,
        k8s_attributes.K8S_POD_NAME,
        k8s_attributes.K8S_POD_UID,
    }
    assert {name for resource, _ in collector.spans for name in resource} == {
        service_attributes.SERVICE_NAME,
        k8s_attributes.K8S_CLUSTER_NAME,
    }


async def test_spans_that_the_otlp_collector_rejects_are_not_sent_again(collector):
    collector.status = 400

    with pytest.raises(Refused, match=f"responded with HTTP status 400: check {VARIABLE}"):
        await send_spans(spans_of(whole_life()))
    assert collector.asked == 1


@pytest.mark.parametrize("status", [429, 502, 503, 504])
async def test_a_retryable_error_from_the_otlp_collector_is_raised_with_its_retry_after_delay(
    collector, status
):
    collector.status, collector.retry_after = status, "70"
    sender = SpanSender()

    with pytest.raises(Unavailable, match=f"responded with HTTP status {status}") as refused:
        await sender.send(spans_of(whole_life()))
    assert type(refused.value) is Unavailable
    assert sender.retry_after_s == 70
    collector.retry_after = ""
    collector.status = 200
    await sender.send(spans_of(whole_life()))
    assert (len(collector.spans), sender.retry_after_s) == (7, 0)
    sender.close()


async def test_an_unresponsive_collector_raises_unavailable(monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv(VARIABLE, f"http://127.0.0.1:{silent.getsockname()[1]}")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "0.2")

        with pytest.raises(Unavailable, match="did not respond"):
            await send_spans(spans_of(whole_life()))
