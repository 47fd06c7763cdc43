"""Tests for the credentials folder of `mcs nats`, whose certificates define the members."""

import base64
import datetime as dt
import json
import threading

import pytest
from cryptography import x509

from mcs.adapters.certificates import is_issued_by, list_certificate_hosts
from mcs.adapters.nats.credentials_folder import (
    CERTIFICATE_LIFETIME,
    CredentialsFolder,
    get_default_credentials_folder,
)
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.deployment.nats_server import (
    MAX_SECRET_BYTES,
    get_default_secret_name,
    list_initial_members,
    render_server_configuration,
)
from mcs.errors import BadName, BadSettings

NOW = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
C1, C2 = NatsMember(NatsRole.CLUSTER, "c1"), NatsMember(NatsRole.CLUSTER, "c2")
ANN = NatsMember(NatsRole.OPERATOR, "ann")


@pytest.fixture
def folder(tmp_path):
    made = CredentialsFolder(tmp_path / "nats")
    made.update(NOW, add=[C1, ANN])
    return made


def certificate(path):
    return x509.load_pem_x509_certificate((path / "tls.crt").read_bytes())


def users(folder):
    accounts = json.loads((folder.server / "nats.conf").read_text())["accounts"]
    return {user["user"] for account in accounts.values() for user in account.get("users", [])}


def test_the_ca_signs_the_certificates_of_the_nats_server_and_of_each_nats_user(folder):
    authority = x509.load_pem_x509_certificate((folder.path / "ca.crt").read_bytes())

    assert set(folder.list_members()) == {C1, ANN}
    for place in (folder.server, folder.get_member_path(C1), folder.get_member_path(ANN)):
        assert is_issued_by(certificate(place), authority)
        assert (place / "ca.crt").read_bytes() == (folder.path / "ca.crt").read_bytes()


def test_the_nats_server_configuration_lists_exactly_the_users_that_have_a_certificate(folder):
    named = {
        name
        for each in folder.list_members().values()
        for name in each.extensions.get_extension_for_class(
            x509.SubjectAlternativeName
        ).value.get_values_for_type(x509.DNSName)
    }

    assert users(folder) == named
    assert len(named) == 2


def test_private_keys_are_readable_only_by_their_owner(folder):
    secret = [file for file in folder.path.rglob("*") if file.suffix == ".key"]
    secret += folder.path.rglob("secret.json")

    assert len(secret) == 6
    assert {file.stat().st_mode & 0o777 for file in secret} == {0o600}
    assert folder.path.stat().st_mode & 0o777 == 0o700


def test_updating_the_credentials_folder_adds_the_missing_secret_of_an_auditor(folder):
    auditor = NatsMember(NatsRole.AUDITOR, "ann")
    folder.update(NOW, add=[auditor])
    # Earlier versions of mcs wrote no Secret for auditors.
    (folder.get_member_path(auditor) / "secret.json").unlink()

    folder.update(NOW)

    found = folder.read_member_secret(auditor)
    assert found["metadata"] == {"name": get_default_secret_name("ui"), "namespace": "mcs-system"}
    files = {name: base64.b64decode(text) for name, text in found["data"].items()}
    assert files == {name: (folder.get_member_path(auditor) / name).read_bytes() for name in files}
    assert {*files} == {"ca.crt", "tls.crt", "tls.key"}
    assert not (folder.get_member_path(ANN) / "secret.json").exists()


def test_a_nats_user_whose_private_key_was_moved_away_gets_no_new_certificate_or_secret(folder):
    for name in ("tls.key", "secret.json"):
        (folder.get_member_path(C1) / name).unlink()

    assert folder.update(NOW).issued == ()
    assert not (folder.get_member_path(C1) / "secret.json").exists()


def test_updating_the_credentials_folder_a_second_time_changes_nothing(folder):
    before = {file: file.read_bytes() for file in folder.path.rglob("*") if file.is_file()}

    change = folder.update(NOW, add=[C1, ANN])

    assert (change.issued, change.removed) == ((), ())
    assert not change.configuration
    assert not change.server_certificate
    assert before == {file: file.read_bytes() for file in before}


