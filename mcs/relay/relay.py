"""Lifecycle of a relay process.

All replicas of the relay serve connections. A relay needs neither a Lease nor the cluster's agent,
so its connections outlive a change of the agent's leader.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Sequence
from typing import Final

from mcs.relay.alias_listeners import AliasListeners
from mcs.relay.context import RelayContext, RelayController
from mcs.relay.dead_replicas import ReplicaMonitor, end_sessions_of_dead_peers
from mcs.relay.delegate_ports import DelegatePortServer
from mcs.relay.pods import PodIdentity
from mcs.relay.service_connections import ServiceConnector
from mcs.relay.stand_ins import StandInListener
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.settings import RELAY, SOURCE, TARGET

# Nodes keep sending new connections to a terminating pod until kube-proxy has updated its rules.
# On GKE, it does that at most every ten seconds, and a busy node adds a few more.
ENDPOINT_REMOVAL_S: Final = 15.0
# A relay stops this long before its grace period ends, so that it can still notify its peers.
SHUTDOWN_S: Final = 5.0
DRAIN_CHECK_S: Final = 0.25

RELAY_CONTROLLERS: Final[tuple[tuple[str, RelayController], ...]] = (
    (SOURCE, lambda context: StandInListener(context).run()),
    (TARGET, lambda context: DelegatePortServer(context).run()),
    (TARGET, lambda context: AliasListeners(context).run()),
    (SOURCE, lambda context: ServiceConnector(context).run()),
    (RELAY, lambda context: ReplicaMonitor(context).run()),
    (RELAY, end_sessions_of_dead_peers),
)
"""All controllers, each paired with the cluster role that requires it. `RELAY` means any role."""

_logger = logging.getLogger(__name__)


class Relay:
    """A relay process, which runs the controllers for the roles of its cluster."""

    def __init__(
        self,
        context: RelayContext,
        controllers: Sequence[tuple[str, RelayController]] = RELAY_CONTROLLERS,
    ) -> None:
        self._context = context
        roles = RELAY, *context.settings.roles
        self._controllers = [run for role, run in controllers if role in roles]
        self._is_serving = False

    def get_unready_reason(self) -> str:
        """Return why the relay cannot serve connections yet, or an empty string if it can."""
        return "" if self._is_serving else "the relay is still reading the state of its cluster"

    async def run(self) -> None:
        """Serve connections until cancelled. Cancellation resets the open connections."""
        context = self._context
        async with EndlessTaskGroup() as tasks:
            for controller in self._controllers:
                tasks.create_task(controller(context))
            tasks.create_task(context.namespaces.run())
            tasks.create_task(context.pods.run())
            await context.namespaces.synced.wait()
            # A relay with incomplete caches would refuse valid connections, which another replica
            # could have served.
            for prerequisite in context.prerequisites:
                await prerequisite.wait()
            tasks.create_task(context.tunnels.run())
            self._is_serving = True

    async def drain(self) -> None:
        """Wait until the open connections have ended, or the pod's grace period is nearly over."""
        context = self._context
        if not self._is_serving:
            return
        context.tunnels.stop_accepting()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(context.settings.drain_s):
                if self._find_own_pod() is not None:
                    await context.clock.sleep(ENDPOINT_REMOVAL_S)
                await self._wait_for_connections()
            return
        # The signal can arrive before the watch shows the deletion, so read the deadline only now.
        pod = self._find_own_pod()
        if pod is None or pod.deadline_s is None:
            return
        if (left_s := pod.deadline_s - SHUTDOWN_S - context.clock.now()) >= 1:
            _logger.info("waiting up to %.0f s for the open connections to end", left_s)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(left_s):
                    await self._wait_for_connections()

    def _find_own_pod(self) -> PodIdentity | None:
        context = self._context
        return context.pods.find_by_name(context.settings.namespace, context.pod_name)

    async def _wait_for_connections(self) -> None:
        context = self._context
        context.draining.set()
        await context.tunnels.drain()
        while context.direct_connections:
            await context.clock.sleep(DRAIN_CHECK_S)
            await context.tunnels.drain()
