"""Requests to the JetStream API, its response types, and translation of its error codes.

Errors are recognized by their code, and never by their text. `_NOT_STORED` lists the codes that the
server sends before it proposes or stores anything. Any other error of an append is `Uncertain`,
because a write that failed on one of three replicas may have succeeded on the others. The codes are
defined in `server/errors.json` of nats-server.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from datetime import datetime
from typing import Final, TypeVar

import msgspec
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import SEQUENCE_HEADER, NatsConnection, get_status_code
from mcs.errors import (
    LOST,
    LogError,
    LogFull,
    LogLost,
    NoResponders,
    NoStream,
    TooLarge,
    Unavailable,
    Uncertain,
)
from mcs.ports import StoredMessage, Stream

IDENTITY_KEY: Final = "mcs.identity"
"""The key in a stream's metadata that holds the random ID assigned when mcs created the stream."""
# An empty stream reports Go's zero time as the time of its last message.
_ZERO_TIME: Final = "0001-01-01T00:00:00Z"

STREAM_NOT_FOUND: Final = 10059
MESSAGE_NOT_FOUND: Final = 10037
NOT_ENABLED_CODES: Final = frozenset({10076, 10039})
# These JetStream error codes mean that the append lost a race with another append.
REJECTED_CODES: Final = frozenset(
    {
        10071,  # The stream's last sequence is not the expected one.
        10164,  # Another append that expects the same last sequence is in flight.
        10201,  # An earlier copy of this batch of messages is already stored.
    }
)
_TOO_LARGE: Final = frozenset({10054, 10097, 10199})
_ATOMIC_DISABLED: Final = 10174
_FULL: Final = frozenset(
    {
        10002,  # The NATS account has exceeded its resource limits.
        10023,  # The NATS server has insufficient resources.
        10047,  # The NATS server has insufficient storage.
    }
)
_NOT_STORED: Final = frozenset(
    {
        10028,  # The NATS server has insufficient memory.
        10039,  # JetStream is not enabled for the NATS account.
        10076,  # JetStream is not enabled on the server.
        10109,  # The JetStream stream is read-only ("sealed").
        10167,  # The NATS server is receiving too many requests.
        10175,  # A message of an atomic batch lacks its sequence header.
        10176,  # The server did not receive all messages of an atomic batch.
        10177,  # A message of an atomic batch has an unsupported header.
        10179,  # The ID of an atomic batch is invalid.
        10200,  # The commit header of an atomic batch is invalid.
        10210,  # Too many atomic batches are in flight.
    }
)

# NATS servers wait at least four seconds before they replace an unresponsive stream leader. This
# period of three seconds is safely below that. A stream leader that reached a majority of the
# servers within this period must therefore still be the leader.
_ELECTION_NS: Final = 3_000_000_000

T = TypeVar("T", bound="ApiResponse")


class ApiError(msgspec.Struct, frozen=True):
    """The error object in a JetStream API response."""

    code: int = 0
    err_code: int = 0
    description: str = ""


class ApiResponse(msgspec.Struct, frozen=True):
    """A response from the JetStream API. Subclasses add the fields of specific endpoints."""

    error: ApiError | None = None


class PubAck(ApiResponse, frozen=True):
    """The server's acknowledgement of an append."""

    stream: str = ""
    seq: int = 0


class StreamState(msgspec.Struct, frozen=True):
    """The state of a stream, as reported by STREAM.INFO.

    Attributes:
        messages: The number of messages.
        bytes: The total size of the messages.
        first_seq: The sequence of the first message.
        last_seq: The sequence of the last message.
        last_ts: The time of the last message.
        subjects: The number of messages per subject, if the request had a subject filter.
    """

    messages: int = 0
    bytes: int = 0
    first_seq: int = 0
    last_seq: int = 0
    last_ts: str = _ZERO_TIME
    subjects: dict[str, int] | None = None


class StreamConfig(msgspec.Struct, frozen=True):
    """The part of a stream's configuration that readers need."""

    metadata: dict[str, str] = {}

    @property
    def identity(self) -> str:
        """The random ID of the stream, or an empty string if mcs did not create the stream."""
        return self.metadata.get(IDENTITY_KEY, "")


class ReplicaStatus(msgspec.Struct, frozen=True):
    """The status of a stream's follower, as reported by the stream leader.

    Attributes:
        name: The name of the follower's server.
        current: Whether the follower is up to date.
        lag: How many operations the follower is behind.
        active: The nanoseconds since the leader last had contact with the follower, or 0 if it
            never had.
    """

    name: str = ""
    current: bool = False
    lag: int = 0
    active: int = 0


