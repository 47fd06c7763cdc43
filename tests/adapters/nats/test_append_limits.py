"""Tests for appends that are rejected before they are sent.

The contract tests verify that both implementations of the log apply these checks.
"""

import pytest

from mcs.adapters.nats.append_limits import (
    HEADER_RESERVE,
    MAX_PAYLOAD,
    get_stream_for_subject,
    validate_messages_to_append,
)
from mcs.errors import BadSubject, TooLarge
from mcs.ports import Stream


@pytest.mark.parametrize(
    ("subject", "stream"),
    [
        ("mcs.obs._clock", Stream.OBSERVATIONS),
        ("mcs.obs.c1.delegate.c2", Stream.OBSERVATIONS),
        ("mcs.dec._._", Stream.DECISIONS),
    ],
)
def test_the_subject_of_a_message_determines_its_stream(subject, stream):
    assert get_stream_for_subject(subject) is stream
    assert validate_messages_to_append([(subject, b"")]) is stream


@pytest.mark.parametrize("subject", ["", "mcs.obs", "mcs.obs.", "mcs.observe.c1", "mcs.dec.a.>"])
def test_a_subject_that_belongs_to_neither_log_stream_is_rejected(subject):
    with pytest.raises(BadSubject):
        get_stream_for_subject(subject)


def test_the_size_limit_of_an_append_reserves_space_for_nats_headers():
    frame = b"x" * (MAX_PAYLOAD - HEADER_RESERVE)
    validate_messages_to_append([("mcs.dec.a.b", frame)])
    with pytest.raises(TooLarge):
        validate_messages_to_append([("mcs.dec.a.b", frame + b"x")])
    with pytest.raises(TooLarge):
        validate_messages_to_append([("mcs.dec.a.b", frame)], max_payload=MAX_PAYLOAD - 1)


def test_an_empty_append_is_rejected():
    with pytest.raises(ValueError, match="cannot append an empty list"):
        validate_messages_to_append([])
