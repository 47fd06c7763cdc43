"""Authorization of a client by its IP address, which Kubernetes reports only after a delay.

A container can connect before its kubelet has reported the pod's address. Until then, the client
looks like a node, a load balancer, or the previous owner of the address. The relay therefore waits
for a limited time while the result could change, and checks a connection again when a new pod
reports the client's address.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterator
from typing import Final

from mcs.ports import Clock
from mcs.relay.pods import PodDirectory, PodIdentity

# A client that would be refused waits this long for a pod to report its address.
REFUSED_WAIT_S: Final = 10.0
# A client that would be accepted may be a load balancer, so its delay is shorter.
ACCEPTED_WAIT_S: Final = 5.0
MAX_REFUSED_WAITING_PER_ADDRESS: Final = 128
MAX_WAITING_CONNECTIONS: Final = 8192
# An external address is checked again after this time without a connection.
REMEMBER_S: Final = 3600.0
MAX_REMEMBERED_ADDRESSES: Final = 16_384

AccessRule = Callable[[Collection[PodIdentity]], bool]
"""Returns whether a client is allowed, given the pods that report the client's address."""


class ClientAuthorizer:
    """An authorizer for the clients of a relay. Create it before `pods` starts to run."""

    def __init__(self, pods: PodDirectory, clock: Clock) -> None:
        self._pods = pods
        self._clock = clock
        # The pods that may already run, although their status shows no address.
        self._starting: dict[str, PodIdentity] = {}
        self._pod_networks: set[bytes] = set()
        # The time of the last connection from each address that belonged to no pod, oldest first.
        self._external: OrderedDict[str, float] = OrderedDict()
        self._waiting: Counter[str] = Counter()
        self._open: dict[str, dict[Callable[[], None], AccessRule]] = {}
        self._changed = asyncio.Event()
        pods.subscribe(self._on_change)

    async def identify_delegate(self, address: str, source: str) -> PodIdentity | None:
        """Return the delegate of `source` at an address, or None for any other client."""
        if await self.authorize(address, lambda pods: [each.source for each in pods] == [source]):
            return next(iter(self._pods.list_at(address)))
        return None

    async def authorize(self, address: str, rule: AccessRule) -> bool:
        """Return whether a rule allows the client at an address, waiting if that may change."""
        pods = [*self._pods.list_at(address)]
        if rule(pods):
            return bool(pods) or await self._confirm_external(address, rule)
        if self._waiting[address] >= MAX_REFUSED_WAITING_PER_ADDRESS or self._is_full():
            return False
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(REFUSED_WAIT_S):
                # The client may be a new pod that has not reported its address yet. Keep waiting
                # unless the address belongs to exactly one pod, and that pod is not terminating.
                while [each.deadline_s for each in pods] != [None]:
                    await self._wait_for_change(address)
                    before, pods = pods, [*self._pods.list_at(address)]
                    if pods != before and rule(pods):
                        return bool(pods) or await self._confirm_external(address, rule)
        return False

    @contextlib.contextmanager
    def monitor(self, address: str, rule: AccessRule, abort: Callable[[], None]) -> Iterator[None]:
        """Call `abort` if a pod that the rule forbids gets this address during the `with` block."""
        connections = self._open.setdefault(address, {})
        connections[abort] = rule
        try:
            yield
        finally:
            del connections[abort]
            if not connections:
                del self._open[address]

    async def _confirm_external(self, address: str, rule: AccessRule) -> bool:
        """Return whether a client without a pod is still allowed after new pods have started."""
        if _get_network(address) not in self._pod_networks:
            return True
        if not self._is_external(address):
            suspects = {uid for uid, pod in self._starting.items() if not rule([pod])}
            if suspects and self._is_full():
                return False
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(ACCEPTED_WAIT_S):
                    while suspects & self._starting.keys() and not self._is_known(address):
                        await self._wait_for_change(address)
            if pods := self._pods.list_at(address):
                return rule(pods)
            # The client may also be a new pod that can reach this server, but not other servers.
            if self._starting and not suspects:
                return True
            # Release the other connections from this address.
            self._changed.set()
        self._external[address] = self._clock.monotonic()
        self._external.move_to_end(address)
        if len(self._external) > MAX_REMEMBERED_ADDRESSES:
            self._external.popitem(last=False)
        return True

    def _is_external(self, address: str) -> bool:
        used_s = self._external.get(address)
        return used_s is not None and self._clock.monotonic() - used_s <= REMEMBER_S

    def _is_known(self, address: str) -> bool:
        return bool(self._pods.list_at(address)) or self._is_external(address)

    def _is_full(self) -> bool:
        return self._waiting.total() >= MAX_WAITING_CONNECTIONS

    async def _wait_for_change(self, address: str) -> None:
        """Wait until any pod has changed, and count the connection as waiting in the meantime."""
        self._waiting[address] += 1
        try:
            self._changed.clear()
            await self._changed.wait()
        finally:
            self._waiting[address] -= 1
            if not self._waiting[address]:
                del self._waiting[address]

    def _on_change(self, before: PodIdentity | None, after: PodIdentity | None) -> None:
        self._changed.set()
        if before is not None:
            self._starting.pop(before.uid, None)
        if after is None or after.has_host_network:
            return
        if after.is_on_real_node and not after.addresses:
            self._starting[after.uid] = after
        known = before.addresses if before and before.uid == after.uid else ()
        for address in (each for each in after.addresses if each not in known):
            self._pod_networks.add(_get_network(address))
            self._external.pop(address, None)
            for abort, rule in [*self._open.get(address, {}).items()]:
                if not rule([after]):
                    abort()


def _get_network(address: str) -> bytes:
    """Return the /16 prefix of an IPv4 address, the /48 prefix of an IPv6 address, or b""."""
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return b""
    return parsed.packed[: 2 if isinstance(parsed, ipaddress.IPv4Address) else 6]