def test_a_removed_cluster_that_is_added_again_gets_a_new_nats_user_name(folder):
    before = users(folder)

    assert folder.update(NOW, remove=[C1]).removed == (C1,)
    assert len(users(folder)) == 1
    folder.update(NOW, add=[C1])

    assert len(users(folder)) == 2
    assert users(folder) != before


def test_a_renewed_certificate_is_for_the_same_user(folder):
    before, known = certificate(folder.get_member_path(C1)), users(folder)

    change = folder.update(NOW + CERTIFICATE_LIFETIME * 0.7)

    assert set(change.issued) == {C1, ANN}
    assert change.server_certificate
    assert certificate(folder.get_member_path(C1)) != before
    assert users(folder) == known


def test_changing_the_server_hosts_reissues_the_server_certificate(folder):
    assert folder.url == "tls://127.0.0.1:4222"
    assert {"localhost", "127.0.0.1", "nats.mcs-nats"} <= set(
        list_certificate_hosts(certificate(folder.server))
    )

    change = folder.update(NOW, server_hosts=["nats.example.com", "10.0.0.1"])

    assert change.server_certificate
    assert folder.url == "tls://nats.example.com:4222"
    assert folder.get_login(C1).url == folder.url
    assert {"localhost", "nats.example.com", "10.0.0.1"} <= set(
        list_certificate_hosts(certificate(folder.server))
    )
    assert not folder.update(NOW).server_certificate


def test_a_ca_whose_key_is_missing_is_never_replaced(folder):
    (folder.path / "ca.key").unlink()
    authority = (folder.path / "ca.crt").read_bytes()

    with pytest.raises(BadSettings, match="restore both files from a backup"):
        folder.update(NOW, add=[C2])

    assert (folder.path / "ca.crt").read_bytes() == authority
    assert not folder.get_member_path(C2).exists()


def test_no_new_certificate_is_issued_for_a_nats_user_whose_private_key_is_missing(folder):
    (folder.get_member_path(C1) / "tls.key").unlink()

    assert folder.update(NOW).issued == ()


@pytest.mark.parametrize("file", ["tls.key", "tls.crt"])
def test_a_certificate_and_a_key_that_do_not_match_are_replaced(folder, file):
    (folder.get_member_path(C1) / file).write_bytes(
        (folder.get_member_path(ANN) / file).read_bytes()
    )

    assert folder.update(NOW).issued == (C1,)
    assert folder.update(NOW).issued == ()


@pytest.mark.parametrize("verb", ["add", "remove"])
def test_nats_user_names_are_validated_before_any_credentials_file_is_changed(folder, verb):
    with pytest.raises(BadName):
        folder.update(NOW, **{verb: [NatsMember(NatsRole.CLUSTER, "../operators/ann")]})

    assert set(folder.list_members()) == {C1, ANN}


@pytest.mark.parametrize("host", ["tls://nats:4222", "nats:4222", "näts", "", "a b"])
def test_a_server_host_must_be_a_dns_name_or_an_ip_address(folder, host):
    with pytest.raises(BadSettings, match="neither a DNS name nor an IP address"):
        folder.update(NOW, server_hosts=[host])


def test_the_server_certificate_is_reissued_if_its_private_key_is_missing(folder):
    (folder.server / "tls.key").unlink()

    assert folder.update(NOW).server_certificate
    assert (folder.server / "tls.key").exists()


def test_concurrent_updates_of_the_folder_lose_no_nats_user(folder):
    names = [NatsMember(NatsRole.CLUSTER, f"t{number}") for number in range(8)]
    threads = [
        threading.Thread(target=folder.update, args=(NOW,), kwargs={"add": [n]}) for n in names
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert len(users(folder)) == 10


def test_the_subfolder_of_one_nats_user_can_be_used_as_the_credentials_folder(folder):
    assert CredentialsFolder(folder.get_member_path(C1)).get_login(ANN) == folder.get_login(C1)


def test_the_error_for_missing_credentials_names_the_command_that_creates_them(folder, tmp_path):
    with pytest.raises(BadSettings, match="mcs nats add c2"):
        folder.get_login(C2)
    with pytest.raises(BadSettings, match="mcs nats init"):
        CredentialsFolder(tmp_path / "other").get_login(C2)


def test_the_error_for_an_unwritable_folder_names_the_folder(tmp_path):
    (tmp_path / "file").write_text("")

    with pytest.raises(BadSettings, match="file/nats"):
        CredentialsFolder(tmp_path / "file" / "nats").update(NOW)


def test_the_default_credentials_folder_is_under_xdg_config_home(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))

    assert get_default_credentials_folder() == tmp_path / "mcs" / "nats"


