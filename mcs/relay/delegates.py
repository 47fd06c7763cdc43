"""The relay's cache of the delegates in its cluster, by IP address and by proxy."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.ownership import find_delegate_owner
from mcs.names import Keys, split_placement_id
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer

# A container can open a connection before its kubelet has reported the address of the pod. A lookup
# of an unknown address therefore waits this long.
ADDRESS_WAIT_S: Final = 10.0
# A pod with the host's network shares its address with the node, and the address of an ended pod
# may belong to another pod by now. The relay must not trust or dial either kind of address.
_HAS_OWN_ADDRESS: Final = "spec.hostNetwork!=true,status.phase!=Succeeded,status.phase!=Failed"


class _PodIp(msgspec.Struct):
    ip: str


class AddressedDelegate(NamedTuple):
    """A delegate that has IP addresses of its own.

    Attributes:
        source: The name of the delegate's source cluster.
        proxy: The uid of the delegate's proxy.
        addresses: One address for each IP family, starting with the primary address.
    """

    namespace: str
    name: str
    source: str
    proxy: str
    addresses: tuple[str, ...]


DelegateListener = Callable[[AddressedDelegate | None, AddressedDelegate | None], None]
"""A callback that receives a delegate before and after a change. It must not block."""


class DelegateAddresses:
    """A cache of the delegates that have an address and have not ended."""

    def __init__(self, cluster: Cluster, keys: Keys, clock: Clock) -> None:
        self._keys = keys
        self._by_address: dict[str, AddressedDelegate] = {}
        self._by_proxy: dict[tuple[str, str], AddressedDelegate] = {}
        self._listeners: list[DelegateListener] = []
        self._changed = asyncio.Event()
        self._informer = Informer(
            cluster,
            PODS,
            clock,
            keep=self._convert,
            on_change=self._on_change,
            labels=keys.proxy_uid_label,
            fields=_HAS_OWN_ADDRESS,
        )
        self.synced = self._informer.synced

    async def run(self) -> None:
        """Watch the delegates until cancelled."""
        await self._informer.run()

    def subscribe(self, listener: DelegateListener) -> None:
        """Call `listener` whenever a delegate gets an address, changes it, or ends."""
        self._listeners.append(listener)

    def get_by_proxy(self, source: str, proxy: str) -> AddressedDelegate | None:
        """Return the delegate of a proxy, provided that the delegate belongs to `source`."""
        return self._by_proxy.get((source, proxy))

    async def find_by_address(self, address: str) -> AddressedDelegate | None:
        """Return the delegate with an IP address, or None if none appears in `ADDRESS_WAIT_S`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ADDRESS_WAIT_S):
                while address not in self._by_address:
                    self._changed.clear()
                    await self._changed.wait()
        return self._by_address.get(address)

    def _convert(self, pod: Pod) -> AddressedDelegate | None:
        owner = find_delegate_owner(pod, self._keys)
        if owner is None or not pod.status.pod_ip:
            return None
        listed = msgspec.json.decode(bytes(pod.status.pod_ips) or b"null", type=list[_PodIp] | None)
        addresses = dict.fromkeys([pod.status.pod_ip, *(entry.ip for entry in listed or ())])
        proxy, _ = split_placement_id(owner.placement)
        meta = pod.metadata
        return AddressedDelegate(meta.namespace, meta.name, owner.source, proxy, (*addresses,))

    def _on_change(self, before: AddressedDelegate | None, after: AddressedDelegate | None) -> None:
        # A newer delegate may have taken over the address or the proxy. Keep its entries.
        if before is not None:
            for address in before.addresses:
                if self._by_address.get(address) == before:
                    del self._by_address[address]
            if self._by_proxy.get((before.source, before.proxy)) == before:
                del self._by_proxy[before.source, before.proxy]
        if after is not None:
            self._by_address.update(dict.fromkeys(after.addresses, after))
            self._by_proxy[after.source, after.proxy] = after
            self._changed.set()
        for listener in self._listeners:
            listener(before, after)