class RaftGroup(msgspec.Struct, frozen=True):
    """The Raft group of servers that replicates a stream or a consumer.

    All fields are empty if NATS is not clustered. Only a leader that has applied the messages of
    all earlier leaders sets `leader_since`.
    """

    leader: str = ""
    leader_since: str | None = None
    replicas: tuple[ReplicaStatus, ...] = ()

    @property
    def has_quorum(self) -> bool:
        """Whether the responding server is a leader in recent contact with a majority.

        A server that is cut off from its peers still responds, with outdated data. If it reached a
        majority within `_ELECTION_NS`, no other leader can have stored anything newer.
        """
        if not self.replicas:
            return True
        reachable = sum(0 < replica.active < _ELECTION_NS for replica in self.replicas)
        return bool(self.leader) and 2 * (reachable + 1) > len(self.replicas) + 1


class StreamInfoResponse(ApiResponse, frozen=True):
    """The response to STREAM.INFO."""

    config: StreamConfig = StreamConfig()
    state: StreamState = StreamState()
    cluster: RaftGroup = RaftGroup()
    ts: str = _ZERO_TIME

    @property
    def seconds_since_last_message(self) -> float:
        """The seconds since the last message, measured by the server's clock."""
        return (parse_time_ns(self.ts) - parse_time_ns(self.state.last_ts)) / 1e9

    def is_leader(self, server: str) -> bool:
        """Return whether the named NATS server is the stream's leader.

        An empty name means an unclustered server, which always is the leader.
        """
        return not server or server == self.cluster.leader

    def has_caught_up(self, server: str, *, max_lag: int = 0) -> bool:
        """Return whether a server's replica is up to date or at most `max_lag` operations behind.

        A replica that is new or was offline may serve readers while it is still catching up
        (observed with nats-server 2.15).

        This is only a hint for choosing a server. It never proves that a message is missing,
        because the leader also reports a damaged replica as current.
        """
        return not any(
            replica.name == server and not replica.current and not 0 < replica.lag <= max_lag
            for replica in self.cluster.replicas
        )


class ConsumerResponse(ApiResponse, frozen=True):
    """The response to CONSUMER.CREATE."""

    cluster: RaftGroup = RaftGroup()


class RawMessage(msgspec.Struct, frozen=True):
    """A message in the response to STREAM.MSG.GET."""

    subject: str
    seq: int
    time: str
    data: str = ""


class MessageResponse(ApiResponse, frozen=True):
    """The response to STREAM.MSG.GET."""

    message: RawMessage | None = None


def decode_response(message: Msg, type: type[T]) -> T:
    """Decode a JetStream API response.

    Raises:
        Unavailable: The response is malformed.
    """
    try:
        return msgspec.json.decode(message.data, type=type)
    except msgspec.DecodeError as error:
        raise Unavailable(
            f"NATS sent an invalid JetStream response: {message.data[:200]!r}"
        ) from error


async def call_jetstream_api(
    connection: NatsConnection, endpoint: str, type: type[T], request: object = None
) -> T:
    """Send a request to `$JS.API.<endpoint>`, and return the decoded response.

    The caller must check the `error` field of the response.

    Raises:
        Unavailable: No response arrived. The request may have taken effect, but all requests that
            mcs sends are safe to repeat.
    """
    data = b"" if request is None else msgspec.json.encode(request)
    try:
        return decode_response(await connection.request(f"$JS.API.{endpoint}", data), type)
    except Uncertain as error:
        raise Unavailable(str(error)) from error


async def fetch_stream_info(
    connection: NatsConnection, stream: str, *, subjects: str = ""
) -> StreamInfoResponse:
    """Return a stream's configuration and state, as its leader reports them.

    Args:
        connection: The connection to NATS.
        stream: The name of the stream.
        subjects: A filter for the subjects to list in the state. By default, none are listed.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: No server responded, or the responding server may have outdated data.
    """
    request = {"subjects_filter": subjects} if subjects else None
    response = await call_jetstream_api(
        connection, f"STREAM.INFO.{stream}", StreamInfoResponse, request
    )
    if response.error is not None:
        raise to_read_error(response.error, stream)
    if not response.cluster.has_quorum:
        await connection.switch_server("the server is cut off from its peers")
        raise Unavailable(f"stream {stream}: the responding NATS server is cut off from its peers")
    # While NATS elects a stream leader, the response might come from a follower or from a new
    # leader that is still catching up. Both can have outdated data, and both omit `leader_since`.
    # Reject a response without that field.
    if response.cluster.replicas and not response.cluster.leader_since:
        raise Unavailable(
            f"stream {stream}: the responding NATS server is not the established leader"
        )
    return response


def find_stream_gap_error(state: StreamState, stream: Stream) -> LogLost | None:
    """Return a `LogLost` error if messages are missing in the middle of a stream, or else None.

    mcs removes messages only from the start of a stream. A server whose files were damaged while it
    was stopped may report sequences for messages that it does not have. This was observed with
    nats-server 2.15, when a block was truncated after a clean shutdown.
    """
    missing = state.last_seq + 1 - state.first_seq - state.messages
    if not state.last_seq or missing <= 0:
        return None
    return LogLost(
        f"{stream} has sequences {state.first_seq} to {state.last_seq}, but {missing} of these "
        f"messages are missing; {LOST}"
    )


