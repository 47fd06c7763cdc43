"""The target's side of the connections from a source to its remote pods.

A source names a proxy and a port, never an address. The relay connects only to the delegate of that
proxy, provided that the delegate belongs to the source and does not use the host's network.

The source also requests the reachability of its pods every few seconds. To answer, the relay opens
one test connection to each port. It repeats a successful test only after a NetworkPolicy has
changed or a client's connection has timed out, so applications see few test connections.
"""

from __future__ import annotations

import asyncio
from typing import Annotated, Any, Final, NamedTuple, TypeVar

import msgspec

from mcs.deployment.workloads import build_app_labels
from mcs.errors import Refused, Unavailable
from mcs.names import RELAY_APP
from mcs.networking.stand_ins import MAX_PORT
from mcs.ports import DuplexConnection
from mcs.relay.context import RelayContext
from mcs.relay.fixed_answer import FixedAnswer
from mcs.relay.pods import PodIdentity
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.network_policies import NetworkPolicyAuthorizer
from mcs.runtime.workqueue import WorkQueue

CONNECT_TOPIC: Final = "pod-port"
CHECK_TOPIC: Final = "pod-reachability"
MAX_CHECKED_PODS: Final = 100
MAX_TESTED_PORTS: Final = 32
"""The maximum number of ports of one pod that get a test connection."""

# The answer to a check has one number for each pod: one of these four, or a blocked port.
REACHABLE: Final = 0
UNTESTED: Final = -1
NO_DELEGATE: Final = -2
NOT_READY: Final = -3

# Linux repeats a lost SYN packet after one and after three seconds.
CONNECT_TIMEOUT_S: Final = 4.0
# The delay before a test is repeated. It also gives the network plugin time to apply a new policy.
RETEST_DELAY_S: Final = 2.0
WORKERS: Final = 32
# The relay does not know its own address. These placeholders match only an `ipBlock` that covers
# all addresses.
_UNKNOWN_IPV4: Final = "0.0.0.0"
_UNKNOWN_IPV6: Final = "::"

T = TypeVar("T")
_Port = Annotated[int, msgspec.Meta(ge=1, le=MAX_PORT)]


class PodPortRequest(msgspec.Struct, frozen=True):
    """A request for a connection to a port of the delegate of the proxy with the uid `proxy`."""

    proxy: str
    port: _Port


class PodCheck(msgspec.Struct, frozen=True):
    """A request for whether the relay can reach these ports of a proxy's delegate.

    Only a request with `must_be_ready` gets the answer `NOT_READY`. Older relays ignore that field.
    """

    proxy: str
    ports: Annotated[tuple[_Port, ...], msgspec.Meta(max_length=MAX_TESTED_PORTS)] = ()
    must_be_ready: bool = False


class ReachabilityRequest(msgspec.Struct, frozen=True):
    """A request for the reachability of several remote pods."""

    pods: Annotated[tuple[PodCheck, ...], msgspec.Meta(max_length=MAX_CHECKED_PODS)]


class _PortTest(NamedTuple):
    """The result of a test connection, and the namespace's NetworkPolicies at that time."""

    is_blocked: bool
    policies: list[dict[str, Any]]


