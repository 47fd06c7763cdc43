"""The target's side of a connection from a delegate to a Service of its source.

The relay listens on the ports of the alias Services. It identifies each client by its IP address,
and accepts only the delegates of the source to which the alias belongs.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import Final

import msgspec

from mcs.errors import BadSettings, Refused, Unavailable
from mcs.kubernetes.kinds import SERVICES
from mcs.networking.alias_services import AliasService, parse_alias_service
from mcs.networking.open_services import API_SERVER
from mcs.ports import DuplexConnection
from mcs.relay.context import RelayContext
from mcs.relay.pods import PodIdentity
from mcs.relay.service_requests import (
    SERVICE_TOPIC,
    ServiceConnectRequest,
    ServiceRefused,
    report_refusal,
)
from mcs.runtime.informers.informer import Informer
from mcs.tunnel.splice import splice

LISTEN_RETRY_S: Final = 1.0

_logger = logging.getLogger(__name__)


class AliasListeners:
    """A controller that accepts the connections to the alias Services of a target."""

    def __init__(self, context: RelayContext) -> None:
        self._context = context
        self._aliases = Informer(
            context.cluster,
            SERVICES,
            context.clock,
            keep=lambda item: parse_alias_service(item, context.settings.namespace, context.keys),
            on_change=self._on_alias,
            labels=context.keys.source_label,
        )
        # The aliases that use each port of the relay, by name.
        self._routes: dict[int, dict[str, AliasService]] = {}
        self._changed = asyncio.Event()
        context.prerequisites.append(self._aliases.synced)

    async def run(self) -> None:
        """Listen on the ports of all alias Services until cancelled."""
        listeners: dict[int, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._aliases.run())
            while True:
                await self._changed.wait()
                self._changed.clear()
                for port in listeners.keys() - self._routes.keys():
                    listeners.pop(port).cancel()
                for port in self._routes.keys() - listeners.keys():
                    listeners[port] = tasks.create_task(self._listen(port))

    def _on_alias(self, before: AliasService | None, after: AliasService | None) -> None:
        if before is not None:
            for port in set(before.relay_ports.values()):
                del self._routes[port][before.name]
                if not self._routes[port]:
                    del self._routes[port]
        if after is not None:
            for port in after.relay_ports.values():
                self._routes.setdefault(port, {})[after.name] = after
        self._changed.set()

    async def _listen(self, port: int) -> None:
        while True:
            try:
                async with self._context.network.listen(port, partial(self._accept, port)):
                    await asyncio.Future()
            except BadSettings as error:
                _logger.warning("an alias Service is unreachable: %s", error)
                await self._context.clock.sleep(LISTEN_RETRY_S)

    async def _accept(self, relay_port: int, connection: DuplexConnection, address: str) -> None:
        aliases = list(self._routes.get(relay_port, {}).values())
        # If two aliases claim this port, the client could reach the wrong Service. The agent
        # resolves such a conflict within seconds.
        if len(aliases) != 1:
            connection.abort()
            return
        [alias] = aliases
        port = next(port for port, used in alias.relay_ports.items() if used == relay_port)
        client = f"client {address}"
        try:
            delegate = await self._identify(address, alias.source)
            client = f"pod {delegate}"
            request = ServiceConnectRequest(proxy=delegate.proxy, service=alias.original, port=port)
            tunnel = await self._open_tunnel(delegate, request)
        except ServiceRefused as refusal:
            report_refusal(client, f"{alias.original}:{port} of cluster {alias.source}", refusal)
            connection.abort()
            return
        await splice(connection, tunnel)

    async def _open_tunnel(
        self, client: PodIdentity, request: ServiceConnectRequest
    ) -> DuplexConnection:
        payload = msgspec.msgpack.encode(request)
        tenant = f"namespace {client.namespace}"
        if request.service == API_SERVER:
            # A full pool of database connections must not cut off the namespace's controllers.
            tenant = f"API clients in {tenant}"
        try:
            return await self._context.tunnels.open(
                client.source, SERVICE_TOPIC, payload, tenant=tenant
            )
        except Refused as error:
            raise ServiceRefused("refused by the source", str(error)) from error
        except Unavailable as error:
            raise ServiceRefused("source unreachable", str(error)) from error

    async def _identify(self, address: str, source: str) -> PodIdentity:
        """Return the delegate of `source` that has an address.

        Raises:
            ServiceRefused: The address belongs to another client, or to more than one pod.
        """
        pods = self._context.pods
        if await pods.check_client(address, lambda found: [e.source for e in found] == [source]):
            [delegate] = pods.list_at(address)
            return delegate
        raise ServiceRefused(
            "unknown client",
            f"only pods from cluster {source} may connect, and they need an IP address of their "
            "own. Check that the pod does not use hostNetwork, and that the network does not "
            "change the source address of connections to Services",
        )
