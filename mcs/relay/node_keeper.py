"""Keeps remote pods in their Services while no agent of the source runs.

Kubernetes marks all pods of a node as not ready when the node's Lease expires. If no agent renews
the Lease of a virtual node whose pods have stand-ins, the relay becomes the holder of that Lease.
Until an agent renews the Lease again, these rules apply:

1. A stand-in is ready only while its delegate is both reachable and ready.
2. Each proxy follows its stand-in. See `mcs.networking.agentless_status`.
3. The relay renews the Lease while rule 2 holds for all proxies and at least one stand-in is ready.

All replicas read the same objects and write with preconditions, so they need no leader.
"""

from __future__ import annotations

import contextlib
import logging
from datetime import datetime
from typing import Final

from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import LEASES, PODS, Lease
from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE, LEASE_RENEWAL_S, build_lease_patch
from mcs.names import PROVIDER, RELAY_APP, VIRTUAL_NODE_TAINT, format_virtual_node_name
from mcs.networking.agentless_status import (
    AddressedProxy,
    build_agentless_patch,
    parse_addressed_proxy,
)
from mcs.networking.network_view import NETWORK_PODS
from mcs.networking.stand_ins import StandIn
from mcs.ports import Patch
from mcs.relay.context import RelayContext
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.stand_ins import StandInInformer
from mcs.runtime.timestamps import format_metav1_micro_time, format_metav1_time
from mcs.runtime.workqueue import WorkQueue

# The relay takes a Lease over after this time without a renewal. Kubernetes waits at least 40 s.
TAKEOVER_S: Final = 2 * LEASE_RENEWAL_S
RECHECK_S: Final = 2.0
# A proxy loses its address this long before the kubelet kills its terminating stand-in.
WITHDRAWAL_S: Final = 15.0
WORKERS: Final = 4
# Kubernetes ignores a renewal whose `renewTime` is not later than the previous one.
_MIN_ADVANCE_S: Final = 0.001

_logger = logging.getLogger(__name__)


