"""Validation of messages before they are appended to the NATS log or the in-memory log.

An append to DECISIONS can have several messages, which form one cycle. An append to OBSERVATIONS
has exactly one message. Only the scheduler needs atomic batches, and the server allows only 50 open
batches, so agents must not use up that limit.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mcs.errors import BadSubject, TooLarge
from mcs.ports import Stream

MAX_BATCH: Final = 1000
"""The maximum number of messages in one atomic batch, as set by the server (NATS ADR-50)."""

MAX_PAYLOAD: Final = 1024 * 1024
"""The maximum size of a message in bytes, including headers. This is nats-server's default."""

HEADER_RESERVE: Final = 512
"""The bytes reserved for the headers that mcs adds, which count towards the size limit."""

_PREFIXES: Final = {"mcs.obs.": Stream.OBSERVATIONS, "mcs.dec.": Stream.DECISIONS}


def validate_messages_to_append(
    messages: Sequence[tuple[str, bytes]], max_payload: int = MAX_PAYLOAD
) -> Stream:
    """Validate the subjects and sizes of messages to append, and return their stream.

    Raises:
        BadSubject: A subject has wildcards or belongs to no stream, or the messages belong to
            different streams.
        TooLarge: There are too many messages, or a message exceeds `max_payload - HEADER_RESERVE`
            bytes.
    """
    if not messages:
        raise ValueError("cannot append an empty list of messages to the log")
    streams = {get_stream_for_subject(subject) for subject, _ in messages}
    if len(streams) > 1:
        raise BadSubject("cannot append messages to more than one stream in a single call")
    stream = streams.pop()
    max_messages = MAX_BATCH if stream is Stream.DECISIONS else 1
    if len(messages) > max_messages:
        raise TooLarge(
            f"cannot append {len(messages)} messages at once: stream {stream} accepts at most "
            f"{max_messages}"
        )
    max_bytes = max_payload - HEADER_RESERVE
    for subject, data in messages:
        if len(data) > max_bytes:
            raise TooLarge(
                f"the message on {subject} has {len(data)} bytes, but the server accepts at most "
                f"{max_bytes}"
            )
    return stream


def get_stream_for_subject(subject: str) -> Stream:
    """Return the stream that stores the messages on a subject.

    Raises:
        BadSubject: The subject is malformed, has wildcards, or belongs to neither stream.
    """
    tokens = subject.split(".")
    stream = _PREFIXES.get(subject[:8])
    if stream is None or not all(tokens) or "*" in tokens or ">" in tokens or " " in subject:
        raise BadSubject(f"{subject!r} is not a valid subject for OBSERVATIONS or DECISIONS")
    return stream
