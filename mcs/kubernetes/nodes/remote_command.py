"""The exit status of `kubectl exec` and `kubectl attach` on a SPDY connection.

The container runtime writes the status as JSON to the first stream, which is the error stream, and
then closes the connection. Clients treat a connection that ends without a status as a success
(client-go, tools/remotecommand/errorstream.go). A relay whose upstream connection breaks must
therefore send a failure status itself.

An agent that is killed cannot send that status. mcs therefore writes a space character to the error
stream in advance. If the status follows, the stream is still valid JSON. Otherwise, the client
cannot parse the stream, and reports an error.

This module does not handle WebSockets, whose clients detect a broken connection.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.kubernetes.nodes.kubelet_api import Headers

_PROTOCOL: Final = "v4.channel.k8s.io"
"""The stream protocol that always ends with a status. Older versions send none on success."""
_HEADER_BYTES: Final = 8
"""The size of a SPDY frame header, which has the frame type or stream ID, flags and a length."""
_ERROR_STREAM_ID: Final = (1).to_bytes(4)
"""The first four bytes of a data frame on the error stream."""
_FIN_FLAG: Final = b"\x01"
"""The flag that marks the last frame of a stream."""
_REPLY_TYPE: Final = b"\x80\x03\x00\x02"
"""The first four bytes of the SYN_REPLY frame that opens a stream. Its body starts with the ID."""
_SPACE_FRAME: Final = _ERROR_STREAM_ID + b"\x00\x00\x00\x01 "


def protocol_sends_exit_status(headers: Headers) -> bool:
    """Return whether the response headers select a protocol that ends with an exit status."""
    return ("x-stream-protocol-version", _PROTOCOL) in [(k.lower(), v) for k, v in headers]


class ExitStatusTracker:
    """A tracker that reads a kubelet's SPDY frames to detect whether the exit status was sent."""

    def __init__(self) -> None:
        self._buffer = b""
        self._status_sent = False

    def feed(self, data: bytes) -> bytes:
        """Buffer bytes from the kubelet, and return the SPDY frames that are now complete.

        An incomplete frame is held back, so that a failure frame can always follow the output.
        """
        data, offset = self._buffer + data, 0
        while len(data) >= (begin := offset + _HEADER_BYTES):
            end = begin + int.from_bytes(data[begin - 3 : begin])
            if end > len(data):
                break
            self._status_sent |= data.startswith(_ERROR_STREAM_ID, offset) and end > begin
            if data.startswith(_REPLY_TYPE, offset) and data.startswith(_ERROR_STREAM_ID, begin):
                data = data[:end] + _SPACE_FRAME + data[end:]
                end += len(_SPACE_FRAME)
            offset = end
        self._buffer = data[offset:]
        return data[:offset]

    def build_failure_frame(self, message: str) -> bytes:
        """Return a SPDY frame that reports a failed command, or b"" if an exit status was sent."""
        if self._status_sent:
            return b""
        status = {
            "kind": "Status",
            "apiVersion": "v1",
            "status": "Failure",
            "reason": "InternalError",
            "code": 500,
            "message": message,
        }
        text = msgspec.json.encode(status)
        return _ERROR_STREAM_ID + _FIN_FLAG + len(text).to_bytes(3) + text
