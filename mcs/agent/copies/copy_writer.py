"""Writes copies of ConfigMaps and Secrets into the target.

What an API server says about a refused object may quote its content. So no error of a write leaves
this module: only its type and the request it answers, and the words of quotas and permissions.
"""

from __future__ import annotations

import contextlib
from typing import Final

import msgspec

from mcs.agent.copies.copy_table import CopyKey
from mcs.errors import AlreadyExists, ClusterError, Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import ManagedMetadata, Metadata
from mcs.kubernetes.objects.copies import KINDS, copy_manifest, copy_patch, is_copy
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.names import Keys
from mcs.ports import Cluster, Patch

_HARMLESS: Final = ("exceeded quota", "cannot create resource", "cannot patch resource")


class CopyWriter:
    """Creates, updates, lists and deletes copies in one cluster."""

    def __init__(self, cluster: Cluster, keys: Keys) -> None:
        self._cluster = cluster
        self._keys = keys

    async def write(self, key: CopyKey, content: Json) -> Metadata | str:
        """Create the copy, or give it this content; returns its metadata, or why it is refused.

        Raises:
            ClusterError: try again.
        """
        manifest = copy_manifest(content, self._keys, source=key.source, name=key.name)
        kind = KINDS[key.kind]
        try:
            with contextlib.suppress(AlreadyExists):
                made = await self._cluster.create(kind, manifest, namespace=key.namespace)
                return made.metadata
            found = await self._read_copy(key)
            if found is None:
                return (
                    f"{key.kind} {key.copy} in namespace {key.namespace} is not a copy of mcs: "
                    "delete it in the target, or rename the original"
                )
            with contextlib.suppress(Invalid):
                patch = copy_patch(manifest, found)
                made = await self._cluster.patch(
                    kind, key.copy, patch, namespace=key.namespace, type=Patch.STRATEGIC
                )
                return made.metadata
            # An immutable one, or a Secret of another type: as its original, it is made anew.
            await self._delete_unchanged(key, found)
            made = await self._cluster.create(kind, manifest, namespace=key.namespace)
        except (Forbidden, Invalid) as error:
            harmless = any(words in error.message for words in _HARMLESS)
            reason = error.message if harmless else type(error).__name__
            return f"the copy of {key.kind} {key.name} is refused: {reason}"
        except ClusterError as error:
            answer = f" (HTTP {error.code})" if error.code else ""
            raise type(error)(f"no copy was written{answer}", where=error.where) from None
        return made.metadata

    async def delete(self, key: CopyKey, uid: str = "") -> None:
        """Delete the copy, unless the target has taken it over or it has another ``uid``.

        Raises:
            ClusterError: The request failed, or the copy has just changed. Try again.
        """
        with contextlib.suppress(NotFound):
            found = await self._read_copy(key)
            if found is not None and uid in {"", found.uid}:
                await self._delete_unchanged(key, found)

    async def list(self, namespace: str, kind: str, source: str = "") -> dict[CopyKey, Metadata]:
        """The copies of a kind, of all sources or of one. Raises ClusterError."""
        labels = f"{self._keys.source}={source}" if source else self._keys.source
        try:
            listed = await self._cluster.list(KINDS[kind], namespace=namespace, labels=labels)
        except (Forbidden, NotFound):
            if kind == CLAIM_TEMPLATE:  # an older Kubernetes, or older manifests: there are none
                return {}
            raise
        found = {}
        for item in listed.items:
            origin = (item.metadata.labels or {})[self._keys.source]
            name = (item.metadata.annotations or {}).get(self._keys.copy_of, "")
            key = CopyKey(origin, namespace, kind, name)
            if item.metadata.name == key.copy:
                found[key] = item.metadata
        return found

    async def _read_copy(self, key: CopyKey) -> Metadata | None:
        """Return the metadata of the copy, or None if the object belongs to the target."""
        found = await self._cluster.read(KINDS[key.kind], key.copy, namespace=key.namespace)
        metadata = msgspec.convert(found["metadata"], ManagedMetadata)
        return metadata if is_copy(metadata, self._keys, source=key.source, name=key.name) else None

    async def _delete_unchanged(self, key: CopyKey, found: Metadata) -> None:
        await self._cluster.delete(
            KINDS[key.kind],
            key.copy,
            namespace=key.namespace,
            uid=found.uid,
            resource_version=found.resource_version,
        )
