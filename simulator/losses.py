"""Whether a loss of acknowledged messages can be detected, and by what.

A loss must be reported if anything still knows of it: a live process that read or wrote the
messages, a later message that refers to them, or a cluster's Lease. Otherwise the log looks as if
they had never been there. Snapshots do not count: a scheduler skips one that is ahead of the log.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from mcs.errors import BadFrame
from mcs.events import codec
from mcs.events.observations import ClusterHeartbeat
from mcs.kubernetes.kinds import LEASES
from mcs.log.checked_log import KnownLog
from mcs.ports import Stored, Stream
from simulator.process_instance import ProcessInstance
from simulator.world import World


class Loss:
    """The loss of all messages after ``last``. ``recorded``: messages and Leases that refer to
    them.
    """

    def __init__(self, world: World, stream: Stream, last: int) -> None:
        self.recorded = [*_references(world, stream, last), *_leases(world, stream, last)]
        self._readers = list(_readers(world, stream, last))

    @property
    def witnesses(self) -> list[str]:
        """Everything that can still prove the loss."""
        return [*self.recorded, *(instance.name for instance in self._readers if not instance.dead)]


def _readers(world: World, stream: Stream, last: int) -> Iterator[ProcessInstance]:
    """Instances that have read or written messages after ``last``."""
    for name, process in world.processes.items():
        if process.instance is not None and world.known(name, stream) > last:
            yield process.instance


def _leases(world: World, stream: Stream, last: int) -> Iterator[str]:
    """Clusters whose Lease refers to a later message."""
    for name, cluster in world.clusters.items():
        for lease in cluster.api.objects(LEASES):
            text = (lease["metadata"].get("annotations") or {}).get(world.keys.key("logs"), "{}")
            known = msgspec.json.decode(text, type=dict[Stream, KnownLog]).get(stream)
            if known is not None and known.position > last:
                yield f"the Lease of {name}"


def _references(world: World, stream: Stream, last: int) -> Iterator[str]:
    """Messages of the other stream that refer to a lost one."""
    for name, other in world.broker.streams.items():
        for message in other.messages if name is not stream else ():
            if _referenced(message) > last:
                yield f"{name} {message.sequence}"


def _referenced(message: Stored) -> int:
    """The highest sequence of the other stream to which a message refers."""
    try:
        if message.subject.startswith("mcs.dec."):
            return codec.decode_decision(message.subject, message.data)[0].based_on
        frame = codec.decode_observation(message.subject, message.data)[0]
    except BadFrame:
        return 0
    beats = [each for each in frame.events if isinstance(each, ClusterHeartbeat)]
    return max((beat.decision.sequence for beat in beats), default=0)
