"""Gives the agent access to ConfigMaps and Secrets in namespaces that opted in, and nowhere else.

The manifests have the ClusterRole ``mcs-copies`` and no binding of it. The agent binds itself to
it in each labelled namespace, and removes the binding with the label. An admission policy refuses
its bindings in all other namespaces, so a stolen token does not reach further either.
"""

from __future__ import annotations

import contextlib
import logging
from asyncio import TaskGroup
from typing import Final

from mcs.decisions.rejections import takes_delegates
from mcs.errors import AlreadyExists, ClusterError, Forbidden, NotFound
from mcs.kubernetes.admission.agent_policies import COPIES_ROLE
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Kind, Namespace, Unread
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.retry import retry
from mcs.runtime.workqueue import WorkQueue

GROUP: Final = "rbac.authorization.k8s.io"
BINDINGS: Final = Kind(Unread, "RoleBinding", "rolebindings", api=f"{GROUP}/v1")
RETRY_S: Final = 2.0
FORBIDDEN_S: Final = 300.0  # after a refusal: nothing tells when the right is there

_logger = logging.getLogger(__name__)


class NamespaceAccess:
    """Keeps a RoleBinding for ``user`` in each namespace that opted in."""

    def __init__(self, cluster: Cluster, clock: Clock, user: str) -> None:
        self._cluster = cluster
        self._clock = clock
        self._user = user
        self._bound: set[str] = set()
        self._namespaces = NamespaceInformer(cluster, clock, self._on_namespace)
        self._queue = WorkQueue(
            self._reconcile,
            clock,
            name="namespaces",
            workers=4,
            describe=lambda name: (f"access to namespace {name}", {}),
        )

    async def run(self) -> None:
        """Bind and unbind, until cancelled."""
        listed = await retry(
            lambda: self._cluster.list(BINDINGS, fields=f"metadata.name={COPIES_ROLE}"),
            self._clock,
            on=ClusterError,
            what=f"the bindings of {COPIES_ROLE} (is `mcs manifests agent` applied?)",
            wait_s=RETRY_S,
            max_wait_s=60.0,
        )
        self._bound = {item.metadata.namespace for item in listed.items}
        async with TaskGroup() as tasks:
            tasks.create_task(self._namespaces.run())
            tasks.create_task(self._queue.run())

    def _on_namespace(self, before: Namespace | None, after: Namespace | None) -> None:
        if after is not None:
            self._queue.add(after.metadata.name)
        elif before is not None:
            self._bound.discard(before.metadata.name)  # the binding has gone with the namespace

    async def _reconcile(self, namespace: str) -> float | None:
        known = self._namespaces.get(namespace)
        wanted = known is not None and takes_delegates(known)
        if known is not None and known.metadata.deletion_timestamp is not None:
            wanted = False
        if wanted == (namespace in self._bound):
            return None
        try:
            if wanted:
                with contextlib.suppress(AlreadyExists):
                    await self._cluster.create(BINDINGS, self._binding(), namespace=namespace)
                self._bound.add(namespace)
            else:
                with contextlib.suppress(NotFound):
                    await self._cluster.delete(BINDINGS, COPIES_ROLE, namespace=namespace)
                self._bound.discard(namespace)
        except Forbidden as error:
            _logger.warning("%s; apply `mcs manifests agent` again", error)
            return FORBIDDEN_S
        return None

    def _binding(self) -> Json:
        role = {"apiGroup": GROUP, "kind": "ClusterRole", "name": COPIES_ROLE}
        user = {"apiGroup": GROUP, "kind": "User", "name": self._user}
        return {"metadata": {"name": COPIES_ROLE}, "roleRef": role, "subjects": [user]}
