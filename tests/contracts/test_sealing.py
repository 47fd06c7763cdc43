"""The contract of ``Sealing``, for HPKE and the implementation without randomness."""

import pytest

from mcs.adapters.process.sealing import HpkeEncryption
from mcs.errors import BadSeal
from mcs.testing.sealing import PlainSealing


@pytest.fixture(params=[lambda _: HpkeEncryption(), PlainSealing], ids=["hpke", "memory"])
def sealing(request):
    return request.param


@pytest.mark.parametrize("data", [b"", b"\0", b"hunter2" * 400_000])
def test_only_the_owner_of_the_key_can_decrypt_a_message(sealing, data):
    sender, owner, other = sealing("a"), sealing("b"), sealing("c")
    key = owner.renew()
    other.renew()

    sealed = sender.seal(data, key, b"context")

    assert owner.open(sealed, b"context") == data
    with pytest.raises(BadSeal):
        other.open(sealed, b"context")


def test_encrypted_data_does_not_contain_the_plaintext(sealing):
    owner = sealing("a")
    assert b"hunter2" not in owner.seal(b"password=hunter2" * 9, owner.renew(), b"")


def test_a_message_encrypted_before_a_key_renewal_cannot_be_decrypted_afterwards(sealing):
    owner = sealing("a")
    old = owner.renew()
    sealed = owner.seal(b"data", old, b"")

    assert owner.renew() != old
    with pytest.raises(BadSeal):
        owner.open(sealed, b"")


def test_decryption_fails_for_modified_ciphertext_or_wrong_associated_data(sealing):
    owner = sealing("a")
    sealed = owner.seal(b"data", owner.renew(), b"one")

    for wrong, context in (
        (sealed, b"two"),
        (sealed[:-1] + bytes([sealed[-1] ^ 1]), b"one"),
        (sealed[:-1], b"one"),
        (b"", b"one"),
    ):
        with pytest.raises(BadSeal):
            owner.open(wrong, context)


@pytest.mark.parametrize("key", ["", "ü", "AAAA", "not a key"])
def test_encrypting_for_an_invalid_key_fails(sealing, key):
    with pytest.raises(BadSeal):
        sealing("a").seal(b"data", key, b"")
