"""Tests for querying the disk usage, clocks and certificates of NATS servers."""

import json
import time

import pytest

from mcs.adapters.certificates import get_days_until_expiry
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.server_stats import (
    fetch_account_storage_usage,
    fetch_server_stats,
    get_server_certificate,
)
from mcs.deployment.nats_accounts import STATISTICS_SUBJECT
from mcs.testing.nats_server import embedded_server
from tests.attacks.federation import AUDITOR, OPERATOR, running_server

pytestmark = pytest.mark.live


async def test_an_operator_can_read_the_time_and_disk_usage_of_each_nats_server(tmp_path):
    async with running_server(tmp_path) as federation:
        connection = (await federation.connect(OPERATOR)).connection
        (server,) = await fetch_server_stats(connection)
        account = await fetch_account_storage_usage(connection)

    assert abs(server.time_s - time.time()) < 60
    assert 0 <= server.used < server.limit
    assert (account.used, account.limit) == (server.used, -1)


async def test_a_nats_user_with_the_auditor_role_gets_no_server_statistics(tmp_path):
    async with running_server(tmp_path) as federation:
        assert await fetch_server_stats((await federation.connect(AUDITOR)).connection) == ()


async def test_the_certificate_that_the_server_presents_is_returned(tmp_path):
    async with running_server(tmp_path) as federation:
        found = get_server_certificate((await federation.connect(OPERATOR)).connection)

    assert 300 < get_days_until_expiry(found) < 366
    assert get_days_until_expiry(b"none") == 0.0


async def test_a_server_without_tls_has_no_certificate(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        assert get_server_certificate(log.connection) == b""
        await log.close()


def answer_of(name, active_servers, routes):
    return {
        "server": {"name": name, "id": name, "time": "2026-01-01T00:00:00Z"},
        "statsz": {"active_servers": active_servers, "routes": [{"name": each} for each in routes]},
    }


@pytest.mark.parametrize(
    "answers",
    [
        [answer_of("a", 3, ""), answer_of("b", 2, ""), answer_of("c", 3, "")],
        [answer_of("a", 1, "b"), answer_of("b", 2, "ac"), answer_of("c", 1, "b")],
    ],
    ids=["one server counts too few", "only the routes name all servers"],
)
async def test_statistics_list_all_nats_servers_even_if_one_server_underreports_the_server_count(
    tmp_path, answers
):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)

        async def reply(request):
            for each in answers:
                await log.connection.publish(request.reply, json.dumps(each).encode())

        try:
            await log.connection.subscribe(STATISTICS_SUBJECT, reply)
            servers = await fetch_server_stats(log.connection)
        finally:
            await log.close()

    assert [each.name for each in servers] == ["a", "b", "c"]
