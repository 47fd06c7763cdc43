"""The path from clients in the source to each remote pod, and its effect on the proxy's status.

Each remote pod has exactly one of three paths:

    path             condition                               the proxy's `podIP`
    ---------------  --------------------------------------  ----------------------------
    joined networks  `--joined-network` names the target     the address of the delegate
    a stand-in pod   both clusters run a relay               the address of the stand-in
    the gateway      otherwise                               none
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from mcs.agent.context import AgentContext
from mcs.agent.gateway.gateway import ServiceGateway
from mcs.agent.stand_ins.controller import StandInController
from mcs.events.observations import Phase
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Condition, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.status.reachability import is_target_network_joined
from mcs.lifecycle.proxy_reconciler import ProxyStep, ShowDelegateStatus
from mcs.names import is_virtual_node_name
from mcs.networking.stand_ins import add_addresses_to_patch
from mcs.runtime.informers.services import CachedService, ServiceInformer


class RemotePodAccess:
    """The stand-ins and the gateway of a source.

    Create it before the informers start. `changed` is called with the uid of each proxy whose
    addresses or readiness may have changed.

    Attributes:
        synced: Set once the other methods return reliable results.
    """

    def __init__(
        self, context: AgentContext, services: ServiceInformer, changed: Callable[[str], None]
    ) -> None:
        self._joined_networks = (context.name, *context.settings.joined_networks)
        self._stand_ins = StandInController(context, services, changed)
        self._gateway = ServiceGateway(context, services, self._stand_ins, changed)
        self.synced = self._stand_ins.synced

    async def run(self) -> None:
        """Maintain the stand-ins and serve the gateway's connections until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._stand_ins.run())
            tasks.create_task(self._gateway.run())

    def on_service(self, service: CachedService) -> None:
        """Schedule the updates for a Service that has changed."""
        self._stand_ins.on_service(service)
        self._gateway.on_service(service)

    def is_joined(self, target: str) -> bool:
        """Return whether this cluster can reach the pods of `target` by their own addresses."""
        return is_target_network_joined(target, self._joined_networks)

    def serves_in_lost_target(self, proxy: Pod, target: str) -> bool:
        """Return whether a target is lost, but the relays confirm that this pod in it is ready."""
        return self._stand_ins.serves_in_lost_target(proxy, target)

    def get_unready_condition(self, proxy: Pod, target: str) -> Condition | None:
        """Return a false `Ready` condition if a Service cannot reach a remote pod, else None."""
        if self.is_joined(target):
            return None
        if self._stand_ins.needs_stand_in(proxy, target):
            return self._stand_ins.get_unready_condition(proxy, target)
        return self._gateway.get_unready_condition(proxy, target)

    def must_await_address(self, step: ProxyStep, proxy: Pod, target: str) -> bool:
        """Return whether a proxy must stay Pending while its stand-in starts.

        Many programs connect to the `podIP` of a pod as soon as the pod is Running. The wait is
        bounded, because it ends when the stand-in has a problem or takes too long.
        """
        return (
            isinstance(step, ShowDelegateStatus)
            and step.delegate.phase is Phase.RUNNING
            and get_phase(proxy) is Phase.PENDING
            and is_virtual_node_name(proxy.spec.node_name)
            and proxy.metadata.deletion_timestamp is None
            and self._stand_ins.needs_stand_in(proxy, target)
            and self._stand_ins.is_starting(proxy)
        )

    def add_addresses(
        self, patch: Json | None, step: ProxyStep, proxy: Pod, target: str
    ) -> Json | None:
        """Extend the status patch of a step, so that the proxy shows its stand-in's addresses.

        A proxy that has lost its stand-in loses the addresses too, because Kubernetes gives them to
        other pods. A finished proxy keeps its addresses, like any finished pod.
        """
        if (
            not isinstance(step, ShowDelegateStatus)
            or step.delegate.phase.ended
            or not is_virtual_node_name(proxy.spec.node_name)
            or self.is_joined(target)
        ):
            return patch
        has_stand_in = self._stand_ins.needs_stand_in(proxy, target)
        addresses = self._stand_ins.get_addresses(proxy) if has_stand_in else ()
        return add_addresses_to_patch(patch, proxy, addresses)
