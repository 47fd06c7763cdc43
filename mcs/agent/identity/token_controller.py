"""The target's side of lending, which keeps each delegate's tokens in a Secret and renews them.

The tokens are fetched before the delegate is created, so no delegate appears while its source is
unreachable or refuses. The Secret is written just after the delegate, which can then own it. A
crash therefore never leaves a Secret behind.

A new leader does not know the age of the tokens, and renews all of them. Each source has its own
worker, so an unresponsive source does not delay others (invariant I8).
"""

from __future__ import annotations

import contextlib
import heapq
import logging
import math
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.copies.copy_writer import describe_error_without_content
from mcs.agent.identity.messages import BATCH_SIZE, TOKENS_TOPIC, LentTokens, response_decoder
from mcs.agent.sealed.requests import request_batch
from mcs.errors import AlreadyExists, ClusterError, NotFound, Unavailable
from mcs.kubernetes.kinds import SECRETS, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.identity import make_token_secret_name
from mcs.kubernetes.pods.tokens import build_token_secret
from mcs.projections.placement import Placement
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.workqueue import WorkQueue

TOKENS_NOT_RENEWED: Final = "TokensNotRenewed"
# The number of sources that can be queried concurrently, and of concurrent writes to Secrets.
FETCH_WORKERS: Final = 64
WRITE_WORKERS: Final = 16
# The delay before a failed request or write is repeated for the first time. It doubles with each
# failure.
RETRY_S: Final = 0.5
MAX_RETRY_S: Final = 30.0
# The shortest interval between renewals that a source can cause by reporting a short lifetime.
MIN_RENEWAL_S: Final = 60.0
# A failure is reported once it has happened this many times in a row, which takes longer than a
# change of the source's leader.
FAILURES_BEFORE_WARNING: Final = 7
MAX_MESSAGE_LENGTH: Final = 512

_logger = logging.getLogger(__name__)


@dataclass
class TokenRecord:
    """The state of one placement's tokens.

    Attributes:
        placement: The placement.
        due_s: The monotonic time at which the tokens are requested next.
        files: The content for the Secret, until it is written.
        error: Why the last request failed, or "" if it succeeded.
        is_refused: Whether the source refused that request.
        failures: The number of requests in a row that failed.
        write_failures: The number of writes in a row that failed.
        warning: The last warning that was recorded on the delegate.
        has_secret: Whether the Secret is expected to exist.
    """

    placement: Placement
    due_s: float = -math.inf
    files: dict[str, str] = field(default_factory=dict, repr=False)
    error: str = ""
    is_refused: bool = False
    failures: int = 0
    write_failures: int = 0
    warning: str = ""
    has_secret: bool = False


