"""Tests that the API server and its credentials are found as kubectl finds them."""

import datetime as dt
import json
import os
import tempfile

import pytest
from cryptography.hazmat.primitives import serialization
from kubernetes_asyncio.config import incluster_config

from mcs.adapters.kubernetes.configuration import list_context_names, open_api_server_client
from mcs.errors import BadSettings
from tests.adapters.kubernetes.kubeconfigs import a_minute_later, b64, written
from tests.adapters.kubernetes.plugins import Plugin
from tools.cluster.certificates import Authority


async def opened(file, context=None):
    """Return the server URL and the Authorization header that result from a kubeconfig."""
    async with await open_api_server_client(file, context) as client:
        return client.url, dict(await client.get_auth_headers()).get("Authorization", "")


@pytest.fixture(autouse=True)
def isolated_environment(monkeypatch, tmp_path):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))


def test_the_contexts_of_all_kubeconfig_files_are_listed(tmp_path, monkeypatch):
    assert list_context_names(None) == ()
    files = [written(tmp_path / "a"), written(tmp_path / "b", name="other")]
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(files))

    assert list_context_names(None) == ("main", "lost", "other")
    assert list_context_names(files[1]) == ("other", "lost")


@pytest.mark.parametrize(
    ("user", "header"),
    [
        ({}, ""),
        ({"token": "t"}, "Bearer t"),
        ({"username": "u", "password": "p"}, "Basic dTpw"),
    ],
)
async def test_the_client_uses_the_server_and_the_user_from_the_kubeconfig(tmp_path, user, header):
    assert await opened(written(tmp_path, user)) == ("http://main:1", header)


async def test_the_kubeconfig_is_looked_up_in_the_same_places_as_by_kubectl(tmp_path, monkeypatch):
    with pytest.raises(BadSettings, match=r"no kubeconfig found at .*config; pass --kubeconfig"):
        await opened(None)
    monkeypatch.setenv("KUBECONFIG", written(tmp_path))
    assert (await opened(None))[0] == "http://main:1"


async def test_when_kubeconfigs_are_merged_the_first_definition_of_a_name_wins(tmp_path):
    absent, empty = str(tmp_path / "absent"), written(tmp_path / "0", name="none", current="")
    first = written(tmp_path / "1", {"token": "first"}, name="a", current="a")
    second = written(tmp_path / "2", {"token": "second"}, name="a", current="b")
    third = written(tmp_path / "3", {"token": "third"}, name="b", current="b")
    paths = os.pathsep.join((absent, empty, first, second, third))

    assert await opened(paths) == ("http://a:1", "Bearer first")
    assert await opened(paths, "b") == ("http://b:1", "Bearer third")


@pytest.mark.parametrize(
    ("context", "current", "words"),
    [
        ("absent", "main", r"has no context 'absent'; available contexts: main, lost"),
        ("lost", "main", "context 'lost' refers to cluster 'nowhere', which is not defined"),
        (None, "", r"has no current context; available contexts: main, lost"),
    ],
)
async def test_an_invalid_context_is_reported_with_the_reason(tmp_path, context, current, words):
    with pytest.raises(BadSettings, match=rf"kubeconfig .*{words}"):
        await opened(written(tmp_path, current=current), context)


async def test_the_error_for_an_incomplete_credential_plugin_does_not_leak_its_environment(
    tmp_path,
):
    user = {"exec": {"command": "x", "env": [{"name": "A", "value": "hidden"}]}}
    with pytest.raises(BadSettings, match=r"kubeconfig .*exec: .*'apiVersion'") as refused:
        await opened(written(tmp_path, user))

    assert "hidden" not in str(refused.value)


async def test_the_error_for_an_invalid_ca_file_names_the_server(tmp_path):
    (tmp_path / "ca").write_text("nonsense")
    trust = {"server": "https://127.0.0.1:1", "certificate-authority": "ca"}
    with pytest.raises(BadSettings, match=r"certificates for https://127.0.0.1:1 .*kubeconfig"):
        await opened(written(tmp_path, **trust))


