"""The objects in which Deployments and StatefulSets number the versions of their pod templates.

The current version always has the highest number, because a rollback renumbers the old version.

Sources: `SetNewReplicaSetAnnotations` and `getStatefulSetRevisions` in Kubernetes' pkg/controller.
"""

from __future__ import annotations

import re
from typing import Final

from mcs.kubernetes.kinds import Kind, Object

_ANNOTATIONS: Final = ("deployment.kubernetes.io/revision", "rollout.argoproj.io/revision")
_NUMBER: Final = re.compile(r"[0-9]{1,9}")


class Revision(Object, frozen=True, kw_only=True):
    """A ReplicaSet or a ControllerRevision."""

    revision: int = 0

    @property
    def number(self) -> int:
        """The number of this version of the pod template, or 0 if it has no valid number."""
        annotations = self.metadata.annotations or {}
        values = (self.revision, *map(annotations.get, _ANNOTATIONS))
        text = str(next(filter(None, values), ""))
        return int(text) if _NUMBER.fullmatch(text) else 0


REPLICA_SETS: Final = Kind(Revision, "ReplicaSet", "replicasets", api="apps/v1")
CONTROLLER_REVISIONS: Final = Kind(
    Revision, "ControllerRevision", "controllerrevisions", api="apps/v1"
)
