"""Transfer of the output of failed probes and lifecycle hooks from a target to the pod's source.

The output can contain secrets, so the log holds only a shortened Kubernetes Event (invariant I10).
The target keeps the complete messages of its recent Events in memory. When the source reads a
shortened Event from the log, it fetches the complete message with an encrypted request.
"""

from __future__ import annotations

import logging
from collections import defaultdict, deque
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.agent.sealed.requests import SealedRequests, request_batch
from mcs.errors import Unavailable
from mcs.events.observations import KubernetesEvent
from mcs.kubernetes.ownership import DelegateOwner
from mcs.kubernetes.status.delegate_events import REASONS_WITH_OUTPUT
from mcs.lifecycle.user_messages import MAX_MESSAGE
from mcs.ports import Clock
from mcs.projections.placement import Placement
from mcs.runtime.workqueue import WorkQueue

PROBE_OUTPUTS_TOPIC: Final = "probes"
# The number of messages that a target keeps, and of Events that can wait for one target.
MAX_EVENTS: Final = 2_000
# The maximum number of Events in one request.
BATCH_SIZE: Final = 200
# Probes with different outputs can have the same shortened Event. This many outputs are shown.
MAX_OUTPUTS_PER_EVENT: Final = 8
# The number of targets that can be queried concurrently.
WORKERS: Final = 16

EventCallback = Callable[[KubernetesEvent], None]
# The id of a placement, and a shortened Event about its delegate.
_EventKey = tuple[str, KubernetesEvent]

_keys_decoder: Final = msgspec.msgpack.Decoder(list[_EventKey])
_messages_decoder: Final = msgspec.msgpack.Decoder(list[list[str]])
_logger = logging.getLogger(__name__)


class ProbeOutputResponder:
    """The target's store of complete Event messages, which it serves to each delegate's source."""

    def __init__(self) -> None:
        # The messages outlive their delegate, because a preStop hook fails just before its end.
        self._messages = deque[tuple[DelegateOwner, KubernetesEvent, str]](maxlen=MAX_EVENTS)

    def remember(self, owner: DelegateOwner, shortened: KubernetesEvent, message: str) -> None:
        """Keep the complete message of an Event, if that Event is about a probe or hook."""
        if shortened.reason in REASONS_WITH_OUTPUT:
            self._messages.append((owner, shortened, message[:MAX_MESSAGE]))

    async def handle_request(self, source: str, payload: bytes) -> bytes:
        """Return the complete messages for each requested Event about a delegate of `source`."""
        keys = _keys_decoder.decode(payload)[:BATCH_SIZE]
        found: defaultdict[_EventKey, list[str]] = defaultdict(list)
        for owner, shortened, message in self._messages:
            if owner.source == source:
                found[owner.placement, shortened].append(message)
        return msgspec.msgpack.encode([found[key][-MAX_OUTPUTS_PER_EVENT:] for key in keys])


class ProbeOutputFetcher:
    """The source's client for the complete messages of Events.

    Each target has its own worker, so an unresponsive target does not delay others (invariant I8).
    """

    def __init__(self, sealed: SealedRequests, clock: Clock) -> None:
        self._sealed = sealed
        self._waiting: defaultdict[str, list[tuple[_EventKey, EventCallback]]] = defaultdict(list)
        self._queue = WorkQueue(self._fetch_batch, clock, name="probe outputs", workers=WORKERS)

    async def run(self) -> None:
        """Fetch the requested messages until cancelled."""
        await self._queue.run()

    def complete(self, placement: Placement, event: KubernetesEvent, record: EventCallback) -> None:
        """Pass a reported Event to `record`, after restoring its output if it had any."""
        waiting = self._waiting[placement.target]
        if event.reason not in REASONS_WITH_OUTPUT:
            record(event)
        elif len(waiting) >= MAX_EVENTS:
            record(_note_missing_output(event, "too many probes are failing"))
        else:
            waiting.append(((placement.id, event), record))
            self._queue.add(placement.target)

    async def _fetch_batch(self, target: str) -> float | None:
        """Record one batch of Events from a target, and return when to fetch the next batch."""
        waiting = self._waiting[target]
        batch, waiting[:BATCH_SIZE] = waiting[:BATCH_SIZE], []
        if not batch:
            return None
        keys = [key for key, _ in batch]
        cause = f"the agent of cluster {target} no longer has it"
        try:
            found = await request_batch(
                self._sealed, target, PROBE_OUTPUTS_TOPIC, keys, _messages_decoder
            )
        except Unavailable as error:
            _logger.info("cannot fetch the output of probes from cluster %s: %s", target, error)
            cause = f"the agent of cluster {target} does not respond, or needs an upgrade"
            found = [[] for _ in batch]
        for ((_, event), record), messages in zip(batch, found, strict=True):
            for message in dict.fromkeys(messages[:MAX_OUTPUTS_PER_EVENT]):
                record(msgspec.structs.replace(event, message=message))
            if not messages:
                record(_note_missing_output(event, cause))
        return 0.0 if waiting else None


def _note_missing_output(event: KubernetesEvent, cause: str) -> KubernetesEvent:
    return msgspec.structs.replace(event, message=f"{event.message} (output omitted: {cause})")
