"""The interfaces ("ports") through which mcs accesses NATS, API servers, snapshots and the clock.

Each port has a real adapter and an in-memory adapter, and both pass the same contract tests
(`tests/contracts`). The exception is `Archive`, which is a folder and needs no in-memory adapter.
This module imports only pure modules, which do no I/O and do not read the clock.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from contextlib import AbstractAsyncContextManager
from enum import Enum, StrEnum
from typing import Any, Generic, Protocol, TypeVar

import msgspec

from mcs.kubernetes.kinds import Kind, Object

T = TypeVar("T", bound=Object)
Manifest = Mapping[str, object]
"""JSON-like data for writing a Kubernetes object or a part of one."""


class Stream(StrEnum):
    """The two JetStream streams that make up the log."""

    OBSERVATIONS = "OBSERVATIONS"
    DECISIONS = "DECISIONS"

    @classmethod
    def of(cls, subject: str) -> Stream:
        """Return the JetStream stream in which messages with this NATS subject are stored."""
        return cls.DECISIONS if subject.startswith("mcs.dec.") else cls.OBSERVATIONS


class StoredMessage(msgspec.Struct, frozen=True, gc=False):
    """A message that is stored in a JetStream stream of the log.

    Attributes:
        sequence: The message's position in its stream, starting at 1.
        subject: The NATS subject.
        time_ns: When the server stored the message, in Unix nanoseconds by the server's clock.
        data: The payload.
    """

    sequence: int
    subject: str
    time_ns: int
    data: bytes


class StreamInfo(msgspec.Struct, frozen=True):
    """The first and last sequence of a JetStream stream, and an id that changes if it is recreated.

    Attributes:
        first: The sequence of the oldest message. It is `last + 1` if the stream is empty.
        last: The sequence of the newest message, or 0 if nothing was ever stored.
        identity: A random id that was assigned when the stream was created.
    """

    first: int
    last: int
    identity: str


class Reader(Protocol):
    """An ordered reader of one stream, which survives reconnects and skips no message."""

    @property
    def position(self) -> int:
        """The stream sequence up to which this reader has returned all messages on its subject.

        After messages on other subjects, the position may lag behind by a second.
        """

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Wait for messages, and return up to `limit` of them in order.

        The result is empty only if `timeout_s` seconds passed without a message.

        Raises:
            LogLost: The stream ends before the reader's position, or begins after it.
            Unavailable: The reader was closed. Connection failures do not raise this error.
        """

    async def close(self) -> None:
        """Stop reading, and make pending calls of `next` raise `Unavailable`."""


class EventLog(Protocol):
    """The event log, which consists of two streams.

    OBSERVATIONS stores the subjects under `mcs.obs.`, and DECISIONS stores those under `mcs.dec.`.
    """

    @property
    def disconnects(self) -> int:
        """The number of times that the connection to NATS has broken.

        A server can only lose messages in a restart, which breaks the connection. So when this
        number changes, check the log for lost messages before the next append.
        """

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """Append messages to one stream atomically, with consecutive sequences.

        Args:
            messages: Pairs of subject and payload.
            expected_last: If set, append only if the stream ends at this sequence (optimistic
                concurrency control).

        Returns:
            The sequence of the last appended message.

        Raises:
            AppendRejected: The stream does not end at `expected_last`. This call stored nothing,
                but an earlier attempt may have.
            Uncertain: There was no response. The messages may have been stored.
            Unavailable: Nothing was sent.
            TooLarge: The server does not accept messages of this size.
        """

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> Reader:
        """Open a reader for the messages after sequence `after`, optionally filtered by subject."""

    async def info(self, stream: Stream) -> StreamInfo:
        """Return a stream's sequence range and identity, as the JetStream leader reports them.

        Raises:
            Unavailable: There was no response.
            LogLost: The stream does not exist.
        """

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        """Return the message at `sequence`, or None if it is missing or is not on `subject`.

        Agents must pass the subject, because they are not permitted to read a whole stream.
        """

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        """Return the last message on `subject`, which may contain wildcards, or None."""

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        """Return the sorted subjects that match a pattern and have a stored message."""


