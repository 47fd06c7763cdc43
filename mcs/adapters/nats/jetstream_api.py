"""The JetStream API: requests, responses as structs, and error codes as mcs errors.

Errors are recognised by their code, never by their text. ``_NOT_STORED`` has the codes that the
server sends before it proposes or stores anything. Every other error of an append is ``Uncertain``,
since a store that failed on one of three replicas may have succeeded on the others.
Source: nats-server, server/errors.json.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from datetime import datetime
from typing import Final, TypeVar

import msgspec
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import SEQUENCE, Connection, status_of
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
from mcs.ports import Stored, Stream

IDENTITY: Final = "mcs.identity"
_NEVER: Final = "0001-01-01T00:00:00Z"  # Go's zero time, of an empty stream
"""Key in a stream's metadata: a random id, created with the stream."""

STREAM_NOT_FOUND: Final = 10059
MESSAGE_NOT_FOUND: Final = 10037
NOT_ENABLED: Final = frozenset({10076, 10039})
REJECTED: Final = frozenset(
    {
        10071,  # wrong last sequence: {seq}
        10164,  # wrong last sequence, while another append with the same expectation is in flight
        10201,  # an earlier copy of the batch is stored
    }
)
_TOO_LARGE: Final = frozenset({10054, 10097, 10199})
_ATOMIC_DISABLED: Final = 10174
_FULL: Final = frozenset(
    {
        10002,  # resource limits exceeded for account
        10023,  # insufficient resources
        10047,  # insufficient storage resources
    }
)
_NOT_STORED: Final = frozenset(
    {
        10028,  # insufficient memory resources
        10039,  # JetStream not enabled for account
        10076,  # JetStream not enabled
        10109,  # sealed stream
        10167,  # too many requests
        10175,  # batch sequence missing
        10176,  # batch incomplete
        10177,  # unsupported header in a batch
        10179,  # invalid batch id
        10200,  # invalid batch commit
        10210,  # too many batches in flight
    }
)

_ELECTION_NS: Final = 3_000_000_000  # servers wait at least four seconds for a silent leader

T = TypeVar("T", bound="ApiResponse")


class ApiError(msgspec.Struct, frozen=True):
    """The error in a response."""

    code: int = 0
    err_code: int = 0
    description: str = ""


class ApiResponse(msgspec.Struct, frozen=True):
    """A response of the API; subclasses add the fields of one endpoint."""

    error: ApiError | None = None


class PubAck(ApiResponse, frozen=True):
    """The server's acknowledgement of an append."""

    stream: str = ""
    seq: int = 0


class StreamState(msgspec.Struct, frozen=True):
    """Number and bytes of a stream's messages, its first and last sequence, and the time of the
    last one. ``subjects`` counts the messages by subject, if the request had a filter.
    """

    messages: int = 0
    bytes: int = 0
    first_seq: int = 0
    last_seq: int = 0
    last_ts: str = _NEVER
    subjects: dict[str, int] | None = None


class StreamConfig(msgspec.Struct, frozen=True):
    """The part of a stream's configuration that readers need."""

    metadata: dict[str, str] = {}

    @property
    def identity(self) -> str:
        """The random id created with the stream; empty if mcs did not create it."""
        return self.metadata.get(IDENTITY, "")


class Replica(msgspec.Struct, frozen=True):
    """A copy of a stream, as its leader sees it: whether it has all, how much it lacks, and how
    many nanoseconds ago its server was heard (0: never).
    """

    name: str = ""
    current: bool = False
    lag: int = 0
    active: int = 0


class Group(msgspec.Struct, frozen=True):
    """The servers that keep a stream or a consumer; one without a cluster has no names.

    Only a leader that has applied the messages of all earlier leaders sets ``leader_since``.
    """

    leader: str = ""
    leader_since: str | None = None
    replicas: tuple[Replica, ...] = ()

    @property
    def leads(self) -> bool:
        """Whether the server that says this leads a majority. One that was cut off answers, too,
        with what it had; a majority has nothing newer before ``_ELECTION_NS``.
        """
        if not self.replicas:
            return True
        heard = sum(0 < each.active < _ELECTION_NS for each in self.replicas)
        return bool(self.leader) and 2 * (heard + 1) > len(self.replicas) + 1


