"""Tests that `mcs scheduler --rehearse` serves the same health probes as a scheduler."""

import asyncio

import pytest
import urllib3

import mcs.app.scheduler
from mcs.app.process import ProcessSettings
from tools.process.free_ports import reserve_port


@pytest.mark.real_time
async def test_a_dry_run_scheduler_serves_health_probes_while_it_waits_for_nats(
    monkeypatch,
):
    waits = asyncio.Event()

    async def wait_for_log(*_):
        waits.set()
        await asyncio.Event().wait()

    def status(path):
        url = f"http://127.0.0.1:{port.port}{path}"
        return urllib3.request("GET", url, retries=False, timeout=30.0).status

    monkeypatch.setattr(mcs.app.scheduler, "wait_for_log", wait_for_log)
    port = reserve_port()
    process = ProcessSettings(metrics_port=port.port)
    running = asyncio.create_task(mcs.app.scheduler.run_scheduler_dry_run(None, "binpack", process))
    try:
        await waits.wait()
        assert await asyncio.to_thread(status, "/healthz") == 200
        assert await asyncio.to_thread(status, "/readyz") == 503
    finally:
        running.cancel()
        await asyncio.wait([running])
        port.release()
