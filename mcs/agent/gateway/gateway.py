"""The gateway through which the Services of a source reach their remote pods.

The agent listens on a separate port for each port of such a Service, and an EndpointSlice directs
the Service's traffic there. The agent forwards each connection to one of the pods over the same
path as `kubectl port-forward`, so no cluster has to accept inbound connections from another.

The same RBAC permissions apply to all pods of one namespace in one target. The gateway therefore
probes that route once for all of those pods, and again after a connection fails.

The gateway does not serve pods that have a stand-in (see `mcs.agent.feedback.pod_access`).
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import logging
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import AsyncExitStack
from typing import Final, NamedTuple

from mcs.agent.context import AgentContext
from mcs.agent.copies.shared_services import ServiceKey
from mcs.agent.gateway.clients import GatewayClientAuthorizer
from mcs.agent.gateway.pod_connections import connect_to_pod, forward_traffic
from mcs.agent.gateway.slices import EndpointSliceWriter
from mcs.agent.stand_ins.controller import StandInController
from mcs.errors import BadSettings, McsError, Refused, Unavailable
from mcs.events.observations import Phase
from mcs.kubernetes.container_ports import get_named_ports, resolve_target_port
from mcs.kubernetes.kinds import Condition, Pod, ServicePort
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.status.reachability import (
    build_connecting_condition,
    build_unreachable_condition,
    find_routing_problem,
    format_network_join_advice,
    is_delegate_ready,
    is_ready,
    is_target_network_joined,
    may_be_in_rolling_update,
    service_selector_matches,
)
from mcs.names import VIRTUAL_NODE_PREFIX, is_virtual_node_name
from mcs.networking.gateway_slices import (
    build_endpoint_slice_spec,
    list_forwardable_ports,
)
from mcs.ports import DuplexConnection
from mcs.runtime.counters import COUNTERS
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import CachedService, ServiceInformer
from mcs.runtime.workqueue import WorkQueue
from mcs.tunnel.limits import BandwidthLimiter

WORKERS: Final = 8
# The delay between a change and the next sync, so that a burst of pods causes only one sync.
DEBOUNCE_S: Final = 0.2
# The delay between a failed connection to a remote pod and the connectivity test that follows. The
# connection might have failed because the pod has just exited. An immediate test could use the same
# pod and fail too. The gateway would then mark all pods of that namespace in the target as
# unreachable.
PROBE_DELAY_S: Final = 2.0
# How long a stopping agent tries to delete its EndpointSlices, which point to its address.
SHUTDOWN_TIMEOUT_S: Final = 2.0
# The delay before a failed connectivity test or a failed EndpointSlice update is retried. A test
# can fail temporarily, for example while the target's agent is starting.
RETRY_S: Final = 10.0
# The maximum number of connections through the gateway. A target accepts twice as many connections
# from one source. The other half stays available for `kubectl logs` and `kubectl exec`.
MAX_CONNECTIONS: Final = 256
# The limit for the connections to one pod.
MAX_POD_CONNECTIONS: Final = 64
# The limit for connections to one pod while at least half of `MAX_CONNECTIONS` are in use. It is
# lower, so that one pod cannot take all remaining connections.
MAX_POD_CONNECTIONS_WHEN_BUSY: Final = 8
# The bandwidth limit for one pod in bytes per second, for both directions together.
POD_BYTES_PER_SECOND: Final = 4 * 1024 * 1024
# The bandwidth limit for all pods together, which leaves the agent time for its other work.
TOTAL_BYTES_PER_SECOND: Final = 4 * POD_BYTES_PER_SECOND
UNSUPPORTED_SERVICE: Final = "the gateway supports neither headless Services nor UDP"

_logger = logging.getLogger(__name__)


class GatewayRoute(NamedTuple):
    """The path from this cluster to the remote pods of one namespace in one target."""

    namespace: str
    target: str


class _Listeners(NamedTuple):
    """The ports on which the gateway listens for one Service, one for each Service port.

    Closing `stack` stops the listeners.
    """

    ports: dict[ServicePort, int]
    stack: AsyncExitStack


class _RemotePod:
    """A remote pod, with the state for load balancing and rate limiting its connections."""

    def __init__(self, pod: Pod, limiter: BandwidthLimiter) -> None:
        self.pod = pod
        self.limiter = limiter
        self.connections = 0
        # The round-robin position. The pod with the lowest value gets the next connection.
        self.turn = 0

    @property
    def route(self) -> GatewayRoute:
        """The route that leads to this pod."""
        node = self.pod.spec.node_name or ""
        return GatewayRoute(self.pod.metadata.namespace, node.removeprefix(VIRTUAL_NODE_PREFIX))


class ServiceGateway:
    """A TCP proxy that serves as the endpoint of Services whose pods are remote.

    Create it before the informers start, so that it misses no event. Without `context.servers` it
    does nothing, because no client could connect. `changed` is called with the uid of each proxy
    that becomes reachable or unreachable.
    """

    def __init__(
        self,
        context: AgentContext,
        services: ServiceInformer,
        stand_ins: StandInController,
        changed: Callable[[str], None],
    ) -> None:
        self._clock = context.clock
        self._servers = context.servers
        self._streams = context.streams
        self._joined_networks = (context.name, *context.settings.joined_networks)
        self._services = services
        self._stand_ins = stand_ins
        self._changed = changed
        self._clients = GatewayClientAuthorizer(context)
        self._connections = 0
        self._service_connections = Counter[ServiceKey]()
        self._turns = itertools.count(1)
        self._limiter = BandwidthLimiter(context.clock, TOTAL_BYTES_PER_SECOND)
        # The remote pods by namespace and uid.
        self._pods: defaultdict[str, dict[str, _RemotePod]] = defaultdict(dict)
        # The result of the last connectivity test for each namespace and target: the error message,
        # or "" on success.
        self._route_errors: dict[GatewayRoute, str] = {}
        self._listening: dict[ServiceKey, _Listeners] = {}
        # The gateway ports that the previous agent process had assigned to Services. Nodes might
        # still send traffic for those Services to these ports. The gateway does not assign these
        # ports to other Services, which would otherwise receive that traffic.
        self._inherited_ports = set[int]()
        # The Services for which the gateway currently provides an EndpointSlice.
        self._offered = set[ServiceKey]()
        self._queue = WorkQueue(self._sync_service, context.clock, name="gateway", workers=WORKERS)
        self._slices = EndpointSliceWriter(context, self._queue.add)
        self._probes = WorkQueue(self._probe, context.clock, name="gateway ways", workers=WORKERS)
        informers = context.pods, context.namespaces, services, self._slices, self._clients.policies
        self._synced = [informer.synced for informer in (*informers, stand_ins)]
        if self._servers is not None:
            context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Serve connections until cancelled. Return immediately if the gateway cannot listen."""
        if self._servers is None:
            return
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._slices.run())
                tasks.create_task(self._clients.policies.run())
                for synced in self._synced:
                    await synced.wait()
                self._inherited_ports = self._slices.list_ports()
                tasks.create_task(self._probes.run())
                tasks.create_task(self._queue.run())
        finally:
            served = [*self._listening]
            await asyncio.gather(*map(self._stop, served))
            # Delete the gateway's EndpointSlices on shutdown. Errors can be ignored, because the
            # next leading agent overwrites any EndpointSlices that remain.
            with contextlib.suppress(McsError, TimeoutError):
                async with asyncio.timeout(SHUTDOWN_TIMEOUT_S):
                    await asyncio.gather(*map(self._slices.delete, served))

    def on_service(self, service: CachedService) -> None:
        """Schedule a sync of a Service that has changed."""
        if self._servers is not None:
            self._queue.add_after(ServiceKey(service.namespace, service.name), DEBOUNCE_S)

    def get_unready_condition(self, proxy: Pod, target: str) -> Condition | None:
        """Return a false `Ready` condition if a Service cannot reach a remote pod, else None."""
        namespace = proxy.metadata.namespace
        reason = self._route_errors.get(GatewayRoute(namespace, target))
        if not may_be_in_rolling_update(proxy):
            return None
        for service in self._services.list_routing_by_readiness(proxy):
            name, ports = service.name, service.spec.ports or ()
            key = ServiceKey(namespace, name)
            if self._servers is None:
                return build_unreachable_condition(name, target, format_network_join_advice(target))
            if not ports or self._get_ports(key) != ports:
                return build_unreachable_condition(
                    name, target, f"{UNSUPPORTED_SERVICE}; {format_network_join_advice(target)}"
                )
            if problem := find_routing_problem(service.routing, [self._servers.address]):
                return build_unreachable_condition(name, target, problem)
            if reason:
                return build_unreachable_condition(name, target, reason)
            if reason is None or key not in self._offered:
                # The gateway is still connecting to the target, which also happens after a
                # different agent replica becomes the leader. A change of leader must not make ready
                # pods unready, so set the "connecting" condition only on a pod that is not ready.
                return None if is_ready(proxy) else build_connecting_condition(name, target)
        return None

    def _on_pod(self, event: PodEvent) -> None:
        if event.role not in (PodRole.PROXY, PodRole.LOCAL):
            return
        meta = event.pod.metadata
        pods = self._pods[meta.namespace]
        remote = pods.get(meta.uid)
        if event.role is PodRole.PROXY and event.after and self._needs_gateway(event.after):
            if remote is None:
                remote = pods[meta.uid] = _RemotePod(
                    event.after, BandwidthLimiter(self._clock, POD_BYTES_PER_SECOND)
                )
            remote.pod = event.after
        elif remote is None:
            return
        else:
            del pods[meta.uid]
        for pod in event.before, event.after:
            for served in self._find_services(pod) if pod else ():
                self.on_service(served)

    def _needs_gateway(self, pod: Pod) -> bool:
        """Return whether a proxy's delegate runs in a cluster whose pod network is unreachable."""
        node = pod.spec.node_name or ""
        return (
            is_virtual_node_name(node)
            and not is_target_network_joined(
                node.removeprefix(VIRTUAL_NODE_PREFIX), self._joined_networks
            )
            and pod.metadata.deletion_timestamp is None
            and get_phase(pod) is Phase.RUNNING
        )

    def _get_service(self, key: ServiceKey) -> CachedService | None:
        return self._services.objects.get(key.namespace, {}).get(key.name)

    def _get_ports(self, key: ServiceKey) -> tuple[ServicePort, ...]:
        """Return the ports of a Service that the gateway can forward."""
        served = self._get_service(key)
        return list_forwardable_ports(served.spec) if served else ()

    def _find_services(self, pod: Pod) -> Iterator[CachedService]:
        """Yield the Services that select a pod."""
        for served in self._services.objects.get(pod.metadata.namespace, {}).values():
            if service_selector_matches(served.spec.selector or {}, pod.metadata.labels or {}):
                yield served

    def _find_pods(self, key: ServiceKey) -> Iterator[_RemotePod]:
        """Yield the remote pods that a Service selects and that have no stand-in."""
        if served := self._get_service(key):
            for remote in self._pods.get(key.namespace, {}).values():
                if service_selector_matches(
                    served.spec.selector or {}, remote.pod.metadata.labels or {}
                ) and not self._has_other_path(remote):
                    yield remote

    def _has_other_path(self, remote: _RemotePod) -> bool:
        """Return whether Kubernetes writes endpoints for a pod, or is about to write them."""
        pod = remote.pod
        return bool(pod.status.pod_ip) or self._stand_ins.needs_stand_in(pod, remote.route.target)

    def _list_available_pods(self, key: ServiceKey) -> list[_RemotePod]:
        """Return a Service's remote pods that are ready and that the gateway can connect to."""
        pods = self._find_pods(key) if self._get_ports(key) else ()
        return [
            remote
            for remote in pods
            if self._route_errors.get(remote.route) == "" and is_delegate_ready(remote.pod)
        ]

    async def _probe(self, route: GatewayRoute) -> float | None:
        """Test connectivity to one namespace of a target by connecting to one remote pod in it.

        After a failure, the next probe uses another pod, because the cause may be just one node.
        """
        pods = [
            candidate
            for candidate in self._pods.get(route.namespace, {}).values()
            if candidate.route == route and not self._has_other_path(candidate)
        ]
        probe_target = next(
            (
                (candidate, port)
                for candidate in sorted(
                    pods,
                    key=lambda candidate: (not is_delegate_ready(candidate.pod), candidate.turn),
                )
                for served in self._find_services(candidate.pod)
                for port in list_forwardable_ports(served.spec)
            ),
            None,
        )
        if probe_target is None:
            self._route_errors.pop(route, None)
            return None
        remote, port = probe_target
        try:
            number = resolve_target_port(port, remote.pod) or port.port
            await (await connect_to_pod(self._streams, route.target, remote.pod, number)).close()
            reason = ""
        # The target's agent refused the test connection because it is busy or shutting down. That
        # does not show whether the pods are reachable, so keep the previous test result and test
        # again later.
        except Refused:
            return RETRY_S
        except Unavailable as error:
            # Remove the tested pod's name from the error, because the message is shown on all pods
            # of this namespace in the target.
            reason = str(error).replace(f' "{remote.pod.metadata.name}"', "")
            remote.turn = next(self._turns)
        if self._route_errors.get(route) != reason:
            self._route_errors[route] = reason
            for served in self._services.objects.get(route.namespace, {}).values():
                self.on_service(served)
            self._notify(
                candidate
                for candidate in self._pods[route.namespace].values()
                if candidate.route == route
            )
        return RETRY_S if reason else None

    def _notify(self, pods: Iterable[_RemotePod]) -> None:
        for remote in pods:
            self._changed(remote.pod.metadata.uid)

    async def _sync_service(self, key: ServiceKey) -> float | None:
        """Maintain a Service's EndpointSlice while the gateway reaches any of its remote pods."""
        pods = [*self._find_pods(key)]
        if self._get_ports(key):
            for route in {remote.route for remote in pods} - self._route_errors.keys():
                self._probes.add(route)
        before = key in self._offered
        if pods and self._list_available_pods(key):
            if not await self._expose(key):
                return RETRY_S
            self._offered.add(key)
        else:
            self._offered.discard(key)
            await self._slices.delete(key)
            # Stopping a listener interrupts its connections. They must be able to drain after the
            # last pod has started to terminate, or has left the Service.
            if not pods and key not in self._service_connections:
                await self._stop(key)
            if self._get_service(key) is None:
                COUNTERS.pop(("gateway_bytes", "/".join(key)), None)
        if before != (key in self._offered):
            self._notify(pods)
        return None

    async def _expose(self, key: ServiceKey) -> bool:
        """Open the gateway ports of a Service and write its EndpointSlice.

        Returns False if the caller must retry.
        """
        assert self._servers is not None, "pods are tracked only if the gateway can listen"
        service = self._services.objects[key.namespace][key.name]
        listening, ports = self._listening.get(key), list_forwardable_ports(service.spec)
        if listening is None or (*listening.ports,) != ports:
            await self._stop(key)
            try:
                listening = await self._listen(key, ports)
            except BadSettings as error:
                _logger.warning(
                    "cannot open a gateway port for Service %s: %s", "/".join(key), error
                )
                return False
        spec = build_endpoint_slice_spec(self._servers.address, listening.ports)
        return await self._slices.apply(key, service.uid, spec)

    async def _listen(self, key: ServiceKey, ports: tuple[ServicePort, ...]) -> _Listeners:
        """Open one listening port for each port of a Service.

        Raises:
            BadSettings: No port is available.
        """
        assert self._servers is not None, "pods are tracked only if the gateway can listen"
        async with AsyncExitStack() as stack:
            numbers = {}
            for port in ports:
                accept = functools.partial(self._accept, key, port)
                listening = self._servers.listen(accept, avoid=self._inherited_ports)
                numbers[port] = await stack.enter_async_context(listening)
            self._listening[key] = _Listeners(numbers, stack.pop_all())
        return self._listening[key]

    async def _stop(self, key: ServiceKey) -> None:
        if listening := self._listening.pop(key, None):
            await listening.stack.aclose()

    def _is_at_limit(self, remote: _RemotePod) -> bool:
        is_busy = self._connections >= MAX_CONNECTIONS // 2
        limit = MAX_POD_CONNECTIONS_WHEN_BUSY if is_busy else MAX_POD_CONNECTIONS
        return remote.connections >= limit or self._connections >= MAX_CONNECTIONS

    async def _accept(
        self, key: ServiceKey, port: ServicePort, client: DuplexConnection, address: str
    ) -> None:
        """Forward a client connection to one of the Service's pods, chosen by round robin.

        Raises:
            Unavailable: No pod can take the connection, a NetworkPolicy denies it, or it fails.
        """
        available = self._list_available_pods(key)
        if not available:
            raise Unavailable(f"no pod of Service {'/'.join(key)} is ready")
        remote = min(available, key=lambda other: (self._is_at_limit(other), other.turn))
        remote.turn = next(self._turns)
        number = resolve_target_port(port, remote.pod)
        if number is None:
            raise Unavailable(f"pod {remote.pod.metadata.name} has no port {port.target_port}")
        names = [name for name, other in get_named_ports(remote.pod).items() if other == number]
        # This check can take seconds, so it comes before the client counts toward the limits.
        if not await self._clients.is_allowed(address, remote.pod, number, names):
            raise Unavailable(f"no NetworkPolicy allows connections from {address}")
        if self._is_at_limit(remote):
            raise Unavailable(f"Service {'/'.join(key)} has too many connections to remote pods")
        # Count the connection before the next `await`, so that concurrent connections cannot
        # exceed the limits.
        remote.connections += 1
        self._connections += 1
        self._service_connections[key] += 1
        try:
            try:
                pod = await connect_to_pod(self._streams, remote.route.target, remote.pod, number)
            except Unavailable:
                self._probes.add_after(remote.route, PROBE_DELAY_S)
                raise
            try:
                await forward_traffic("/".join(key), client, pod, remote.limiter, self._limiter)
            finally:
                await pod.close()
        finally:
            remote.connections -= 1
            self._connections -= 1
            self._service_connections[key] -= 1
            if not self._service_connections[key]:
                del self._service_connections[key]
                if key not in self._offered:
                    self._queue.add(key)
