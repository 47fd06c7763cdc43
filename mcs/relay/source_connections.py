"""The target's side of a connection from a delegate to a backend of its source's Service.

The source always authorizes the connection and chooses the backend. If that backend runs in this
target too, the relay connects to it directly, so that the data does not cross NATS.
"""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from mcs.errors import Refused, Unavailable
from mcs.networking.open_services import API_SERVER, ServiceName
from mcs.ports import DuplexConnection
from mcs.relay.context import RelayContext
from mcs.relay.delegate_ports import CONNECT_TIMEOUT_S, PodPortRequest
from mcs.relay.fixed_answer import read_answer
from mcs.relay.pods import PodIdentity
from mcs.relay.service_requests import (
    IN_TARGET,
    ROUTE_TOPIC,
    SERVICE_TOPIC,
    ServiceConnectRequest,
    ServiceRefused,
)
from mcs.relay.service_states import ServiceStatePoller
from mcs.tunnel.limits import PeerBudget
from mcs.tunnel.splice import splice
from mcs.tunnel.tunnels import UNKNOWN_TOPIC

ROUTE_TIMEOUT_S: Final = 10.0
_MAX_ROUTE_BYTES: Final = 1024


class SourceConnector:
    """A client that connects delegates to the Services of their sources."""

    def __init__(self, context: RelayContext, states: ServiceStatePoller) -> None:
        self._context = context
        self._states = states
        # The connections inside the target have the same limits as those to a source.
        self._budgets: dict[str, PeerBudget] = {}
        self._direct: dict[DuplexConnection, tuple[str, ServiceName]] = {}

    async def forward(
        self, connection: DuplexConnection, client: PodIdentity, service: ServiceName, port: int
    ) -> None:
        """Join a delegate's connection with a backend, and return when the connection has ended.

        Raises:
            ServiceRefused: No backend was connected.
        """
        request = ServiceConnectRequest(proxy=client.proxy, service=service, port=port)
        state = (self._states.get(client.source) or {}).get(service)
        try:
            backend = None
            if state is not None and state.is_in_target:
                backend = await self._request_route(connection, client, request)
            backend = backend or await self._open(client, SERVICE_TOPIC, request)
        except Refused as error:
            raise ServiceRefused("refused by the source", str(error)) from error
        except (Unavailable, TimeoutError) as error:
            raise ServiceRefused("source unreachable", str(error) or "timed out") from error
        if isinstance(backend, PodPortRequest):
            await self._connect_directly(connection, client, service, backend)
        else:
            await splice(connection, backend)

    def reset_closed_services(self) -> None:
        """Reset the direct connections to Services that are no longer open.

        A source resets the connections that it carries itself.
        """
        for connection, (source, service) in [*self._direct.items()]:
            states = self._states.get(source)
            if states is not None and service._replace(host="") not in states:
                connection.abort()

    async def _open(
        self, client: PodIdentity, topic: str, request: ServiceConnectRequest
    ) -> DuplexConnection:
        tenant = f"namespace {client.namespace}"
        if request.service == API_SERVER:
            # A full pool of database connections must not cut off the namespace's controllers.
            tenant = f"API clients in {tenant}"
        payload = msgspec.msgpack.encode(request)
        return await self._context.tunnels.open(client.source, topic, payload, tenant=tenant)

    async def _request_route(
        self, connection: DuplexConnection, client: PodIdentity, request: ServiceConnectRequest
    ) -> DuplexConnection | PodPortRequest | None:
        """Let the source choose a backend.

        Returns:
            A connection to the backend, or the pod and port of a backend that runs in this target.
            None if the source's relay is too old for this request.
        """
        try:
            tunnel = await self._open(client, ROUTE_TOPIC, request)
        except Refused as error:
            # During an upgrade of the source, only some replicas of its relay know the topic.
            if UNKNOWN_TOPIC in str(error):
                return None
            raise
        try:
            async with asyncio.timeout(ROUTE_TIMEOUT_S):
                data = await tunnel.read()
                if data.startswith(IN_TARGET):
                    data += await read_answer(tunnel, _MAX_ROUTE_BYTES)
                    return msgspec.msgpack.decode(data[1:], type=PodPortRequest)
                await connection.write(data[1:])
        except (msgspec.DecodeError, UnicodeError) as error:
            raise Refused("the source has named an invalid backend") from error
        except BaseException:
            tunnel.abort()
            raise
        return tunnel

    async def _connect_directly(
        self,
        connection: DuplexConnection,
        client: PodIdentity,
        service: ServiceName,
        route: PodPortRequest,
    ) -> None:
        context, source, tenant = self._context, client.source, f"namespace {client.namespace}"
        if source not in self._budgets:
            self._budgets[source] = PeerBudget(source, context.limits, context.clock)
        budget = self._budgets[source]
        if reached := budget.opened.describe_reached_limit(tenant):
            raise ServiceRefused(
                "connection limit",
                f"the relay already has {reached} between pods from cluster {source}: close some "
                "of them, or raise its --peer-connections",
            )
        budget.opened.add(tenant)
        context.direct_connections += 1
        self._direct[connection] = source, service
        try:
            await splice(connection, await self._dial(source, route), limiters=[budget.sending])
        finally:
            del self._direct[connection]
            context.direct_connections -= 1
            budget.opened.remove(tenant)

    async def _dial(self, source: str, route: PodPortRequest) -> DuplexConnection:
        delegate = self._context.pods.get_delegate(source, route.proxy)
        if delegate is None:
            raise ServiceRefused("backend unreachable", "the chosen pod has stopped running")
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                return await self._context.network.connect(delegate.addresses[0], route.port)
        except (Unavailable, TimeoutError) as error:
            problem = f"pod {delegate} does not accept connections on port {route.port}"
            raise ServiceRefused("backend unreachable", problem) from error