async def test_an_encrypted_key_is_rejected_without_a_passphrase_prompt(tmp_path):
    authority = Authority(tmp_path)
    pair = authority.client("client", "u")
    key = serialization.load_pem_private_key(pair.key.read_bytes(), None)
    locked = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"secret"),
    )
    user = {"client-certificate": "client.crt", "client-key-data": b64(locked)}
    with pytest.raises(BadSettings, match=r"certificates for https://127.0.0.1:1 .*kubeconfig"):
        await opened(written(tmp_path, user, server="https://127.0.0.1:1"))


@pytest.mark.parametrize("form", ["files", "data", "exec"])
async def test_loading_a_client_certificate_leaves_no_temporary_files(tmp_path, monkeypatch, form):
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(scratch))
    authority = Authority(tmp_path)
    pair = authority.client("client", "u")
    certificate, key = (file.read_bytes() for file in (pair.certificate, pair.key))
    given = {"clientCertificateData": certificate.decode(), "clientKeyData": key.decode()}
    user = {
        "files": {"client-certificate": "client.crt", "client-key": "client.key"},
        "data": {"client-certificate-data": b64(certificate), "client-key-data": b64(key)},
        "exec": Plugin(tmp_path, **given).user,
    }[form]
    trust = b64(authority.pair.certificate.read_bytes())
    file = written(
        tmp_path, user, **{"server": "https://127.0.0.1:1", "certificate-authority-data": trust}
    )
    # Open it twice, because the library caches the names of its temporary files.
    for _ in range(2):
        assert await opened(file) == ("https://127.0.0.1:1", "")
        assert list(scratch.iterdir()) == []


async def test_a_token_file_is_reread_and_the_last_token_is_kept_if_the_file_disappears(tmp_path):
    token = tmp_path / "token"
    token.write_text("one\n")
    file = written(tmp_path, {"tokenFile": "token", "token": "old"})
    async with await open_api_server_client(file, None) as client:
        assert await client.get_auth_headers() == (("Authorization", "Bearer one"),)
        token.write_text("two\n")
        # The file is not read again for every request.
        assert await client.get_auth_headers() == (("Authorization", "Bearer one"),)
        a_minute_later(client)
        assert await client.get_auth_headers() == (("Authorization", "Bearer two"),)

        token.unlink()
        a_minute_later(client)
        assert await client.get_auth_headers() == (("Authorization", "Bearer two"),)
    with pytest.raises(BadSettings, match=r"cannot read a token from .*token"):
        await opened(written(tmp_path, {"tokenFile": "token"}))


@pytest.mark.parametrize(
    ("end", "runs"),
    [(None, 1), ("2020-01-01T00:00:00Z", 2), ("2100-01-01T00:00:00Z", 1)],
    ids=["none", "past", "future"],
)
async def test_a_credential_plugin_runs_again_when_its_token_expires(tmp_path, end, runs):
    plugin = Plugin(tmp_path, token="one", **({"expirationTimestamp": end} if end else {}))
    async with await open_api_server_client(written(tmp_path, plugin.user), None) as client:
        assert await client.get_auth_headers() == (("Authorization", "Bearer one"),)
        plugin.gives(token="two")
        a_minute_later(client)
        now = await client.get_auth_headers()

    assert now == (("Authorization", f"Bearer {'two' if runs > 1 else 'one'}"),)
    assert plugin.runs == runs


