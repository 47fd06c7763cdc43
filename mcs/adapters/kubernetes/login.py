"""Authentication to an API server with kubeconfig credentials, including token renewal.

kubernetes_asyncio implements the authentication methods. While a token is still valid, it is
renewed in the background and requests do not wait. If the renewal fails, requests continue with the
old token. The `exec_plugin` module runs credential plugins, and `oidc` contacts OIDC issuers.
"""

from __future__ import annotations

import asyncio
import base64
import logging
import math
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

import aiohttp
from kubernetes_asyncio.client import Configuration
from kubernetes_asyncio.config.kube_config import ConfigNode, FileOrData, KubeConfigLoader

from mcs.adapters.kubernetes import oidc
from mcs.adapters.kubernetes.exec_plugin import CredentialPlugin
from mcs.adapters.kubernetes.kubeconfig import Kubeconfig, save_tokens
from mcs.adapters.kubernetes.proxies import find_network_proxy, is_valid_url
from mcs.errors import BadSettings

# This is the minimum interval between two attempts to renew a token.
REFRESH_S: Final = 60.0
# The cluster extension with this name holds configuration for credential plugins.
_EXEC_EXTENSION: Final = "client.authentication.k8s.io/exec"
_TLS_FIELDS: Final = {
    *("certificate-authority", "certificate-authority-data", "insecure-skip-tls-verify"),
    *("client-certificate", "client-certificate-data"),
}

Headers = tuple[tuple[str, str], ...]

_logger = logging.getLogger(__name__)


