"""Tests for the decoder of chunked HTTP bodies."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mcs.adapters.http.chunked import ChunkedDecoder
from mcs.errors import Unavailable

CHUNKS = st.lists(st.binary(min_size=1, max_size=40) | st.just(b"\r\n0\r\n\r\n"), max_size=8)


@given(CHUNKS, st.sampled_from([b"", b";name=value", b" "]), st.integers(1, 60))
def test_a_body_is_decoded_however_it_is_split_into_packets(chunks, extension, packet_bytes):
    body = b"".join(b"%X%s\r\n%s\r\n" % (len(each), extension, each) for each in [*chunks, b""])
    decoder, decoded = ChunkedDecoder(), b""

    for offset in range(0, len(body), packet_bytes):
        if not decoder.ended:
            decoder.check()
            decoded += decoder.feed(body[offset : offset + packet_bytes])

    assert (decoded, decoder.ended) == (b"".join(chunks), True)


@pytest.mark.parametrize("body", [b"-1\r\n", b"0x1\r\n", b"1\r\nab\r\n0\r\n", b"1" * 5000])
def test_a_malformed_body_is_an_error(body):
    decoder = ChunkedDecoder()
    decoder.feed(body)

    assert not decoder.ended
    with pytest.raises(Unavailable, match="invalid chunk header"):
        decoder.check()


def test_a_huge_chunk_is_passed_on_as_it_arrives():
    decoder = ChunkedDecoder()

    assert [decoder.feed(part) for part in (b"f" * 16 + b"\r\nab", b"cd")] == [b"ab", b"cd"]