async def test_inside_a_pod_the_service_account_is_used_and_proxy_variables_are_ignored(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "443")
    # Some platforms set this variable in every pod.
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy:3128")
    monkeypatch.setattr(incluster_config, "SERVICE_TOKEN_FILENAME", str(tmp_path / "token"))
    monkeypatch.setattr(incluster_config, "SERVICE_CERT_FILENAME", str(tmp_path / "ca.crt"))
    with pytest.raises(BadSettings, match=r"service account cannot be used: .* automount"):
        await opened(None)
    # Creating the CA writes ca.crt.
    Authority(tmp_path)
    (tmp_path / "token").write_text("one")
    async with await open_api_server_client(None, None) as client:
        assert (client.url, client.route.proxy) == ("https://[fd00::1]:443", None)
        assert await client.get_auth_headers() == (("Authorization", "Bearer one"),)
        monkeypatch.setattr(incluster_config, "TOKEN_REFRESH_PERIOD", dt.timedelta(0))
    async with await open_api_server_client(None, None) as client:
        (tmp_path / "token").write_text("two")
        assert await client.get_auth_headers() == (("Authorization", "Bearer two"),)
        # The file is briefly empty while it is being rewritten.
        (tmp_path / "token").write_text("")
        assert await client.get_auth_headers() == (("Authorization", "Bearer two"),)
        (tmp_path / "token").write_text("three")
    (tmp_path / "empty").touch()
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "empty"))
    assert (await opened(None))[0] == client.url
    kubeconfig = written(tmp_path / "own")
    # An explicit kubeconfig takes precedence over the service account.
    assert (await opened(kubeconfig))[0] == "http://main:1"
    # As in kubectl, KUBECONFIG also takes precedence.
    monkeypatch.setenv("KUBECONFIG", kubeconfig)
    assert (await opened(None))[0] == "http://main:1"


async def test_impersonation_settings_are_sent_as_headers(tmp_path):
    user = {
        "token": "t",
        "as": "ann",
        "as-uid": "7",
        "as-groups": ["a", "b"],
        "as-user-extra": {"Scope/X": ["one", "two"]},
    }
    async with await open_api_server_client(written(tmp_path, user), None) as client:
        headers = await client.get_auth_headers()

    assert headers == (
        ("Authorization", "Bearer t"),
        ("Impersonate-User", "ann"),
        ("Impersonate-Uid", "7"),
        ("Impersonate-Group", "a"),
        ("Impersonate-Group", "b"),
        ("Impersonate-Extra-scope%2Fx", "one"),
        ("Impersonate-Extra-scope%2Fx", "two"),
    )


@pytest.mark.parametrize(
    ("server", "more", "url"),
    [
        ("api:6443", {}, "http://api:6443"),
        ("api:6443", {"insecure-skip-tls-verify": True}, "https://api:6443"),
        ("https://rancher/k8s/clusters/c-1/", {}, "https://rancher/k8s/clusters/c-1"),
        ("https://[fd00::1]:6443", {}, "https://[fd00::1]:6443"),
    ],
)
async def test_the_server_in_a_kubeconfig_can_be_a_host_name_or_a_url_with_a_path(
    tmp_path, server, more, url
):
    assert (await opened(written(tmp_path, server=server, **more)))[0] == url


async def test_the_legacy_gcp_auth_provider_works(tmp_path):
    given = {"credential": {"access_token": "new", "token_expiry": "2100-01-01T00:00:00Z"}}
    (tmp_path / "given").write_text(json.dumps(given))
    config = {"access-token": "old", "cmd-path": "cat", "cmd-args": str(tmp_path / "given")}
    for expiry, token in (("2100-01-01T00:00:00Z", "old"), ("2020-01-01T00:00:00Z", "new")):
        user = {"auth-provider": {"name": "gcp", "config": {**config, "expiry": expiry}}}
        assert await opened(written(tmp_path, user)) == ("http://main:1", f"Bearer {token}")


async def test_an_unsupported_auth_provider_is_rejected(tmp_path):
    user = {"auth-provider": {"name": "azure", "config": {"access-token": "hidden"}}}
    with pytest.raises(BadSettings, match=r"kubeconfig /.*azure, .*: use a credential plugin"):
        await opened(written(tmp_path, user))