class DelegatePortServer:
    """The relay controller that connects sources to the ports of their delegates."""

    def __init__(self, context: RelayContext) -> None:
        self._context = context
        self._policies = NetworkPolicyAuthorizer(
            context.cluster, context.clock, context.namespaces, context.settings.namespace
        )
        # The last test of each port by the delegate's uid, or None while the first test runs.
        self._tests: dict[str, dict[int, _PortTest | None]] = {}
        self._queue = WorkQueue(self._test_port, context.clock, name="port tests", workers=WORKERS)
        context.prerequisites.append(self._policies.synced)
        context.pods.subscribe(self._on_pod)
        context.tunnels.add_handler(CONNECT_TOPIC, self._connect)
        context.tunnels.add_handler(CHECK_TOPIC, self._check)

    async def run(self) -> None:
        """Open test connections until cancelled."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self._policies.run())
            tasks.create_task(self._queue.run())

    def _on_pod(self, before: PodIdentity | None, after: PodIdentity | None) -> None:
        if before is None:
            return
        if after is None or (after.uid, after.addresses) != (before.uid, before.addresses):
            self._tests.pop(before.uid, None)

    async def _connect(self, source: str, payload: bytes) -> DuplexConnection:
        request = _decode(payload, PodPortRequest)
        delegate = self._context.pods.get_delegate(source, request.proxy)
        if delegate is None:
            raise Refused(f"cluster {source} has no such running pod in this cluster")
        try:
            return await self._dial(delegate, request.port)
        except TimeoutError:
            if request.port in self._tests.get(delegate.uid, ()):
                self._queue.add_after((delegate.uid, request.port), RETEST_DELAY_S)
            raise Refused(f"port {request.port} of pod {delegate.name} does not respond") from None
        except Unavailable:
            raise Refused(f"port {request.port} of pod {delegate.name} is closed") from None

    async def _dial(self, delegate: PodIdentity, port: int) -> DuplexConnection:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            return await self._context.network.connect(delegate.addresses[0], port)

    async def _check(self, source: str, payload: bytes) -> DuplexConnection:
        request = _decode(payload, ReachabilityRequest)
        results = [self._check_pod(source, pod) for pod in request.pods]
        return FixedAnswer(msgspec.msgpack.encode(results))

    def _check_pod(self, source: str, pod: PodCheck) -> int:
        """Return the known reachability of a pod, and schedule the tests that are due."""
        delegate = self._context.pods.get_delegate(source, pod.proxy)
        if delegate is None:
            return NO_DELEGATE
        if pod.must_be_ready and not delegate.is_serving:
            return NOT_READY
        tests = self._tests.setdefault(delegate.uid, {})
        policies = [*self._policies.get_policies(delegate.namespace)]
        for port in pod.ports:
            if port not in tests and len(tests) < MAX_TESTED_PORTS:
                tests[port] = None
                self._queue.add((delegate.uid, port))
            elif (test := tests.get(port)) and (test.is_blocked or test.policies != policies):
                self._queue.add_after((delegate.uid, port), RETEST_DELAY_S)
        requested = {port: tests[port] for port in pod.ports if port in tests}
        blocked = (port for port, test in requested.items() if test and test.is_blocked)
        return next(blocked, UNTESTED if None in requested.values() else REACHABLE)

    async def _test_port(self, key: tuple[str, int]) -> None:
        uid, port = key
        delegate, tests = self._context.pods.get(uid), self._tests.get(uid)
        if delegate is None or tests is None:
            return
        policies = [*self._policies.get_policies(delegate.namespace)]
        try:
            await (await self._dial(delegate, port)).close()
            is_blocked = False
        except TimeoutError:
            is_blocked = True
        except Unavailable:
            # A closed port does not make a local pod unready either. However, some network plugins
            # reject forbidden connections instead of dropping them, which looks the same.
            is_blocked = bool(policies) and self._is_forbidden(delegate, port)
        tests[port] = _PortTest(is_blocked, policies)

    def _is_forbidden(self, delegate: PodIdentity, port: int) -> bool:
        """Return whether NetworkPolicies forbid connections from the relay to a delegate's port."""
        context = self._context
        names = [name for name, number in delegate.named_ports.items() if number == port]
        address, describe = delegate.addresses[0], self._policies.describe_pod
        unknown = _UNKNOWN_IPV6 if ":" in address else _UNKNOWN_IPV4
        relay = describe(unknown, context.settings.namespace, build_app_labels(RELAY_APP))
        server = describe(address, delegate.namespace, delegate.labels)
        return not self._policies.permits("Ingress", server, relay, port, names)


def _decode(payload: bytes, kind: type[T]) -> T:
    try:
        return msgspec.msgpack.decode(payload, type=kind)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise Refused(f"the request is invalid: {error}") from None
