"""Connections to a port of a pod, as kubelets serve them over WebSocket."""

import pytest

from mcs.errors import Unavailable
from mcs.kubernetes.nodes.kubelet_api import select_upgrade_headers
from mcs.networking.port_forward import (
    PortForwardDecoder,
    build_port_forward_request,
    encode_data_frame,
)
from tests.support.websocket_frames import sent

PORT = (8888).to_bytes(2, "little")


def test_a_port_forward_request_has_the_port_in_its_url_and_only_upgrade_headers():
    request = build_port_forward_request("default", "lab", 8888)

    assert request.build_path("ns", "c1-default-lab") == (
        "/api/v1/namespaces/ns/pods/c1-default-lab/portforward?ports=8888"
    )
    assert request.method == "GET"
    assert select_upgrade_headers(request.headers) == request.headers


@pytest.mark.parametrize("size", [0, 1, 124, 125, 126, 65_534, 65_535, 100_000])
def test_port_forward_data_is_encoded_as_one_masked_websocket_frame_for_channel_0(size):
    data = bytes(each % 251 for each in range(size))
    frame = encode_data_frame(data)

    assert frame[0] == 0x82
    assert frame[1] & 0x80
    length = size + 1
    head = 2 if length < 126 else 4 if length < 1 << 16 else 10
    assert (frame[1] & 0x7F if head == 2 else int.from_bytes(frame[2:head])) == length
    assert frame[head : head + 4] == bytes(4)
    assert frame[head + 4 :] == b"\0" + data


@pytest.mark.parametrize("step", [1, 3, 7, 1 << 20])
def test_data_from_the_pod_is_reassembled_from_chunks_of_any_size(step):
    parts = [b"a", b"b" * 125, b"c" * 70_000]
    stream = sent(b"\0" + PORT) + sent(b"\1" + PORT)
    stream += b"".join(sent(b"\0" + part) for part in parts) + sent(b"", 0x88)
    frames = PortForwardDecoder()

    found = [frames.feed(stream[at : at + step]) for at in range(0, len(stream), step)]

    assert b"".join(found) == b"".join(parts)
    assert frames.ended


def test_an_error_of_the_kubelet_is_raised_with_its_text():
    frames = PortForwardDecoder()
    assert frames.feed(sent(b"\0" + PORT) + sent(b"\1" + PORT)) == b""

    with pytest.raises(Unavailable, match="connection refused"):
        frames.feed(sent(b"\1error forwarding port 8888: connection refused"))


def test_an_oversized_websocket_frame_is_refused_instead_of_buffered():
    with pytest.raises(Unavailable):
        PortForwardDecoder().feed(b"\x82\x7f" + b"\xff" * 8)
