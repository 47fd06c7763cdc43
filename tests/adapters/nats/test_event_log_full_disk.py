"""Tests for nats-server with full storage, as described in docs/troubleshooting/nats.md."""

import asyncio
import subprocess

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import LogFull, Uncertain
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server

pytestmark = pytest.mark.live

MESSAGE = ("mcs.obs.c1.capacity", b"x" * 100_000)


@pytest.fixture
def small_disk(tmp_path):
    """Mount a file system of 24 MiB, and yield its path."""
    place = tmp_path / "disk"
    place.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", "size=24m", "mcs-test", place]
    mounted = subprocess.run(mount, capture_output=True, text=True, check=False)
    if mounted.returncode:
        pytest.fail(f"cannot mount a file system; run this test as root: {mounted.stderr.strip()}")
    yield place
    subprocess.run(["umount", "--lazy", place], check=True)


async def filled(log):
    """Append until the server is full, and return the number of messages that it stored."""
    for count in range(1000):
        try:
            await log.append([MESSAGE])
        except LogFull:
            return count
    raise AssertionError("the server never reported full storage")


async def test_a_nats_server_with_full_storage_rejects_appends_until_the_log_is_trimmed(tmp_path):
    config = tmp_path / "nats.conf"
    config.write_text('jetstream { store_dir: ".", max_file_store: 4MB }')
    async with embedded_server(tmp_path / "store", config=config) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        count = await filled(log)
        with pytest.raises(LogFull):
            await log.append([("mcs.dec._._", b"1"), ("mcs.dec._._", b"2")], expected_last=0)

        await log.trim(Stream.OBSERVATIONS, count)

        assert await log.append([MESSAGE]) == count + 1
        await log.close()


@pytest.mark.needs("mount")
async def test_no_acknowledged_message_is_lost_when_another_program_fills_the_disk(small_disk):
    async with embedded_server(small_disk / "store") as server:
        log = await connect(server.url)
        # Only the append that is expected to get no response has a short timeout.
        impatient = await connect(server.url, request_timeout_s=1.0)
        await create_or_validate_streams(log)
        for _ in range(3):
            await log.append([MESSAGE])
        other = small_disk / "other"
        fill = ("dd", "if=/dev/zero", f"of={other}", "bs=4k")
        # dd fails when the disk is full.
        assert await (await asyncio.create_subprocess_exec(*fill)).wait() == 1
        with pytest.raises(Uncertain):
            await impatient.append([MESSAGE])
        await impatient.close()

        other.unlink()
        await server.stop()
        await server.start()
        again = await connect(server.url)
        assert await again.append([MESSAGE]) == 4
        info = await again.info(Stream.OBSERVATIONS)
        assert (info.first, info.last) == (1, 4)
        await again.close()
        await log.close()
