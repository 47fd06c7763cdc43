"""An informer for the stand-in pods of a source cluster."""

from __future__ import annotations

from collections.abc import Callable, Collection

from mcs.kubernetes.kinds import PODS, Pod
from mcs.names import Keys
from mcs.networking.stand_ins import StandIn, parse_stand_in
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer


class StandInInformer(Informer[Pod, StandIn]):
    """A cache of the stand-ins in `namespace`, which calls `on_change` for each change.

    Any user can copy the label of a stand-in, so the cache ignores pods in other namespaces.
    """

    def __init__(
        self,
        cluster: Cluster,
        keys: Keys,
        clock: Clock,
        namespace: str,
        on_change: Callable[[StandIn], None],
    ) -> None:
        def keep(pod: Pod) -> StandIn | None:
            return parse_stand_in(pod, keys) if pod.metadata.namespace == namespace else None

        super().__init__(
            cluster, PODS, clock, keep=keep, on_change=self._index, labels=keys.stand_in_label
        )
        self._notify = on_change
        self._by_uid: dict[str, StandIn] = {}
        self._by_proxy: dict[str, dict[str, StandIn]] = {}

    def get(self, uid: str) -> StandIn | None:
        """Return the stand-in with this uid, or None."""
        return self._by_uid.get(uid)

    def list_for_proxy(self, proxy_uid: str) -> Collection[StandIn]:
        """Return the stand-ins of a proxy. There are several while a stand-in is replaced."""
        return self._by_proxy.get(proxy_uid, {}).values()

    def _index(self, before: StandIn | None, after: StandIn | None) -> None:
        if before is not None:
            del self._by_uid[before.uid], self._by_proxy[before.proxy][before.uid]
            if not self._by_proxy[before.proxy]:
                del self._by_proxy[before.proxy]
        if after is not None:
            self._by_uid[after.uid] = self._by_proxy.setdefault(after.proxy, {})[after.uid] = after
        for stand_in in filter(None, (before, after)):
            self._notify(stand_in)
