"""Tests that NATS credentials are loaded eagerly, sign correctly, and stay out of messages."""

import base64

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from mcs.adapters.nats.credentials import NatsCredentials, build_connect_options, redact_url
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import BadSettings
from mcs.testing.nats_server import embedded_server
from tools.cluster.certificates import Authority

# This key pair is the example from the NATS documentation.
SEED = "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY"
PUBLIC = "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"


def test_the_public_key_derived_from_an_nkey_seed_matches_the_nats_documentation(tmp_path):
    file = tmp_path / "user.nk"
    file.write_text(SEED + "\n")
    options, public = build_connect_options(NatsCredentials(nkey_file=str(file)))
    assert public == PUBLIC
    key = Ed25519PublicKey.from_public_bytes(base64.b32decode(PUBLIC)[1:33])
    key.verify(base64.b64decode(options["signature_cb"]("nonce")), b"nonce")


def test_a_creds_file_provides_the_jwt_and_the_signature(tmp_path):
    file = tmp_path / "user.creds"
    file.write_text(
        "-----BEGIN NATS USER JWT-----\neyJ0.abc-_.def\n------END NATS USER JWT------\n\n"
        f"-----BEGIN USER NKEY SEED-----\n{SEED}\n------END USER NKEY SEED------\n"
    )
    options, public = build_connect_options(NatsCredentials(creds_file=str(file)))
    assert bytes(options["user_jwt_cb"]()) == b"eyJ0.abc-_.def"
    assert len(base64.b64decode(options["signature_cb"]("nonce"))) == 64
    assert public == ""


@pytest.mark.parametrize("field", ["creds_file", "nkey_file", "tls_ca", "tls_cert"])
def test_the_error_for_a_missing_or_malformed_credentials_file_names_the_file(tmp_path, field):
    for name, text in (("missing", None), ("wrong", "rubbish")):
        file = tmp_path / name
        if text is not None:
            file.write_text(text)
        with pytest.raises(BadSettings, match=name):
            build_connect_options(NatsCredentials(**{field: str(file)}))


def test_combining_two_authentication_methods_is_rejected():
    with pytest.raises(BadSettings):
        build_connect_options(NatsCredentials(user="ann", nkey_file="x"))


def test_empty_credentials_produce_no_connection_options():
    assert build_connect_options(NatsCredentials()) == ({}, "")
    assert build_connect_options(NatsCredentials(user="ann", password="p")) == (
        {"user": "ann", "password": "p"},
        "",
    )


def test_passwords_are_redacted_from_nats_urls():
    assert redact_url("nats://ann:secret@a:4222,tls://b:1") == "nats://a:4222,tls://b:1"
    assert redact_url("nats://a:4222") == "nats://a:4222"


@pytest.mark.live
async def test_a_server_certificate_must_be_signed_by_the_given_ca(tmp_path):
    authority = Authority(tmp_path)
    pair = authority.server("server", ["localhost"], ["127.0.0.1"])
    conf = tmp_path / "tls.conf"
    conf.write_text(
        f'tls {{ cert_file: "{pair.certificate}", key_file: "{pair.key}" }}\n'
        'jetstream { store_dir: "./data" }\n'
    )
    async with embedded_server(tmp_path / "store", config=conf) as server:
        url = server.url.replace("nats://", "tls://")
        log = await connect(
            url, credentials=NatsCredentials(tls_ca=str(authority.pair.certificate))
        )
        assert (await create_or_validate_streams(log)).has_required_config
        await log.close()
        with pytest.raises(BadSettings, match="--nats-dir"):
            await connect(url)
