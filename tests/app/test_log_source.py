"""Commands find the URL of NATS and their credentials."""

import datetime as dt

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.credentials_folder import CERTIFICATE_LIFETIME, CredentialsFolder
from mcs.app.log_source import (
    DEFAULT_OPERATOR,
    DEFAULT_URL,
    LogSource,
    describe_nats_user,
    find_nats_login,
    register_certificate_metric,
)
from mcs.deployment.nats_accounts import NatsMember, NatsRole

NOW = dt.datetime.now(dt.UTC)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The default folder, which does not exist yet."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    return CredentialsFolder(tmp_path / "home" / "mcs" / "nats")


def initialize(folder, host="nats.example.com"):
    folder.update(NOW, add=[DEFAULT_OPERATOR], server_hosts=[host])
    return folder


def test_the_default_log_source_is_a_local_nats_server_without_credentials(folder):
    assert find_nats_login(LogSource()) == (DEFAULT_URL, NatsCredentials())


def test_the_default_credentials_folder_provides_the_nats_url_and_credentials(folder):
    own = initialize(folder).get_login(DEFAULT_OPERATOR)

    assert find_nats_login(LogSource()) == ("tls://nats.example.com:4222", own.credentials)


def test_the_default_credentials_are_not_sent_to_an_explicit_url(folder):
    initialize(folder)

    assert find_nats_login(LogSource(url="nats://other")) == ("nats://other", NatsCredentials())


def test_an_explicit_credentials_folder_can_be_combined_with_an_explicit_nats_url(folder, tmp_path):
    other = initialize(CredentialsFolder(tmp_path / "other"))
    source = LogSource(url="tls://127.0.0.1:5222", nats_dir=str(other.path))

    assert find_nats_login(source) == (
        "tls://127.0.0.1:5222",
        other.get_login(DEFAULT_OPERATOR).credentials,
    )


def test_explicit_credentials_take_precedence_over_the_folder(folder):
    initialize(folder)

    assert find_nats_login(LogSource(credentials=NatsCredentials(user="ann")))[
        1
    ] == NatsCredentials(user="ann")


def test_the_certificate_expiry_metric_follows_a_renewal(folder):
    initialize(folder)
    registry = CollectorRegistry()
    register_certificate_metric(LogSource(), registry)

    def expiration():
        return float(generate_latest(registry).split()[-1])

    assert expiration() == int((NOW + CERTIFICATE_LIFETIME).timestamp())
    folder.update(NOW + 0.7 * CERTIFICATE_LIFETIME)
    assert expiration() == int((NOW + 1.7 * CERTIFICATE_LIFETIME).timestamp())


def test_without_a_certificate_there_is_no_expiry_metric(folder):
    registry = CollectorRegistry()
    register_certificate_metric(LogSource(), registry)

    assert generate_latest(registry) == b""


def test_the_nats_user_is_described_by_its_certificate_or_other_credentials(folder, tmp_path):
    initialize(folder)
    auditor = NatsMember(NatsRole.AUDITOR, "ann")
    folder.update(NOW, add=[auditor])

    assert describe_nats_user(LogSource()) == "operator default"
    assert (
        describe_nats_user(LogSource(nats_dir=str(folder.get_member_path(auditor))))
        == "auditor ann"
    )
    assert describe_nats_user(LogSource(credentials=NatsCredentials(user="bob"))) == "bob"
    assert (
        describe_nats_user(LogSource(credentials=NatsCredentials(nkey_file="/home/bob/nkey")))
        == "/home/bob/nkey"
    )
    assert describe_nats_user(LogSource(demo_dir="demo")) == "operator default"


def test_no_nats_user_is_reported_for_an_unauthenticated_server_or_an_exported_log(folder):
    assert describe_nats_user(LogSource()) == ""
    initialize(folder)
    assert describe_nats_user(LogSource(folder="/backup/mcs")) == ""