class Storage(Protocol):
    """The disk storage of the log, which only the active scheduler trims."""

    async def trim(self, stream: Stream, first: int) -> None:
        """Remove the messages before sequence `first`.

        Raises:
            Unavailable: There was no response.
        """

    async def used(self, stream: Stream) -> int:
        """Return the number of bytes that a stream's messages occupy on disk.

        Raises:
            LogLost: The stream does not exist.
            Unavailable: There was no response.
        """


class NameIndexStore(Protocol):
    """A store of the numbered shards of the name index (`mcs.log.name_index`).

    Each method takes one request, and raises `Unavailable` if that request fails.
    """

    async def load(self, shard: int) -> bytes:
        """Return the content of a shard, or empty bytes if the shard does not exist."""

    async def save(self, shard: int, data: bytes) -> None:
        """Save or replace a shard atomically."""

    async def clear(self) -> None:
        """Delete all shards."""


class Snapshots(Protocol):
    """A store of named snapshots of the scheduler's state.

    Snapshots shorten startup, and callers must expect that they can be lost.
    """

    @property
    def name_index(self) -> NameIndexStore | None:
        """The part of the store that holds the name index, or None if there is no such part."""

    async def names(self) -> list[str]:
        """Return the names of all snapshots, the most recently saved first.

        Raises:
            Unavailable: There was no response, or the store does not exist.
        """

    async def load(self, name: str) -> bytes:
        """Return the content of a snapshot.

        Raises:
            BadSnapshot: The snapshot does not exist or is incomplete.
            Unavailable: There was no response.
        """

    async def save(self, name: str, data: bytes) -> None:
        """Save or replace a snapshot, without ever exposing a partial one to readers.

        Raises:
            Unavailable: There was no response, or the store is full. A previous snapshot with this
                name may have been deleted.
        """

    async def delete(self, name: str) -> None:
        """Delete a snapshot if it exists.

        Raises:
            Unavailable: There was no response.
        """


class ChildProcessRunner(Protocol):
    """An interface for running a function in a forked child process, on a copy of the memory.

    The parent process can keep changing its state while the function runs.
    """

    def start(self, work: Callable[[], bytes]) -> Awaitable[bytes]:
        """Start `work` in a forked process, and return an awaitable for its result.

        Side effects of `work` on memory do not reach this process.

        Raises:
            Unavailable: The forked process ended without a result. This is raised when the result
                is awaited.
        """


class MessageFingerprint(msgspec.Struct, frozen=True):
    """The sequence, time and digest that identify a stored message.

    The digest covers the subject and the payload.
    """

    sequence: int
    time_ns: int
    digest: str


class ArchivedStreamSummary(msgspec.Struct, frozen=True):
    """A summary of the messages of one stream that `mcs export` has written to an archive.

    Attributes:
        info: The archived sequence range and the identity of the stream.
        marks: Fingerprints of some archived messages, always including the last one.
    """

    info: StreamInfo
    marks: tuple[MessageFingerprint, ...] = ()