class StreamInfoResponse(ApiResponse, frozen=True):
    """The response to STREAM.INFO."""

    config: StreamConfig = StreamConfig()
    state: StreamState = StreamState()
    cluster: Group = Group()
    ts: str = _NEVER

    @property
    def quiet_s(self) -> float:
        """Seconds since the last message, by the server's clock."""
        return (time_ns(self.ts) - time_ns(self.state.last_ts)) / 1e9

    def is_leader(self, server: str) -> bool:
        """Return whether a consumer's server leads the stream. A single server may have no name."""
        return not server or server == self.cluster.leader

    def has_all(self, server: str, *, but: int = 0) -> bool:
        """Whether the copy on ``server`` has all messages, but for so many of the newest. One that
        is new, or was away, may serve readers while it still copies the others (seen with 2.15).

        This is a hint for choosing a server. It never proves that a message is missing, because
        the leader also reports a damaged replica as current.
        """
        return not any(
            each.name == server and not each.current and not 0 < each.lag <= but
            for each in self.cluster.replicas
        )


class ConsumerResponse(ApiResponse, frozen=True):
    """The response to CONSUMER.CREATE."""

    cluster: Group = Group()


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
    """Decode a response of the API. Raises Unavailable if it is malformed."""
    try:
        return msgspec.json.decode(message.data, type=type)
    except msgspec.DecodeError as error:
        raise Unavailable(f"not a JetStream response: {message.data[:200]!r}") from error


async def call_api(
    connection: Connection, endpoint: str, type: type[T], request: object = None
) -> T:
    """Send a request to ``$JS.API.<endpoint>``; the caller handles an error in the response.

    Raises:
        Unavailable: no response. The request may have had an effect; all of ours can be repeated.
    """
    data = b"" if request is None else msgspec.json.encode(request)
    try:
        return decode_response(await connection.request(f"$JS.API.{endpoint}", data), type)
    except Uncertain as error:
        raise Unavailable(str(error)) from error


async def stream_info(
    connection: Connection, stream: str, *, subjects: str = ""
) -> StreamInfoResponse:
    """Return a stream's configuration and state, as its leader reports them.

    Args:
        connection: The connection to NATS.
        stream: The name of the stream.
        subjects: A filter for the subjects to list in the state. By default, none are listed.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: No server answered, or the server that answered may have an outdated copy.
    """
    request = {"subjects_filter": subjects} if subjects else None
    response = await call_api(connection, f"STREAM.INFO.{stream}", StreamInfoResponse, request)
    if response.error is not None:
        raise read_error(response.error, stream)
    if not response.cluster.leads:
        await connection.leave_server("it has lost the others")
        raise Unavailable(f"{stream}: the server that answers has lost the others")
    # Around an election, a follower or a leader that is still catching up may answer, too.
    if response.cluster.replicas and not response.cluster.leader_since:
        raise Unavailable(f"{stream}: the server that answers is not the established leader")
    return response


def find_gap(state: StreamState, stream: Stream) -> LogLost | None:
    """The error for a stream that has fewer messages than sequences; None if it has all.

    Messages are only ever removed at the beginning of a stream. A server whose files were damaged
    while it was stopped may report sequences of messages that it does not have (seen with 2.15: a
    block was cut short after an orderly stop).
    """
    missing = state.last_seq + 1 - state.first_seq - state.messages
    if not state.last_seq or missing <= 0:
        return None
    return LogLost(
        f"{stream} has sequences {state.first_seq} to {state.last_seq}, but {missing} of these "
        f"messages are missing; {LOST}"
    )