async def get_last_message_from_replica(
    connection: NatsConnection, stream: Stream, subject: str
) -> StoredMessage | None:
    """Return the last message on a subject from an arbitrary replica, or None.

    The replica may be behind the leader, so None does not prove that there is no such message.

    Raises:
        LogLost: The stream does not exist.
        Unavailable: No server responded.
    """
    try:
        reply = await connection.request(f"$JS.API.DIRECT.GET.{stream}.{subject}")
    except NoResponders:
        # `NoResponders` can mean that the stream does not exist. Call `fetch_stream_info`, which
        # raises the more specific `NoStream` in that case.
        await fetch_stream_info(connection, stream)
        raise
    except Uncertain as error:
        raise Unavailable(str(error)) from error
    headers = reply.headers or {}
    if SEQUENCE_HEADER in headers:
        stored_ns = parse_time_ns(headers["Nats-Time-Stamp"])
        return StoredMessage(
            int(headers[SEQUENCE_HEADER]), headers["Nats-Subject"], stored_ns, reply.data
        )
    if get_status_code(reply) == "404":
        return None
    raise Unavailable(f"cannot read the last message on {subject} from stream {stream}: {headers}")


async def get_message(
    connection: NatsConnection, stream: str, query: Mapping[str, object]
) -> StoredMessage | None:
    """Return one message from the stream's leader, or None if the message does not exist.

    Args:
        connection: The connection to NATS.
        stream: The name of the stream.
        query: The body of the STREAM.MSG.GET request, such as `{"seq": 7}`.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: No established leader of the stream responds.
    """
    if (message := await _request_message(connection, stream, query)) is not None:
        return message
    # The message was not found, but that response might come from a former stream leader with
    # outdated data. Such a server keeps responding until it notices that it was replaced, and the
    # response does not name its sender. Check that the stream has an up-to-date leader, and then
    # request the message again.
    await fetch_stream_info(connection, stream)
    return await _request_message(connection, stream, query)


async def _request_message(
    connection: NatsConnection, stream: str, query: Mapping[str, object]
) -> StoredMessage | None:
    response = await call_jetstream_api(
        connection, f"STREAM.MSG.GET.{stream}", MessageResponse, query
    )
    if response.error is not None:
        if response.error.err_code == MESSAGE_NOT_FOUND:
            return None
        raise to_read_error(response.error, stream)
    if response.message is None:
        raise Unavailable(f"NATS returned neither a message nor an error for stream {stream}")
    return to_stored_message(response.message)


def to_read_error(error: ApiError, stream: str) -> LogError:
    """Convert the API error of a read request to an mcs exception."""
    if error.err_code == STREAM_NOT_FOUND:
        return NoStream(
            f"there is no stream {stream} in NATS; run `mcs streams apply` to create it"
        )
    return Unavailable(f"{stream}: {error.description} ({error.err_code})")


def to_append_error(error: ApiError, stream: Stream) -> LogError:
    """Convert the API error of an append to an mcs exception.

    The caller must handle the codes in `REJECTED_CODES` itself.
    """
    text = f"{stream}: {error.description} ({error.err_code})"
    if error.err_code in _TOO_LARGE:
        return TooLarge(text)
    if error.err_code == _ATOMIC_DISABLED:
        return Unavailable(f"{text}; run `mcs streams apply --change` to enable atomic batches")
    if error.err_code in _FULL:
        return LogFull(text)
    if error.err_code in _NOT_STORED:
        return Unavailable(text)
    return Uncertain(text)


def parse_last_sequence(error: ApiError) -> int | None:
    """Extract the stream's last sequence from a "wrong last sequence" error, or return None.

    This is JetStream error 10071.
    """
    match = re.search(r"(\d+)$", error.description)
    return int(match[1]) if match else None


def to_stored_message(raw: RawMessage) -> StoredMessage:
    """Convert a message from a STREAM.MSG.GET response to a `StoredMessage` message."""
    data = base64.b64decode(raw.data)
    return StoredMessage(
        sequence=raw.seq, subject=raw.subject, time_ns=parse_time_ns(raw.time), data=data
    )


def parse_time_ns(text: str) -> int:
    """Parse an RFC 3339 time with up to nine fractional digits into Unix nanoseconds."""
    match = re.fullmatch(r"([^.]+?)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)", text)
    if match is None:
        raise ValueError(f"{text!r} is not an RFC 3339 timestamp")
    seconds = int(datetime.fromisoformat(match[1] + match[3]).timestamp())
    return seconds * 1_000_000_000 + int((match[2] or "").ljust(9, "0"))
