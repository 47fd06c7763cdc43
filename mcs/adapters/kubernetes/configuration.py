"""Creation of an API server client from a kubeconfig or from the pod's service account.

kubernetes_asyncio reads the configuration, sets up TLS and creates the client. The behavior follows
kubectl, so that any setup that works for kubectl also works for mcs.
"""

from __future__ import annotations

import contextlib
import copy
import io
import os
from functools import lru_cache
from pathlib import Path
from typing import Final
from weakref import WeakSet

import aiohttp
from kubernetes_asyncio.client import ApiClient, Configuration
from kubernetes_asyncio.config import ConfigException, incluster_config, kube_config
from multidict import CIMultiDict
from yarl import URL

import mcs
from mcs.adapters.kubernetes.kubeconfig import Kubeconfig
from mcs.adapters.kubernetes.login import Headers, KubeconfigAuthenticator
from mcs.adapters.kubernetes.proxies import ConnectionRoute, NetworkProxy, find_network_proxy
from mcs.errors import BadSettings

JSON: Final = "application/json"
# This is the size of the buffer for reading responses, in bytes. It overrides aiohttp's default
# size, which is chosen for clients that read a response line by line.
_READ_BUFFER_BYTES: Final = 2**16
# Bodies above this size are sent as a stream, because aiohttp warns about large byte strings.
_LARGE_BODY_BYTES: Final = 2**20
_CLOSED: Final = "the client closed its connections to the API server"


class ApiServerClient(ApiClient):
    """A kubernetes_asyncio client whose connections use the configured proxy and TCP keepalive.

    Attributes:
        url: The URL of the API server.
        route: The TLS and proxy settings for connections to the API server.
    """

    def __init__(
        self,
        configuration: Configuration,
        proxy: NetworkProxy | None = None,
        impersonation: Headers = (),
    ) -> None:
        """Create the client.

        Args:
            configuration: The address and the credentials of the API server.
            proxy: The network proxy to connect through, if any.
            impersonation: The `Impersonate-*` headers to send with each request.

        Raises:
            OSError, ValueError: A certificate or a key cannot be loaded.
        """
        key = configuration.key_file or configuration.cert_file
        # Reject an encrypted key here, because OpenSSL would prompt for its passphrase.
        if key and b"ENCRYPTED" in Path(key).read_bytes():
            raise ValueError("the client key is encrypted: remove its passphrase")
        super().__init__(configuration)
        self.url = str(configuration.host)
        # Keep the TLS context that kubernetes_asyncio built, but replace the aiohttp session that
        # it created.
        session = self.rest_client.pool_manager
        tls = session.connector._ssl if self.url.startswith("https") else None  # type: ignore[union-attr] # noqa: SLF001 - no public way
        # Discard kubernetes_asyncio's session without closing it. The session has not opened any
        # connections yet.
        session.detach()
        self.route = ConnectionRoute(tls, configuration.tls_server_name, proxy)
        self._impersonation = impersonation
        self._connect()

    @property
    def session(self) -> aiohttp.ClientSession:
        """The underlying aiohttp session.

        mcs uses it directly, because the library's request functions would decode entire objects.
        """
        return self.rest_client.pool_manager

    def clone_with_new_connections(self) -> ApiServerClient:
        """Return a client with the same credentials and a new connection pool."""
        client = copy.copy(self)
        client.rest_client = copy.copy(self.rest_client)
        client._connect()  # noqa: SLF001 - an instance of this class
        return client

    async def open(
        self,
        method: str,
        path: str,
        *,
        timeout: aiohttp.ClientTimeout,
        body: bytes | None = None,
        content: str = JSON,
        accept: str = JSON,
    ) -> aiohttp.ClientResponse:
        """Send a request, and return the response before its body is read."""
        if self.session.closed:
            raise aiohttp.ClientConnectionError(_CLOSED)
        response = await self.session.request(
            method,
            URL(f"{self.url}{path}", encoded=True),
            data=io.BytesIO(body) if body is not None and len(body) > _LARGE_BODY_BYTES else body,
            headers=_build_headers(await self.get_auth_headers(), content, accept),
            timeout=timeout,
            allow_redirects=False,
            read_bufsize=_READ_BUFFER_BYTES,
            server_hostname=self.route.name,
        )
        self._responses.add(response)
        return response

    async def close(self) -> None:
        """Close all connections, and make pending reads fail.

        aiohttp alone would leave a task that reads from a closed connection waiting forever.
        """
        for response in self._responses:
            response.content.set_exception(aiohttp.ClientConnectionError(_CLOSED))
        await super().close()

    def _connect(self) -> None:
        self._responses: WeakSet[aiohttp.ClientResponse] = WeakSet()
        self.rest_client.pool_manager = aiohttp.ClientSession(
            connector=self.route.create_connector(), cookie_jar=aiohttp.DummyCookieJar()
        )

    async def get_auth_headers(self) -> Headers:
        """Return the current authentication and impersonation headers, renewing the token if due.

        There is no Authorization header if the user authenticates only with a client certificate.
        """
        # If the renewal fails, continue with the old token, which might still be valid.
        with contextlib.suppress(ConfigException, OSError):
            await self.configuration.get_api_key_with_prefix("BearerToken")
        token = self.configuration.api_key.get("BearerToken", "").strip()
        return (("Authorization", token), *self._impersonation) if token else self._impersonation