class Archive(Protocol):
    """An append-only copy of both streams outside of NATS, as `mcs export` writes it.

    After a crash, the archive is complete up to some message.
    """

    @property
    def place(self) -> str:
        """The location of the archive, for use in output and error messages."""

    @property
    def base(self) -> str:
        """The name of the snapshot from which the archived log starts, or "" if there is none."""

    def archived(self, stream: Stream) -> ArchivedStreamSummary | None:
        """Summarize the archived messages of a stream, or return None if no export has started."""

    async def begin(self, streams: Mapping[Stream, StreamInfo]) -> None:
        """Start an export, and record where each stream currently ends.

        A stream that is not in the archive yet starts at its `first` sequence. If the archive does
        not reach the recorded end, the export was interrupted.
        """

    async def add_base(self, name: str, data: bytes) -> None:
        """Add the snapshot from which the archived log starts.

        Raises:
            BadSettings: The snapshot cannot be written.
        """

    async def replace_recent_snapshot(self, name: str, data: bytes) -> None:
        """Store a snapshot from near the end of the archived log, and remove the previous one.

        Raises:
            BadSettings: The snapshot cannot be written.
        """

    async def add(self, stream: Stream, messages: Sequence[StoredMessage]) -> None:
        """Append a stream's next messages to the archive, without a gap after the last one.

        Raises:
            BadSettings: The messages cannot be written.
            LogLost: The archive is damaged.
        """

    async def finish(self, stream: Stream) -> None:
        """Flush the added messages to disk, so that a crash cannot lose them."""


class RequestReplyClient(Protocol):
    """Request-reply messaging between processes, which is not stored in the log.

    Subjects have the form `mcs.ctl.<to>.<from>.<topic>`.
    """

    async def ask(self, subject: str, data: bytes = b"", *, timeout_s: float = 2.0) -> bytes:
        """Send a request, and return the response.

        Raises:
            Refused: The receiver responded that it failed.
            NoResponders: No process subscribes to `subject`.
            Unavailable: There was no response within `timeout_s`.
        """

    async def answer(
        self, subject: str, reply: Callable[[str, bytes], Awaitable[bytes]]
    ) -> Callable[[], Awaitable[None]]:
        """Respond to requests on `subject` with the result of `reply(subject, data)`.

        The subject may contain wildcards.

        Returns:
            A coroutine function that ends the subscription.
        """


class BorrowingReceiver(msgspec.Struct, frozen=True):
    """A receiver that uses a message only during its call, so that a bus need not copy the data."""

    function: Callable[[str, bytes | memoryview], None]

    def __call__(self, subject: str, data: bytes) -> None:
        """Receive a message."""
        self.function(subject, data)


class MessageBus(RequestReplyClient, Protocol):
    """Request-reply messaging, plus messages that get no response and may be lost."""

    async def publish(self, subject: str, data: bytes) -> None:
        """Send a message to the processes that currently subscribe to `subject`.

        The call waits while earlier messages fill the send buffer.

        Raises:
            Unavailable: There is no connection, so nothing was sent.
            TooLarge: The server does not accept messages of this size.
        """

    async def subscribe(
        self, subject: str, receive: Callable[[str, bytes], None]
    ) -> Callable[[], Awaitable[None]]:
        """Call `receive(subject, data)` for each message on `subject`, which may have wildcards.

        The messages of one sender arrive in order. The subscription survives reconnects.

        Returns:
            A coroutine function that ends the subscription.

        Raises:
            Unavailable: There is no connection.
        """


class HttpRequest(msgspec.Struct, frozen=True, array_like=True):
    """The request line and headers of an HTTP request.

    Attributes:
        method: The HTTP method.
        target: The path, including the query string.
        headers: Pairs of lower-case name and value.
    """

    method: str
    target: str
    headers: tuple[tuple[str, str], ...] = ()

    def header(self, name: str) -> str:
        """Return the first value of the header with this lower-case name, or an empty string."""
        return next((value for key, value in self.headers if key == name), "")


class HttpResponse(msgspec.Struct, frozen=True, array_like=True):
    """The status and headers of an HTTP response.

    Status 101 means that the connection was upgraded and carries raw bytes in both directions.
    """

    status: int
    headers: tuple[tuple[str, str], ...] = ()

    @property
    def upgraded(self) -> bool:
        """Whether the server switched to another protocol (status 101)."""
        return self.status == 101


