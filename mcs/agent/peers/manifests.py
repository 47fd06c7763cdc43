"""Transfer of pod manifests from a source to the targets that create or update delegates.

Each source has its own worker, which requests many pods at once. An unresponsive source therefore
does not delay others (invariant I8). A target receives the current manifest of a proxy, and only
while the log shows the proxy as placed there. No manifest content enters the log (invariant I10).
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
from mcs.agent.sealed.requests import SealedRequests, request_batch
from mcs.errors import BadManifest, NoAnswer, Unavailable
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pods.delegate import build_delegate_manifest, compute_manifest_digest
from mcs.kubernetes.pods.identity import make_token_secret_name
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.names import Keys, PodKey
from mcs.ports import Clock
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement, PlacementStage
from mcs.runtime.workqueue import WorkQueue

MANIFESTS_TOPIC: Final = "manifests"
# The maximum number of pods in one request.
BATCH_SIZE: Final = 200
# The soft size limit of one response. The source and the target each hold a whole response in
# memory.
MAX_RESPONSE_BYTES: Final = 4 * 1024 * 1024
# Fetching from a source pauses while this many bytes of its manifests are waiting to be used.
MAX_CACHED_BYTES: Final = 32 * 1024 * 1024
# The number of sources that can be queried concurrently.
WORKERS: Final = 64
RETRY_S: Final = 1.0
# A placement is rejected if its pod manifest has not arrived after this time. The value equals the
# default timeout for a delegate that cannot start (`Policy.stuck_after_s`).
FETCH_TIMEOUT_S: Final = 30.0

_texts_decoder: Final = msgspec.msgpack.Decoder(list[str])
_logger = logging.getLogger(__name__)


class _Manifest(NamedTuple):
    """A pod manifest from a source, with the digest that the log showed when it was requested."""

    digest: str
    text: str


class SourcePodManifestFetcher:
    """The target's client and cache for pod manifests. Call `subscribe` before `run`."""

    def __init__(self, sealed: SealedRequests, clock: Clock) -> None:
        self._sealed = sealed
        self._clock = clock
        self._notify: Callable[[str], None] = lambda _: None
        # For each source, `_wanted` holds the placements whose manifest has not arrived yet, and
        # `_received` holds the manifests that have arrived.
        self._wanted: defaultdict[str, dict[str, Placement]] = defaultdict(dict)
        self._received: defaultdict[str, dict[str, _Manifest]] = defaultdict(dict)
        # The monotonic time at which each placement's manifest was first requested.
        self._since_s: dict[str, float] = {}
        # The last error of each unresponsive source.
        self._source_errors: dict[str, str] = {}
        self._queue = WorkQueue(self._fetch_batch, clock, name="manifests", workers=WORKERS)

    def subscribe(self, notify: Callable[[str], None]) -> None:
        """Register a callback for each placement whose manifest has arrived or is overdue."""
        self._notify = notify

    async def run(self) -> None:
        """Fetch requested manifests until cancelled."""
        await self._queue.run()

    def get(self, placement: Placement) -> str | None:
        """Return a placement's pod manifest if it is cached and current, or start fetching it.

        The result is None while the manifest is being fetched.
        """
        manifest = self._received[placement.source].get(placement.id)
        if manifest is not None and manifest.digest == placement.digest:
            return manifest.text
        self._wanted[placement.source][placement.id] = placement
        self._since_s.setdefault(placement.id, self._clock.monotonic())
        self._queue.add(placement.source)
        return None

    def has_received(self, placement: Placement) -> bool:
        """Return whether a placement's pod manifest is cached."""
        return placement.id in self._received[placement.source]

    def describe_fetch_timeout(self, placement: Placement) -> str:
        """Return an error message if a placement's manifest is overdue, otherwise ""."""
        since_s = self._since_s.get(placement.id)
        if since_s is None or self._clock.monotonic() < since_s + FETCH_TIMEOUT_S:
            return ""
        reason = self._source_errors.get(
            placement.source,
            "the pod does not exist there, keeps changing, or cannot be held, "
            "or the virtual node of this cluster is missing there",
        )
        return f"cannot fetch the pod manifest from cluster {placement.source}: {reason}"

    def forget(self, placement: Placement) -> None:
        """Drop the cached manifest and any pending request of a placement."""
        if self._since_s.pop(placement.id, None) is not None:
            self._received[placement.source].pop(placement.id, None)
            self._wanted[placement.source].pop(placement.id, None)

    async def _fetch_batch(self, source: str) -> float | None:
        """Fetch one batch of manifests from a source, and return when to fetch the next."""
        wanted, received = self._wanted[source], self._received[source]
        if sum(len(item.text) for item in received.values()) > MAX_CACHED_BYTES:
            return RETRY_S
        batch = {item.id: (item, item.digest) for item in islice(wanted.values(), BATCH_SIZE)}
        if not batch:
            return None
        try:
            texts = await self._fetch_texts(source, [item.uid for item, _ in batch.values()])
        except Unavailable:
            # The request failed because the log is unavailable, not because the source is
            # unresponsive. Restart the fetch timeout of each waiting placement, so that the outage
            # does not cause placements to be rejected.
            now_s = self._clock.monotonic()
            self._since_s.update(dict.fromkeys(wanted, now_s))
            return RETRY_S
        has_progress = False
        for (placement, digest), text in zip(batch.values(), texts, strict=True):
            if wanted.pop(placement.id, None) is None:
                # The placement stopped waiting for its manifest while the request was in flight, so
                # discard the manifest.
                continue
            # A placement in the stage DECIDED has no delegate yet. Its manifest must match the
            # digest in the log, because the scheduler's decision was based on that version. In
            # later stages, the manifest only updates the delegate, so a newer version is accepted
            # too.
            if text and (
                placement.stage is not PlacementStage.DECIDED
                or compute_manifest_digest(text) == digest
            ):
                received[placement.id] = _Manifest(digest, text)
                has_progress = True
                self._notify(placement.id)
            else:
                # No usable manifest arrived. Put the placement at the end of the queue, so that the
                # other placements are fetched before this one is retried.
                wanted[placement.id] = placement
                if self.describe_fetch_timeout(placement):
                    self._notify(placement.id)
        if not wanted:
            return None
        return 0.0 if has_progress else RETRY_S

    async def _fetch_texts(self, source: str, uids: list[str]) -> list[str]:
        """Return the manifests of these proxies, with "" for each one that the source did not send.

        Raises:
            Unavailable: The log is unreachable.
        """
        try:
            texts = await request_batch(self._sealed, source, MANIFESTS_TOPIC, uids, _texts_decoder)
        except NoAnswer as failed:
            error = str(failed)
        else:
            self._source_errors.pop(source, None)
            return texts
        if self._source_errors.get(source) != error:
            _logger.warning("cannot fetch pod manifests from cluster %s: %s", source, error)
        self._source_errors[source] = error
        return [""] * len(uids)


