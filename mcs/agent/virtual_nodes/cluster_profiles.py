"""ClusterProfile objects that list the federation's targets for other multi-cluster tools."""

from __future__ import annotations

import logging
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import AlreadyExists, ClusterError, Forbidden, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.objects.cluster_profiles import (
    CLUSTER_PROFILES,
    CLUSTER_SET_LABEL,
    MANAGER_LABEL,
    MANAGER_NAME,
    build_cluster_profile,
    build_cluster_profile_status,
)
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.runtime.timestamps import format_metav1_time

# The interval between ClusterProfile updates. Free capacity changes constantly, so an update for
# every change would be too expensive.
UPDATE_INTERVAL_S: Final = 60.0

_logger = logging.getLogger(__name__)


class ClusterProfileController:
    """A controller that writes a ClusterProfile for each target once a minute.

    It is active only if the agent's namespace has the cluster set label. The caller must run
    `targets`.
    """

    def __init__(self, context: AgentContext, targets: TargetHeartbeats) -> None:
        self._cluster = context.cluster
        self._cluster_status = context.cluster_status
        self._clock = context.clock
        self._namespace = context.settings.lease.namespace
        self._namespaces = context.namespaces
        self._targets = targets
        # The `lastTransitionTime` of each ClusterProfile's health condition. The key is the cluster
        # name and whether the cluster is lost.
        self._since: dict[tuple[str, bool], str] = {}
        self._written: dict[str, Json] = {}

    async def run(self) -> None:
        """Keep the ClusterProfiles up to date until cancelled."""
        await self._targets.caught_up.wait()
        await self._cluster_status.caught_up.wait()
        await self._namespaces.synced.wait()
        while True:
            namespace = self._namespaces.get(self._namespace)
            if namespace is not None and CLUSTER_SET_LABEL in (namespace.metadata.labels or {}):
                try:
                    await self._update()
                except (Forbidden, NotFound) as error:
                    _logger.debug("ClusterProfiles are not installed or not permitted: %s", error)
                except ClusterError as error:
                    _logger.warning("cannot update ClusterProfiles: %s", error)
            await self._clock.sleep(UPDATE_INTERVAL_S)

    async def _update(self) -> None:
        namespace = self._namespace
        listed = await self._cluster.list(
            CLUSTER_PROFILES, labels=f"{MANAGER_LABEL}={MANAGER_NAME}", namespace=namespace
        )
        existing = {item.metadata.name for item in listed.items}
        heartbeats = self._targets.get_current_targets(self._cluster_status.removed)
        for name in sorted(existing - heartbeats.keys()):
            await self._cluster.delete(CLUSTER_PROFILES, name, namespace=namespace)
        for name, heartbeat in heartbeats.items():
            lost = name in self._cluster_status.lost
            self._since.pop((name, not lost), None)
            since = self._since.setdefault((name, lost), format_metav1_time(self._clock.now()))
            status = build_cluster_profile_status(name, heartbeat, lost=lost, since=since)
            if name not in existing:
                try:
                    await self._cluster.create(
                        CLUSTER_PROFILES, build_cluster_profile(name), namespace=namespace
                    )
                except AlreadyExists:
                    _logger.debug("ClusterProfile %s belongs to another manager", name)
                    continue
            elif self._written.get(name) == status:
                continue
            patch = {"status": status}
            await self._cluster.patch(
                CLUSTER_PROFILES, name, patch, subresource="status", namespace=namespace
            )
            self._written[name] = status
