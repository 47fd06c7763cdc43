"""Writes to proxies, and remembers each write until the watch shows it.

So feedback always compares with the latest state: a late watch event causes no second write, and a
change by another client is corrected.
"""

from __future__ import annotations

import logging
from typing import Final, assert_never

import msgspec

from mcs.decisions.proxy_reconciler import (
    Bind,
    Collect,
    DeleteProxy,
    Explain,
    Finish,
    Release,
    Show,
    Step,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Condition, Pod
from mcs.kubernetes.nodes.virtual_nodes import binding
from mcs.kubernetes.pods.gate import run_elsewhere
from mcs.kubernetes.pods.ownership import is_gated
from mcs.kubernetes.status import proxy_status, scheduled_condition
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.pods import PodInformer
from mcs.runtime.log_fields import proxy_fields
from mcs.runtime.pod_writes import key_of, patch_pod, post_to_pod
from mcs.runtime.timestamps import meta_time

DELETED_S: Final = 10.0  # if the watch has not shown a deletion by then, it did not happen

_logger = logging.getLogger(__name__)


class ProxyWriter:
    """Carries out feedback's steps in ``cluster``."""

    def __init__(self, cluster: Cluster, pods: PodInformer, keys: Keys, clock: Clock) -> None:
        self._cluster = cluster
        self._pods = pods
        self._keys = keys
        self._clock = clock
        self._written: dict[str, Pod] = {}  # newer than the informer's, by uid
        self._deleted: dict[str, float] = {}  # when each was deleted (monotonic), by uid

    def current(self, uid: str) -> Pod | None:
        """The proxy's latest known state; None if it is gone."""
        deleted_s = self._deleted.get(uid)
        if deleted_s is not None and self._clock.monotonic() - deleted_s < DELETED_S:
            return None
        return self._written.get(uid) or self._pods.proxies.get(uid)

    def on_pod(self, uid: str, after: Pod | None) -> None:
        """Handle a watch event: ``after`` is the proxy's state, None if it was deleted."""
        written = self._written.get(uid)
        if after is None or (written is not None and _version(after) >= _version(written)):
            self._written.pop(uid, None)
        if after is None:
            self._deleted.pop(uid, None)

    def forget(self, uid: str) -> None:
        """Drop what was written: use the informer's state again."""
        self._written.pop(uid, None)

    def patch(
        self, step: Step, proxy: Pod, *, reachable: bool, unready: Condition | None = None
    ) -> Json | None:
        """The status patch of a step; None if nothing differs, or if the step needs none.

        ``reachable`` and ``unready``: as in ``proxy_status.shown``.
        """
        at = meta_time(self._clock.now())
        match step:
            case Show():
                return proxy_status.shown(
                    proxy,
                    step.delegate,
                    self._keys,
                    at=at,
                    reachable=reachable,
                    unready=unready,
                    waits=step.waits,
                )
            case Explain():
                return scheduled_condition.condition(
                    proxy, reason=step.reason, message=step.message, at=at
                )
            case Finish():
                return proxy_status.finished(
                    proxy, step.phase, reason=step.reason, message=step.message, at=at
                )
            case Release():
                return proxy_status.released(
                    proxy,
                    self._keys,
                    at=at,
                    delegate=step.delegate,
                    end=step.end,
                    message=step.why,
                )
            case Bind() | Collect() | DeleteProxy():
                return None
            case _:
                assert_never(step)

    async def write(self, step: Step, proxy: Pod, patch: Json | None) -> Pod:
        """Carry out a step with its ``patch``; returns the proxy's new state.

        Raises:
            NotFound: it is gone.
            Conflict: it is bound already, or another pod has its name.
        """
        if isinstance(step, Bind):
            return await self._bind(proxy, step.node)
        if patch is not None:
            proxy = await self._patch_status(proxy, patch, type(step).__name__)
        if isinstance(step, DeleteProxy):
            await self._delete(proxy, None)
        elif isinstance(step, Release) and step.delete:
            await self._delete(proxy, 0)
            self._remember_deletion(proxy)
        return proxy

    async def _bind(self, proxy: Pod, node: str) -> Pod:
        if is_gated(proxy):
            opened = await patch_pod(self._cluster, proxy, run_elsewhere(proxy, self._keys))
            proxy = self._remember(proxy, opened)
        await post_to_pod(self._cluster, proxy, "binding", binding(proxy, node))
        fields = proxy_fields(proxy)
        _logger.debug("bound proxy %s to node %s", key_of(proxy), node, extra=fields)
        bound = msgspec.structs.replace(
            proxy, spec=msgspec.structs.replace(proxy.spec, node_name=node)
        )
        return self._remember(proxy, bound)

    async def _patch_status(self, proxy: Pod, patch: Json, step: str) -> Pod:
        written = await patch_pod(self._cluster, proxy, patch, "status")
        phase, fields = written.status.phase, proxy_fields(proxy)
        _logger.debug("patched proxy %s (%s): %s", key_of(proxy), step, phase, extra=fields)
        return self._remember(proxy, written)

    async def _delete(self, proxy: Pod, grace_s: int | None) -> None:
        meta = proxy.metadata
        await self._cluster.delete(
            PODS, meta.name, namespace=meta.namespace, uid=meta.uid, grace_s=grace_s
        )
        _logger.debug("deleted proxy %s", key_of(proxy), extra=proxy_fields(proxy))

    def _remember_deletion(self, proxy: Pod) -> None:
        """Ignore the proxy from now on, though the watch may show it a few times more."""
        uid = proxy.metadata.uid
        if uid in self._pods.proxies:
            self._deleted[uid] = self._clock.monotonic()

    def _remember(self, before: Pod, after: Pod) -> Pod:
        """Remember a write, unless the watch has shown it, or the pod's deletion, already."""
        uid = before.metadata.uid
        shown = self._pods.proxies.get(uid)
        if shown is not None and (_version(shown) < _version(after) or shown is before):
            self._written[uid] = after
        return after


def _version(pod: Pod) -> int:
    """Resource versions of one kind can be compared as numbers (KEP 5504)."""
    text = pod.metadata.resource_version
    return int(text) if text.isdigit() else 0
