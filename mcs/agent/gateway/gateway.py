"""Lets Services of a source reach their pods that run elsewhere.

The agent is the gateway. It listens on a port of its own for each port of such a Service, and an
EndpointSlice sends the Service's connections there. It passes each on to one of the pods, on the
way of ``kubectl port-forward``, so no cluster has to accept connections of another.

The way is tried once for all pods of a namespace that run in one target, since the same rights
apply to them, and again after a connection failed.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import logging
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import AsyncExitStack
from typing import Final, NamedTuple

from mcs.agent.context import AgentContext
from mcs.agent.copies.shared_services import ServiceKey
from mcs.agent.gateway.clients import Clients
from mcs.agent.gateway.pod_connections import Pace, connect, join
from mcs.agent.gateway.slices import ServiceSlices
from mcs.errors import BadSettings, McsError, Refused, Unavailable
from mcs.events.observations import Phase
from mcs.kubernetes.kinds import Condition, Pod, ServicePort
from mcs.kubernetes.objects.gateway_slices import forwarded, named_ports, slice_spec
from mcs.kubernetes.observations import phase_of
from mcs.kubernetes.pods.ownership import Role
from mcs.kubernetes.status.reachability import (
    connecting,
    is_ready,
    is_ready_elsewhere,
    join_networks,
    joined,
    selects,
    unreachable,
)
from mcs.names import VIRTUAL_NODE_PREFIX, is_virtual_name
from mcs.ports import Connection
from mcs.runtime.counters import COUNTERS
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.services import Served, ServiceInformer
from mcs.runtime.workqueue import WorkQueue

WORKERS: Final = 8
SOON_S: Final = 0.2  # after a change: of many pods that start, one look is enough
ENDED_S: Final = 2.0  # until the end of a pod is known here: that closes no way to others
LEAVE_S: Final = 2.0  # for an agent that stops, so that no connection goes to its address
RETRY_S: Final = 10.0  # before a way is tried again; an agent may just start
CONNECTIONS: Final = 256  # half of what a target serves: kubectl needs some, too
POD_CONNECTIONS: Final = 64  # of these
POD_SHARE: Final = 8  # the same once half of them are used, so that others get some
POD_RATE: Final = 4 * 1024 * 1024  # bytes a second, both ways together
RATE: Final = 4 * POD_RATE  # of all pods: the agent has other work
NO_ADDRESS: Final = "a headless Service needs an address for each pod, and UDP a joined network"

_logger = logging.getLogger(__name__)


class Way(NamedTuple):
    """From this cluster to the pods of a namespace in one target."""

    namespace: str
    target: str


class _Listening(NamedTuple):
    """Where the gateway serves the ports of a Service, until the stack is closed."""

    ports: dict[ServicePort, int]
    stack: AsyncExitStack


class _Remote:
    """A pod that runs elsewhere."""

    def __init__(self, pod: Pod, pace: Pace) -> None:
        self.pod = pod
        self.pace = pace
        self.connections = 0
        self.turn = 0  # when it was asked last, counted for all pods

    @property
    def way(self) -> Way:
        """The way to it."""
        node = self.pod.spec.node_name or ""
        return Way(self.pod.metadata.namespace, node.removeprefix(VIRTUAL_NODE_PREFIX))


class ServiceGateway:
    """Create it before the informers run. Without ``context.servers`` it serves nothing, as no
    client could connect. ``changed`` gets each proxy that can be reached now, or no longer.
    """

    def __init__(
        self, context: AgentContext, services: ServiceInformer, changed: Callable[[str], None]
    ) -> None:
        self._clock = context.clock
        self._servers = context.servers
        self._streams = context.streams
        self._joined = (context.name, *context.settings.joined_networks)
        self._services = services
        self._changed = changed
        self._clients = Clients(context)
        self._connections = 0
        self._turns = itertools.count(1)
        self._pace = Pace(context.clock, RATE)
        self._pods: defaultdict[str, dict[str, _Remote]] = defaultdict(dict)  # by namespace, uid
        self._ways: dict[Way, str] = {}  # why each cannot be used; empty: it can
        self._listening: dict[ServiceKey, _Listening] = {}
        self._left = set[int]()  # ports by which nodes may still connect to what an agent served
        self._offered = set[ServiceKey]()  # Services whose slice is written
        self._queue = WorkQueue(self._follow, context.clock, name="gateway", workers=WORKERS)
        self._slices = ServiceSlices(context, self._queue.add)
        self._trying = WorkQueue(self._try, context.clock, name="gateway ways", workers=WORKERS)
        informers = context.pods, context.namespaces, services, self._slices, self._clients
        self._synced = [each.synced for each in informers]
        if self._servers is not None:
            context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Serve, until cancelled; without servers it returns at once."""
        if self._servers is None:
            return
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._slices.run())
                tasks.create_task(self._clients.run())
                for synced in self._synced:
                    await synced.wait()
                self._left = self._slices.ports()
                tasks.create_task(self._trying.run())
                tasks.create_task(self._queue.run())
        finally:
            served = [*self._listening]
            await asyncio.gather(*map(self._stop, served))
            with contextlib.suppress(McsError, TimeoutError):  # the next leader writes them anew
                async with asyncio.timeout(LEAVE_S):
                    await asyncio.gather(*map(self._slices.withdraw, served))

    def on_service(self, service: Served) -> None:
        """A Service changed."""
        if self._servers is not None:
            self._queue.add_after(ServiceKey(service.namespace, service.name), SOON_S)

    def unready(self, proxy: Pod, target: str) -> Condition | None:
        """The condition ``Ready`` of a proxy that is ready in ``target``, while a Service that
        should send it traffic cannot.
        """
        namespace = proxy.metadata.namespace
        why = self._ways.get(Way(namespace, target))
        for name in self._services.selecting(proxy):
            place = ServiceKey(namespace, name)
            ports = self._services.objects[namespace][name].spec.ports or ()
            if self._servers is None:
                return unreachable(name, target, join_networks(target))
            if not ports or self._ports(place) != ports:
                return unreachable(name, target, f"{NO_ADDRESS}; {join_networks(target)}")
            if why:
                return unreachable(name, target, why)
            if why is None or place not in self._offered:
                # After this process began to lead, pods stay ready that were.
                return None if is_ready(proxy) else connecting(name, target)
        return None

    def _on_pod(self, event: PodEvent) -> None:
        if event.role not in (Role.PROXY, Role.HOME):
            return
        meta = event.pod.metadata
        pods = self._pods[meta.namespace]
        remote = pods.get(meta.uid)
        if event.role is Role.PROXY and event.after and self._is_elsewhere(event.after):
            if remote is None:
                remote = pods[meta.uid] = _Remote(event.after, Pace(self._clock, POD_RATE))
            remote.pod = event.after
        elif remote is None:
            return
        else:
            del pods[meta.uid]
        for pod in event.before, event.after:
            for served in self._selecting(pod) if pod else ():
                self.on_service(served)

    def _is_elsewhere(self, pod: Pod) -> bool:
        """Whether a proxy runs where only the gateway reaches it."""
        node = pod.spec.node_name or ""
        return (
            is_virtual_name(node)
            and not joined(node.removeprefix(VIRTUAL_NODE_PREFIX), self._joined)
            and pod.metadata.deletion_timestamp is None
            and phase_of(pod) is Phase.RUNNING
        )

    def _served(self, place: ServiceKey) -> Served | None:
        return self._services.objects.get(place.namespace, {}).get(place.name)

    def _ports(self, place: ServiceKey) -> tuple[ServicePort, ...]:
        """The ports of a Service that the gateway can serve."""
        served = self._served(place)
        return forwarded(served.spec) if served else ()

    def _selecting(self, pod: Pod) -> Iterator[Served]:
        """The Services that select a pod."""
        for served in self._services.objects.get(pod.metadata.namespace, {}).values():
            if selects(served.spec.selector or {}, pod.metadata.labels or {}):
                yield served

    def _selected(self, place: ServiceKey) -> Iterator[_Remote]:
        """The pods elsewhere that a Service selects."""
        if served := self._served(place):
            for each in self._pods.get(place.namespace, {}).values():
                if selects(served.spec.selector or {}, each.pod.metadata.labels or {}):
                    yield each

    def _able(self, place: ServiceKey) -> list[_Remote]:
        """Those that can take a connection."""
        pods = self._selected(place) if self._ports(place) else ()
        return [
            each for each in pods if self._ways.get(each.way) == "" and is_ready_elsewhere(each.pod)
        ]

    async def _try(self, way: Way) -> float | None:
        """Find out whether this cluster reaches the pods, by one connection to one of them. If that
        fails, the next time it is to another: only this one's node may not answer.
        """
        pods = [each for each in self._pods.get(way.namespace, {}).values() if each.way == way]
        found = next(
            (
                (each, port)
                for each in sorted(
                    pods, key=lambda each: (not is_ready_elsewhere(each.pod), each.turn)
                )
                for served in self._selecting(each.pod)
                for port in forwarded(served.spec)
            ),
            None,
        )
        if found is None:
            self._ways.pop(way, None)
            return None
        remote, port = found
        try:
            number = _number(port, remote.pod) or port.port
            await (await connect(self._streams, way.target, remote.pod, number)).close()
            why = ""
        except Refused:  # its agent is busy, or stops: what is known stays
            return RETRY_S
        except Unavailable as error:
            why = str(error).replace(f' "{remote.pod.metadata.name}"', "")  # it concerns all
            remote.turn = next(self._turns)
        if self._ways.get(way) != why:
            self._ways[way] = why
            for served in self._services.objects.get(way.namespace, {}).values():
                self.on_service(served)
            self._tell(each for each in self._pods[way.namespace].values() if each.way == way)
        return RETRY_S if why else None

    def _tell(self, pods: Iterable[_Remote]) -> None:
        for each in pods:
            self._changed(each.pod.metadata.uid)

    async def _follow(self, place: ServiceKey) -> float | None:
        """Offer the gateway to a Service while it reaches one of its pods."""
        pods = [*self._selected(place)]
        if self._ports(place):
            for way in {each.way for each in pods} - self._ways.keys():
                self._trying.add(way)
        before = place in self._offered
        if pods and self._able(place):
            if not await self._offer(place):
                return RETRY_S
            self._offered.add(place)
        else:
            self._offered.discard(place)
            await self._slices.withdraw(place)
            if not pods:  # else connections go on
                await self._stop(place)
            if self._served(place) is None:
                COUNTERS.pop(("gateway_bytes", "/".join(place)), None)
        if before != (place in self._offered):
            self._tell(pods)
        return None

    async def _offer(self, place: ServiceKey) -> bool:
        """Listen for a Service, and write its slice."""
        assert self._servers is not None, "else no pod is known"
        service = self._services.objects[place.namespace][place.name]
        listening, ports = self._listening.get(place), forwarded(service.spec)
        if listening is None or (*listening.ports,) != ports:
            await self._stop(place)
            try:
                listening = await self._listen(place, ports)
            except BadSettings as error:
                _logger.warning("Service %s reaches no pods elsewhere: %s", "/".join(place), error)
                return False
        spec = slice_spec(self._servers.address, listening.ports)
        return await self._slices.offer(place, service.uid, spec)

    async def _listen(self, place: ServiceKey, ports: tuple[ServicePort, ...]) -> _Listening:
        """Listen on a port for each of the Service's. Raises BadSettings."""
        assert self._servers is not None, "as in ``_offer``"
        async with AsyncExitStack() as stack:
            numbers = {}
            for port in ports:
                accept = functools.partial(self._accept, place, port)
                listening = self._servers.listen(accept, avoid=self._left)
                numbers[port] = await stack.enter_async_context(listening)
            self._listening[place] = _Listening(numbers, stack.pop_all())
        return self._listening[place]

    async def _stop(self, place: ServiceKey) -> None:
        if listening := self._listening.pop(place, None):
            await listening.stack.aclose()

    async def _accept(
        self, place: ServiceKey, port: ServicePort, client: Connection, address: str
    ) -> None:
        """Pass a client's connection on to one of the pods, in turn. Raises Unavailable."""
        able = self._able(place)
        if not able:
            raise Unavailable(f"no pod of Service {'/'.join(place)} is ready")
        limit = POD_CONNECTIONS if self._connections < CONNECTIONS // 2 else POD_SHARE
        remote = min(able, key=lambda each: (each.connections >= limit, each.turn))
        if remote.connections >= limit or self._connections >= CONNECTIONS:
            raise Unavailable(f"Service {'/'.join(place)} has too many connections elsewhere")
        remote.turn = next(self._turns)
        number = _number(port, remote.pod)
        if number is None:
            raise Unavailable(f"pod {remote.pod.metadata.name} has no port {port.target_port}")
        names = [name for name, each in named_ports(remote.pod).items() if each == number]
        remote.connections += 1
        self._connections += 1
        try:
            if not await self._clients.admitted(address, remote.pod, number, *names):
                raise Unavailable(f"no NetworkPolicy lets {address} connect")
            try:
                pod = await connect(self._streams, remote.way.target, remote.pod, number)
            except Unavailable:
                self._trying.add_after(remote.way, ENDED_S)
                raise
            try:
                await join("/".join(place), client, pod, remote.pace, self._pace)
            finally:
                await pod.close()
        finally:
            remote.connections -= 1
            self._connections -= 1


def _number(port: ServicePort, pod: Pod) -> int | None:
    """The pod's port to which a Service's port leads."""
    wanted = port.target_port or port.port
    return named_ports(pod).get(wanted) if isinstance(wanted, str) else wanted