class VirtualNodeKeeper:
    """The controller that maintains virtual nodes and their proxies in place of absent agents.

    The caller runs `stand_ins`, and passes each of its changes to `on_stand_in`.
    """

    def __init__(self, context: RelayContext, stand_ins: StandInInformer) -> None:
        cluster, clock = context.cluster, context.clock
        self._context = context
        self._stand_ins = stand_ins
        self._leases: Informer[Lease, Lease] = Informer(
            cluster,
            LEASES,
            clock,
            keep=lambda lease: lease,
            on_change=self._on_lease,
            namespace=LEASE_NAMESPACE,
            labels=f"{VIRTUAL_NODE_TAINT}={PROVIDER}",
        )
        self._pods = Informer(
            cluster, NETWORK_PODS, clock, keep=parse_addressed_proxy, on_change=self._on_proxy
        )
        # The proxies by node and uid.
        self._proxies: dict[str, dict[str, AddressedProxy]] = {}
        # The monotonic time at which this process saw the last renewal of each node's Lease. The
        # time in the Lease comes from another machine's clock.
        self._renewed_s: dict[str, float] = {}
        self._queue = WorkQueue(self._reconcile, clock, name="node keeper", workers=WORKERS)

    async def run(self) -> None:
        """Watch the Leases of virtual nodes, and stand in for the agents, until cancelled."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self._leases.run())
            tasks.create_task(self._pods.run())
            for cache in self._pods, self._stand_ins, self._context.pods:
                await cache.synced.wait()
            tasks.create_task(self._queue.run())

    def holds_lease(self, target: str) -> bool:
        """Return whether the relay has taken over the Lease of a target's virtual node."""
        return _is_held_by_relay(self._get_lease(format_virtual_node_name(target)))

    def on_stand_in(self, stand_in: StandIn) -> None:
        """Schedule an update of the proxy of a stand-in that has changed."""
        if stand_in.route and self.holds_lease(stand_in.route.target):
            self._queue.add(format_virtual_node_name(stand_in.route.target))

    def _get_lease(self, node: str) -> Lease | None:
        return self._leases.objects.get(LEASE_NAMESPACE, {}).get(node)

    def _on_lease(self, before: Lease | None, after: Lease | None) -> None:
        if after is not None:
            if before is None or before.spec.renew_time != after.spec.renew_time:
                self._renewed_s[after.metadata.name] = self._context.clock.monotonic()
            self._queue.add(after.metadata.name)
        elif before is not None:
            del self._renewed_s[before.metadata.name]

    def _on_proxy(self, before: AddressedProxy | None, after: AddressedProxy | None) -> None:
        if before is not None:
            del self._proxies[before.node][before.uid]
        if after is not None:
            self._proxies.setdefault(after.node, {})[after.uid] = after

    async def _reconcile(self, node: str) -> float | None:
        if (lease := self._get_lease(node)) is None:
            return None
        age_s = self._context.clock.monotonic() - self._renewed_s[node]
        if not _is_held_by_relay(lease):
            if age_s < TAKEOVER_S:
                return TAKEOVER_S - age_s
            # Without stand-ins, the addresses on this node may belong to a joined network.
            if any(map(self._stand_ins.list_for_proxy, self._proxies.get(node, ()))):
                _logger.warning("no agent renews the Lease of node %s, so the relay takes it", node)
                await self._renew_lease(lease)
            return RECHECK_S
        # If an update fails, the Lease is not renewed, and Kubernetes makes all proxies unready.
        is_serving = await self._update_proxies(node)
        if is_serving and age_s >= LEASE_RENEWAL_S:
            await self._renew_lease(lease)
        return RECHECK_S

    async def _update_proxies(self, node: str) -> bool:
        """Make the proxies of a node follow their stand-ins, and return whether any is ready."""
        context, is_serving = self._context, False
        for proxy in [*self._proxies.get(node, {}).values()]:
            stand_in = self._find_stand_in(proxy)
            is_serving |= stand_in is not None and stand_in.is_ready
            at = format_metav1_time(context.clock.now())
            if patch := build_agentless_patch(proxy, stand_in, at=at):
                with contextlib.suppress(Conflict, NotFound):
                    await context.cluster.patch(
                        PODS,
                        proxy.name,
                        patch,
                        namespace=proxy.namespace,
                        subresource="status",
                        type=Patch.STRATEGIC,
                    )
        return is_serving

    def _find_stand_in(self, proxy: AddressedProxy) -> StandIn | None:
        """Return the stand-in at a proxy's address, unless it is about to release that address."""
        for stand_in in self._stand_ins.list_for_proxy(proxy.uid):
            if proxy.address in stand_in.addresses:
                pod = self._context.pods.get(stand_in.uid)
                deadline_s = pod.deadline_s if pod else None
                if deadline_s is None or deadline_s - self._context.clock.now() > WITHDRAWAL_S:
                    return stand_in
        return None

    async def _renew_lease(self, lease: Lease) -> None:
        """Take over or renew a Lease, unless an agent or another replica has changed it first.

        A takeover must also advance `renewTime`. Otherwise, the node controller of Kubernetes 1.37
        treats its cached Lease as stale, and keeps the node Ready after the Lease has expired.
        """
        meta, at_s = lease.metadata, self._context.clock.now()
        if last_renewal := lease.spec.renew_time:
            # The last renewal can be in the future, because it used another machine's clock.
            at_s = max(at_s, datetime.fromisoformat(last_renewal).timestamp() + _MIN_ADVANCE_S)
        patch = {
            "metadata": {"resourceVersion": meta.resource_version},
            **build_lease_patch(holder=RELAY_APP, at=format_metav1_micro_time(at_s)),
        }
        with contextlib.suppress(Conflict, NotFound):
            await self._context.cluster.patch(LEASES, meta.name, patch, namespace=meta.namespace)


def _is_held_by_relay(lease: Lease | None) -> bool:
    return lease is not None and lease.spec.holder_identity == RELAY_APP
