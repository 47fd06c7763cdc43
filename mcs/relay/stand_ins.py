"""The source's side of the connections from stand-in pods to remote pods.

`mcs.stand_in` describes the protocol. A client counts as a stand-in only if it knows the uid of a
pod in the namespace for stand-ins, and connects from the address of that pod. The relay then trusts
the stand-in to name the original client, to which it applies the source's NetworkPolicies.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
from collections.abc import Collection
from typing import Final

import msgspec

from mcs.errors import Refused, Unavailable
from mcs.names import STAND_IN_PORT, format_stand_in_namespace
from mcs.networking.stand_ins import StandIn, StandInRoute
from mcs.ports import DuplexConnection
from mcs.relay.clients import AccessRule
from mcs.relay.context import RelayContext
from mcs.relay.delegate_ports import CONNECT_TOPIC, MAX_TESTED_PORTS, PodCheck, PodPortRequest
from mcs.relay.node_keeper import VirtualNodeKeeper
from mcs.relay.pods import PodIdentity
from mcs.relay.reachability_checks import CheckedPod, ReachabilityChecker
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.stand_ins import StandInInformer
from mcs.runtime.network_policies import NetworkPolicyAuthorizer
from mcs.tunnel.splice import splice

# The time for a stand-in to send its first line, and for its kubelet to report its address.
GREETING_TIMEOUT_S: Final = 10.0
# The interval at which an instruction is repeated, so that both sides notice a dead connection.
REPEAT_S: Final = 5.0
MAX_GREETING_BYTES: Final = 512

_logger = logging.getLogger(__name__)


class _Greeting(msgspec.Struct, frozen=True):
    """The first line from a stand-in. Without a port, it subscribes to instructions."""

    uid: str
    port: int = 0
    client: str = ""


class StandInListener:
    """The relay controller that instructs stand-ins and forwards their connections.

    It also runs the `VirtualNodeKeeper`, which shares its cache of stand-ins.
    """

    def __init__(self, context: RelayContext) -> None:
        cluster, clock = context.cluster, context.clock
        self._context = context
        namespace = format_stand_in_namespace(context.settings.namespace)
        self._stand_ins = StandInInformer(cluster, context.keys, clock, namespace, self._on_change)
        self._policies = NetworkPolicyAuthorizer(
            cluster, clock, context.namespaces, context.settings.namespace
        )
        self._checker = ReachabilityChecker(context.tunnels, clock)
        self._keeper = VirtualNodeKeeper(context, self._stand_ins)
        self._any_changed = asyncio.Event()
        # The event that wakes up the subscription of each stand-in, by uid.
        self._subscriptions: dict[str, asyncio.Event] = {}
        self._listening = asyncio.Event()
        context.prerequisites.append(self._listening)

    async def run(self) -> None:
        """Serve stand-ins until cancelled."""
        async with EndlessTaskGroup() as tasks:
            caches = self._stand_ins, self._policies
            for runnable in (*caches, self._checker, self._keeper):
                tasks.create_task(runnable.run())
            for cache in (*caches, self._context.namespaces, self._context.pods):
                await cache.synced.wait()
            async with self._context.network.listen(STAND_IN_PORT, self._accept):
                self._listening.set()
                await asyncio.Event().wait()

    def _on_change(self, stand_in: StandIn) -> None:
        self._any_changed.set()
        self._keeper.on_stand_in(stand_in)
        if subscription := self._subscriptions.get(stand_in.uid):
            subscription.set()

    async def _accept(self, connection: DuplexConnection, address: str) -> None:
        try:
            async with asyncio.timeout(GREETING_TIMEOUT_S):
                greeting, data = await _read_greeting(connection)
                stand_in = await self._identify(greeting.uid, address)
            if stand_in is None or stand_in.route is None:
                problem = (
                    f"the relay does not recognize the stand-in at {address}. Check that the "
                    f"network preserves the addresses of pods that connect to a Service"
                )
                if not greeting.port:
                    await connection.write(msgspec.json.encode({"problem": problem}) + b"\n")
                    return
                raise Refused(problem)
            if greeting.port:
                await self._forward(connection, data, greeting, stand_in, stand_in.route)
            else:
                await self._instruct(connection, stand_in.uid, is_ready=stand_in.is_ready)
        except (Unavailable, TimeoutError) as error:
            _logger.info("closing a connection from %s: %s", address, str(error) or "timed out")
            connection.abort()

    async def _identify(self, uid: str, address: str) -> StandIn | None:
        """Return the stand-in with this uid and address, or None."""
        # A container starts before its kubelet reports the address of the pod.
        while (stand_in := self._stand_ins.get(uid)) and not stand_in.addresses:
            self._any_changed.clear()
            await self._any_changed.wait()
        return stand_in if stand_in and address in stand_in.addresses else None

    async def _instruct(self, connection: DuplexConnection, uid: str, *, is_ready: bool) -> None:
        """Send a stand-in its ports and the reachability of its pod, for as long as it exists."""
        # A ready stand-in that reconnects stays ready until a reachability check fails. The first
        # check can be slow, because a node drain often restarts a relay and NATS together.
        problem = "" if is_ready else None
        while (stand_in := self._stand_ins.get(uid)) and (route := stand_in.route):
            pod = CheckedPod(self._build_check(stand_in.proxy, route), problem)
            self._subscriptions[uid] = pod.changed
            try:
                with self._checker.track(route.target, pod):
                    await self._instruct_until_route_changes(connection, uid, route, pod)
            finally:
                if self._subscriptions.get(uid) is pod.changed:
                    del self._subscriptions[uid]
            problem = pod.problem

    def _build_check(self, proxy: str, route: StandInRoute) -> PodCheck:
        # The delegate's readiness normally reaches the proxy through the agents of both clusters.
        lacks_agent = route.is_target_lost or self._keeper.holds_lease(route.target)
        return PodCheck(proxy, route.tested_ports[:MAX_TESTED_PORTS], must_be_ready=lacks_agent)

    async def _instruct_until_route_changes(
        self, connection: DuplexConnection, uid: str, route: StandInRoute, pod: CheckedPod
    ) -> None:
        is_due = False
        while (stand_in := self._stand_ins.get(uid)) and stand_in.route == route:
            pod.check = self._build_check(stand_in.proxy, route)
            # Wait for the first check. Otherwise, a new stand-in would log its pod as unreachable.
            if pod.problem is not None or is_due:
                proxy = self._context.pods.get(stand_in.proxy)
                is_needed = proxy is not None and proxy.addresses[:1] == stand_in.addresses[:1]
                await connection.write(_encode_instruction(route, pod.problem, is_needed=is_needed))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(REPEAT_S):
                    await pod.changed.wait()
            is_due = not pod.changed.is_set()
            pod.changed.clear()

    async def _forward(
        self,
        client: DuplexConnection,
        data: bytes,
        greeting: _Greeting,
        stand_in: StandIn,
        route: StandInRoute,
    ) -> None:
        """Connect a client to its remote pod. `data` are the bytes that followed the greeting."""
        where = f"port {greeting.port} of pod {route.namespace}/{route.name}"
        if greeting.port not in route.ports:
            raise Refused(f"{where} is not forwarded")
        clients, rule = self._context.clients, self._build_rule(greeting, stand_in, route)
        if not await clients.authorize(greeting.client, rule):
            raise Refused(f"no NetworkPolicy allows connections from {greeting.client} to {where}")
        request = msgspec.msgpack.encode(PodPortRequest(stand_in.proxy, greeting.port))
        tenant = f"namespace {route.namespace}"
        tunnels = self._context.tunnels
        with clients.monitor(greeting.client, rule, client.abort):
            pod = await tunnels.open(route.target, CONNECT_TOPIC, request, tenant=tenant)
            try:
                if data:
                    await pod.write(data)
            except BaseException:
                pod.abort()
                raise
            await splice(client, pod)

    def _build_rule(
        self, greeting: _Greeting, stand_in: StandIn, route: StandInRoute
    ) -> AccessRule:
        """Return the rule that applies the source's NetworkPolicies to a client."""
        if self._context.replicas.has_ip(greeting.client):
            # A relay connects on behalf of a remote pod, and has applied the policies to that pod.
            return lambda _: True
        address, port = greeting.client, greeting.port
        policies = self._policies
        same_family = (each for each in stand_in.addresses if (":" in each) == (":" in address))
        server = policies.describe_pod(next(same_family, ""), route.namespace, route.labels)
        names = [name for name, number in route.named_ports.items() if number == port]

        # The network plugin has checked the client's egress only to the stand-in, whose namespace
        # and labels differ from those of the remote pod.
        def denies_egress(pod: PodIdentity) -> bool:
            client = policies.describe_pod(address, pod.namespace, pod.labels)
            return not policies.permits("Egress", client, server, port, names)

        def is_permitted(pods: Collection[PodIdentity]) -> bool:
            clients = [(each.namespace, each.labels) for each in pods]
            may_enter = policies.permits_clients(server, address, clients, port, names)
            return may_enter and not any(map(denies_egress, pods))

        return is_permitted


