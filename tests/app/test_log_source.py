"""How a command finds NATS and its credentials."""

import datetime as dt

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from mcs.adapters.nats.credentials import Credentials
from mcs.adapters.nats.credentials_folder import CERTIFICATE_LIFETIME, CredentialsFolder
from mcs.app.log_source import (
    DEFAULT_URL,
    OPERATOR,
    LogSource,
    find_login,
    meter_certificate,
    reader_of,
)
from mcs.deployment.nats_accounts import NatsMember, NatsRole

NOW = dt.datetime.now(dt.UTC)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The default folder, which does not exist yet."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    return CredentialsFolder(tmp_path / "home" / "mcs" / "nats")


def made(folder, host="nats.example.com"):
    folder.update(NOW, add=[OPERATOR], server_hosts=[host])
    return folder


def test_without_credentials_the_server_is_an_open_one_on_this_machine(folder):
    assert find_login(LogSource()) == (DEFAULT_URL, Credentials())


def test_the_default_folder_has_address_and_credentials(folder):
    own = made(folder).get_login(OPERATOR)

    assert find_login(LogSource()) == ("tls://nats.example.com:4222", own.credentials)


def test_credentials_of_the_default_folder_are_not_shown_to_another_server(folder):
    made(folder)

    assert find_login(LogSource(url="nats://other")) == ("nats://other", Credentials())


def test_a_named_folder_may_be_used_with_another_address(folder, tmp_path):
    other = made(CredentialsFolder(tmp_path / "other"))
    source = LogSource(url="tls://127.0.0.1:5222", nats_dir=str(other.path))

    assert find_login(source) == ("tls://127.0.0.1:5222", other.get_login(OPERATOR).credentials)


def test_credentials_that_are_given_take_precedence(folder):
    made(folder)

    assert find_login(LogSource(credentials=Credentials(user="ann")))[1] == Credentials(user="ann")


def test_a_metric_shows_when_the_certificate_expires_also_after_it_was_renewed(folder):
    made(folder)
    registry = CollectorRegistry()
    meter_certificate(LogSource(), registry)

    def expiration():
        return float(generate_latest(registry).split()[-1])

    assert expiration() == int((NOW + CERTIFICATE_LIFETIME).timestamp())
    folder.update(NOW + 0.7 * CERTIFICATE_LIFETIME)
    assert expiration() == int((NOW + 1.7 * CERTIFICATE_LIFETIME).timestamp())


def test_without_a_certificate_there_is_no_such_metric(folder):
    registry = CollectorRegistry()
    meter_certificate(LogSource(), registry)

    assert generate_latest(registry) == b""


def test_a_reader_is_named_by_its_certificate_else_by_what_was_given(folder, tmp_path):
    made(folder)
    auditor = NatsMember(NatsRole.AUDITOR, "ann")
    folder.update(NOW, add=[auditor])

    assert reader_of(LogSource()) == "operator default"
    assert reader_of(LogSource(nats_dir=str(folder.get_member_path(auditor)))) == "auditor ann"
    assert reader_of(LogSource(credentials=Credentials(user="bob"))) == "bob"
    assert (
        reader_of(LogSource(credentials=Credentials(nkey_file="/home/bob/nkey")))
        == "/home/bob/nkey"
    )
    assert reader_of(LogSource(demo_dir="demo")) == "operator default"


def test_an_open_server_and_a_folder_ask_for_no_credentials(folder):
    assert reader_of(LogSource()) == ""
    made(folder)
    assert reader_of(LogSource(folder="/backup/mcs")) == ""
