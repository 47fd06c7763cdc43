"""`mcs export --parquet`: the query in the documentation, sources and errors."""

import asyncio
import sys
from datetime import timedelta

import duckdb
import msgspec
import pytest

from mcs import cli
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events.observations import ProxyGone
from mcs.testing.nats_server import embedded_server
from tests.adapters.archive.exports import export_to_folder
from tests.docs.pages import blocks
from tests.log_builder import World, namespace, node, proxy
from tests.support.logs import WorldLog


def export(*arguments):
    """Run `mcs export`, and return its exit code."""
    with pytest.raises(SystemExit) as end:
        cli.main(["export", *map(str, arguments)])
    return end.value.code or 0


@pytest.fixture
def world():
    """A log in which one pod is placed at once, and a pod in another namespace waits a minute."""
    world = World()
    world.join("c1", namespace("research"), node("n1", cpu=200))
    other = msgspec.structs.replace(proxy("u2"), namespace="research")
    world.proxies("c1", proxy("u1"), other)
    world.cycle()
    world.tick(60)
    world.capacity("c1", node("n2", cpu=200))
    world.cycle()
    return world


def test_the_documented_query_returns_the_waiting_times_of_pods(
    world, tmp_path, monkeypatch, capsys
):
    asyncio.run(export_to_folder(WorldLog(world).broker, tmp_path / "log"))
    monkeypatch.chdir(tmp_path)
    (query,) = blocks("observability/metrics-and-alerts.md", "sql")

    assert export("--parquet", "tables", "--log", "log") == 0

    assert capsys.readouterr().out.startswith("tables: ")
    (research, default) = duckdb.sql(query).fetchall()
    assert (research[:2], default[:2]) == (("research", 1), ("default", 1))
    assert default[3] < timedelta(seconds=1) < timedelta(seconds=60) <= research[3]


def test_the_documented_query_includes_pods_that_were_never_placed(world, tmp_path, monkeypatch):
    world.proxies("c1", proxy("waits", cpu=9000), proxy("given-up", cpu=9000))
    world.tick(100)
    world.proxies("c1", ProxyGone(uid="given-up", namespace="default", name="pod-given-up"))
    world.tick(100)
    world.heartbeat("c1")
    asyncio.run(export_to_folder(WorldLog(world).broker, tmp_path / "log"))
    monkeypatch.chdir(tmp_path)
    (query,) = blocks("observability/metrics-and-alerts.md", "sql")

    assert export("--parquet", "tables", "--log", "log") == 0

    (namespace, pods, mean, longest, not_placed), _ = duckdb.sql(query).fetchall()
    assert (namespace, pods, mean.seconds, longest.seconds, not_placed) == (
        "default",
        3,
        100,
        200,
        2,
    )


@pytest.mark.live
async def test_parquet_tables_are_identical_whether_built_from_nats_or_from_an_export(
    world, tmp_path
):
    async with embedded_server(tmp_path / "nats") as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        for _, subject, _, data in world.observations:
            await log.append([(subject, data)])
        await log.append([(subject, data) for _, subject, data, _ in world.decisions])
        await log.close()
        for target in ("--parquet", "one"), ("log",):
            *flags, folder = target
            arguments = (*flags, tmp_path / folder, "--nats", server.url)
            assert await asyncio.to_thread(export, *arguments) == 0
    assert (
        await asyncio.to_thread(export, "--parquet", tmp_path / "two", "--log", tmp_path / "log")
        == 0
    )

    one, two = (
        {each.name: each.read_bytes() for each in (tmp_path / name).iterdir()}
        for name in ("one", "two")
    )
    assert one == two


def test_a_parquet_export_reports_the_number_of_unreadable_events(world, tmp_path, capsys):
    world.store("mcs.obs.c1.capacity", b'{"new":')
    asyncio.run(export_to_folder(WorldLog(world).broker, tmp_path / "log"))

    assert export("--parquet", tmp_path / "tables", "--log", tmp_path / "log") == 0
    assert "cannot read 1 of the events" in capsys.readouterr().err


def test_without_pyarrow_the_error_says_what_to_install(tmp_path, monkeypatch, capsys):
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    monkeypatch.delitem(sys.modules, "mcs.adapters.parquet", raising=False)

    assert export("--parquet", tmp_path / "tables", "--log", tmp_path) == 2
    assert "'pyarrow>=21'`" in capsys.readouterr().err
