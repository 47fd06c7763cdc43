"""The messages of the tunnel protocol.

Processes of different versions exchange these messages, so existing fields and values must not
change. A receiver ignores fields at the end of a message, and kinds of records, that it does not
know.
"""

from __future__ import annotations

import struct
from enum import IntEnum
from typing import Annotated, Final

import msgspec

from mcs.errors import McsError

HEADER: Final = struct.Struct("!QQ")
"""The unencrypted start of a frame: the receiver's id of the session, and the frame's counter."""
INITIAL_WINDOW_BYTES: Final = 24 * 1024
"""The bytes that each side of a new connection may send before it receives a `CREDIT` record."""
MAX_REQUEST_BYTES: Final = 64 * 1024
"""The maximum size of the request that opens a connection."""
MAX_RECORDS: Final = 2048
"""The maximum number of records in a frame."""

_Number = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]
_TlsData = Annotated[bytes, msgspec.Meta(max_length=32 * 1024)]
_Address = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{16}\Z")]


class ProtocolViolation(McsError):
    """The peer sent a message that the tunnel protocol forbids, which ends its session."""


class TlsRole(IntEnum):
    """The side that a process takes in a TLS handshake."""

    NONE = 0
    CLIENT = 1
    SERVER = 2


class TlsStep(msgspec.Struct, frozen=True, array_like=True):
    """A request that continues the TLS handshake of the responder's `session`."""

    session: _Number
    data: _TlsData


class Greeting(msgspec.Struct, frozen=True, array_like=True):
    """The request or the response of a handshake.

    Attributes:
        address: The end of the NATS subject on which the sending process receives frames.
        session: The id by which the sending process knows the new session.
        secret: The sender's contribution to the session's keys, encrypted for the receiver. It is
            unencrypted in a request to a process whose public key is not in the log.
        key: The public key of a requesting process whose key is not in the log.
        known: The addresses of the replicas with which the requester already has a session. These
            replicas respond late, so that another replica can respond first.
        tls_role: The sender's `TlsRole`. In a request, `SERVER` demands TLS and `CLIENT` offers it.
        tls_data: The first TLS message, if the responder is the client.
        has_aes: Whether the sender can encrypt frames with AES-GCM. Unless both processes can,
            they use ChaCha20-Poly1305, which needs more CPU time.
    """

    address: _Address
    session: _Number
    secret: Annotated[bytes, msgspec.Meta(max_length=256)]
    key: Annotated[str, msgspec.Meta(max_length=256)] = ""
    known: Annotated[tuple[_Address, ...], msgspec.Meta(max_length=256)] = ()
    tls_role: int = TlsRole.NONE
    tls_data: _TlsData = b""
    has_aes: bool = False


class RecordKind(IntEnum):
    """The meaning of a record."""

    OPEN = 0
    """Open a connection. `data` holds the topic in its first `number` bytes, then the request."""
    ACCEPT = 1
    REFUSE = 2
    """The connection was not opened, for the reason in `data`."""
    REDIRECT = 3
    """The connection was not opened, because the process is shutting down. Try another replica."""
    DATA = 4
    CREDIT = 5
    """The receiver of this record may send `number` more bytes."""
    RETURN_CREDIT = 6
    """The sender is idle, and gives up `number` bytes of its credit."""
    FINISH = 7
    """The sender has finished writing."""
    CLOSE = 8
    """The sender has finished writing, and reads no more."""
    RESET = 9


class Record(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One message about the connection with the id `connection`. `kind` is a `RecordKind`.

    In an `OPEN` record, `tenant` names the tenant whose share of the limits the connection uses.
    """

    kind: int
    connection: _Number
    number: _Number = 0
    data: bytes = b""
    tenant: Annotated[str, msgspec.Meta(max_length=128)] = ""


class TunnelFrame(msgspec.Struct, frozen=True, array_like=True):
    """The encrypted content of one NATS message. A frame without records is a heartbeat.

    Every frame has a new counter. A batch of records has a sequence number, which it keeps when it
    is retransmitted in another frame.

    Attributes:
        sequence: The sequence number of `records`. In a heartbeat, that of the next batch.
        acknowledged: The number of batches that the sender has received in order.
        echo: The highest counter that the sender has received.
        window: The number of unacknowledged bytes that the receiver of this frame may send.
        records: The batch of records.
        is_last: Whether the sender has ended the session.
    """

    sequence: _Number
    acknowledged: _Number
    echo: _Number
    window: _Number
    records: Annotated[list[Record], msgspec.Meta(max_length=MAX_RECORDS)]
    is_last: bool = False