async def _read_greeting(connection: DuplexConnection) -> tuple[_Greeting, bytes]:
    """Return the first line of a connection, and the bytes that were received after it.

    Raises:
        Refused: The line is invalid.
    """
    received = b""
    while b"\n" not in received and len(received) <= MAX_GREETING_BYTES:
        if not (data := await connection.read()):
            break
        received += data
    line, newline, rest = received.partition(b"\n")
    with contextlib.suppress(ValueError, msgspec.DecodeError):
        if newline and len(line) <= MAX_GREETING_BYTES:
            greeting = msgspec.json.decode(line, type=_Greeting)
            # The client's address becomes part of log lines. The zone of an IPv6 address, which
            # follows a percent sign, could contain any text.
            if not greeting.port or "%" not in str(ipaddress.ip_address(greeting.client)):
                return greeting, rest
    raise Refused("its first line is not the greeting of a stand-in")


def _encode_instruction(route: StandInRoute, problem: str | None, *, is_needed: bool) -> bytes:
    if problem is None:
        problem = (
            f"the relay of cluster {route.target} has not confirmed that it reaches the pod. Check "
            f"that its Deployment mcs-relay runs"
        )
    needed = {"needed": True} if is_needed else {}
    return msgspec.json.encode({"ports": route.ports, "problem": problem, **needed}) + b"\n"