class DelegateTokenController:
    """A controller that provides the delegates in a target with the tokens of their source.

    The executor runs it after reading the log and listing all pods.
    """

    def __init__(self, context: AgentContext) -> None:
        assert context.placements is not None, "only a target has delegates"
        self._context = context
        self._ledger = context.placements.ledger
        self._clock = clock = context.clock
        self._notify: Callable[[str], None] = lambda _: None
        self._records: dict[str, TokenRecord] = {}
        self._by_source: defaultdict[str, dict[str, TokenRecord]] = defaultdict(dict)
        self._fetches = WorkQueue(self._fetch, clock, name="tokens", workers=FETCH_WORKERS)
        self._writes = WorkQueue(
            self._reconcile, clock, name="token secrets", workers=WRITE_WORKERS
        )
        context.pods.add_event_handler(self._on_pod)

    def subscribe(self, notify: Callable[[str], None]) -> None:
        """Register a callback for each placement without a delegate whose request has ended."""
        self._notify = notify

    async def run(self) -> None:
        """Fetch, write and renew tokens until cancelled."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self._fetches.run())
            tasks.create_task(self._writes.run())

    def request_tokens(self, placement: Placement) -> TokenRecord:
        """Start fetching a placement's tokens unless that was done before, and return the state."""
        record = self._records.get(placement.id)
        if record is None:
            record = self._records[placement.id] = TokenRecord(placement)
            self._by_source[placement.source][placement.id] = record
            self._fetches.add(placement.source)
        return record

    def forget(self, id: str) -> None:
        """Drop the tokens of a placement that has ended, and delete their Secret."""
        if id in self._records:
            self._writes.add(id)

    def _on_pod(self, event: PodEvent) -> None:
        annotations = event.pod.metadata.annotations or {}
        if event.owner is not None and self._context.keys.tokens_annotation in annotations:
            self._writes.add(event.owner.placement)

    def _find_delegate(self, placement: Placement) -> Pod | None:
        pod = self._context.pods.delegates.get(placement.id)
        # Another pod that imitates the delegate's labels must not receive the tokens.
        expected = (placement.namespace, placement.delegate)
        return pod if pod and (pod.metadata.namespace, pod.metadata.name) == expected else None

    async def _reconcile(self, id: str) -> float | None:
        """Write a delegate's newest tokens, or delete them if the delegate has ended."""
        record = self._records.get(id)
        placement = record.placement if record else self._ledger.placements.get(id)
        if placement is None or not placement.uses_source_identity:
            return None
        pod = self._find_delegate(placement)
        if pod is None or get_phase(pod).ended:
            if record is not None:
                await self._remove(record)
            return None
        if record is None:
            record = self.request_tokens(placement)
            # An earlier leader created the delegate. An attempt to create its Secret again would
            # fail if the namespace's quota of Secrets is used up, so start with a patch.
            record.has_secret = True
        files = record.files
        if not files:
            return None
        try:
            await self._write(record, files, pod)
        except ClusterError as error:
            record.write_failures += 1
            reason = describe_error_without_content(error)
            self._warn(record, pod, f"cannot write the Secret with the pod's tokens: {reason}")
            return _compute_backoff_s(record.write_failures)
        record.write_failures, record.warning = 0, ""
        # Newer tokens may have arrived during the write.
        if record.files is files:
            record.files = {}
        return None

    async def _write(self, record: TokenRecord, files: dict[str, str], pod: Pod) -> None:
        cluster, namespace = self._context.cluster, pod.metadata.namespace
        name = make_token_secret_name(record.placement.id)
        secret = build_token_secret(name, files, pod)
        if record.has_secret:
            with contextlib.suppress(NotFound):
                await cluster.patch(SECRETS, name, secret, namespace=namespace)
                return
        try:
            await cluster.create(SECRETS, secret, namespace=namespace)
        except AlreadyExists:
            await cluster.patch(SECRETS, name, secret, namespace=namespace)
        record.has_secret = True

    async def _remove(self, record: TokenRecord) -> None:
        placement = record.placement
        del self._records[placement.id], self._by_source[placement.source][placement.id]
        if record.has_secret:
            # If this request fails, Kubernetes still deletes the Secret together with its owner.
            with contextlib.suppress(ClusterError):
                name = make_token_secret_name(placement.id)
                await self._context.cluster.delete(SECRETS, name, namespace=placement.namespace)

    async def _fetch(self, source: str) -> float | None:
        """Request the tokens that are due from one source, and return when more are due."""
        records, now_s = self._by_source[source], self._clock.monotonic()
        first = heapq.nsmallest(BATCH_SIZE, records.values(), key=lambda record: record.due_s)
        batch = [record for record in first if record.due_s <= now_s]
        if not batch:
            return first[0].due_s - now_s if first else None
        uids = [record.placement.uid for record in batch]
        try:
            responses = await request_batch(
                self._context.sealed, source, TOKENS_TOPIC, uids, response_decoder
            )
        except Unavailable as error:
            responses = [LentTokens(error=str(error))] * len(batch)
        for record, response in zip(batch, responses, strict=True):
            if records.get(record.placement.id) is record:
                self._apply(record, response, now_s)
        return 0.0

    def _apply(self, record: TokenRecord, response: LentTokens, requested_s: float) -> None:
        placement, pod = record.placement, self._find_delegate(record.placement)
        if response.files:
            record.files, record.failures = response.files, 0
            record.error, record.is_refused = "", False
            half_life_s = max(response.lifetime_s / 2, MIN_RENEWAL_S)
            record.due_s = requested_s + min(half_life_s, self._context.settings.token_renewal_s)
        else:
            record.failures += 1
            record.is_refused = response.is_refused
            reason = response.error[:MAX_MESSAGE_LENGTH]
            record.error = f"cannot get the pod's tokens from cluster {placement.source}: {reason}"
            record.due_s = self._clock.monotonic() + _compute_backoff_s(record.failures)
        if pod is None:
            self._notify(placement.id)
        elif response.files:
            self._writes.add(placement.id)
        elif record.is_refused or record.failures >= FAILURES_BEFORE_WARNING:
            self._warn(record, pod, record.error)

    def _warn(self, record: TokenRecord, pod: Pod, message: str) -> None:
        if message != record.warning:
            record.warning = message
            _logger.warning(
                "delegate %s/%s: %s", pod.metadata.namespace, pod.metadata.name, message
            )
            self._context.recorder.warn(pod, TOKENS_NOT_RENEWED, message)


def _compute_backoff_s(failures: int) -> float:
    return min(RETRY_S * 2.0 ** min(failures - 1, 20), MAX_RETRY_S)
