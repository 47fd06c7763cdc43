"""Tests for decoding the errors, messages and timestamps in JetStream API responses."""

import pytest

from mcs.adapters.nats.jetstream_api import (
    REJECTED_CODES,
    ApiError,
    RaftGroup,
    RawMessage,
    ReplicaStatus,
    parse_last_sequence,
    parse_time_ns,
    to_append_error,
    to_read_error,
    to_stored_message,
)
from mcs.errors import LogFull, NoStream, TooLarge, Unavailable, Uncertain
from mcs.ports import Stream

DEC = Stream.DECISIONS


@pytest.mark.parametrize(
    ("code", "meaning"),
    [
        (10054, TooLarge),
        (10199, TooLarge),
        (10047, LogFull),
        (10174, Unavailable),
        (10176, Unavailable),
        (10077, Uncertain),  # a failed store may have succeeded on other replicas
        (10008, Uncertain),
        (99999, Uncertain),  # a code of a later version
    ],
)
def test_the_jetstream_error_code_of_a_failed_append_determines_the_exception_class(code, meaning):
    error = to_append_error(
        ApiError(code=400, err_code=code, description="wrong last sequence"), DEC
    )
    assert type(error) is meaning
    assert str(code) in str(error)


def test_exactly_three_jetstream_error_codes_mean_a_conflict_with_another_append():
    assert sorted(REJECTED_CODES) == [10071, 10164, 10201]


def test_a_missing_stream_and_an_unavailable_server_raise_different_errors():
    assert type(to_read_error(ApiError(err_code=10059), DEC)) is NoStream
    assert type(to_read_error(ApiError(err_code=10008), DEC)) is Unavailable


def test_the_last_sequence_of_a_stream_is_parsed_from_the_jetstream_error_message():
    assert parse_last_sequence(ApiError(description="wrong last sequence: 42")) == 42
    assert parse_last_sequence(ApiError(description="wrong last sequence")) is None


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("1970-01-01T00:00:00Z", 0),
        ("1970-01-01T00:00:01.5Z", 1_500_000_000),
        ("2026-01-02T03:04:05.123456789Z", 1_767_323_045_123_456_789),
        ("2026-01-02T05:04:05.123456789+02:00", 1_767_323_045_123_456_789),
    ],
)
def test_parsed_timestamps_keep_their_nanoseconds(text, expected):
    assert parse_time_ns(text) == expected


def test_a_raw_jetstream_message_is_converted_to_a_stored_log_message():
    raw = RawMessage(subject="mcs.dec.a.b", seq=7, time="1970-01-01T00:00:00Z", data="AAE=")
    assert (to_stored_message(raw).sequence, to_stored_message(raw).data) == (7, b"\x00\x01")


@pytest.mark.parametrize(
    ("leader", "last_contact_s", "has_quorum"),
    [
        ("", [], True),  # the only server
        ("nats-2", [0.2, 0.3], True),
        ("nats-2", [0.2, 60.0], True),
        ("nats-2", [5.0, 5.0], False),  # a leader that is cut off from its peers
        ("", [4.0, 0.0], False),  # a follower that knows no leader
    ],
)
def test_a_stream_has_a_quorum_only_if_its_leader_is_in_contact_with_a_majority_of_replicas(
    leader, last_contact_s, has_quorum
):
    replicas = tuple(ReplicaStatus(name="n", active=int(each * 1e9)) for each in last_contact_s)
    assert RaftGroup(leader=leader, replicas=replicas).has_quorum is has_quorum