class Connection(Protocol):
    """A bidirectional byte stream."""

    async def read(self) -> bytes:
        """Return the next bytes, or empty bytes at the end of the stream.

        Cancelling the call loses no data.

        Raises:
            Unavailable: The connection broke.
        """

    async def write(self, data: bytes) -> None:
        """Send bytes, and wait until the send buffer can accept more.

        Raises:
            Unavailable: The connection broke.
        """

    async def close(self) -> None:
        """Close the connection."""


class DuplexConnection(Connection, Protocol):
    """A connection whose two directions end separately, as in TCP.

    `read` returns empty bytes only after the peer has finished writing. It raises `Unavailable` if
    the connection broke.

    A connection may also have a method `call_when_broken(callback)`, through which
    `mcs.tunnel.splice` learns of an abort while no read or write is pending.
    """

    async def finish_writing(self) -> None:
        """End the sending direction (half-close). Reading remains possible.

        Raises:
            Unavailable: The connection broke.
        """

    def abort(self) -> None:
        """Reset the connection, so that the peer gets an error and never a clean end.

        Pending reads and writes raise `Unavailable`. After `close`, this does nothing.
        """


class TcpNetwork(Protocol):
    """A factory for outgoing and incoming TCP connections."""

    async def connect(self, host: str, port: int) -> DuplexConnection:
        """Connect to a host name or an IP address.

        Raises:
            Unavailable: The connection cannot be established.
        """

    def listen(
        self,
        port: int,
        accept: Callable[[DuplexConnection, str], Awaitable[None]],
        *,
        keep_connections: bool = False,
    ) -> AbstractAsyncContextManager[int]:
        """Return a context manager that accepts connections and yields the port.

        Leaving the context cancels the running handlers and resets their connections.

        Args:
            port: The port to listen on, or 0 for any free port.
            accept: The connection handler, which also receives the client's IP address. The
                connection is closed when the handler returns, and reset if it raises an exception.
            keep_connections: Whether leaving the context only closes the port. The caller must then
                cancel the tasks of the handlers itself.

        Raises:
            BadSettings: The port is not available.
        """


class UdpNetwork(Protocol):
    """A network for requests and responses that each consist of one UDP datagram."""

    async def exchange(self, address: str, port: int, request: bytes) -> bytes:
        """Send a request to an IP address, and wait for the response without a time limit.

        Raises:
            Unavailable: The address is unreachable, or the port is closed.
        """

    def listen(
        self, port: int, respond: Callable[[bytes, str], Awaitable[bytes]]
    ) -> AbstractAsyncContextManager[int]:
        """Return a context manager that responds to requests and yields the port.

        Args:
            port: The port to listen on, or 0 for any free port.
            respond: Receives a request and the client's IP address, and returns the response, or
                empty bytes to send none. Several calls can run concurrently.

        Raises:
            BadSettings: The port is not available.
        """


class HttpExchange(Connection, Protocol):
    """An HTTP response, together with the connection from which its body is read.

    Writing is possible only if the connection was upgraded.
    """

    response: HttpResponse


class NodeServers(Protocol):
    """A factory for the HTTPS servers of virtual nodes, and for plain TCP servers.

    Attributes:
        address: The address of this process, at which all of the servers are reachable.
    """

    address: str

    def serve(
        self,
        node: str,
        answer: Callable[[str, HttpRequest, Mapping[str, Any] | None], Awaitable[HttpExchange]],
        client_ca: str,
    ) -> AbstractAsyncContextManager[int]:
        """Return a context manager that serves a virtual node's kubelet API and yields the port.

        Args:
            node: The name of the virtual node.
            answer: The request handler. It receives the node's name, the request, and the client
                certificate in the format of the `ssl` module. The certificate is None unless a CA
                in `client_ca` signed it.
            client_ca: The PEM bundle of the CAs that sign client certificates.

        Raises:
            BadSettings: The server cannot be started.
        """

    def listen(
        self,
        accept: Callable[[DuplexConnection, str], Awaitable[None]],
        *,
        avoid: AbstractSet[int] = frozenset(),
    ) -> AbstractAsyncContextManager[int]:
        """Return a context manager that accepts plain TCP connections and yields the port.

        Args:
            accept: The connection handler, which also receives the client's address. The connection
                is closed when the handler returns, and reset if it raises an exception.
            avoid: Ports that should not be chosen if possible. Recently closed ports are avoided
                too.

        Raises:
            BadSettings: The server cannot be started.
        """


