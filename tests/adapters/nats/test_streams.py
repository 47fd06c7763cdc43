"""Tests that streams are created and validated, and corrected only if no data can be lost."""

import asyncio

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import (
    JetStreamSetupReport,
    StreamSetupResult,
    build_required_stream_config,
    create_or_validate_streams,
    find_config_differences,
)
from mcs.errors import BadSettings, LogError
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server
from tools.process.free_ports import reserve_port

pytestmark = pytest.mark.live

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS


async def test_missing_streams_are_created_correctly(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        made = await create_or_validate_streams(log)
        found = await create_or_validate_streams(log, change=True)
        assert [s.created for s in made.streams] == [True, True]
        assert [s.created for s in found.streams] == [False, False]
        assert made.has_required_config
        assert found.has_required_config
        assert [s.identity for s in made.streams] == [s.identity for s in found.streams]
        assert len({s.identity for s in made.streams}) == 2
        assert (await log.info(OBS)).identity == made.streams[0].identity
        assert found.server_version == "2.15.1"
        await log.close()


async def test_applying_the_stream_configuration_creates_or_corrects_the_snapshot_object_store(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        made = (await create_or_validate_streams(log)).snapshots
        config = (await log.connection.client.jsm().stream_info("OBJ_mcs-snapshots")).config
        await log.connection.client.jsm().update_stream(config.evolve(max_age=3600))
        found = (await create_or_validate_streams(log)).snapshots
        corrected = await create_or_validate_streams(log, change=True)
        again = (await create_or_validate_streams(log)).snapshots

        assert (made.stream, made.created) == ("mcs-snapshots", True)
        assert [(d.field, d.safe) for d in found.differences] == [("max_age", True)]
        assert corrected.has_required_config
        assert (again.created, again.differences) == (False, ())
        await log.close()


async def test_idle_consumers_are_deleted_after_a_week(tmp_path):
    """This includes durable consumers. Streams from earlier versions get the limit on request."""
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        manager = log.connection.client.jsm()
        made = await manager.add_consumer("OBSERVATIONS", durable_name="debug")
        config = (await manager.stream_info("DECISIONS")).config
        await manager.update_stream(config.evolve(consumer_limits=None))
        earlier = await create_or_validate_streams(log)
        corrected = await create_or_validate_streams(log, change=True)
        later = await manager.add_consumer("DECISIONS", durable_name="debug")

        assert made.config.inactive_threshold == later.config.inactive_threshold == 7 * 86400
        assert earlier.streams[1].differences == ()
        assert [d.field for d in corrected.streams[1].differences] == ["consumer_limits"]
        assert corrected.has_required_config
        await log.close()


async def test_concurrent_processes_create_each_stream_once(tmp_path):
    async with embedded_server(tmp_path) as server:
        logs = [await connect(server.url) for _ in range(4)]
        results = await asyncio.gather(*map(create_or_validate_streams, logs))
        for stream in range(2):
            assert len({result.streams[stream].identity for result in results}) == 1
        for log in logs:
            await log.close()


async def test_messages_are_deleted_only_from_the_beginning_of_a_stream(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        manager = log.connection.client.jsm()
        for number in range(3):
            await log.append([("mcs.dec.a.b", b"%d" % number)])
            await log.append([("mcs.obs.c1.cluster", b"%d" % number)])
        for stream in ("OBSERVATIONS", "DECISIONS"):
            with pytest.raises(Exception, match="message delete not permitted"):
                await manager.delete_msg(stream, 1)
        rollup = {"Nats-Rollup": "all"}
        for subject in ("mcs.obs.c1.cluster", "mcs.dec.a.b"):
            with pytest.raises(Exception, match="rollup"):
                await log.connection.client.jetstream().publish(subject, b"", headers=rollup)
        assert (await log.info(OBS)).first == (await log.info(DEC)).first == 1
        await log.close()


async def foreign_stream(log):
    """Create a DECISIONS stream with a configuration that mcs would not choose."""
    await log.connection.client.jsm().add_stream(
        name="DECISIONS",
        subjects=["mcs.dec.>"],
        max_age=3600,
        description="ours",
        metadata={"owner": "ann"},
        storage="memory",
    )


async def test_stream_configuration_differences_are_reported_but_not_corrected_by_default(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await foreign_stream(log)
        before = (await log.connection.client.jsm().stream_info("DECISIONS")).config
        decisions = (await create_or_validate_streams(log)).streams[1]
        reported = {d.field: (d.wanted, d.found, d.safe, d.applied) for d in decisions.differences}
        assert reported["storage"] == ("file", "memory", False, False)
        assert reported["deny_delete"] == (True, False, True, False)
        assert reported["max_age"] == (0, 3600 * 10**9, True, False)
        assert reported["metadata.mcs.identity"][1:] == ("", True, False)
        assert "subjects" not in reported
        assert not decisions.has_required_config
        assert (await log.connection.client.jsm().stream_info("DECISIONS")).config == before
        await log.close()


async def test_applying_the_stream_configuration_corrects_only_settings_that_are_safe_to_change(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await foreign_stream(log)
        await log.append([("mcs.dec.a.b", b"kept")])
        decisions = (await create_or_validate_streams(log, change=True)).streams[1]
        assert {d.field for d in decisions.differences if not d.applied} == {"storage"}
        assert decisions.identity == (await log.info(DEC)).identity != ""
        again = (await create_or_validate_streams(log, change=True)).streams[1]
        assert {d.field for d in again.differences} == {"storage"}
        assert again.identity == decisions.identity
        config = (await log.connection.client.jsm().stream_info("DECISIONS")).config
        assert config.description == "ours"
        assert config.metadata["owner"] == "ann"
        assert (await log.get(DEC, 1)).data == b"kept"
        assert await log.append([("mcs.dec.a.b", b"1"), ("mcs.dec.a.b", b"2")]) == 3
        await log.close()


async def test_a_stream_replica_count_above_the_number_of_nats_servers_is_rejected(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        with pytest.raises(BadSettings, match="replicas"):
            await create_or_validate_streams(log, replicas=3)
        await log.close()


async def test_the_error_for_a_nats_server_without_jetstream_says_how_to_fix_it(tmp_path):
    conf = tmp_path / "plain.conf"
    conf.write_text("max_payload: 1MB\n")
    async with embedded_server(tmp_path, config=conf) as server:
        log = await connect(server.url)
        with pytest.raises(BadSettings, match="JetStream is not enabled at nats://"):
            await create_or_validate_streams(log)
        await log.close()


async def old_server(reader, writer):
    """Act as a NATS server of version 2.11 that does nothing but accept connections."""
    writer.write(b'INFO {"version":"2.11.9","max_payload":1048576,"headers":true}\r\n')
    while line := await reader.readline():
        if line.startswith(b"PING"):
            writer.write(b"PONG\r\n")
    writer.close()


async def test_an_outdated_nats_server_version_is_rejected():
    port = reserve_port().port
    async with await asyncio.start_server(old_server, "127.0.0.1", port):
        log = await connect(f"nats://127.0.0.1:{port}")
        with pytest.raises(BadSettings, match=r"2\.11\.9; mcs needs 2\.12"):
            await create_or_validate_streams(log)
        await log.close()


async def test_applying_the_stream_configuration_fails_if_the_nats_server_is_unresponsive(tmp_path):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url, request_timeout_s=0.2)
        server.pause()
        with pytest.raises(LogError):
            await create_or_validate_streams(log)
        server.resume()
        await log.close()


@pytest.mark.parametrize(("found", "safe"), [(1, True), (5, False)])
def test_adding_stream_replicas_is_a_safe_change_and_removing_replicas_is_not(found, safe):
    config = build_required_stream_config(DEC, 3) | {"metadata": {"mcs.identity": "x"}}
    (difference,) = find_config_differences(config, config | {"num_replicas": found})
    assert (difference.field, difference.safe) == ("num_replicas", safe)


@pytest.mark.parametrize(("replicas", "compression"), [(1, "s2"), (3, "none")])
def test_streams_with_replicas_are_not_compressed(replicas, compression):
    assert build_required_stream_config(DEC, replicas)["compression"] == compression


def test_a_stream_setting_that_the_server_omits_counts_as_false():
    config = build_required_stream_config(OBS, 1) | {"metadata": {"mcs.identity": "x"}}
    without = {field: value for field, value in config.items() if field != "allow_atomic"}
    assert find_config_differences(config, without) == ()
    store = StreamSetupResult(stream="mcs-snapshots", identity="y")
    assert JetStreamSetupReport(server_version="", streams=(), snapshots=store).has_required_config
