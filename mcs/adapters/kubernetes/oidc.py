"""ID tokens of kubeconfigs with ``auth-provider: oidc``, renewed at their issuer as client-go does
(``plugin/pkg/client/auth/oidc``).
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
from mcs.adapters.kubernetes.proxies import Route, find_proxy
from mcs.errors import BadSettings

MARGIN_S: Final = 120.0  # renew so long before a token ends; it is looked at every minute
TIMEOUT_S: Final = 10.0  # of each request


class _Claims(msgspec.Struct):
    exp: float


class _Issuer(msgspec.Struct):
    token_endpoint: str


class _Tokens(msgspec.Struct):
    id_token: str
    refresh_token: str | None = None


async def renew(provider: dict[str, str]) -> bool:
    """Renew the tokens in an auth provider's ``config``, if its ID token ends soon; whether it did.

    Raises:
        BadSettings: the settings are incomplete, or the issuer gives no new token.
        aiohttp.ClientError, OSError: the issuer cannot be reached.
    """
    if (token := provider.get("id-token")) and end(token) - MARGIN_S > time.time():
        return False
    if missing := {"idp-issuer-url", "client-id", "refresh-token"} - provider.keys():
        raise BadSettings(f"oidc: there is no valid id-token, and no {min(missing)} to get one")
    tokens = await _ask(provider)
    provider["id-token"] = tokens.id_token
    provider["refresh-token"] = tokens.refresh_token or provider["refresh-token"]
    return True


async def _ask(provider: dict[str, str]) -> _Tokens:
    issuer = provider["idp-issuer-url"].rstrip("/")
    tls = _trust(provider)
    async with (
        _session(issuer, tls) as session,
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
    for headers, more in ((in_header, {}), ({}, in_form)):  # an issuer may take only one of them
        async with (
            _session(endpoint, tls) as session,
            session.post(endpoint, headers=headers, data={**form, **more}) as response,
        ):
            if response.ok:
                return msgspec.json.decode(await response.read(), type=_Tokens)
            status = response.status
    raise BadSettings(f"oidc: {issuer} does not renew the token (HTTP {status}); log in again")


def _session(url: str, tls: ssl.SSLContext) -> aiohttp.ClientSession:
    """A session with the server of ``url``, through its proxy, if any."""
    return aiohttp.ClientSession(
        connector=Route(tls, proxy=find_proxy(url)).connector(),
        timeout=aiohttp.ClientTimeout(total=TIMEOUT_S),
    )


def end(token: str) -> float:
    """When a JSON Web Token ends, in Unix seconds."""
    try:
        claims = token.split(".")[1]
        data = base64.urlsafe_b64decode(claims + "=" * (-len(claims) % 4))
        return msgspec.json.decode(data, type=_Claims).exp
    except (IndexError, ValueError) as error:
        raise BadSettings("oidc: the id-token is no JSON Web Token with an end") from error


def _trust(provider: dict[str, str]) -> ssl.SSLContext:
    data = provider.get("idp-certificate-authority-data") or None
    return create_client_context(
        cafile=provider.get("idp-certificate-authority") if data is None else None,
        cadata=base64.b64decode(data).decode() if data is not None else None,
    )
