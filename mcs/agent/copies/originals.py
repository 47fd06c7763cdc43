"""Answers targets that ask for the ConfigMaps and Secrets of this cluster's proxies.

A target gets only what a proxy that was placed there names in its own namespace: what the proxy's
containers may read anyway.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, cast

from mcs.agent.context import AgentContext
from mcs.agent.copies import messages
from mcs.agent.copies.messages import Original, State, Wanted, together
from mcs.errors import BadManifest, Forbidden, Invalid, NotFound
from mcs.kubernetes.objects.copies import KINDS, TOKEN_TYPE, content, with_copies
from mcs.kubernetes.pods.user_pod import user_pod
from mcs.projections.ledger import Ledger

ANSWER_BYTES: Final = 4 * 1024 * 1024  # both sides have an answer in memory


class Originals:
    """Reads objects of this cluster; ``ledger`` has the placements of its proxies."""

    def __init__(self, context: AgentContext, ledger: Ledger) -> None:
        self._name = context.name
        self._cluster = context.cluster
        self._keys = context.keys
        self._pods = context.pods
        self._ledger = ledger
        self._named: dict[str, frozenset[tuple[str, str]]] = {}  # kind and name, by proxy

    async def answer(self, asker: str, question: bytes) -> bytes:
        """Answer a list of ``Wanted`` by one of ``Original``.

        Raises:
            ClusterError: the API server does not answer.
        """
        wanted = messages.question.decode(question)
        self._named = {uid: self._named[uid] for uid in self._named if uid in self._pods.proxies}
        concerned = {item for item in wanted if self._concerns(asker, item)}
        versions = await self._versions(concerned)
        size = 0

        async def original(item: Wanted) -> Original:
            nonlocal size
            if item not in concerned:
                return Original(State.UNKNOWN)
            if (
                item.version
                and versions.get((item.namespace, item.kind, item.name)) == item.version
            ):
                return Original(State.SAME)
            if size > ANSWER_BYTES:
                return Original(State.LATER)
            found = await self._read(item)
            size += len(messages.encode(found))
            return found

        return messages.encode(await together(original, wanted))

    async def _versions(self, wanted: Iterable[Wanted]) -> dict[tuple[str, str, str], str]:
        """The versions of all objects beside those that the target has: one small list for each
        namespace and kind, in place of one request for each object.
        """
        found = {}
        for namespace, kind in sorted(
            {(each.namespace, each.kind) for each in wanted if each.version}
        ):
            try:
                listed = await self._cluster.list(KINDS[kind], namespace=namespace)
            except Forbidden:
                continue  # each is read by itself
            for item in listed.items:
                metadata = item.metadata
                found[namespace, kind, metadata.name] = _version(
                    metadata.uid, metadata.resource_version
                )
        return found

    def _concerns(self, asker: str, item: Wanted) -> bool:
        """Whether a proxy that was placed in cluster ``asker`` names the object."""
        proxy, latest = self._pods.proxies.get(item.proxy), self._ledger.latest(item.proxy)
        if proxy is None or proxy.metadata.namespace != item.namespace:
            return False
        if latest is None or latest.target != asker or not latest.live:
            return False
        if item.proxy not in self._named:
            try:
                _, named = with_copies(user_pod(proxy, self._keys).spec, self._name)
            except BadManifest:
                return False
            self._named[item.proxy] = frozenset((each.kind, each.name) for each in named)
        return (item.kind, item.name) in self._named[item.proxy]

    async def _read(self, item: Wanted) -> Original:
        what = f'{item.kind} "{item.name}"'
        where = f"in namespace {item.namespace} of {self._name}"
        try:
            found = await self._cluster.read(KINDS[item.kind], item.name, namespace=item.namespace)
        except (NotFound, Invalid):  # Invalid: nothing can have this name
            return Original(State.MISSING, text=f"{what} does not exist {where}")
        except Forbidden as error:
            text = f"the agent of {self._name} cannot read {what} {where}: {error.message}"
            return Original(State.UNREADABLE, text=text)
        if found.get("type") == TOKEN_TYPE:
            text = f"{what} {where} is a service-account token, which stays in its cluster"
            return Original(State.MISSING, text=text)
        metadata = cast(dict[str, str], found["metadata"])
        version = _version(metadata["uid"], metadata["resourceVersion"])
        return Original(State.FOUND, version=version, content=content(found))


def _version(uid: str, resource_version: str) -> str:
    """Identifies the content of an object, also if it was deleted and created again."""
    return f"{uid}/{resource_version}"
