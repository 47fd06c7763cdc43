"""RoleBindings that limit the agent's access to ConfigMaps and Secrets to opted-in namespaces.

The manifests define the ClusterRole `mcs-copies` but do not bind it. The agent binds the role to
itself in each labeled namespace, and deletes the binding when the label is removed. An admission
policy denies such bindings in all other namespaces, so a stolen token cannot gain more access.
Before it deletes a binding, the agent cleans up the namespace (see `namespace_cleanup`).
"""

from __future__ import annotations

import contextlib
import logging
from asyncio import TaskGroup
from typing import Final

from mcs.admission.agent_policies import COPIES_ROLE
from mcs.agent.copies.copy_writer import describe_error_without_content
from mcs.agent.copies.namespace_cleanup import NamespaceCleaner
from mcs.errors import AlreadyExists, ClusterError, Forbidden, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Kind, MetadataOnlyObject, Namespace
from mcs.lifecycle.rejections import accepts_delegates
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.retry import retry
from mcs.runtime.workqueue import WorkQueue

RBAC_GROUP: Final = "rbac.authorization.k8s.io"
ROLE_BINDINGS: Final = Kind(
    MetadataOnlyObject, "RoleBinding", "rolebindings", api=f"{RBAC_GROUP}/v1"
)
RETRY_S: Final = 2.0
# The retry delay after a Forbidden error doubles between these limits. The first retries come soon,
# because the admission policy reads the namespace from a cache that may not have the label yet.
MIN_FORBIDDEN_RETRY_S: Final = 0.25
MAX_FORBIDDEN_RETRY_S: Final = 300.0
# Brief refusals are normal, so the agent warns only once the retry delay has reached this value.
WARNING_RETRY_S: Final = 4.0
# The agent has no permission to watch RoleBindings. It lists them at this interval instead, to
# detect changes by other clients.
RELIST_INTERVAL_S: Final = 60.0
# The cleanup of a disabled namespace waits this long, so that writes in flight can finish.
CLEANUP_DELAY_S: Final = 1.0
# After this time, the agent gives up its access even if the cleanup keeps failing.
CLEANUP_TIMEOUT_S: Final = 60.0

_logger = logging.getLogger(__name__)


class NamespaceAccessController:
    """A controller that grants the agent access to ConfigMaps and Secrets in opted-in namespaces.

    It maintains one RoleBinding for `user` in each of those namespaces.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, user: str, keys: Keys, *, is_source: bool
    ) -> None:
        self._cleaner = NamespaceCleaner(cluster, keys, is_source=is_source)
        # When each namespace that still has a binding was first seen without its label.
        self._disabled_s: dict[str, float] = {}
        self._cluster = cluster
        self._clock = clock
        self._user = user
        self._bound: set[str] = set()
        self._forbidden_retry_s: dict[str, float] = {}
        self._namespaces = NamespaceInformer(cluster, clock, self._on_namespace)
        self._queue = WorkQueue(
            self._reconcile,
            clock,
            name="namespaces",
            workers=4,
            describe=lambda name: (f"access to namespace {name}", {}),
        )

    async def run(self) -> None:
        """Create and delete RoleBindings until cancelled."""
        self._bound = await self._list_bound_namespaces()
        async with TaskGroup() as tasks:
            tasks.create_task(self._namespaces.run())
            tasks.create_task(self._queue.run())
            await self._namespaces.synced.wait()
            while True:
                await self._clock.sleep(RELIST_INTERVAL_S)
                await self._queue_foreign_changes()

    async def _queue_foreign_changes(self) -> None:
        """Queue the namespaces in which another client has deleted or created the RoleBinding."""
        expected = self._bound.copy()
        listed = await self._list_bound_namespaces()
        # Skip the namespaces whose RoleBinding the agent itself changed during the list request,
        # because the response can be outdated for those namespaces.
        changed = (expected ^ listed) - (expected ^ self._bound)
        self._bound ^= changed
        for namespace in sorted(changed):
            self._queue.add(namespace)

    async def _list_bound_namespaces(self) -> set[str]:
        listed = await retry(
            lambda: self._cluster.list(ROLE_BINDINGS, fields=f"metadata.name={COPIES_ROLE}"),
            self._clock,
            on=ClusterError,
            what=f"cannot list {COPIES_ROLE} RoleBindings (is the installation complete?)",
            wait_s=RETRY_S,
            max_wait_s=60.0,
        )
        return {item.metadata.namespace for item in listed.items}

    def _on_namespace(self, before: Namespace | None, after: Namespace | None) -> None:
        if after is not None:
            self._queue.add(after.metadata.name)
        elif before is not None:
            # The RoleBinding was deleted together with its namespace.
            self._bound.discard(before.metadata.name)

    async def _reconcile(self, namespace: str) -> float | None:
        cached = self._namespaces.get(namespace)
        wanted = cached is not None and accepts_delegates(cached)
        if cached is None or cached.metadata.deletion_timestamp is not None:
            wanted = False
        elif not wanted and namespace in self._bound and not await self._clean_up(namespace):
            return CLEANUP_DELAY_S
        self._disabled_s.pop(namespace, None)
        retry_s = self._forbidden_retry_s.pop(namespace, MIN_FORBIDDEN_RETRY_S)
        if wanted == (namespace in self._bound):
            return None
        try:
            if wanted:
                with contextlib.suppress(AlreadyExists):
                    await self._cluster.create(
                        ROLE_BINDINGS, self._build_binding(), namespace=namespace
                    )
                self._bound.add(namespace)
            else:
                with contextlib.suppress(NotFound):
                    await self._cluster.delete(ROLE_BINDINGS, COPIES_ROLE, namespace=namespace)
                self._bound.discard(namespace)
        except Forbidden as error:
            if retry_s >= WARNING_RETRY_S:
                _logger.warning(
                    "cannot update the RoleBinding in %s (%s): "
                    "run `mcs install` or `helm upgrade` again",
                    namespace,
                    error,
                )
            self._forbidden_retry_s[namespace] = min(2 * retry_s, MAX_FORBIDDEN_RETRY_S)
            return retry_s
        return None

    async def _clean_up(self, namespace: str) -> bool:
        """Clean up a namespace that is no longer enabled for mcs.

        Return True once the agent may delete the RoleBinding that gives it access to the namespace,
        or False if the caller must try again later.
        """
        now_s = self._clock.monotonic()
        elapsed_s = now_s - self._disabled_s.setdefault(namespace, now_s)
        if elapsed_s < CLEANUP_DELAY_S:
            return False
        try:
            await self._cleaner.clean_up(namespace)
        except ClusterError as error:
            if elapsed_s < CLEANUP_TIMEOUT_S:
                return False
            _logger.warning(
                "cannot clean up the disabled namespace %s (%s): delete the copies of mcs there",
                *(namespace, describe_error_without_content(error)),
            )
        return True

    def _build_binding(self) -> Json:
        role = {"apiGroup": RBAC_GROUP, "kind": "ClusterRole", "name": COPIES_ROLE}
        user = {"apiGroup": RBAC_GROUP, "kind": "User", "name": self._user}
        return {"metadata": {"name": COPIES_ROLE}, "roleRef": role, "subjects": [user]}
