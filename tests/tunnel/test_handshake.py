"""Tests for how two processes agree on the cipher of a session."""

import msgspec
import pytest

from mcs.errors import BadSeal
from mcs.testing.sealing import PlainSealing
from mcs.tunnel import handshake
from mcs.tunnel.handshake import Handshaker
from mcs.tunnel.messages import Greeting
from tests.tunnel.peers import Peers

pytestmark = pytest.mark.virtual_time

SUBJECT = "mcs.ctl.b.a.tunnel-relay"


class RecordingSealing(PlainSealing):
    """A sealing that records whether its last cipher uses AES."""

    def create_cipher(self, secret, context, *, use_aes=False):
        self.uses_aes = use_aes
        return super().create_cipher(secret, context, use_aes=use_aes)


async def shake_hands(change_response=lambda response: response):
    """Send a frame after a handshake, and return whether each of the processes uses AES."""
    sealings, agreed = [RecordingSealing("a"), RecordingSealing("b")], []
    async with Peers() as peers:
        bus = peers.broker.connect()
        requester, responder = (Handshaker("0" * 16, bus, each, None) for each in sealings)

        async def respond(subject, request):
            _, response = await responder.respond(subject, request, 2, agreed.append)
            return change_response(response)

        await bus.answer(SUBJECT, respond)
        sending, _ = (await requester.request("b", SUBJECT, 1, 5)).ciphers
    assert agreed[0].ciphers[1].decrypt(1, sending.encrypt(1, b"frame")) == b"frame"
    return [each.uses_aes for each in sealings]


async def test_current_versions_use_aes():
    assert await shake_hands() == [True, True]


async def test_a_greeting_without_the_offer_of_aes_selects_chacha(monkeypatch):
    class EarlierGreeting(Greeting):
        def __post_init__(self):
            msgspec.structs.force_setattr(self, "has_aes", False)

    monkeypatch.setattr(handshake, "Greeting", EarlierGreeting)

    assert await shake_hands() == [False, False]


async def test_removing_the_offer_of_aes_in_transit_yields_no_usable_session():
    def remove_last_field(response):
        return msgspec.msgpack.encode(msgspec.msgpack.decode(response)[:-1])

    with pytest.raises(BadSeal, match="cannot decrypt the frame"):
        await shake_hands(remove_last_field)
