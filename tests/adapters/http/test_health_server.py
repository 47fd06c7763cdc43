"""Tests for /metrics, /healthz, /readyz and /debug/placements."""

import json

import aiohttp
import pytest
from prometheus_client import CollectorRegistry, Counter

from mcs.adapters.http.health_server import serve_health
from mcs.errors import BadSettings


async def get(port, path, host="127.0.0.1"):
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"http://{host}:{port}{path}") as answer,
    ):
        return answer.status, await answer.text()


async def test_health_readiness_and_metrics_are_served():
    registry, reasons = CollectorRegistry(), ["not yet"]
    Counter("things", "Things", registry=registry).inc(3)
    server = serve_health(
        0, registry, unready_reason=lambda: reasons[0] if reasons else "", host="127.0.0.1"
    )
    async with server as port:
        assert await get(port, "/healthz") == (200, "ok\n")
        assert await get(port, "/readyz") == (503, "not yet\n")
        reasons.clear()
        assert await get(port, "/readyz") == (200, "ok\n")
        status, text = await get(port, "/metrics")

    assert status == 200
    assert "things_total 3.0" in text


async def test_healthz_fails_on_a_fatal_problem_while_readyz_succeeds_for_a_degraded_process():
    reasons = {"lacks": "", "broken": ""}
    server = serve_health(
        0,
        CollectorRegistry(),
        unready_reason=str,
        degraded_reason=lambda: reasons["lacks"],
        fatal_reason=lambda: reasons["broken"],
        host="127.0.0.1",
    )
    async with server as port:
        reasons |= {"lacks": "no log", "broken": "nobody looks for it"}
        assert await get(port, "/readyz") == (200, "ok, but no log\n")
        assert await get(port, "/healthz") == (503, "nobody looks for it\n")


async def test_the_debug_placements_endpoint_returns_json_with_control_characters_escaped():
    waits = {"pod": "\x1b[2J\x9b2J<script>"}
    server = serve_health(
        0,
        CollectorRegistry(),
        unready_reason=str,
        describe_placements=lambda: waits,
        host="127.0.0.1",
    )
    async with server as port, aiohttp.ClientSession() as session:
        url = f"http://127.0.0.1:{port}/debug/placements"
        async with session.get(url) as answer:
            text = await answer.text()
            assert answer.content_type == "application/json"

    assert json.loads(text) == waits
    assert text.replace("\n", "").isascii()
    assert text.replace("\n", "").isprintable()


async def test_the_debug_placements_endpoint_returns_404_if_it_is_not_configured():
    async with serve_health(0, CollectorRegistry(), unready_reason=str, host="127.0.0.1") as port:
        assert (await get(port, "/debug/placements"))[0] == 404


async def test_the_error_for_a_port_in_use_names_the_port_and_the_option():
    registry = CollectorRegistry()
    async with serve_health(0, registry, unready_reason=str, host="127.0.0.1") as port:
        with pytest.raises(BadSettings, match=f"port {port}.*--metrics-port"):
            async with serve_health(port, registry, unready_reason=str, host="127.0.0.1"):
                pass


@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]"])
async def test_probes_are_answered_in_both_ip_families(host):
    async with serve_health(0, CollectorRegistry(), unready_reason=str) as port:
        assert await get(port, "/healthz", host) == (200, "ok\n")
