"""Tests that mcs processes can start before NATS, and can be stopped while they wait for it."""

import re
import sys

import pytest
import urllib3

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from tools.polling import eventually
from tools.process.free_ports import reserve_port
from tools.process.processes import Process
from tools.servers.nats import NatsServer
from tools.servers.nats_credentials import FederationCredentials

pytestmark = pytest.mark.live


def program(tmp_path, name, *arguments, ready_pattern):
    """Return an `mcs` process that counts as ready once its log matches `ready_pattern`."""
    log = tmp_path / f"{name}.log"
    return Process(
        name,
        [sys.executable, "-m", "mcs", *arguments],
        log=log,
        ready=lambda: log.exists() and re.search(ready_pattern, log.read_text()) is not None,
    )


async def wait_for_output(process, text):
    await eventually(lambda: text in process.tail() or not process.running, details=process.tail)
    assert text in process.tail()


async def test_a_scheduler_waits_for_nats_and_its_streams_before_it_starts_scheduling(tmp_path):
    server = NatsServer(tmp_path / "nats")
    process = program(
        tmp_path, "scheduler", "scheduler", "--nats", server.url, ready_pattern="waiting for"
    )
    try:
        await process.start()
        await server.start()
        await wait_for_output(process, "there is no stream")
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.close()
        await wait_for_output(process, "active: term 1")
    finally:
        process.kill()
        server.close()


def http_get(port, path):
    """Send a GET request to a loopback port, and return the status and the body."""
    reply = urllib3.request("GET", f"http://127.0.0.1:{port}{path}", retries=False, timeout=30.0)
    return reply.status, reply.data.decode()


def read_first_update(port):
    """Return the first update that the web UI sends to a browser."""
    live = f"http://127.0.0.1:{port}/api/live"
    with urllib3.request("GET", live, preload_content=False, timeout=30.0) as news:
        assert news.readline() == b"event: now\n"
        return news.readline().decode()


async def test_the_web_ui_waits_for_nats_and_shows_whose_credentials_it_uses(tmp_path):
    members = FederationCredentials(tmp_path / "members", [])
    login = str(members.folder.get_member_path(NatsMember(NatsRole.AUDITOR, "default")))
    server = NatsServer(tmp_path / "nats", configuration=members.configuration())
    metrics, page = reserve_port(), reserve_port()
    listen = ("--listen", f"127.0.0.1:{page.port}", "--metrics-port", str(metrics.port))
    where = ("--nats", server.url.replace("nats:", "tls:"), "--nats-dir", login)
    process = program(tmp_path, "ui", "ui", *where, *listen, ready_pattern="waiting for")
    try:
        await process.start()
        assert http_get(metrics.port, "/healthz") == (200, "ok\n")
        assert http_get(metrics.port, "/readyz") == (503, "not connected to NATS yet\n")
        await server.start()
        log = await connect(where[1], credentials=members.credentials)
        await create_or_validate_streams(log)
        await log.close()
        await wait_for_output(process, "in a browser")

        assert http_get(metrics.port, "/readyz") == (200, "ok\n")
        assert http_get(page.port, "/")[0] == 200
        assert '"reader":"auditor default"' in read_first_update(page.port)
        process.stop(timeout_s=60.0)
        assert process.exit_code == 0
    finally:
        process.kill()
        server.close()
        metrics.release()
        page.release()


KUBECONFIG = """
apiVersion: v1
kind: Config
clusters: [{name: c, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: u, user: {token: t}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x
"""


@pytest.mark.parametrize(
    ("command", "ready_pattern"),
    [
        ("scheduler", "waiting for NATS: cannot connect to NATS"),
        ("agent", "the webhook's certificate or registration"),
    ],
)
async def test_a_process_can_be_stopped_while_it_waits_for_the_nats_server(
    tmp_path, command, ready_pattern
):
    (tmp_path / "kubeconfig").write_text(KUBECONFIG)
    cluster = ["--cluster", "c1", "--kubeconfig", str(tmp_path / "kubeconfig")]
    lease = reserve_port()
    process = program(
        tmp_path,
        command,
        command,
        *("--nats", f"nats://127.0.0.1:{lease.port}"),
        *(cluster if command == "agent" else ()),
        ready_pattern=ready_pattern,
    )
    try:
        await process.start()
        process.stop(timeout_s=60.0)

        assert process._child.returncode == 0
        assert "Traceback" not in process.tail()
    finally:
        process.kill()
        lease.release()


async def test_a_wrong_nats_url_ends_the_process_at_once(tmp_path):
    process = program(tmp_path, "scheduler", "scheduler", "--nats", "nats://[", ready_pattern="URL")
    try:
        process.spawn()
        process._child.wait(timeout=60)

        assert process._child.returncode == 2
        assert "as a NATS URL" in process.tail()
    finally:
        process.kill()