def test_the_nats_url_for_clusters_includes_the_configured_port(folder):
    folder.update(NOW, server_hosts=["10.0.0.1"], port=30222)

    assert folder.url == "tls://10.0.0.1:30222"
    assert folder.get_login(C1).url == folder.url


def test_a_saved_nats_server_location_changes_the_url_for_operators_but_not_for_agents(folder):
    folder.save_server_location("kind-c1", "kubernetes://kind-c1/mcs-nats/nats-0/4222")
    assert folder.server_kube_context == "kind-c1"
    assert folder.get_login(ANN).url == "kubernetes://kind-c1/mcs-nats/nats-0/4222"
    assert folder.get_login(C1).url == folder.url

    folder.save_server_location("kind-c1", "")
    assert folder.get_login(ANN).url == folder.url


def test_deleting_the_credentials_folder_keeps_unrelated_files(folder):
    folder.save_server_location("kind-c1", "kubernetes://kind-c1/mcs-nats/nats-0/4222")
    mine = folder.path / "notes"
    mine.write_text("mine")
    folder.delete()

    assert not folder.exists()
    assert list(folder.path.iterdir()) == [mine]
    mine.unlink()
    folder.delete()
    assert not folder.path.exists()


def add_unrelated_files(folder):
    """Create unrelated files next to the files of mcs, and return their paths."""
    made = [
        folder.path / "clusters/notes/a",
        folder.get_member_path(C1) / "notes",
        folder.server / "notes",
    ]
    for file in made:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("mine")
    return made


def test_removing_a_nats_user_or_the_credentials_folder_keeps_unrelated_files_in_subfolders(folder):
    mine = add_unrelated_files(folder)

    assert folder.update(NOW, remove=[C1]).removed == (C1,)
    assert set(folder.list_members()) == {ANN}
    folder.delete()

    assert {file for file in folder.path.rglob("*") if file.is_file()} == set(mine)


@pytest.mark.parametrize("name", ["server/tls.crt", "url", "clusters/gpu/tls.key", "thesis.txt"])
def test_a_folder_that_mcs_did_not_write_is_neither_used_nor_deleted(tmp_path, name):
    for each in (name, "lock", "ca.crt"):
        (tmp_path / each).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / each).write_text("mine")
    folder = CredentialsFolder(tmp_path)

    with pytest.raises(BadSettings, match=r"has files that mcs did not write .*: use an empty"):
        folder.update(NOW, add=[C1])
    folder.delete()

    found = {file.read_text() for file in tmp_path.rglob("*") if file.is_file()}
    assert found == {"mine"}
    assert (tmp_path / name).exists()


def test_a_new_credentials_folder_may_already_contain_jetstream_data(tmp_path):
    (tmp_path / "data" / "jetstream").mkdir(parents=True)

    assert CredentialsFolder(tmp_path).update(NOW, add=[C1]).issued == (C1,)


def test_the_next_update_completes_an_interrupted_initialization_of_the_folder(folder):
    for file in (folder.server / "nats.conf", folder.server / "values.json", folder.path / "url"):
        file.unlink()

    assert folder.update(NOW, add=[C1]).issued == ()
    assert (folder.server / "nats.conf").exists()


def test_the_size_limit_of_the_nats_server_secret_allows_about_350_clusters(folder):
    """The docs promise 350 clusters. Issuing real certificates for them would take 30 s."""
    members = [
        NatsMember(each.role, each.name, "0a1b2c3d")
        for each in list_initial_members(f"cluster-{number}" for number in range(350))
    ]
    certificates = 4096
    assert len(render_server_configuration(members)) < MAX_SECRET_BYTES - certificates

    (folder.server / "nats.conf").write_text(" " * MAX_SECRET_BYTES)
    with pytest.raises(BadSettings, match="about 350 clusters"):
        folder.read_server_secret()
