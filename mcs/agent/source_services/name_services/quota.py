"""The share of a target's ResourceQuota that name Services may use.

Most open Services are never looked up through DNS. A Service whose name is in no delegate's spec
therefore gets a name Service only while at least half of the namespace's quota for Services stays
free.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.copies.messages import map_concurrently
from mcs.errors import BadQuantity, NotFound
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import PODS, QUOTAS, Pod, QuotaOrLimitRange, Service
from mcs.networking.alias_services import find_source_of_name_service, make_alias_name
from mcs.networking.open_services import ServiceName
from mcs.networking.source_services import ServiceClient, list_mentioned_names
from mcs.quantities import parse
from mcs.runtime.informers.informer import Informer

QUOTA_SHARE: Final = (
    "the namespace has used half of its ResourceQuota for Services. Raise that quota, or name the "
    "Service in a variable or an argument of the pod"
)


class NameQuota(Informer[QuotaOrLimitRange, int]):
    """A cache of the ResourceQuotas that limit the number of Services in a target's namespaces.

    It determines how many name Services mcs may create. `services` must always hold the target's
    current Services, by namespace and name.
    """

    def __init__(
        self, context: AgentContext, services: Mapping[str, Mapping[str, Service]]
    ) -> None:
        super().__init__(context.cluster, QUOTAS, context.clock, keep=_parse_service_limit)
        self._context = context
        self._services = services
        # This caches the possible DNS names in each delegate's spec, by the delegate's uid.
        self._mentioned: dict[str, frozenset[str]] = {}

    def forget(self, delegate: Pod) -> None:
        """Drop the cached data of a delegate that has ended."""
        self._mentioned.pop(delegate.metadata.uid, None)

    async def list_excess(
        self,
        source: str,
        names: Collection[ServiceName],
        *,
        running: Collection[Pod],
        waiting: Collection[ServiceClient],
        source_counts: Mapping[str, int],
    ) -> list[ServiceName]:
        """Return the source's Services that get no name Service, to save ResourceQuota.

        mcs tries to leave half of each namespace's quota for Services free. A Service whose name
        appears in a delegate's spec is never in the result.

        Args:
            source: The cluster that has the Services.
            names: The Services that would get a name Service if there were no quota.
            running: The delegates of the source.
            waiting: The delegates that are about to be created.
            source_counts: The number of sources that share the quota of each namespace.
        """
        excess = []
        for namespace in sorted({key.namespace for key in names}):
            if namespace not in self.objects:
                continue
            room = self._count_room(namespace) // source_counts[namespace]
            wanted = [key for key in names if key.namespace == namespace]
            if len(wanted) <= room:
                continue
            pods = [pod for pod in running if pod.metadata.namespace == namespace]
            words = set[str]().union(
                *await map_concurrently(self._read_mentioned, pods),
                *(each.mentioned for each in waiting if each.namespace == namespace),
            )
            # Match each DNS label, so that `db-0.db` and `db.data` both refer to the Service `db`.
            labels = {label for word in words for label in word.split(".")}
            unnamed = self._rank(source, [key for key in wanted if key.name not in labels], pods)
            excess += unnamed[max(room - (len(wanted) - len(unnamed)), 0) :]
        return excess

    def _count_room(self, namespace: str) -> int:
        services = self._services.get(namespace, {}).values()
        others = sum(not find_source_of_name_service(each, self._context.keys) for each in services)
        return min(self.objects[namespace].values()) // 2 - others

    def _rank(self, source: str, names: list[ServiceName], pods: list[Pod]) -> list[ServiceName]:
        """Sort Services so that the Services that most need a name Service come first.

        A Service comes last if all `pods` can already resolve it through their `hostAliases`.
        """
        annotation = self._context.keys.service_aliases_annotation
        aliases = {(pod.metadata.annotations or {}).get(annotation, "") for pod in pods}
        return sorted(
            names,
            key=lambda key: (all(make_alias_name(source, key) in each for each in aliases), key),
        )

    async def _read_mentioned(self, delegate: Pod) -> frozenset[str]:
        metadata = delegate.metadata
        if metadata.uid not in self._mentioned:
            with contextlib.suppress(NotFound):
                pod = await self._context.cluster.read(
                    PODS, metadata.name, namespace=metadata.namespace
                )
                self._mentioned[metadata.uid] = list_mentioned_names(get_dict(pod, "spec"))
        return self._mentioned.get(metadata.uid, frozenset())


def _parse_service_limit(quota: QuotaOrLimitRange) -> int | None:
    hard = get_dict(msgspec.json.decode(quota.spec) or {}, "hard")
    try:
        limits = [
            parse(key, str(hard[key])) for key in ("services", "count/services") if key in hard
        ]
    except BadQuantity:
        return None
    return min(limits, default=None)
