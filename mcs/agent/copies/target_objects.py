"""Objects that differ in every cluster, such as the CA certificate of a service mesh.

A delegate connects to the API server and Services of its target, so it needs the target's CA
certificates. The copy of such an object gets the content of the target's object with the same name,
instead of the content from the source.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from mcs.agent.copies.copy_table import CopyKey, CopyRecord
from mcs.agent.copies.messages import CopyContentResponse, CopyContentStatus
from mcs.errors import ClusterError, Forbidden
from mcs.kubernetes.kinds import Metadata
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME, extract_copy_content
from mcs.kubernetes.objects.dependencies import CONFIG_MAP
from mcs.names import Keys
from mcs.ports import Cluster

CA_BUNDLE_NAMES: Final = frozenset(
    {"istio-ca-root-cert", "istio-ca-crl", "openshift-service-ca.crt"}
)
"""The ConfigMaps that Istio and OpenShift write into every namespace without a marker."""

CA_BUNDLE_MARKERS: Final = frozenset(
    {
        # trust-manager sets this label on the bundles that it distributes.
        "trust.cert-manager.io/bundle",
        # OpenShift injects a CA bundle into ConfigMaps with this label or the annotation below.
        "config.openshift.io/inject-trusted-cabundle",
        "service.beta.openshift.io/inject-cabundle",
    }
)
"""Label and annotation keys that mark a ConfigMap as a CA bundle of its cluster."""
_LATER: Final = CopyContentResponse(CopyContentStatus.LATER)


class CopyOverrideFinder:
    """The target's own ConfigMaps and Secrets that delegates get instead of those of the source.

    An object of the target overrides the source's object of the same name.
    """

    def __init__(self, cluster: Cluster, keys: Keys) -> None:
        self._cluster = cluster
        self._keys = keys

    async def find_overrides(
        self, copies: Mapping[CopyKey, CopyRecord]
    ) -> dict[CopyKey, CopyContentResponse]:
        """Return the target's own content for each copy whose original the target overrides.

        The content has the same format as a response from the source.
        """
        scopes = {(key.namespace, key.kind) for key in copies}
        listed = dict(zip(scopes, await asyncio.gather(*map(self._list, scopes)), strict=True))
        overrides = {}
        for key, copy in copies.items():
            versions = listed[key.namespace, key.kind]
            if versions is None:
                # A target can have its own object that overrides the source's object of the same
                # name. Listing the target's objects failed, so it is unknown whether such an
                # override exists. Retry later instead of copying the source's content.
                overrides[key] = _LATER
            elif version := versions.get(key.name):
                same = version == copy.version
                overrides[key] = (
                    CopyContentResponse(CopyContentStatus.SAME)
                    if same
                    else await self._read(key, version)
                )
        return overrides

    async def _list(self, scope: tuple[str, str]) -> dict[str, str] | None:
        """List the objects of one namespace and kind that override objects from a source.

        The result maps their names to their versions. It is None if the list request fails.
        """
        namespace, kind = scope
        try:
            items = (await self._cluster.list(COPY_KINDS_BY_NAME[kind], namespace=namespace)).items
        except Forbidden:
            # The agent lacks permission to list these objects, so report no overrides. The later
            # attempt to write the copy will also be forbidden, and the user will see that error.
            return {}
        except ClusterError:
            return None
        return {
            item.metadata.name: f"{item.metadata.uid}/{item.metadata.resource_version}"
            for item in items
            if self._is_override(kind, item.metadata)
        }

    def _is_override(self, kind: str, metadata: Metadata) -> bool:
        """Return whether this object of the target replaces a source's object of the same name.

        A Secret qualifies only if it has the explicit mcs label.
        """
        labels = metadata.labels or {}
        if self._keys.no_overwrite_label in labels:
            return True
        markers = {*labels, *(metadata.annotations or {})}
        return kind == CONFIG_MAP and (
            metadata.name in CA_BUNDLE_NAMES or not CA_BUNDLE_MARKERS.isdisjoint(markers)
        )

    async def _read(self, key: CopyKey, version: str) -> CopyContentResponse:
        try:
            manifest = await self._cluster.read(
                COPY_KINDS_BY_NAME[key.kind], key.name, namespace=key.namespace
            )
        # The object might have been deleted since it was listed.
        except ClusterError:
            return _LATER
        return CopyContentResponse(
            CopyContentStatus.FOUND, version=version, content=extract_copy_content(manifest)
        )