async def open_api_server_client(
    kubeconfig: str | None, context: str | None, impersonation: Headers = ()
) -> ApiServerClient:
    """Create an API server client from a kubeconfig or from the pod's service account.

    Without an explicit kubeconfig, this uses `KUBECONFIG` or else `~/.kube/config`, like kubectl.
    In a pod that has neither, it uses the service account. No request is sent to the API server.
    The caller must close the client. The headers in `impersonation` replace any impersonation that
    the kubeconfig specifies.

    Raises:
        BadSettings: The kubeconfig or the context does not exist, or the credentials are invalid.
    """
    files = Kubeconfig(_resolve_paths(kubeconfig))
    in_pod = not kubeconfig and not context and os.environ.get("KUBERNETES_SERVICE_HOST")
    configuration = Configuration()
    # Since Python 3.13, strict TLS verification rejects certificates without key identifiers, such
    # as those of Amazon EKS. Turn it off to accept the same certificates as kubectl.
    configuration.disable_strict_ssl_verification = True
    if in_pod and not files.list_names("contexts"):
        return _create_in_cluster_client(configuration, impersonation)
    if not files.paths:
        raise BadSettings(
            f"no kubeconfig found at {_resolve_paths(kubeconfig)}; pass --kubeconfig FILE (and "
            "--context NAME), or set KUBECONFIG"
        )
    login = KubeconfigAuthenticator(files, context)
    try:
        await login.load_and_set(configuration)
        proxy = find_network_proxy(str(configuration.host), configuration.proxy)
        return ApiServerClient(configuration, proxy, impersonation or login.impersonation)
    except (OSError, ValueError) as error:
        source = f"kubeconfig {os.pathsep.join(files.paths)}"
        raise BadSettings(
            f"cannot load the certificates for {configuration.host} from {source}: {error}"
        ) from error
    finally:
        # kubernetes_asyncio writes the keys that are embedded in a kubeconfig to temporary files,
        # and reuses these files when it renews a token. Remove the files, so that no key stays on
        # disk. This also makes the library write new files for each renewal, instead of relying on
        # old files that a cleanup job might have deleted.
        kube_config._cleanup_temp_files()  # noqa: SLF001 - no public way


def list_context_names(kubeconfig: str | None) -> tuple[str, ...]:
    """Return the context names in a kubeconfig, or an empty tuple if the file does not exist.

    The path defaults to the one that kubectl uses.

    Raises:
        BadSettings: The kubeconfig cannot be read.
    """
    return Kubeconfig(_resolve_paths(kubeconfig)).list_names("contexts")


@lru_cache(maxsize=16)
def _build_headers(auth_headers: Headers, content: str, accept: str) -> CIMultiDict[str]:
    return CIMultiDict(
        (
            ("Accept", accept),
            # The API server is usually nearby, so compression would cost more than it saves.
            ("Accept-Encoding", "identity"),
            ("Content-Type", content),
            ("User-Agent", f"mcs/{mcs.__version__}"),
            *auth_headers,
        )
    )


def _resolve_paths(kubeconfig: str | None) -> str:
    return kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"


def _create_in_cluster_client(
    configuration: Configuration, impersonation: Headers
) -> ApiServerClient:
    try:
        incluster_config.load_incluster_config(configuration)
        # Create the client without a network proxy, even if HTTPS_PROXY or a similar variable is
        # set. Some platforms set these variables in every pod, although their network proxy cannot
        # reach the cluster's own API server.
        return ApiServerClient(configuration, impersonation=impersonation)
    except (ConfigException, OSError) as error:
        raise BadSettings(
            f"mcs seems to run in a pod, but its service account cannot be used: {error} Set "
            "automountServiceAccountToken, or pass --kubeconfig"
        ) from error
