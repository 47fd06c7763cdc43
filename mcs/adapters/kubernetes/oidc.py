"""Renewal of ID tokens for kubeconfig users with `auth-provider: oidc`.

The behavior follows client-go's `plugin/pkg/client/auth/oidc`.
"""

from __future__ import annotations

import base64
import ssl
import time
from typing import Final
from urllib.parse import quote_plus

import aiohttp
import msgspec

from mcs.adapters.client_tls import create_client_context
from mcs.adapters.kubernetes.proxies import ConnectionRoute, find_network_proxy
from mcs.errors import BadSettings

# A token is renewed this long before it expires. The margin must exceed the one-minute interval at
# which the token is checked.
RENEWAL_MARGIN_S: Final = 120.0
REQUEST_TIMEOUT_S: Final = 10.0


class _Claims(msgspec.Struct):
    exp: float


class _Issuer(msgspec.Struct):
    token_endpoint: str


class _Tokens(msgspec.Struct):
    id_token: str
    refresh_token: str | None = None


async def renew_oidc_tokens(provider: dict[str, str]) -> bool:
    """Renew the tokens in an auth provider's `config` in place, if the ID token expires soon.

    Returns:
        Whether the tokens were renewed.

    Raises:
        BadSettings: The configuration is incomplete, or the issuer rejected the renewal.
        aiohttp.ClientError, OSError: The issuer cannot be reached.
    """
    if (token := provider.get("id-token")) and read_jwt_expiry(
        token
    ) - RENEWAL_MARGIN_S > time.time():
        return False
    if missing := {"idp-issuer-url", "client-id", "refresh-token"} - provider.keys():
        raise BadSettings(
            f"the OIDC user in the kubeconfig has no valid id-token, and lacks the "
            f"{min(missing)} field that is needed to renew it: log in again"
        )
    tokens = await _request_tokens(provider)
    provider["id-token"] = tokens.id_token
    provider["refresh-token"] = tokens.refresh_token or provider["refresh-token"]
    return True


async def _request_tokens(provider: dict[str, str]) -> _Tokens:
    issuer = provider["idp-issuer-url"].rstrip("/")
    tls = _create_tls_context(provider)
    async with (
        _create_session(issuer, tls) as session,
        session.get(f"{issuer}/.well-known/openid-configuration") as response,
    ):
        response.raise_for_status()
        endpoint = msgspec.json.decode(await response.read(), type=_Issuer).token_endpoint
    client, secret = provider["client-id"], provider.get("client-secret", "")
    basic = base64.b64encode(f"{quote_plus(client)}:{quote_plus(secret)}".encode()).decode()
    in_header = {"Authorization": f"Basic {basic}"}
    in_form = {"client_id": client, **({"client_secret": secret} if secret else {})}
    form = {"grant_type": "refresh_token", "refresh_token": provider["refresh-token"]}
    status = 0
    # Issuers accept the client credentials either in a header or in the form, so try both.
    for headers, extra_fields in ((in_header, {}), ({}, in_form)):
        async with (
            _create_session(endpoint, tls) as session,
            session.post(endpoint, headers=headers, data={**form, **extra_fields}) as response,
        ):
            if response.ok:
                return msgspec.json.decode(await response.read(), type=_Tokens)
            status = response.status
    raise BadSettings(
        f"the OIDC issuer {issuer} refused to renew the token (HTTP {status}); log in again"
    )


def _create_session(url: str, tls: ssl.SSLContext) -> aiohttp.ClientSession:
    """Create an HTTP session for a URL, using the network proxy from the environment if any."""
    return aiohttp.ClientSession(
        connector=ConnectionRoute(tls, proxy=find_network_proxy(url)).create_connector(),
        timeout=aiohttp.ClientTimeout(total=REQUEST_TIMEOUT_S),
    )


def read_jwt_expiry(token: str) -> float:
    """Return the expiry of a JSON Web Token as a Unix time, without verifying the signature."""
    try:
        claims = token.split(".")[1]
        data = base64.urlsafe_b64decode(claims + "=" * (-len(claims) % 4))
        return msgspec.json.decode(data, type=_Claims).exp
    except (IndexError, ValueError) as error:
        raise BadSettings(
            "the OIDC id-token in the kubeconfig is not a JSON Web Token with an expiry: log in "
            "again"
        ) from error


def _create_tls_context(provider: dict[str, str]) -> ssl.SSLContext:
    data = provider.get("idp-certificate-authority-data") or None
    return create_client_context(
        cafile=provider.get("idp-certificate-authority") if data is None else None,
        cadata=base64.b64decode(data).decode() if data is not None else None,
    )
