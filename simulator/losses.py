"""Evidence from which mcs could detect that NATS has lost acknowledged messages.

mcs must report a loss as long as some evidence exists: a running process that has read or written
the messages, a message of the other stream that refers to them, or a cluster's Lease. Without
evidence, the log looks as if the messages had never existed. Snapshots are not evidence, because a
scheduler skips a snapshot that is ahead of the log.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from mcs.errors import BadFrame
from mcs.events import codec
from mcs.events.observations import ClusterHeartbeat
from mcs.kubernetes.kinds import LEASES
from mcs.log.checked_log import StreamFingerprint
from mcs.ports import StoredMessage, Stream
from simulator.process_instance import ProcessInstance
from simulator.world import World


class MessageLoss:
    """An injected loss of all messages of a stream after sequence `last`.

    Attributes:
        recorded: Descriptions of the stored messages and Leases that refer to a lost message.
    """

    def __init__(self, world: World, stream: Stream, last: int) -> None:
        self.recorded = [*_find_references(world, stream, last), *_find_leases(world, stream, last)]
        self._readers = list(_find_readers(world, stream, last))

    @property
    def evidence(self) -> list[str]:
        """The messages, Leases and running processes from which the loss can still be detected."""
        return [*self.recorded, *(instance.name for instance in self._readers if not instance.dead)]


def _find_readers(world: World, stream: Stream, last: int) -> Iterator[ProcessInstance]:
    """Yield the process instances that have read or written a message after sequence `last`."""
    for name, process in world.processes.items():
        if process.instance is not None and world.get_last_known_sequence(name, stream) > last:
            yield process.instance


def _find_leases(world: World, stream: Stream, last: int) -> Iterator[str]:
    """Yield a description of each Lease that refers to a message after sequence `last`."""
    for name, cluster in world.clusters.items():
        for lease in cluster.api.objects(LEASES):
            text = (lease["metadata"].get("annotations") or {}).get(world.keys.key("logs"), "{}")
            known = msgspec.json.decode(text, type=dict[Stream, StreamFingerprint]).get(stream)
            if known is not None and known.position > last:
                yield f"the Lease of {name}"


def _find_references(world: World, stream: Stream, last: int) -> Iterator[str]:
    """Yield a description of each message in the other stream that refers to a lost message."""
    for name, other in world.broker.streams.items():
        for message in other.messages if name is not stream else ():
            if _get_referenced_sequence(message) > last:
                yield f"{name} {message.sequence}"


def _get_referenced_sequence(message: StoredMessage) -> int:
    """Return the highest sequence number of the other stream that a message refers to."""
    try:
        if message.subject.startswith("mcs.dec."):
            return codec.decode_decision(message.subject, message.data)[0].based_on
        frame = codec.decode_observation(message.subject, message.data)[0]
    except BadFrame:
        return 0
    heartbeats = [event for event in frame.events if isinstance(event, ClusterHeartbeat)]
    return max((heartbeat.decision.sequence for heartbeat in heartbeats), default=0)
