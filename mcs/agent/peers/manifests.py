"""Targets get from sources the pods whose delegates they create or change.

Each source is asked by a worker of its own, for many pods at once: one that does not answer delays
no other (I8). A target gets what the source's API server shows of a proxy now, and only while the
log has the proxy placed there. No part of a manifest is in the log (I10).
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import defaultdict
from collections.abc import Callable
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from mcs.agent.context import AgentContext
from mcs.agent.sealed.requests import SealedRequests, ask_each
from mcs.errors import BadManifest, NoAnswer, Unavailable
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.pods.delegate import delegate_manifest, manifest_digest
from mcs.kubernetes.pods.user_pod import user_pod
from mcs.names import Keys, PodKey
from mcs.ports import Clock
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement, Stage
from mcs.runtime.workqueue import WorkQueue

MANIFESTS: Final = "manifests"
BATCH: Final = 200  # pods in a question
ANSWER_BYTES: Final = 4 * 1024 * 1024  # both sides have an answer in memory
HELD_BYTES: Final = 32 * 1024 * 1024  # of one source's pods that are not created yet
SOURCES: Final = 64  # that are asked at the same time
RETRY_S: Final = 1.0
PATIENCE_S: Final = 30.0  # a delegate that cannot start stays as long (``Policy.stuck_after_s``)

_texts: Final = msgspec.msgpack.Decoder(list[str])
_logger = logging.getLogger(__name__)


class _Manifest(NamedTuple):
    """A pod as its source sent it, when the log had ``digest``."""

    digest: str
    text: str


class ManifestReader:
    """The pods that sources sent. ``subscribe`` before ``run``."""

    def __init__(self, asker: SealedRequests, clock: Clock) -> None:
        self._asker = asker
        self._clock = clock
        self._notify: Callable[[str], None] = lambda _: None
        self._wanted: defaultdict[str, dict[str, Placement]] = defaultdict(dict)  # by source
        self._found: defaultdict[str, dict[str, _Manifest]] = defaultdict(dict)
        self._since_s: dict[str, float] = {}  # when each placement's pod was first asked for
        self._silent: dict[str, str] = {}  # why a source does not answer
        self._queue = WorkQueue(self._ask, clock, name="manifests", workers=SOURCES)

    def subscribe(self, notify: Callable[[str], None]) -> None:
        """Call ``notify`` with each placement whose pod has come, or is overdue."""
        self._notify = notify

    async def run(self) -> None:
        """Ask, until cancelled."""
        await self._queue.run()

    def get(self, placement: Placement) -> str | None:
        """The user's pod, as new as the log has it; None: its source is being asked."""
        found = self._found[placement.source].get(placement.id)
        if found is not None and found.digest == placement.digest:
            return found.text
        self._wanted[placement.source][placement.id] = placement
        self._since_s.setdefault(placement.id, self._clock.monotonic())
        self._queue.add(placement.source)
        return None

    def overdue(self, placement: Placement) -> str:
        """Why a placed pod is not created yet, if that takes too long."""
        since_s = self._since_s.get(placement.id)
        if since_s is None or self._clock.monotonic() < since_s + PATIENCE_S:
            return ""
        why = self._silent.get(placement.source, "it has no such pod, or keeps changing it")
        return f"cluster {placement.source} does not send the pod: {why}"

    def forget(self, placement: Placement) -> None:
        """Drop a pod that is no longer needed."""
        if self._since_s.pop(placement.id, None) is not None:
            self._found[placement.source].pop(placement.id, None)
            self._wanted[placement.source].pop(placement.id, None)

    async def _ask(self, source: str) -> float | None:
        """Ask for some pods of a source; returns when to ask it again."""
        wanted, found = self._wanted[source], self._found[source]
        if sum(len(each.text) for each in found.values()) > HELD_BYTES:
            return RETRY_S
        batch = {each.id: (each, each.digest) for each in islice(wanted.values(), BATCH)}
        if not batch:
            return None
        try:
            texts = await self._texts(source, [each.uid for each, _ in batch.values()])
        except Unavailable:
            now_s = self._clock.monotonic()  # an outage of the log is not the source's
            self._since_s.update(dict.fromkeys(wanted, now_s))
            return RETRY_S
        came = False
        for (placement, digest), text in zip(batch.values(), texts, strict=True):
            if wanted.pop(placement.id, None) is None:
                continue  # forgotten meanwhile
            if text and (placement.stage is not Stage.DECIDED or manifest_digest(text) == digest):
                found[placement.id] = _Manifest(digest, text)
                came = True
                self._notify(placement.id)
            else:
                wanted[placement.id] = placement  # behind the others
                if self.overdue(placement):
                    self._notify(placement.id)
        if not wanted:
            return None
        return 0.0 if came else RETRY_S

    async def _texts(self, source: str, uids: list[str]) -> list[str]:
        """The manifests of these proxies; empty for those that the source does not send now.

        Raises:
            Unavailable: the log cannot be reached.
        """
        try:
            texts = await ask_each(self._asker, source, MANIFESTS, uids, _texts)
        except NoAnswer as failed:
            error = str(failed)
        else:
            self._silent.pop(source, None)
            return texts
        if self._silent.get(source) != error:
            _logger.warning("cluster %s does not send its pods: %s", source, error)
        self._silent[source] = error
        return [""] * len(uids)


def delegate_of(placement: Placement, text: str, keys: Keys) -> Json:
    """The manifest of a placement's delegate, from the user's pod. Raises BadManifest."""
    return delegate_manifest(
        text,
        keys=keys,
        source=placement.source,
        target=placement.target,
        pod=PodKey(placement.namespace, placement.name),
        uid=placement.uid,
        attempt=placement.attempt,
        name=placement.delegate,
    )


READ_S: Final = 1.0  # for a source to read a decision that the target has read


class ProxyManifests:
    """Answers by the proxies of this cluster; ``ledger`` has their placements. Call ``on_event``
    after each of its events: a target may have read a decision that this cluster has not.
    """

    def __init__(self, context: AgentContext, ledger: Ledger) -> None:
        assert context.observer.proxies is not None, "proxies belong to the role source"
        self._pods = context.pods
        self._keys = context.keys
        self._publish = context.observer.proxies.publish_now
        self._ledger = ledger
        self._read = asyncio.Event()

    def on_event(self, *_: object) -> None:
        """The ledger has changed."""
        self._read.set()

    async def answer(self, asker: str, question: bytes) -> bytes:
        """Answer uids by manifests; those that ``asker`` does not get, or not yet, are empty."""
        uids = msgspec.msgpack.decode(question, type=list[str])[:BATCH]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(READ_S):
                while not any(self._placed(asker, uid) for uid in uids):
                    self._read.clear()
                    await self._read.wait()
        found: list[str] = []
        size = 0
        for uid in uids:
            found.append(self._manifest(asker, uid) if size < ANSWER_BYTES else "")
            size += len(found[-1])
        return msgspec.msgpack.encode(found)

    def _placed(self, asker: str, uid: str) -> Placement | None:
        """The proxy's placement, if it is placed in ``asker``."""
        live = self._ledger.live(uid)
        return live if live is not None and live.target == asker else None

    def _manifest(self, asker: str, uid: str) -> str:
        proxy, live = self._pods.proxies.get(uid), self._placed(asker, uid)
        if proxy is None or live is None:
            return ""
        try:
            user = user_pod(proxy, self._keys)
        except BadManifest:
            self._publish(uid)
            return ""
        if live.stage is Stage.DECIDED and user.digest != live.digest:
            self._publish(uid)
        return user.text