class Cipher(Protocol):
    """Authenticated encryption with one symmetric key."""

    def encrypt(self, counter: int, data: bytes, header: bytes = b"") -> bytes:
        """Return `header`, followed by the encrypted `data`. Never use a counter twice."""

    def decrypt(self, counter: int, encrypted: bytes | memoryview) -> memoryview:
        """Decrypt a message. The result is valid until the next call of any cipher.

        Raises:
            BadSeal: The key or the counter differs, or the message was modified.
        """


class TlsExchange(Protocol):
    """One side of a mutual TLS handshake, whose messages the caller transports.

    Attributes:
        secret: A new secret that only the two sides know. Empty until the peer is authenticated.
    """

    secret: bytes

    def advance(self, received: bytes) -> bytes:
        """Process the peer's bytes, and return the bytes to send.

        Raises:
            BadSeal: The bytes are invalid, or the peer lacks a valid certificate of its cluster.
        """


class ClusterCertificate(Protocol):
    """The certificate with which a process proves its cluster's identity to other clusters."""

    def can_serve(self) -> bool:
        """Return whether the current certificate is valid for a TLS server, too."""

    def start_exchange(self, peer_cluster: str, *, is_server: bool) -> TlsExchange:
        """Start a handshake that accepts only a certificate of `peer_cluster`."""


class Sealing(Protocol):
    """Public-key encryption between agents.

    Each agent has one key pair at a time, and its private key never leaves the process.
    """

    def renew(self) -> str:
        """Replace the key pair, and return the new public key."""

    def seal(self, data: bytes, key: str, context: bytes) -> bytes:
        """Encrypt `data` for the owner of the public key `key`.

        Decryption succeeds only with the same `context`.

        Raises:
            BadSeal: `key` is not a valid public key.
        """

    def open(self, sealed: bytes, context: bytes) -> bytes:
        """Decrypt a message that was encrypted for the current key pair.

        Raises:
            BadSeal: The message was encrypted for another key or context, or was modified.
        """

    def generate_secret(self) -> bytes:
        """Return 32 new secret bytes."""

    def create_cipher(self, secret: bytes, context: bytes, *, use_aes: bool = False) -> Cipher:
        """Return a ChaCha20-Poly1305 or AES-GCM cipher, keyed with `secret` and `context`."""


class WatchEventType(StrEnum):
    """The type of a Kubernetes watch event.

    A BOOKMARK event carries only a resourceVersion.
    """

    ADDED = "ADDED"
    MODIFIED = "MODIFIED"
    DELETED = "DELETED"
    BOOKMARK = "BOOKMARK"


class WatchEvent(msgspec.Struct, Generic[T], frozen=True):
    """One event of a Kubernetes watch."""

    change: WatchEventType
    object: T


class ObjectListResult(msgspec.Struct, Generic[T], frozen=True):
    """The complete result of a list request, with the resourceVersion at which to start a watch."""

    items: list[T]
    resource_version: str


class Patch(Enum):
    """The content type of a Kubernetes patch.

    APPLY (server-side apply) also creates a missing object. The in-memory API server does not
    support it.
    """

    APPLY = "application/apply-patch+yaml"
    MERGE = "application/merge-patch+json"
    STRATEGIC = "application/strategic-merge-patch+json"
    JSON = "application/json-patch+json"


