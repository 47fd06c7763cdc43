"""Writing of ConfigMap and Secret copies to the API server of the target.

When an API server refuses an object, its error message may quote the object's content. So `write`
reports only the type of an error and the failed request. Messages about quotas and RBAC permissions
are the exception, because they contain no content.
"""

from __future__ import annotations

import contextlib
from typing import Final

import msgspec

from mcs.agent.copies.copy_table import CopyKey
from mcs.errors import AlreadyExists, ClusterError, Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import ManagedMetadata, Metadata
from mcs.kubernetes.objects.copies import (
    COPY_KINDS_BY_NAME,
    build_copy_manifest,
    build_copy_patch,
    is_copy,
)
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.names import Keys
from mcs.ports import Cluster, Patch

# API server errors can quote a Secret's content. Errors with one of these phrases never do, so they
# can be shown to users.
_SAFE_PHRASES: Final = ("exceeded quota", "cannot create resource", "cannot patch resource")


def describe_error_without_content(error: ClusterError) -> str:
    """Describe a failed write of a Secret or ConfigMap, without quoting the object's content."""
    is_safe = any(phrase in error.message for phrase in _SAFE_PHRASES)
    return error.message if is_safe else type(error).__name__


class CopyWriter:
    """A client that creates, updates, lists and deletes copies in one cluster."""

    def __init__(self, cluster: Cluster, keys: Keys) -> None:
        self._cluster = cluster
        self._keys = keys

    async def write(self, key: CopyKey, content: Json) -> Metadata | str:
        """Create or update a copy with the given content.

        Returns:
            The metadata of the copy, or a message that explains why the write was refused.

        Raises:
            ClusterError: The request failed, and a retry may succeed.
        """
        manifest = build_copy_manifest(content, self._keys, source=key.source, name=key.name)
        kind = COPY_KINDS_BY_NAME[key.kind]
        try:
            with contextlib.suppress(AlreadyExists):
                written = await self._cluster.create(kind, manifest, namespace=key.namespace)
                return written.metadata
            existing = await self._read_copy(key)
            if existing is None:
                return (
                    f"{key.kind} {key.copy_name} in namespace {key.namespace} "
                    "is not managed by mcs: delete it in the target, or rename the original"
                )
            with contextlib.suppress(Invalid):
                patch = build_copy_patch(manifest, existing)
                written = await self._cluster.patch(
                    kind, key.copy_name, patch, namespace=key.namespace, type=Patch.STRATEGIC
                )
                return written.metadata
            # The API server rejected the patch as invalid, because the copy is immutable or the
            # Secret's type has changed. The user can make such a change only by recreating the
            # original object, so delete and recreate the copy too.
            await self._delete_unchanged(key, existing)
            written = await self._cluster.create(kind, manifest, namespace=key.namespace)
        except (Forbidden, Invalid) as error:
            reason = describe_error_without_content(error)
            return f"the target refused the copy of {key.kind} {key.name}: {reason}"
        except ClusterError as error:
            status = f" (HTTP {error.code})" if error.code else ""
            # `from None` keeps the API server's message, which may quote a Secret, out of
            # tracebacks.
            raise type(error)(
                f"cannot write the copy to the target's API server{status}", where=error.where
            ) from None
        return written.metadata

    async def delete(self, key: CopyKey, uid: str = "") -> None:
        """Delete a copy, unless mcs has stopped managing it or its uid differs from `uid`.

        Raises:
            ClusterError: The request failed, or the copy has just changed. Try again.
        """
        with contextlib.suppress(NotFound):
            existing = await self._read_copy(key)
            if existing is not None and uid in {"", existing.uid}:
                await self._delete_unchanged(key, existing)

    async def is_managed(self, key: CopyKey) -> bool:
        """Return whether a copied ConfigMap or Secret exists and is still managed by mcs."""
        with contextlib.suppress(NotFound):
            return await self._read_copy(key) is not None
        return False

    async def list(self, namespace: str, kind: str, source: str = "") -> dict[CopyKey, Metadata]:
        """Return the metadata of the copies of one kind in a namespace, optionally for one source.

        Raises:
            ClusterError: The objects cannot be listed.
        """
        labels = f"{self._keys.source_label}={source}" if source else self._keys.source_label
        try:
            listed = await self._cluster.list(
                COPY_KINDS_BY_NAME[kind], namespace=namespace, labels=labels
            )
        except (Forbidden, NotFound):
            # Listing ResourceClaimTemplates fails on older Kubernetes versions, which lack this
            # kind, and with older mcs manifests, which grant no access to it. In both cases, mcs
            # cannot have copied any templates, so return an empty result.
            if kind == CLAIM_TEMPLATE:
                return {}
            raise
        copies = {}
        for item in listed.items:
            origin = (item.metadata.labels or {})[self._keys.source_label]
            name = (item.metadata.annotations or {}).get(self._keys.copy_of_annotation, "")
            key = CopyKey(origin, namespace, kind, name)
            if item.metadata.name == key.copy_name:
                copies[key] = item.metadata
        return copies

    async def _read_copy(self, key: CopyKey) -> Metadata | None:
        """Return the metadata of a copy, or None if mcs does not manage the object of that name."""
        existing = await self._cluster.read(
            COPY_KINDS_BY_NAME[key.kind], key.copy_name, namespace=key.namespace
        )
        metadata = msgspec.convert(existing["metadata"], ManagedMetadata)
        return metadata if is_copy(metadata, self._keys, source=key.source, name=key.name) else None

    async def _delete_unchanged(self, key: CopyKey, existing: Metadata) -> None:
        await self._cluster.delete(
            COPY_KINDS_BY_NAME[key.kind],
            key.copy_name,
            namespace=key.namespace,
            uid=existing.uid,
            resource_version=existing.resource_version,
        )
