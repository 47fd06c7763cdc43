"""The source's side of copying, which serves ConfigMaps and Secrets to targets.

A target receives an object only if a proxy that is placed in that target references it, in the
proxy's own namespace. The containers of that pod could read the object anyway.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from typing import Final, cast

from mcs.agent.context import AgentContext
from mcs.agent.copies import messages
from mcs.agent.copies.messages import (
    CopyContentRequest,
    CopyContentResponse,
    CopyContentStatus,
    map_concurrently,
)
from mcs.errors import BadManifest, Forbidden, Invalid, NotFound
from mcs.kubernetes.objects.copies import (
    COPY_KINDS_BY_NAME,
    TOKEN_SECRET_TYPE,
    extract_copy_content,
    redirect_spec_to_copied_objects,
)
from mcs.kubernetes.objects.dependencies import SECRET
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.projections.ledger import Ledger

# The soft size limit of one response. The source and the target each hold a whole response in
# memory.
MAX_RESPONSE_BYTES: Final = 4 * 1024 * 1024


class CopyRequestHandler:
    """A handler that sends this source's ConfigMaps and Secrets to the targets that request them.

    `ledger` holds the placements of this cluster's proxies, which authorize the requests.
    """

    def __init__(self, context: AgentContext, ledger: Ledger) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._keys = context.keys
        self._pods = context.pods
        self._ledger = ledger
        # A cache of the kinds and names that each proxy references, by proxy uid and by the number
        # of its ephemeral containers, which are the only way to add references to a pod.
        self._references: dict[tuple[str, int], frozenset[tuple[str, str]]] = {}

    async def handle_request(self, requester: str, payload: bytes) -> bytes:
        """Return an encoded list with one response for each encoded `CopyContentRequest`.

        Raises:
            ClusterError: A request to the API server failed.
        """
        requests = messages.request_decoder.decode(payload)
        self._references = {
            key: self._references[key] for key in self._references if key[0] in self._pods.proxies
        }
        authorized = {item for item in requests if self._is_authorized(requester, item)}
        versions = await self._list_versions(authorized)
        size = 0

        async def respond(item: CopyContentRequest) -> CopyContentResponse:
            nonlocal size
            if item not in authorized:
                return CopyContentResponse(CopyContentStatus.UNKNOWN)
            if (
                item.version
                and versions.get((item.namespace, item.kind, item.name)) == item.version
            ):
                return CopyContentResponse(CopyContentStatus.SAME)
            if size > MAX_RESPONSE_BYTES:
                return CopyContentResponse(CopyContentStatus.LATER)
            response = await self._read(item)
            size += len(messages.encode(response))
            return response

        return messages.encode(await map_concurrently(respond, requests))

    async def _list_versions(
        self, requests: Iterable[CopyContentRequest]
    ) -> dict[tuple[str, str, str], str]:
        """Return the current versions of the objects that the target already has a copy of.

        One list request for each namespace and kind replaces one get request for each object. The
        result therefore includes the other objects of those namespaces and kinds.
        """
        versions = {}
        for namespace, kind in sorted(
            {(request.namespace, request.kind) for request in requests if request.version}
        ):
            try:
                listed = await self._cluster.list(COPY_KINDS_BY_NAME[kind], namespace=namespace)
            except Forbidden:
                # The agent lacks permission to list this kind in this namespace. Skip the list, and
                # the objects will be read individually by name.
                continue
            for item in listed.items:
                metadata = item.metadata
                versions[namespace, kind, metadata.name] = _format_version(
                    metadata.uid, metadata.resource_version
                )
        return versions

    def _is_authorized(self, requester: str, item: CopyContentRequest) -> bool:
        """Return whether a proxy placed in the requesting cluster uses the requested object."""
        proxy, latest = (
            self._pods.proxies.get(item.proxy),
            self._ledger.get_latest_placement(item.proxy),
        )
        if proxy is None or proxy.metadata.namespace != item.namespace:
            return False
        if latest is None or latest.target != requester or not latest.live:
            return False
        key = item.proxy, len(proxy.spec.ephemeral_containers or ())
        if key not in self._references:
            try:
                _, dependencies = redirect_spec_to_copied_objects(
                    reconstruct_user_pod(proxy, self._keys).spec, self._name
                )
            except BadManifest:
                return False
            self._references[key] = frozenset(
                (request.kind, request.name) for request in dependencies
            )
        if (item.kind, item.name) in self._references[key]:
            return True
        # The pull secrets of a ServiceAccount follow only a pod that keeps this account.
        if item.kind != SECRET or not latest.uses_source_identity:
            return False
        with contextlib.suppress(BadManifest):
            admitted = reconstruct_user_pod(proxy, self._keys).pod.admitted_identity
            return item.name in admitted.pull_secrets
        return False

    async def _read(self, item: CopyContentRequest) -> CopyContentResponse:
        subject = f'{item.kind} "{item.name}"'
        location = f"in namespace {item.namespace} of {self._name}"
        try:
            manifest = await self._cluster.read(
                COPY_KINDS_BY_NAME[item.kind], item.name, namespace=item.namespace
            )
        # The API server returns Invalid for a name that no object can have.
        except (NotFound, Invalid):
            return CopyContentResponse(
                CopyContentStatus.MISSING, text=f"{subject} does not exist {location}"
            )
        except Forbidden as error:
            text = f"the agent of {self._name} cannot read {subject} {location}: {error.message}"
            return CopyContentResponse(CopyContentStatus.UNREADABLE, text=text)
        if manifest.get("type") == TOKEN_SECRET_TYPE:
            text = f"{subject} {location} is a service-account token, which mcs never copies"
            return CopyContentResponse(CopyContentStatus.MISSING, text=text)
        metadata = cast(dict[str, str], manifest["metadata"])
        version = _format_version(metadata["uid"], metadata["resourceVersion"])
        return CopyContentResponse(
            CopyContentStatus.FOUND, version=version, content=extract_copy_content(manifest)
        )


def _format_version(uid: str, resource_version: str) -> str:
    """Return a version string that changes when an object is updated or recreated."""
    return f"{uid}/{resource_version}"