class Cluster(Protocol):
    """A client for one Kubernetes API server.

    When a request fails, every method raises the `ClusterError` subclass for the response status.
    """

    async def version(self) -> str:
        """Return the API server's `gitVersion`."""

    async def list(
        self, kind: Kind[T], *, namespace: str = "", labels: str = "", fields: str = ""
    ) -> ObjectListResult[T]:
        """List all objects of a kind that match the `labels` and `fields` selectors.

        The objects are read in pages. If the kind has a transform (see `Kind.keeping`), the result
        contains the transformed objects.
        """

    def watch(
        self,
        kind: Kind[T],
        *,
        since: str,
        namespace: str = "",
        labels: str = "",
        fields: str = "",
    ) -> AbstractAsyncContextManager[AsyncIterator[WatchEvent[T]]]:
        """Watch for changes after the resourceVersion `since`.

        The iterator ends when the server closes the watch.

        Raises:
            Expired: `since` is too old. This can happen on opening or during iteration.
            Unreachable: The connection broke.
        """

    async def get(self, kind: Kind[T], name: str, *, namespace: str = "") -> T:
        """Return an object as a typed struct.

        Raises:
            NotFound: The object does not exist.
        """

    async def read(self, kind: Kind[T], name: str, *, namespace: str = "") -> dict[str, object]:
        """Return an object with all of its fields, as JSON-like data.

        Raises:
            NotFound: The object does not exist.
        """

    async def create(
        self,
        kind: Kind[T],
        manifest: Manifest,
        *,
        namespace: str = "",
        name: str = "",
        subresource: str = "",
        dry_run: bool = False,
    ) -> T:
        """Create an object, or post to a subresource of an existing object.

        To post to a subresource such as `binding`, pass `name` and `subresource`. A binding also
        needs `metadata.name` in the manifest. The result is then an empty object, except for the
        subresource `token` of a ServiceAccount.

        With `dry_run`, the request goes through admission, including webhooks, but nothing is
        stored.

        Raises:
            AlreadyExists: An object with this name exists.
            NotFound: The namespace does not exist.
        """

    async def patch(
        self,
        kind: Kind[T],
        name: str,
        patch: Manifest | Sequence[object],
        *,
        namespace: str = "",
        subresource: str = "",
        type: Patch = Patch.MERGE,
        dry_run: bool = False,
    ) -> T:
        """Patch an object or its `subresource`, and return the result.

        To set a precondition, include `metadata.uid` or `metadata.resourceVersion` in the patch.
        With `dry_run`, the request goes through admission, but nothing is stored.

        Raises:
            Conflict: A precondition failed.
        """

    async def delete(
        self,
        kind: Kind[T],
        name: str,
        *,
        namespace: str = "",
        uid: str = "",
        resource_version: str = "",
        grace_s: int | None = None,
    ) -> None:
        """Request the deletion of an object, with `uid` and `resource_version` as preconditions.

        Raises:
            NotFound: The object does not exist.
            Conflict: A precondition failed.
        """

    async def exchange(self, request: HttpRequest) -> HttpExchange:
        """Send a streaming or upgrade request, such as `pods/log` or `pods/exec`.

        An error status is returned to the caller and does not raise an exception.

        Raises:
            Unreachable: There was no response.
        """


class Clock(Protocol):
    """The clock of a process.

    The pure core never reads this clock, because it takes the time from the log.
    """

    def now(self) -> float:
        """Return the Unix time in seconds, for display and for Lease objects."""

    def monotonic(self) -> float:
        """Return the seconds of a monotonic clock, for measuring intervals."""

    async def sleep(self, seconds: float) -> None:
        """Wait for the given number of seconds."""


# Earlier releases used these names, which must stay importable.
Archived = ArchivedStreamSummary
Change = WatchEventType
Exchange = HttpExchange
Fork = ChildProcessRunner
Listed = ObjectListResult
Mark = MessageFingerprint
Requests = RequestReplyClient
Stored = StoredMessage
Watched = WatchEvent
