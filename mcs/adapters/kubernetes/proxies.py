"""Connections through the HTTP or SOCKS5 proxy that the user has configured.

The `proxy-url` in a kubeconfig takes precedence over `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
These variables are interpreted as in Go (golang.org/x/net/http/httpproxy). The connection is
tunneled with CONNECT or SOCKS5, and the proxy resolves the server's name.
"""

from __future__ import annotations

import asyncio
import base64
import ipaddress
import os
import re
import socket
import ssl
from collections.abc import Container
from typing import Any, Final
from urllib.parse import SplitResult, unquote, unquote_to_bytes, urlsplit

import aiohttp
import msgspec
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.client_proto import ResponseHandler

from mcs.adapters.client_tls import create_client_context
from mcs.adapters.kubernetes.tcp_keepalive import create_keepalive_socket, enable_keepalive
from mcs.errors import BadSettings

CONNECT_S: Final = 5.0
_DEFAULT_PORTS: Final = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}
_Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class NetworkProxy(msgspec.Struct, frozen=True):
    """An HTTP or SOCKS5 proxy server.

    Attributes:
        url: The URL of the proxy, which may include credentials.
        origin: The environment variable or kubeconfig field that set the URL, for error messages.
    """

    url: str
    origin: str

    def __str__(self) -> str:
        # Leave out the credentials, because this text appears in error messages. A URL parser would
        # mistake a part of the password for the host if the password has an unescaped slash.
        address = re.sub(r"(?s)^(\w+://)?.*@", r"\1", self.url).rstrip("/")
        return f"the proxy {address} ({self.origin})"


def find_network_proxy(url: str, proxy_url: str | None = None) -> NetworkProxy | None:
    """Return the network proxy to use for a URL, or None for a direct connection.

    Args:
        url: The URL of the server to connect to.
        proxy_url: The `proxy-url` from the kubeconfig, which overrides the environment.

    Raises:
        BadSettings: The proxy URL is malformed or has an unsupported scheme.
    """
    if proxy_url:
        return _validate(NetworkProxy(proxy_url, "proxy-url of the kubeconfig"))
    parts = urlsplit(url)
    name = f"{parts.scheme.upper()}_PROXY"
    configured = _get_variable(name)
    if not configured or _is_direct(parts, _get_variable("NO_PROXY")):
        return None
    return _validate(
        NetworkProxy(configured if "://" in configured else f"http://{configured}", name)
    )


