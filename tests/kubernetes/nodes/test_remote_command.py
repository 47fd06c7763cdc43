"""A broken exec connection ends with an error, and a finished command keeps its exit status."""

import msgspec
import pytest

from mcs.kubernetes.nodes.remote_command import ExitStatusTracker, protocol_sends_exit_status

REPLY = b"\x80\x03\x00\x02\x00\x00\x00\x04\x00\x00\x00\x01"
OUTPUT = b"\x00\x00\x00\x03\x00\x00\x00\x05hello"
SPACE = b"\x00\x00\x00\x01\x00\x00\x00\x01 "
ENDED = b"\x00\x00\x00\x01\x00\x00\x00\x02{}"


def failure(frame):
    """Return the message in the final frame of the error stream."""
    head, body = frame[:8], frame[8:]
    assert head == b"\x00\x00\x00\x01\x01" + len(body).to_bytes(3)
    status = msgspec.json.decode(body)
    assert (status["kind"], status["status"]) == ("Status", "Failure")
    return status["message"]


@pytest.mark.parametrize("size", [1, 3, 7, 8, 9, 100])
def test_exec_output_is_forwarded_only_in_complete_spdy_frames(size):
    status, sent = ExitStatusTracker(), REPLY + OUTPUT * 3 + OUTPUT[:-1]
    parts = [sent[at : at + size] for at in range(0, len(sent), size)]

    assert b"".join(status.feed(part) for part in parts) == REPLY + SPACE + OUTPUT * 3
    assert failure(status.build_failure_frame("it broke")) == "it broke"


def test_no_error_is_added_to_an_exec_stream_that_already_sent_its_exit_status():
    status = ExitStatusTracker()

    assert status.feed(REPLY + OUTPUT + ENDED) == REPLY + SPACE + OUTPUT + ENDED
    assert status.build_failure_frame("it broke") == b""


def test_no_space_is_added_when_another_stream_opens():
    reply = REPLY[:-1] + b"\x03"

    assert ExitStatusTracker().feed(reply + OUTPUT) == reply + OUTPUT


def test_an_exit_status_is_expected_for_spdy_exec_but_not_for_websockets_or_port_forwarding():
    assert protocol_sends_exit_status((("X-Stream-Protocol-Version", "v4.channel.k8s.io"),))
    assert not protocol_sends_exit_status((("x-stream-protocol-version", "portforward.k8s.io"),))
    assert not protocol_sends_exit_status((("sec-websocket-protocol", "v5.channel.k8s.io"),))