async def last_on_replica(connection: Connection, stream: Stream, subject: str) -> Stored | None:
    """Return the last message on ``subject`` that an arbitrary replica has, or None.

    The replica may be behind the leader, so None does not prove that there is no such message.

    Raises:
        LogLost: the stream does not exist.
        Unavailable: no response.
    """
    try:
        reply = await connection.request(f"$JS.API.DIRECT.GET.{stream}.{subject}")
    except NoResponders:
        await stream_info(connection, stream)
        raise
    except Uncertain as error:
        raise Unavailable(str(error)) from error
    headers = reply.headers or {}
    if SEQUENCE in headers:
        at = time_ns(headers["Nats-Time-Stamp"])
        return Stored(int(headers[SEQUENCE]), headers["Nats-Subject"], at, reply.data)
    if status_of(reply) == "404":
        return None
    raise Unavailable(f"{stream}: the last message on {subject} cannot be read: {headers}")


async def get_message(
    connection: Connection, stream: str, query: Mapping[str, object]
) -> Stored | None:
    """Return one message from the stream's leader, or None if the message does not exist.

    Args:
        connection: The connection to NATS.
        stream: The name of the stream.
        query: The body of the STREAM.MSG.GET request, such as ``{"seq": 7}``.

    Raises:
        NoStream: The stream does not exist.
        Unavailable: The stream has no established leader that answers.
    """
    if (found := await _request_message(connection, stream, query)) is not None:
        return found
    # A deposed leader keeps answering until it notices the election, and this response does not
    # name its sender. So confirm that an established leader answers, and repeat the request.
    await stream_info(connection, stream)
    return await _request_message(connection, stream, query)


async def _request_message(
    connection: Connection, stream: str, query: Mapping[str, object]
) -> Stored | None:
    response = await call_api(connection, f"STREAM.MSG.GET.{stream}", MessageResponse, query)
    if response.error is not None:
        if response.error.err_code == MESSAGE_NOT_FOUND:
            return None
        raise read_error(response.error, stream)
    if response.message is None:
        raise Unavailable(f"{stream}: a response without a message")
    return to_stored(response.message)


def read_error(error: ApiError, stream: str) -> LogError:
    """The mcs error for an API error of a read."""
    if error.err_code == STREAM_NOT_FOUND:
        return NoStream(f"there is no stream {stream}; `mcs streams apply` creates it")
    return Unavailable(f"{stream}: {error.description} ({error.err_code})")


def append_error(error: ApiError, stream: Stream) -> LogError:
    """The mcs error for an API error of an append; the caller handles the codes in ``REJECTED``."""
    text = f"{stream}: {error.description} ({error.err_code})"
    if error.err_code in _TOO_LARGE:
        return TooLarge(text)
    if error.err_code == _ATOMIC_DISABLED:
        return Unavailable(f"{text}; `mcs streams apply --change` enables it")
    if error.err_code in _FULL:
        return LogFull(text)
    if error.err_code in _NOT_STORED:
        return Unavailable(text)
    return Uncertain(text)


def actual_last(error: ApiError) -> int | None:
    """The stream's last sequence, from the end of the text of error 10071; None if not there."""
    found = re.search(r"(\d+)$", error.description)
    return int(found[1]) if found else None


def to_stored(raw: RawMessage) -> Stored:
    """Convert a message of the API."""
    data = base64.b64decode(raw.data)
    return Stored(sequence=raw.seq, subject=raw.subject, time_ns=time_ns(raw.time), data=data)


def time_ns(text: str) -> int:
    """Parse an RFC 3339 time with up to nine fractional digits into Unix nanoseconds."""
    found = re.fullmatch(r"([^.]+?)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)", text)
    if found is None:
        raise ValueError(f"{text!r} is not a time")
    seconds = int(datetime.fromisoformat(found[1] + found[3]).timestamp())
    return seconds * 1_000_000_000 + int((found[2] or "").ljust(9, "0"))
