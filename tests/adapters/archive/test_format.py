"""Tests that segment lines and manifests are plain JSON, and preserve every byte of a message."""

import json

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from mcs.adapters.archive.format import (
    MALFORMED_LINE_ERRORS,
    MANIFEST,
    VERSION,
    ExportedStream,
    ExportGap,
    ExportManifest,
    ExportSegment,
    MissingMessages,
    decode_export_line,
    encode_export_line,
    read_manifest,
)
from mcs.errors import BadSettings, LogLost
from mcs.ports import StoredMessage
from tests.log_builder import World, node

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    max_leaves=10,
)


@given(
    data=st.binary()
    | st.dictionaries(st.text(), VALUES).map(lambda value: json.dumps(value).encode())
    | st.dictionaries(st.text(), VALUES).map(msgspec.json.encode),
    sequence=st.integers(1, 2**63),
    time_ns=st.integers(0, 2**62),
    subject=st.text(),
)
@example(data=b'{"a":1}}', sequence=1, time_ns=0, subject="s")
@example(data=b'{"a":\n1}', sequence=1, time_ns=0, subject="s")
@example(data=b'{"a":1}\r', sequence=1, time_ns=0, subject="s")
@example(data=b'{"\xff":1}', sequence=1, time_ns=0, subject="s")
@example(data=b' {"a":1} ', sequence=1, time_ns=0, subject="s")
@example(data=b'{"a":"x","frame":{"a":1}}', sequence=1, time_ns=0, subject=',"frame":')
@example(data=b"", sequence=1, time_ns=0, subject="")
@example(data=b'{"a":' + b"[" * 5000 + b"]" * 5000 + b"}", sequence=1, time_ns=0, subject="s")
def test_a_message_is_exported_as_one_line_of_json_and_decodes_unchanged(
    data, sequence, time_ns, subject
):
    message = StoredMessage(sequence, subject, time_ns, data)

    line = encode_export_line(message)

    assert line.endswith(b"\n") and len(line.splitlines()) == 1
    assert decode_export_line(line[:-1]) == message
    read = json.loads(line)
    assert (read["sequence"], read["time_ns"], read["subject"]) == (sequence, time_ns, subject)


def test_an_exported_frame_is_written_as_json_with_a_human_readable_timestamp():
    world = World()
    world.join("c1", node("n1"))
    world.cycle()
    for sequence, subject, time_ns, data in world.observations:
        line = encode_export_line(StoredMessage(sequence, subject, time_ns, data))
        assert json.loads(line)["frame"] == json.loads(data)
        assert data in line
        assert json.loads(line)["time"].startswith("2023-11-14T22:13:2")


def test_a_message_that_is_not_json_is_encoded_as_base64():
    line = encode_export_line(StoredMessage(1, "mcs.obs.c1.cluster", 0, b"\xff\x00"))

    assert json.loads(line)["base64"] == "/wA="


@pytest.mark.parametrize(
    "line",
    [
        b"",
        b"{}",
        b"no",
        b'{"sequence":1,"time_ns":1,"subject":"s","frame":',
        b'{"sequence":"1","time_ns":1,"subject":"s","frame":{}}',
        b'{"sequence":1,"time_ns":1,"subject":"s","base64":"?"}',
    ],
)
def test_a_malformed_line_of_an_exported_log_is_rejected(line):
    with pytest.raises(MALFORMED_LINE_ERRORS):
        decode_export_line(line)


@pytest.mark.parametrize(
    ("text", "error", "words"),
    [
        ('{"format":"other"}', BadSettings, "not the manifest of an exported log"),
        (
            '{"format":"mcs-export","version":99,"mcs":"9.9","streams":7}',
            BadSettings,
            "written by a newer mcs: format 99; use mcs 9.9 or later",
        ),
        ('{"format":"mcs-export","version":1,"token":"","streams":7}', BadSettings, "before mcs"),
        ("{", LogLost, "damaged"),
        ('{"format":"mcs-export","version":1,"streams":7}', LogLost, "damaged"),
        ("[]", LogLost, "damaged"),
        ("\x00", LogLost, "damaged"),
    ],
)
def test_an_invalid_export_manifest_is_rejected_with_the_reason(tmp_path, text, error, words):
    (tmp_path / MANIFEST).write_text(text)

    with pytest.raises(error, match=words):
        read_manifest(tmp_path)


FIELDS = {
    3: {
        ExportManifest: "format version mcs written checkpoint streams base ends gaps",
        ExportGap: "folder missing since until",
        MissingMessages: "first last",
        ExportedStream: "identity first last segments",
        ExportSegment: "file first last first_time_ns last_time_ns "
        "uncompressed_bytes file_bytes sha256 "
        "last_digest running_digest",
    }
}


def test_changing_the_fields_of_the_export_manifest_requires_a_new_format_version():
    """Add the new version's fields here, and the version to docs/reference/formats.md."""
    assert max(FIELDS) == VERSION
    for kind, names in FIELDS[VERSION].items():
        assert kind.__struct_fields__ == tuple(names.split())


def test_unknown_fields_of_an_export_manifest_are_ignored(tmp_path):
    (tmp_path / MANIFEST).write_text('{"format":"mcs-export","version":1,"colour":"blue"}')

    assert read_manifest(tmp_path) == ExportManifest(version=1)


def test_reading_an_export_manifest_returns_none_if_it_is_missing_and_fails_if_it_is_unreadable(
    tmp_path,
):
    assert read_manifest(tmp_path) is None
    (tmp_path / MANIFEST).mkdir()
    with pytest.raises(BadSettings, match="cannot read"):
        read_manifest(tmp_path)
