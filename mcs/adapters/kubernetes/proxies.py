"""Connections through the proxies that a user set for kubectl.

``proxy-url`` of a kubeconfig counts, else ``HTTPS_PROXY``, ``HTTP_PROXY`` and ``NO_PROXY``, which
are read as Go reads them (golang.org/x/net/http/httpproxy). A proxy connects to an API server by
CONNECT or SOCKS5, and looks up its name.
"""

from __future__ import annotations

import asyncio
import ipaddress
import os
import socket
import ssl
from collections.abc import Container
from typing import Any, Final
from urllib.parse import SplitResult, unquote, urlsplit

import aiohttp
import msgspec
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.client_proto import ResponseHandler

from mcs.adapters.client_tls import create_client_context
from mcs.adapters.kubernetes.tcp_keepalive import keep_alive, keep_open
from mcs.errors import BadSettings

CONNECT_S: Final = 5.0
_PORTS: Final = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}


class Proxy(msgspec.Struct, frozen=True):
    """``origin``: where the user set it."""

    url: str
    origin: str

    def __str__(self) -> str:
        place = urlsplit(self.url)  # without the password
        return f"the proxy {place.scheme}://{place.netloc.rpartition('@')[2]} ({self.origin})"


def find_proxy(url: str, proxy_url: str | None = None) -> Proxy | None:
    """The proxy for connections to ``url``; ``proxy_url``: that of the kubeconfig.

    Raises:
        BadSettings: it is no proxy that can be used.
    """
    if proxy_url:
        return _checked(Proxy(proxy_url, "proxy-url of the kubeconfig"))
    place = urlsplit(url)
    name = f"{place.scheme.upper()}_PROXY"
    found = _variable(name)
    if not found or _is_direct(place, _variable("NO_PROXY")):
        return None
    return _checked(Proxy(found if "://" in found else f"http://{found}", name))


class Route(msgspec.Struct, frozen=True):
    """How to connect to one server. ``name``: in its certificate, if not that of its address."""

    tls: ssl.SSLContext | None = None
    name: str | None = None
    proxy: Proxy | None = None

    async def connect(
        self, host: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """A connection that notices when the other side vanishes. Raises OSError."""
        name = (self.name or host) if self.tls else None
        tunnel = await _tunnel(self.proxy, host, port, self.tls) if self.proxy else None
        async with asyncio.timeout(CONNECT_S):
            if tunnel is None:
                reader, writer = await asyncio.open_connection(
                    host, port, ssl=self.tls, server_hostname=name
                )
            else:
                reader, writer = tunnel
                if self.tls is not None:
                    await writer.start_tls(self.tls, server_hostname=name)
        keep_open(writer.get_extra_info("socket"))
        return reader, writer

    def connector(self) -> aiohttp.TCPConnector:
        """The same for aiohttp, without a limit of connections."""
        tls = self.tls or True
        if self.proxy is None:
            return aiohttp.TCPConnector(ssl=tls, limit=0, socket_factory=keep_alive)
        return _ProxyConnector(self)


async def _tunnel(
    proxy: Proxy, host: str, port: int, tls: ssl.SSLContext | None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    from python_socks import ProxyError, ProxyType  # few need it
    from python_socks.async_.asyncio.v2 import Proxy as Client

    place = urlsplit(proxy.url)
    try:
        stream = await Client(
            ProxyType.SOCKS5 if place.scheme.startswith("socks") else ProxyType.HTTP,
            place.hostname or "",
            place.port or _PORTS[place.scheme],
            username=unquote(place.username or "") or None,
            password=unquote(place.password or ""),
            rdns=True,
            proxy_ssl=(tls or create_client_context()) if place.scheme == "https" else None,
        ).connect(host, port, timeout=CONNECT_S)
    except (ProxyError, OSError) as error:
        raise ConnectionError(f"{proxy} does not connect to {host}:{port}: {error}") from error
    return stream.reader, stream.writer


class _ProxyConnector(aiohttp.TCPConnector):
    """Opens each connection by a ``Route``. aiohttp itself knows no SOCKS."""

    def __init__(self, route: Route) -> None:
        super().__init__(ssl=route.tls or True, limit=0, resolver=_Unresolved())
        self._route = route

    async def _wrap_create_connection(
        self, *_factory: Any, addr_infos: list[aiohttp.AddrInfoType], **_options: Any
    ) -> tuple[asyncio.Transport, ResponseHandler]:
        host, port = addr_infos[0][4][:2]
        _, writer = await self._route.connect(str(host), int(port))
        protocol = ResponseHandler(asyncio.get_running_loop())
        vars(protocol)["writer"] = writer  # which would close the connection when it is collected
        writer.transport.set_protocol(protocol)
        protocol.connection_made(writer.transport)
        return writer.transport, protocol  # type: ignore[return-value] # it is one


class _Unresolved(AbstractResolver):
    """Leaves names to the proxy."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """The name itself."""
        return [ResolveResult(hostname=host, host=host, port=port, family=family, proto=0, flags=0)]

    async def close(self) -> None:
        """There is nothing to close."""


def _variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower()) or ""


def is_address(url: str, schemes: Container[str]) -> bool:
    """Whether a URL has one of these schemes, a host, and no impossible port."""
    try:
        place = urlsplit(url)
        known = place.scheme in schemes and place.hostname and (place.port or True)
    except ValueError:  # no such port
        return False
    return bool(known)


def _checked(proxy: Proxy) -> Proxy:
    if not is_address(proxy.url, _PORTS):
        raise BadSettings(f"{proxy} is none that mcs knows: use http, https or socks5://HOST:PORT")
    return proxy


def _is_direct(place: SplitResult, exceptions: str) -> bool:
    """Whether a list such as ``10.0.0.0/8,.example.com,db:6443`` exempts a server, as all on this
    machine are.
    """
    host, port = (place.hostname or "").lower(), place.port or _PORTS[place.scheme]
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return True
    return any(
        _matches(each.strip().lower(), host, port, address)
        for each in exceptions.split(",")
        if each.strip()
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
    name, colon, end = entry.rpartition(":")
    if not colon or (":" in name and not name.endswith("]")):
        name, end = entry, ""  # without a port; an IPv6 address has colons of its own
    if end and end != str(port):
        return False
    if address is not None:
        return _address(name.strip("[]")) == address
    name = name[1:] if name.startswith("*.") else name
    return host.endswith(name if name.startswith(".") else f".{name}") or host == name


def _address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
