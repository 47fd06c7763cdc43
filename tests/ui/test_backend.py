"""The API of `mcs ui` on real logs, including NATS outages, purges and invalid requests."""

import asyncio
import contextlib
import json
import re
import sys
from datetime import UTC, datetime

import aiohttp
import pytest

from mcs.adapters.archive.writer import open_archive
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.events.subjects import TICKS
from mcs.ports import Stream
from mcs.query.audit.export import copy_log_to_archive
from mcs.testing.nats_server import NatsServer
from tests.log_builder import World, node, proxy
from tests.support.logs import WorldLog

pytestmark = pytest.mark.live


def history():
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1", cpu=500, user="ann"), proxy("u2", cpu=700))
    world.cycle()
    world.tick(3600)
    world.mark()
    return world


@contextlib.asynccontextmanager
async def served(*source):
    """Run `mcs ui`, and yield an HTTP client for it."""
    command = ["-m", "mcs", "ui", *source, "--listen", "127.0.0.1:0"]
    process = await asyncio.create_subprocess_exec(
        sys.executable, *command, stdout=asyncio.subprocess.PIPE
    )
    try:
        address = re.search(r"http://\S+", (await process.stdout.readline()).decode())[0]
        async with aiohttp.ClientSession(address) as client:
            yield client
    finally:
        process.terminate()
        await process.wait()


async def ask(client, what, **parameters):
    async with client.get(f"/api/{what}", params=parameters) as answer:
        return answer.status, await answer.json()


async def wait_for_update(client, matches):
    """Return the first live update for which `matches` is true."""
    async with asyncio.timeout(60), client.get("/api/live") as answer:
        async for line in answer.content:
            if line.startswith(b"data: ") and matches(update := json.loads(line[6:])):
                return update
    raise AssertionError("the stream of updates ended")


async def test_the_web_ui_serves_queries_on_an_exported_log_and_shows_it_as_not_live(tmp_path):
    with open_archive(tmp_path / "log", SystemClock()) as archive:
        await copy_log_to_archive(WorldLog(history()).connection, archive)
    async with served("--log", str(tmp_path / "log")) as client:
        update = await wait_for_update(client, lambda update: update["read"] == 1)
        assert (update["live"], update["missing"]) == (False, "")

        status, usage = await ask(client, "usage", **{"from": "2023-11-14T22:33:20Z"})
        assert status == 200
        (row,) = usage["rows"]
        assert (row["source"], row["user"], row["target"]) == ("c1", "ann", "c1")
        hours = (usage["to_ms"] - usage["from_ms"]) / 3_600_000
        assert row["pod_hours"] == pytest.approx(hours)
        assert row["core_hours"] == pytest.approx(hours / 2)

        _, first = await ask(client, "next", at="obs:6", namespace="c1/default")
        assert first["text"].startswith("default/pod-u2 is waiting")
        _, last = await ask(client, "next", cluster="c1", back="1")
        assert last["text"].startswith("placed default/pod-u1 on c1")
        at = datetime.fromtimestamp(last["time_ms"] / 1000 + 0.0009, UTC).isoformat()
        assert (await ask(client, "next", at=at, cluster="c1")) == (200, None)
        assert (await ask(client, "next", cluster="c2", back="1")) == (200, None)

        for what, parameters, message in (
            ("usage", {"from": "obs:5", "to": "obs:2"}, "ends before it begins"),
            ("moment", {"at": "1M"}, "minutes or months"),
            ("moment", {"at": "obs:999"}, "no observation 999"),
            ("pod", {"pod": "u1"}, "is not a pod"),
            ("pod", {"pod": "default/pod-u3"}, "similar pod names: default/pod-u2"),
        ):
            status, answer = await ask(client, what, **parameters)
            assert status == 400
            assert message in answer["error"]


