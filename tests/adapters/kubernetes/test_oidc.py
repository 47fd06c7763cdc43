"""Tests for the renewal of ID tokens with `auth-provider: oidc`."""

import base64
import json

import aiohttp
import pytest

from mcs.adapters.kubernetes.configuration import open_api_server_client
from mcs.adapters.kubernetes.oidc import renew_oidc_tokens
from mcs.errors import BadSettings
from tests.support.oidc_issuer import Issuer, jwt


async def test_a_valid_token_is_not_renewed():
    provider = {"id-token": jwt(600)}
    assert not await renew_oidc_tokens(provider)
    assert provider.keys() == {"id-token"}


@pytest.mark.parametrize("old", [{}, {"id-token": jwt(60)}], ids=["none", "ends soon"])
@pytest.mark.parametrize("in_form", [False, True])
@pytest.mark.parametrize("rotates", [False, True])
async def test_oidc_token_renewal_works_with_header_or_form_credentials_and_token_rotation(
    tmp_path, old, in_form, rotates
):
    issuer = Issuer(tmp_path)
    issuer.in_form, issuer.rotates = in_form, rotates
    async with issuer.serving():
        provider = {**issuer.settings, **old}
        assert await renew_oidc_tokens(provider)
        assert not await renew_oidc_tokens(provider)
        assert provider["refresh-token"] == ("r1" if rotates else "r0")


async def test_no_request_is_sent_to_an_issuer_with_an_untrusted_certificate(tmp_path):
    async with Issuer(tmp_path).serving() as issuer:
        del issuer.settings["idp-certificate-authority"]
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await renew_oidc_tokens(issuer.settings)
        data = base64.b64encode((tmp_path / "ca.crt").read_bytes()).decode()
        assert await renew_oidc_tokens({**issuer.settings, "idp-certificate-authority-data": data})


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"refresh-token": "stolen"}, "refused to renew the token .*; log in again"),
        ({"refresh-token": None}, "no valid id-token, and lacks the refresh-token"),
        ({"id-token": "odd"}, "not a JSON Web Token"),
        ({"id-token": "a.b.c"}, "not a JSON Web Token"),
    ],
)
async def test_each_renewal_failure_has_a_specific_error_message(tmp_path, change, words):
    async with Issuer(tmp_path).serving() as issuer:
        provider = {**issuer.settings, **change}
        provider = {name: value for name, value in provider.items() if value is not None}
        with pytest.raises(BadSettings, match=words):
            await renew_oidc_tokens(provider)


async def test_renewed_tokens_are_saved_to_the_kubeconfig(tmp_path):
    file = tmp_path / "kubeconfig"
    async with Issuer(tmp_path).serving() as issuer:
        user = {"auth-provider": {"name": "oidc", "config": issuer.settings}}
        content = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:1"}}],
            "users": [{"name": "u", "user": user}],
        }
        file.write_text(json.dumps(content))
        headers = []
        # The second iteration uses the tokens that the first one saved.
        for _ in range(2):
            async with await open_api_server_client(str(file), None) as client:
                headers.append(dict(await client.get_auth_headers())["Authorization"])

    assert headers[0].startswith("Bearer ey")
    assert headers[0] == headers[1]
    assert issuer.asked == ["r0"]