def build_delegate(placement: Placement, pod_manifest: str, keys: Keys) -> Json:
    """Build the manifest of a placement's delegate from the manifest of the user's pod.

    Raises:
        BadManifest: `pod_manifest` is not a valid pod manifest.
    """
    return build_delegate_manifest(
        pod_manifest,
        keys=keys,
        source=placement.source,
        target=placement.target,
        pod=PodKey(placement.namespace, placement.name),
        uid=placement.uid,
        attempt=placement.attempt,
        name=placement.delegate,
        token_secret=make_token_secret_name(placement.id) if placement.uses_source_identity else "",
    )


# A target can request a manifest before the source has read the placement decision. The source then
# waits this long for the decision.
LEDGER_WAIT_S: Final = 1.0


class ManifestResponder:
    """The source's handler for manifest requests from targets.

    A target may read a placement decision before the source does, so a request waits briefly for
    `ledger` to catch up. Call `on_event` after each event that the ledger folds.

    `may_send` returns True if the source cannot start a pod, so a delegate is safe to create.
    """

    def __init__(
        self, context: AgentContext, ledger: Ledger, may_send: Callable[[Pod, Placement], bool]
    ) -> None:
        assert context.observer.proxies is not None, "only a source has proxies"
        self._pods = context.pods
        self._keys = context.keys
        self._publish = context.observer.proxies.publish_now
        self._ledger = ledger
        self._may_send = may_send
        self._ledger_changed = asyncio.Event()

    def on_ledger_changed(self, *_: object) -> None:
        """Wake the requests that are waiting for the ledger to change."""
        self._ledger_changed.set()

    async def handle_request(self, requester: str, payload: bytes) -> bytes:
        """Return the encoded manifests for a list of proxy uids.

        An entry is "" if the pod is not placed in the requesting cluster, if the pod is not held
        yet, or if the response is full.
        """
        uids = msgspec.msgpack.decode(payload, type=list[str])[:BATCH_SIZE]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LEDGER_WAIT_S):
                while not any(self._get_placement(requester, uid) for uid in uids):
                    self._ledger_changed.clear()
                    await self._ledger_changed.wait()
        texts: list[str] = []
        size = 0
        for uid in uids:
            texts.append(self._get_manifest(requester, uid) if size < MAX_RESPONSE_BYTES else "")
            size += len(texts[-1])
        return msgspec.msgpack.encode(texts)

    def _get_placement(self, requester: str, uid: str) -> Placement | None:
        """Return the live placement of a proxy if it is in the requesting cluster."""
        live = self._ledger.get_live_placement(uid)
        return live if live is not None and live.target == requester else None

    def _get_manifest(self, requester: str, uid: str) -> str:
        proxy, live = self._pods.proxies.get(uid), self._get_placement(requester, uid)
        if proxy is None or live is None or not self._may_send(proxy, live):
            return ""
        try:
            user = reconstruct_user_pod(proxy, self._keys)
        except BadManifest:
            self._publish(uid)
            return ""
        # The pod has changed since the scheduler placed it, so its manifest no longer matches the
        # digest in the log. The target refuses a manifest that does not match. Publish the proxy
        # with its new digest immediately, without the usual throttling.
        if live.stage is PlacementStage.DECIDED and user.digest != live.digest:
            self._publish(uid)
        return user.text
