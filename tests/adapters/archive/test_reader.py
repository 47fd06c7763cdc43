"""Tests for reading an exported log and detecting each kind of damage."""

import asyncio
import gzip

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.adapters.archive import reader
from mcs.adapters.archive.format import MANIFEST, compute_sha256
from mcs.adapters.archive.reader import open_exported_log, read_segment
from mcs.errors import BadSettings, LogLost, Unavailable
from tests.adapters.archive.exports import (
    DEC,
    OBS,
    all_of,
    create_broker,
    export_to_folder,
    get_stored_messages,
    read_all,
)


async def exported(folder, observations=10, decisions=4):
    made = create_broker(observations, decisions)
    await export_to_folder(made, folder)
    return made


async def test_a_reader_returns_what_was_exported(tmp_path):
    made = await exported(tmp_path)

    assert await read_all(tmp_path) == get_stored_messages(made)


async def test_the_error_for_a_missing_export_suggests_mcs_export(tmp_path):
    for folder in (tmp_path, tmp_path / "nowhere"):
        with pytest.raises(BadSettings, match=f"mcs export {folder}"):
            open_exported_log(folder)


async def test_appending_to_an_exported_log_fails_with_an_error_that_suggests_the_nats_option(
    tmp_path,
):
    await exported(tmp_path)

    with pytest.raises(Unavailable, match="--nats"):
        await open_exported_log(tmp_path).append([("mcs.obs.c1.cluster", b"")])


async def test_a_read_without_a_timeout_fails_at_the_end_of_an_exported_log(tmp_path):
    await exported(tmp_path)
    reader = await open_exported_log(tmp_path).read(OBS, after=10)

    with pytest.raises(LogLost, match="gets no new messages"):
        await reader.next()


async def test_closing_a_reader_ends_a_pending_read(tmp_path):
    await exported(tmp_path)
    log = open_exported_log(tmp_path)
    reader = await log.read(OBS, after=10)
    waiting = asyncio.create_task(reader.next(timeout_s=60))
    for _ in range(3):
        await asyncio.sleep(0)
    await reader.close()

    with pytest.raises(Unavailable):
        await waiting
    await log.close()
    with pytest.raises(Unavailable):
        await log.get(OBS, 1)


async def test_only_a_few_segment_files_are_cached_in_memory(tmp_path):
    await exported(tmp_path, observations=60)
    log = open_exported_log(tmp_path)

    assert len(await all_of(log, OBS)) == 60
    cached = log.messages.cache_info().currsize
    assert cached <= reader._CACHED_SEGMENTS < len(log.manifest.streams[OBS].segments)


async def test_repeated_binary_searches_in_an_exported_log_use_the_cached_segment_files(tmp_path):
    await exported(tmp_path, observations=300)
    log = open_exported_log(tmp_path)
    halved = [300 // 2**step for step in range(1, 8)]
    found = [await log.get(OBS, sequence) for sequence in halved]
    for file in tmp_path.glob("observations-*"):
        file.unlink()

    assert [await log.get(OBS, sequence) for sequence in halved] == found


async def test_segment_files_of_an_exported_log_are_read_only_when_they_are_needed(tmp_path):
    await exported(tmp_path)
    segments = open_exported_log(tmp_path).manifest.streams[OBS].segments
    for segment in segments[:-1]:
        (tmp_path / segment.file).unlink()
    log = open_exported_log(tmp_path)

    assert (await log.get(OBS, 10)).sequence == 10
    assert (await log.last(OBS, "mcs.obs.>")).sequence == 10
    with pytest.raises(LogLost, match=segments[0].file):
        await log.get(OBS, 1)


DAMAGES = {
    "missing": lambda path: path.unlink(),
    "a folder": lambda path: (path.unlink(), path.mkdir()),
    "empty": lambda path: path.write_bytes(b""),
    "cut off": lambda path: path.write_bytes(path.read_bytes()[:-1]),
    "longer": lambda path: path.write_bytes(path.read_bytes() + b"\0"),
    "changed": lambda path: path.write_bytes(
        gzip.compress(gzip.decompress(path.read_bytes()).replace(b"5", b"6"))
    ),
}


@pytest.mark.parametrize("damage", DAMAGES)
async def test_the_error_for_a_damaged_export_names_the_damaged_segment_file(tmp_path, damage):
    await exported(tmp_path)
    log = open_exported_log(tmp_path)
    second = log.manifest.streams[OBS].segments[1]
    DAMAGES[damage](tmp_path / second.file)
    reader = await log.read(OBS)

    assert len(await reader.next()) == 3
    for ask in (reader.next, lambda: log.get(OBS, 4)):
        with pytest.raises(LogLost, match=second.file):
            await ask()


@pytest.fixture(scope="module")
def intact_export(tmp_path_factory):
    """Return the folder of an export that has a single segment."""
    folder = tmp_path_factory.mktemp("export")
    asyncio.run(exported(folder, 3, 0))
    return folder


@given(at=st.integers(0, 10_000), flip=st.integers(1, 255))
def test_a_change_to_any_byte_of_an_export_is_detected(intact_export, at, flip):
    segment = open_exported_log(intact_export).manifest.streams[OBS].segments[0]
    path = intact_export / segment.file
    content = path.read_bytes()
    changed = bytearray(content)
    changed[at % len(content)] ^= flip
    path.write_bytes(changed)
    try:
        with pytest.raises(LogLost, match=segment.file):
            read_segment(intact_export, segment)
    finally:
        path.write_bytes(content)


@pytest.mark.parametrize(
    "content",
    [
        b"not gzip",
        gzip.compress(b"no lines", mtime=0),
        gzip.compress(b"", mtime=0),
        b"\x1f\x8b\x08\0",
    ],
)
async def test_a_malformed_segment_file_is_detected_even_if_its_digest_is_correct(
    tmp_path, content
):
    await exported(tmp_path)
    segment = open_exported_log(tmp_path).manifest.streams[DEC].segments[0]
    (tmp_path / segment.file).write_bytes(content)
    forged = msgspec.structs.replace(
        segment, sha256=compute_sha256(content), file_bytes=len(content)
    )

    with pytest.raises(LogLost, match=segment.file):
        read_segment(tmp_path, forged)


async def test_swapped_segment_files_in_an_exported_log_are_detected(tmp_path):
    await exported(tmp_path)
    first, second = open_exported_log(tmp_path).manifest.streams[OBS].segments[:2]
    forged = msgspec.structs.replace(
        first, file=second.file, sha256=second.sha256, file_bytes=second.file_bytes
    )

    with pytest.raises(LogLost, match="does not contain messages 1 to 3"):
        read_segment(tmp_path, forged)


async def test_the_error_for_a_stream_missing_from_the_manifest_suggests_a_new_export(tmp_path):
    await exported(tmp_path)
    manifest = open_exported_log(tmp_path).manifest
    del manifest.streams[DEC]
    (tmp_path / MANIFEST).write_bytes(msgspec.json.encode(manifest))

    with pytest.raises(LogLost, match="run `mcs export` again"):
        await open_exported_log(tmp_path).info(DEC)