class ConnectionRoute(msgspec.Struct, frozen=True):
    """The TLS settings and the HTTP or SOCKS5 proxy for connections to one server.

    Attributes:
        tls: The TLS context, or None for plain connections.
        name: The name to expect in the server's certificate, if it differs from the host name.
        proxy: The network proxy to connect through, if any.
        shares_tls: Whether `tls` also applies to an https:// proxy, as in kubectl. Otherwise, the
            CAs of the system verify that proxy.
    """

    tls: ssl.SSLContext | None = None
    name: str | None = None
    proxy: NetworkProxy | None = None
    shares_tls: bool = True

    async def connect(
        self, host: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a connection to the server, with TCP keepalive enabled.

        Raises:
            OSError: The connection failed or timed out.
        """
        name = (self.name or host) if self.tls else None
        proxy_tls = self.tls if self.shares_tls else None
        tunnel = await _open_tunnel(self.proxy, host, port, proxy_tls) if self.proxy else None
        async with asyncio.timeout(CONNECT_S):
            if tunnel is None:
                reader, writer = await asyncio.open_connection(
                    host, port, ssl=self.tls, server_hostname=name
                )
            else:
                reader, writer = tunnel
                if self.tls is not None:
                    await writer.start_tls(self.tls, server_hostname=name)
        enable_keepalive(writer.get_extra_info("socket"))
        return reader, writer

    def create_connector(self) -> aiohttp.TCPConnector:
        """Create an aiohttp connector that uses these settings and has no connection limit."""
        tls = self.tls or True
        if self.proxy is None:
            return aiohttp.TCPConnector(ssl=tls, limit=0, socket_factory=create_keepalive_socket)
        return _ProxyConnector(self)


async def _open_tunnel(
    proxy: NetworkProxy, host: str, port: int, tls: ssl.SSLContext | None
) -> _Streams:
    parts = urlsplit(proxy.url)
    try:
        async with asyncio.timeout(CONNECT_S):
            if parts.scheme.startswith("socks"):
                return await _open_socks_tunnel(parts, host, port)
            return await _open_http_tunnel(parts, host, port, tls)
    except OSError as error:
        reason = str(error) or "no response"
        raise ConnectionError(f"{proxy} cannot connect to {host}:{port}: {reason}") from error


async def _open_socks_tunnel(proxy: SplitResult, host: str, port: int) -> _Streams:
    # Import the library lazily, because few users have a proxy.
    from python_socks import ProxyError, ProxyType
    from python_socks.async_.asyncio.v2 import Proxy as ProxyClient

    try:
        stream = await ProxyClient(
            ProxyType.SOCKS5,
            proxy.hostname or "",
            proxy.port or _DEFAULT_PORTS[proxy.scheme],
            username=unquote(proxy.username or "") or None,
            password=unquote(proxy.password or ""),
            rdns=True,
        ).connect(host, port)
    except ProxyError as error:
        raise ConnectionError(str(error)) from error
    return stream.reader, stream.writer


async def _open_http_tunnel(
    proxy: SplitResult, host: str, port: int, tls: ssl.SSLContext | None
) -> _Streams:
    """Connect to `host` through an HTTP proxy, with a CONNECT request.

    This function does not use python-socks, because that library discards bytes that arrive
    together with the HTTP proxy's response, such as the greeting of a NATS server.
    """
    server = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    lines = [f"CONNECT {server} HTTP/1.1", f"Host: {server}"]
    if proxy.username:
        login = unquote_to_bytes(f"{proxy.username}:{proxy.password or ''}")
        lines.append(f"Proxy-Authorization: Basic {base64.b64encode(login).decode()}")
    try:
        reader, writer = await asyncio.open_connection(
            proxy.hostname,
            proxy.port or _DEFAULT_PORTS[proxy.scheme],
            ssl=(tls or create_client_context()) if proxy.scheme == "https" else None,
        )
    except OSError as error:
        raise ConnectionError(f"Couldn't connect to the proxy: {error}") from error
    try:
        writer.write("\r\n".join([*lines, "", ""]).encode())
        await _read_connect_response(reader)
    except BaseException:
        writer.transport.abort()
        raise
    return reader, writer


async def _read_connect_response(reader: asyncio.StreamReader) -> None:
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except (asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        head = b""
    status = re.match(rb"HTTP/\S+ +(\d{3}[ -~]*)", head)
    if status is None or not status[1].startswith(b"2"):
        raise ConnectionError(status[1].decode() if status else "no valid HTTP response")


class _ProxyConnector(aiohttp.TCPConnector):
    """An aiohttp connector that tunnels through a proxy, because aiohttp lacks SOCKS support."""

    def __init__(self, route: ConnectionRoute) -> None:
        super().__init__(ssl=route.tls or True, limit=0, resolver=_PassThroughResolver())
        self._route = route

    async def _wrap_create_connection(
        self, *_factory: Any, addr_infos: list[aiohttp.AddrInfoType], **_options: Any
    ) -> tuple[asyncio.Transport, ResponseHandler]:
        host, port = addr_infos[0][4][:2]
        _, writer = await self._route.connect(str(host), int(port))
        protocol = ResponseHandler(asyncio.get_running_loop())
        # A StreamWriter closes its connection when it is garbage collected. Store the writer on the
        # protocol object to keep the connection open.
        vars(protocol)["writer"] = writer
        writer.transport.set_protocol(protocol)
        protocol.connection_made(writer.transport)
        return writer.transport, protocol  # type: ignore[return-value] # a full Transport at run time


class _PassThroughResolver(AbstractResolver):
    """An aiohttp resolver that leaves name resolution to the proxy."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """Return the host name unchanged, in place of an address."""
        return [ResolveResult(hostname=host, host=host, port=port, family=family, proto=0, flags=0)]

    async def close(self) -> None:
        """Do nothing, because the resolver holds no resources."""


def _get_variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower()) or ""


def is_valid_url(url: str, schemes: Container[str]) -> bool:
    """Return whether a URL has one of the given schemes, a host, and a valid port if any."""
    try:
        parts = urlsplit(url)
        # The port is optional. The expression reads `parts.port` to validate it, because that
        # property raises ValueError for an invalid port.
        is_valid = parts.scheme in schemes and parts.hostname and (parts.port or True)
    except ValueError:
        return False
    return bool(is_valid)


def _validate(proxy: NetworkProxy) -> NetworkProxy:
    if not is_valid_url(proxy.url, _DEFAULT_PORTS):
        raise BadSettings(
            f"{proxy} is not a supported proxy URL: use http://, https:// or socks5://HOST:PORT, "
            "and percent-encode special characters in the password"
        )
    return proxy


def _is_direct(parts: SplitResult, no_proxy: str) -> bool:
    """Return whether a server bypasses the proxy, because it is local or matches `NO_PROXY`.

    An example value of `no_proxy` is `10.0.0.0/8,.example.com,db:6443`.
    """
    host, port = (parts.hostname or "").lower(), parts.port or _DEFAULT_PORTS[parts.scheme]
    address = _parse_address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return True
    return any(
        _matches(entry.strip().lower(), host, port, address)
        for entry in no_proxy.split(",")
        if entry.strip()
    )


def _matches(
    entry: str, host: str, port: int, address: ipaddress.IPv4Address | ipaddress.IPv6Address | None
) -> bool:
    if entry == "*":
        return True
    if "/" in entry:
        try:
            return address is not None and address in ipaddress.ip_network(entry, strict=False)
        except ValueError:
            return False
    name, colon, entry_port = entry.rpartition(":")
    if not colon or (":" in name and not name.endswith("]")):
        # This NO_PROXY entry has no port. Any colons in it are part of an IPv6 address.
        name, entry_port = entry, ""
    if entry_port and entry_port != str(port):
        return False
    if address is not None:
        return _parse_address(name.strip("[]")) == address
    name = name[1:] if name.startswith("*.") else name
    return host.endswith(name if name.startswith(".") else f".{name}") or host == name


def _parse_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
