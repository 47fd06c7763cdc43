"""Keeps the delegates of a gang gated until the target has admitted all of them.

A ResourceQuota or a webhook can reject one member after the others were created. The delegates of a
gang are therefore created with a scheduling gate. The gates are removed when the log shows that all
delegates exist. If a member is rejected, the scheduler withdraws the others before they start.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Final, cast

from mcs.errors import NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Gate, Pod
from mcs.ports import Cluster
from mcs.projections.placement import Placement
from mcs.runtime.pod_writes import patch_pod

GANG_GATE: Final = "multicluster-scheduler/gang"


def add_gang_gate(manifest: Json, placement: Placement) -> None:
    """Add the scheduling gate to the manifest of a delegate that starts together with others."""
    if placement.gang is not None and placement.gang.gated:
        cast(Json, manifest["spec"])["schedulingGates"] = [{"name": GANG_GATE}]


class GangGateOpener:
    """The part of the executor that removes the gates of a gang whose delegates all exist.

    `requeue` is called with the id of each placement whose gate can now be removed.
    """

    def __init__(self, cluster: Cluster, requeue: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._requeue = requeue
        # The placements whose delegate exists, by the id of their gang's start.
        self._admitted: dict[str, dict[str, None]] = {}
        # The ids of the starts whose delegates have all existed at the same time.
        self._complete: set[str] = set()

    def on_placement(self, placement: Placement) -> None:
        """Count the delegate of a placement after a log event has changed the placement."""
        start = placement.gang
        if start is None or not start.gated:
            return
        admitted = self._admitted.setdefault(start.id, {})
        if placement.live and placement.seen is not None:
            admitted[placement.id] = None
        else:
            admitted.pop(placement.id, None)
        if not admitted:
            del self._admitted[start.id]
            self._complete.discard(start.id)
        elif len(admitted) >= start.size and start.id not in self._complete:
            self._complete.add(start.id)
            for id in admitted:
                self._requeue(id)

    async def open_gate(self, placement: Placement, pod: Pod) -> bool:
        """Remove a delegate's gate if its gang is complete, and return whether the pod changed.

        Raises:
            ClusterError: The request failed. A retry may succeed.
        """
        if placement.gang is None or placement.gang.id not in self._complete:
            return False
        if Gate(name=GANG_GATE) not in (pod.spec.scheduling_gates or ()):
            return False
        patch: Json = {
            "metadata": {"uid": pod.metadata.uid},
            "spec": {"schedulingGates": [{"$patch": "delete", "name": GANG_GATE}]},
        }
        with contextlib.suppress(NotFound):
            await patch_pod(self._cluster, pod, patch)
        return True