async def test_the_web_ui_runs_dry_runs_what_if_queries_and_forecasts_on_an_exported_log(tmp_path):
    with open_archive(tmp_path / "log", SystemClock()) as archive:
        await copy_log_to_archive(WorldLog(history()).connection, archive)
    job = b"{kind: Pod, apiVersion: v1, metadata: {name: p}, spec: {containers: [{name: c}]}}"
    async with served("--log", str(tmp_path / "log")) as client:
        for question, body, matches in (
            ("ask?cluster=c1", job, lambda answer: answer[0]["starts"] == {"c1": 1}),
            ("what-if?without=c1", b"", lambda answer: answer["outcomes"][2]["line"][0][2] == {}),
        ):
            async with client.post(f"/api/{question}", data=body) as answer:
                lines = (await answer.read()).splitlines()
            assert matches(json.loads(lines[-1])["answer"])
        status, forecast = await ask(client, "forecast", uid="u2")
        assert (status, forecast["pods"]["u2"]) == (200, "")
        assert "too few earlier runs" in forecast["unknown"]
        assert "binpack" in (await ask(client, "policies"))[1]


async def store(server, world):
    """Write the log of a `World` to the server, and return the connection."""
    log = await connect(server.url)
    await create_or_validate_streams(log)
    for _, subject, _, data in world.observations:
        await log.append([(subject, data)])
    for _, subject, data, _ in world.decisions:
        await log.append([(subject, data)])
    return log


async def test_the_web_ui_recovers_from_a_nats_outage_and_from_a_purge(tmp_path):
    server = NatsServer(store=tmp_path)
    await server.start()
    log = await store(server, history())
    try:
        async with served("--nats", server.url) as client:
            await wait_for_update(client, lambda update: update["read"] == 1)
            # A log is live only while its newest message is recent, and the start may be slow.
            await log.append([(TICKS, b"{}")])
            update = await wait_for_update(client, lambda update: update["live"])
            assert update["missing"] == ""
            await server.stop()
            update = await wait_for_update(client, lambda update: update["missing"])
            assert not update["live"]
            await server.start()
            await wait_for_update(client, lambda update: not update["missing"])
            assert (await ask(client, "moment", at="obs:5"))[0] == 200

            ends = [(await log.info(stream)).last for stream in Stream]
            for stream, last in zip(Stream, ends, strict=True):
                await log.trim(stream, last + 1)
            status, answer = await ask(client, "moment", at="obs:5")
            assert (status, answer["error"]) == (400, "the log has no observation 5: it has none")
            await wait_for_update(
                client, lambda update: update["picture"]["observation"] == ends[0]
            )
    finally:
        await log.close()
        await server.stop()


async def test_the_web_ui_shows_the_new_log_after_the_log_is_replaced(tmp_path):
    server = NatsServer(store=tmp_path / "one")
    await server.start()
    log = await store(server, history())
    await log.close()
    try:
        async with served("--nats", server.url) as client:
            await wait_for_update(client, lambda update: update["read"] == 1)
            await server.stop()
            server = NatsServer(store=tmp_path / "two", port=server.port)
            await server.start()
            world = World()
            world.join("other", node("n1"))
            world.mark()
            log = await store(server, world)
            await log.close()
            await wait_for_update(
                client, lambda update: update["picture"].get("names") == ["other"]
            )
            assert (await ask(client, "moment", at="obs:2"))[0] == 200
    finally:
        await server.stop()


async def test_the_tables_follow_the_selected_time_and_refuse_invalid_parameters(tmp_path):
    with open_archive(tmp_path / "log", SystemClock()) as archive:
        await copy_log_to_archive(WorldLog(history()).connection, archive)
    async with served("--log", str(tmp_path / "log")) as client:
        _, pending = await ask(client, "pods", status="pending", search="POD")
        _, earlier = await ask(client, "pods", at="obs:1")
        _, nodes = await ask(client, "nodes", cluster="c1", sort="-cpu")

        assert [pod["name"] for pod in pending["pods"]] == ["pod-u2"]
        assert earlier["total"] == 0
        assert [(each["name"], each["free"]["cpu"]) for each in nodes["nodes"]] == [("n1", 500)]
        nine_words = {"search": "a b c d e f g h i"}
        for wrong in ({"limit": "1001"}, {"offset": "-1"}, {"status": "x"}, nine_words):
            status, answer = await ask(client, "pods", **wrong)
            assert (status, next(iter(wrong)) in answer["error"]) == (400, True)
