"""What each cluster has for itself under one name, such as the authority of its mesh.

Containers in this target reach its own API server and Services, so they need its own authorities.
A copy then has the content of the object here, and not that of its source.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from mcs.agent.copies.copy_table import Copy, CopyKey
from mcs.agent.copies.messages import Original, State
from mcs.errors import ClusterError, Forbidden
from mcs.kubernetes.kinds import Metadata
from mcs.kubernetes.objects.copies import KINDS, content
from mcs.kubernetes.objects.dependencies import CONFIG_MAP
from mcs.names import Keys
from mcs.ports import Cluster

NAMES: Final = frozenset({"istio-ca-root-cert", "istio-ca-crl", "openshift-service-ca.crt"})
"""Istio and OpenShift write these ConfigMaps into every namespace, without a mark."""

MARKS: Final = frozenset(
    {
        "trust.cert-manager.io/bundle",  # a label of trust-manager
        "config.openshift.io/inject-trusted-cabundle",  # a label
        "service.beta.openshift.io/inject-cabundle",  # an annotation
    }
)
_LATER: Final = Original(State.LATER)


class OwnObjects:
    """ConfigMaps and Secrets of this cluster that take the place of those with the same name in a
    source.
    """

    def __init__(self, cluster: Cluster, keys: Keys) -> None:
        self._cluster = cluster
        self._keys = keys

    async def answers(self, copies: Mapping[CopyKey, Copy]) -> dict[CopyKey, Original]:
        """What this cluster has for some of the copies, as a source would answer."""
        places = {(key.namespace, key.kind) for key in copies}
        listed = dict(zip(places, await asyncio.gather(*map(self._list, places)), strict=True))
        found = {}
        for key, copy in copies.items():
            here = listed[key.namespace, key.kind]
            if here is None:
                found[key] = _LATER
            elif version := here.get(key.name):
                same = version == copy.version
                found[key] = Original(State.SAME) if same else await self._read(key, version)
        return found

    async def _list(self, place: tuple[str, str]) -> dict[str, str] | None:
        """The version of each such object in a namespace, by name; None: not known now."""
        namespace, kind = place
        try:
            items = (await self._cluster.list(KINDS[kind], namespace=namespace)).items
        except Forbidden:
            return {}  # no copy can be written either, which is reported
        except ClusterError:
            return None
        return {
            item.metadata.name: f"{item.metadata.uid}/{item.metadata.resource_version}"
            for item in items
            if self._is_own(kind, item.metadata)
        }

    def _is_own(self, kind: str, metadata: Metadata) -> bool:
        """Whether pods of other clusters get this object: Secrets only if somebody says so."""
        labels = metadata.labels or {}
        if self._keys.own in labels:
            return True
        marks = {*labels, *(metadata.annotations or {})}
        return kind == CONFIG_MAP and (metadata.name in NAMES or not MARKS.isdisjoint(marks))

    async def _read(self, key: CopyKey, version: str) -> Original:
        try:
            found = await self._cluster.read(KINDS[key.kind], key.name, namespace=key.namespace)
        except ClusterError:  # it changes just now
            return _LATER
        return Original(State.FOUND, version=version, content=content(found))
