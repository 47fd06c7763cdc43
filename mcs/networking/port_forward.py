"""The WebSocket protocol for forwarding one TCP connection to a port of a pod.

Each message from a kubelet begins with a channel byte, which is 0 for data and 1 for errors. The
first message on each channel contains the port number. See
https://github.com/kubernetes/kubernetes/blob/master/staging/src/k8s.io/kubelet/pkg/cri/streaming/portforward/websocket.go

This module implements only the part of WebSocket (RFC 6455) that kubelets use. They send no pings
and no fragmented messages.
"""

from __future__ import annotations

from typing import Final

from mcs.errors import Unavailable
from mcs.kubernetes.nodes.kubelet_api import PodStreamSubresource, PodSubresourceRequest

_HEADERS: Final = (
    ("connection", "Upgrade"),
    ("upgrade", "websocket"),
    ("sec-websocket-version", "13"),
    # Any 16 bytes will do, because a random key matters only for browsers.
    ("sec-websocket-key", "bWNzIHBvcnQtZm9yd2FyZA=="),
    ("sec-websocket-protocol", "v4.channel.k8s.io"),
)
_DATA, _ERROR = 0, 1
_BINARY: Final = 0x82
"""The first byte of a frame that contains a complete binary message."""
_CLOSE: Final = 0x88
_MASKED: Final = 0x80
_MASK: Final = bytes(4)
"""An all-zero mask. Clients must mask frames to protect caching proxies, but TLS does that too."""
_PORT_BYTES: Final = 2
"""The length of the port number in the first message of a channel."""
_MAX_FRAME_BYTES: Final = 1024 * 1024
"""The largest frame that is accepted. Kubelets send at most 32 KiB."""


def build_port_forward_request(namespace: str, pod: str, port: int) -> PodSubresourceRequest:
    """Build the request that opens a connection to a port of a pod."""
    query = (("ports", str(port)),)
    return PodSubresourceRequest(
        PodStreamSubresource.PORT_FORWARD, namespace, pod, "", query, headers=_HEADERS
    )


def encode_data_frame(data: bytes) -> bytes:
    """Wrap data for the pod in a WebSocket frame on the data channel."""
    size = len(data) + 1
    # The length values 126 and 127 announce a 16-bit and a 64-bit length.
    if size < 126:
        length = bytes([_MASKED | size])
    elif size < 1 << 16:
        length = bytes([_MASKED | 126]) + size.to_bytes(2)
    else:
        length = bytes([_MASKED | 127]) + size.to_bytes(8)
    return b"".join((bytes([_BINARY]), length, _MASK, bytes([_DATA]), data))


class PortForwardDecoder:
    """An incremental decoder for the WebSocket frames that a kubelet sends.

    Attributes:
        ended: Whether the kubelet has closed the connection.
    """

    def __init__(self) -> None:
        self.ended = False
        self._buffer = b""
        self._open_channels = set[int]()

    def feed(self, received: bytes) -> bytes:
        """Buffer bytes from a kubelet, and return the payload of complete WebSocket data frames.

        Raises:
            Unavailable: The kubelet reports an error, such as a port on which nothing listens.
        """
        self._buffer += received
        chunks = []
        while not self.ended and (frame := self._pop_frame()) is not None:
            opcode, message = frame
            self.ended = opcode == _CLOSE
            if opcode != _BINARY or not message:
                continue
            channel = message[0]
            payload = message[1:] if channel in self._open_channels else message[1 + _PORT_BYTES :]
            self._open_channels.add(channel)
            if channel == _ERROR and payload:
                raise Unavailable(payload.decode(errors="replace"))
            if channel == _DATA:
                chunks.append(payload)
        return b"".join(chunks)

    def _pop_frame(self) -> tuple[int, bytes] | None:
        """Remove the next complete frame from the buffer, and return its first byte and payload."""
        if len(self._buffer) < 2:
            return None
        size, begin = self._buffer[1], 2
        if size >= 126:
            begin = 4 if size == 126 else 10
            if len(self._buffer) < begin:
                return None
            size = int.from_bytes(self._buffer[2:begin])
        if size > _MAX_FRAME_BYTES:
            raise Unavailable("the kubelet's response is not a valid WebSocket stream")
        end = begin + size
        if len(self._buffer) < end:
            return None
        frame = self._buffer[0], self._buffer[begin:end]
        self._buffer = self._buffer[end:]
        return frame