class KubeconfigAuthenticator(KubeConfigLoader):
    """A loader for the server address and the user credentials of one kubeconfig context.

    Attributes:
        impersonation: The `Impersonate-*` headers that the kubeconfig user requires.
    """

    def __init__(self, files: Kubeconfig, context: str | None) -> None:
        """Select a context, and validate its cluster and user.

        Raises:
            BadSettings: The context, its cluster or its user is missing or invalid.
        """
        super().__init__(files.config, files.resolve_context(context), config_base_path=None)
        current: Any = self._current_context
        self._user_name = current["context"].safe_get("user")
        user: dict[str, Any] = self._user.value if self._user else {}
        self._server: ConfigNode = self._cluster  # type: ignore[assignment] # the library declares None
        self._source = f"kubeconfig {(self._user or self._server).path}"
        self._server.value["server"] = _get_server_url(self._server, user)
        self.impersonation = build_impersonation_headers(user)
        # As in kubectl, static credentials take precedence over an auth provider or a plugin.
        if user.keys() & {"token", "tokenFile", "username", "password"}:
            self.provider = None
            user.pop("exec", None)
            user.update({"username": "", "password": "", **user})
        if user.keys() & {"client-certificate", "client-certificate-data"}:
            user.pop("exec", None)
        if self.provider not in {None, "gcp", "oidc"}:
            raise BadSettings(
                f"{self._source}: user {self._user_name!r} uses auth-provider {self.provider}, "
                "which was removed from kubectl: use a credential plugin (exec)"
            )
        # This is the Unix time at which the current token expires. Before that time, requests keep
        # using the token, even while a renewal is in progress.
        self._expires_s = 0.0
        self._next_check_s = time.monotonic() + REFRESH_S
        self._renewal: asyncio.Task[None] | None = None

    async def load_and_set(self, configuration: Configuration) -> None:
        """Obtain the credentials, and store them in `configuration` with the server's address.

        Raises:
            BadSettings: The credentials cannot be obtained.
        """
        try:
            await super().load_and_set(configuration)
        except BadSettings:
            raise
        except Exception as error:
            # kubernetes_asyncio raises many unrelated exception types, so convert them all to one.
            raise BadSettings(f"{self._source}: {error}") from error
        configuration.refresh_api_key_hook = self.refresh

    async def refresh(self, configuration: Configuration) -> None:
        """Renew the token if it expires soon. kubernetes_asyncio calls this before each request.

        The renewal continues even if the request is cancelled, because an issuer may accept each
        refresh token only once.
        """
        if (
            time.monotonic() >= self._next_check_s
            and time.time() >= self._expires_s - oidc.RENEWAL_MARGIN_S
        ):
            self._next_check_s = time.monotonic() + REFRESH_S
            self._renewal = asyncio.create_task(self._renew(configuration))
        if self._renewal is not None and time.time() >= self._expires_s:
            await asyncio.shield(self._renewal)

    async def _renew(self, configuration: Configuration) -> None:
        try:
            await self._load_authentication()
        except Exception as error:  # noqa: BLE001 - the library raises many types
            _logger.warning("cannot renew the token for the API server: %s", error)
        else:
            self._set_config(configuration)

    async def load_from_exec_plugin(self) -> bool:
        """Run the user's credential plugin, and use the token or certificate that it prints."""
        assert self._user is not None
        credential = await CredentialPlugin(self._user["exec"], self._describe_cluster()).run()
        self._user.value["token"] = credential.token or ""
        if credential.client_certificate_data and credential.client_key_data:
            self._user.value["client-certificate-data"] = _encode_base64(
                credential.client_certificate_data
            )
            self._user.value["client-key-data"] = _encode_base64(credential.client_key_data)
        expiry = credential.expiration_timestamp
        self._expires_s = expiry.timestamp() if expiry else math.inf
        self._load_user_token()
        return True

    async def _load_oid_token(self) -> str:
        assert self._user is not None
        provider = self._user["auth-provider"]["config"].value
        try:
            renewed = await oidc.renew_oidc_tokens(provider)
        except (aiohttp.ClientError, OSError, ValueError) as error:
            reason = str(error) or "the request timed out"
            raise BadSettings(
                f"cannot renew the OIDC token at {provider['idp-issuer-url']}: {reason}"
            ) from error
        if renewed:
            try:
                tokens = {key: provider[key] for key in ("id-token", "refresh-token")}
                save_tokens(str(self._user.path), str(self._user_name), tokens)
            except OSError as error:
                _logger.warning("cannot save the renewed OIDC tokens to the kubeconfig: %s", error)
        self._expires_s = oidc.read_jwt_expiry(provider["id-token"])
        self.token = f"Bearer {provider['id-token']}"
        return self.token

    def _load_user_token(self) -> bool:
        """Load the user's bearer token, preferring `tokenFile` to `token` as kubectl does.

        If the file cannot be read, the previous token stays in use.
        """
        assert self._user is not None
        if file := self._user.safe_get("tokenFile"):
            try:
                token = Path(file).read_text(encoding="utf-8").strip()
                problem = "" if token else "the file is empty"
            except (OSError, UnicodeDecodeError) as error:
                token, problem = "", str(error)
            if problem and "token" not in self._user:
                raise BadSettings(f"cannot read a token from {file}: {problem}")
            if problem:
                _logger.warning(
                    "cannot read a token from %s, keeping the previous token: %s", file, problem
                )
            self._user.value["token"] = token or self._user["token"]
        return super()._load_user_token()

    def _describe_cluster(self) -> dict[str, Any]:
        """Return the cluster information that is passed to credential plugins."""
        cluster_fields = self._server.value
        proxy = find_network_proxy(cluster_fields["server"], cluster_fields.get("proxy-url"))
        extensions = {
            extension["name"]: extension for extension in cluster_fields.get("extensions", ())
        }
        info = {
            **cluster_fields,
            "certificate-authority": None,
            "certificate-authority-data": FileOrData(
                cluster_fields, "certificate-authority"
            ).as_data(),
            "proxy-url": proxy.url if proxy else None,
            "extensions": None,
            "config": extensions.get(_EXEC_EXTENSION, {}).get("extension"),
        }
        return {key: value for key, value in info.items() if value}


def _get_server_url(cluster: ConfigNode, user: Mapping[str, Any]) -> str:
    """Return the URL of a cluster. Its scheme defaults to https if any TLS option is set."""
    url = (cluster.safe_get("server") or "").rstrip("/")
    if not url:
        raise BadSettings(
            f"kubeconfig {cluster.path}: {cluster.name.removesuffix('/cluster')} has no server"
        )
    if "://" not in url:
        url = f"{'https' if _TLS_FIELDS & {*cluster.value, *user} else 'http'}://{url}"
    if not is_valid_url(url, {"http", "https"}):
        raise BadSettings(
            f"{url} is not a valid API server URL: correct `server` in the kubeconfig"
        )
    return url


def build_impersonation_headers(user: Mapping[str, Any]) -> Headers:
    """Return the impersonation headers for a kubeconfig user, with extra keys percent-encoded."""
    if "as" not in user:
        return ()
    return (
        ("Impersonate-User", user["as"]),
        *((("Impersonate-Uid", user["as-uid"]),) if "as-uid" in user else ()),
        *(("Impersonate-Group", group) for group in user.get("as-groups", ())),
        *(
            (f"Impersonate-Extra-{quote(key.lower(), safe='')}", value)
            for key, values in user.get("as-user-extra", {}).items()
            for value in values
        ),
    )


def _encode_base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
