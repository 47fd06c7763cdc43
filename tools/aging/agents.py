"""Imitated agents, which produce the observations of heartbeats and of short-lived pods."""

import itertools
import json
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from mcs.events import codec, subjects
from mcs.events.decisions import Decision, PlacementWithdrawn, PodPlaced, ProxyReleased
from mcs.events.downgrades import downgrade
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    DelegateGone,
    DelegateObserved,
    End,
    NodeObserved,
    ObjectObserved,
    Observation,
    Phase,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    Ticked,
)
from mcs.names import ALL_SOURCES, CLOCK
from mcs.ports import StoredMessage
from mcs.runtime.timestamps import format_metav1_micro_time, format_metav1_time

NAMESPACE: Final = "default"
LONG_RUNNING_PREFIX: Final = "service-"
FINISHED_PREFIX: Final = "job-"
_NODES: Final = 4
_NODE_CAPACITY: Final = {"cpu": 64_000, "memory": 256 << 30, "pods": 250}
_CLUSTER_CAPACITY: Final = {name: _NODES * amount for name, amount in _NODE_CAPACITY.items()}
_KUBERNETES: Final = "v1.34.0"


class ImitatedAgents:
    """A generator of the messages that the agents of some clusters append to an empty log.

    Args:
        uids: The UID of each cluster, by name.
        schema: The event schema that the agents write.
        now_ns: The time of the first message.

    Attributes:
        now_ns: The time of the next message.
    """

    def __init__(self, uids: Mapping[str, str], *, schema: int, now_ns: int) -> None:
        self.now_ns = now_ns
        self._uids = uids
        self._schema = schema
        self._sequence = 0
        self._messages: list[StoredMessage] = []
        self._epochs: dict[str, int] = {}
        # The number and the digest of the last frame, by subject.
        self._last_frames: dict[str, tuple[int, str]] = {}
        self._sources = itertools.cycle(uids)
        self._serials = itertools.count(1)
        self._running: list[PodPlaced] = []

    def take_messages(self) -> list[StoredMessage]:
        """Return the messages that were generated since the last call."""
        messages = self._messages
        self._messages = []
        return messages

    def join(self) -> None:
        """Let every cluster join, and report its nodes and an open namespace."""
        namespace = ObjectObserved(
            kind="Namespace", name=NAMESPACE, namespace=NAMESPACE, value=ALL_SOURCES
        )
        nodes = [NodeObserved(name=f"n{n}", allocatable=_NODE_CAPACITY) for n in range(_NODES)]
        for cluster, uid in self._uids.items():
            roles = ("source", "target")
            event = ClusterJoined(id=f"old-{cluster}", uid=uid, roles=roles, kubernetes=_KUBERNETES)
            self._write(cluster, subjects.CLUSTER, event)
            self._epochs[cluster] = self._sequence
            self._resync(cluster, subjects.CAPACITY, namespace, *nodes)
            self._resync(cluster, subjects.PROXY)

    def send_heartbeats(self, clusters: Iterable[str], decision: LogPosition) -> None:
        """Write a heartbeat for each of the clusters."""
        heartbeat = ClusterHeartbeat(
            allocatable=_CLUSTER_CAPACITY,
            free=_CLUSTER_CAPACITY,
            largest_node=_NODE_CAPACITY,
            kubernetes=_KUBERNETES,
            nodes=_NODES,
            decision=decision,
        )
        for cluster in clusters:
            self._write(cluster, subjects.CLUSTER, heartbeat)

    def tick(self, decision: LogPosition) -> None:
        """Write a clock tick of the scheduler."""
        events = (Ticked(decision=decision),)
        frame = ObservationFrame(schema=self._schema, cluster=CLOCK, channel="", events=events)
        self._store(subjects.TICKS, codec.encode(frame))

    def create_pods(self, prefix: str, count: int) -> None:
        """Report new elected pods, whose sources are the clusters in turn."""
        for serial in itertools.islice(self._serials, count):
            event = ProxyObserved(
                uid=f"{serial:08x}-0000-4000-8000-00000000a9ed",
                namespace=NAMESPACE,
                name=f"{prefix}{serial}",
                created=format_metav1_time(self.now_ns / 1e9),
                digest=f"{serial:032x}",
                requests={"cpu": 100, "memory": 1 << 28},
            )
            self._write(next(self._sources), subjects.PROXY, event)

    def advance_pods(self, decisions: Iterable[Decision]) -> None:
        """Finish and delete the pods that started in the previous call, and obey new decisions."""
        for placed in self._running:
            self._report_delegate(placed, Phase.SUCCEEDED, placed.node)
            deleting = ProxyDeleting(uid=placed.uid, namespace=NAMESPACE, name=placed.name)
            self._write(placed.source, subjects.PROXY, deleting)
        self._running = []
        for event in decisions:
            self._obey(event)

    def _obey(self, event: Decision) -> None:
        match event:
            case PodPlaced():
                self._report_delegate(event, Phase.PENDING, "")
                self._report_delegate(event, Phase.PENDING, event.node)
                self._report_delegate(event, Phase.RUNNING, event.node)
                if event.name.startswith(FINISHED_PREFIX):
                    self._running.append(event)
            case PlacementWithdrawn():
                gone = DelegateGone(
                    placement=event.placement,
                    namespace=NAMESPACE,
                    name=event.delegate,
                    end=End.SUCCEEDED,
                )
                self._write(event.target, subjects.delegate_channel(event.source), gone)
            case ProxyReleased():
                proxy_gone = ProxyGone(uid=event.uid, namespace=NAMESPACE, name=event.name)
                self._write(event.source, subjects.PROXY, proxy_gone)

    def _report_delegate(self, placed: PodPlaced, phase: Phase, node: str) -> None:
        channel = subjects.delegate_channel(placed.source)
        if subjects.observation(placed.target, channel) not in self._last_frames:
            self._resync(placed.target, channel)
        event = DelegateObserved(
            placement=placed.placement,
            namespace=NAMESPACE,
            name=placed.delegate,
            uid=f"d-{placed.uid}",
            phase=phase,
            node=node,
            requests=placed.requests,
            started=phase is not Phase.PENDING,
            status=_build_status(phase, format_metav1_time(self.now_ns / 1e9)),
        )
        self._write(placed.target, channel, event)

    def _resync(self, cluster: str, channel: str, *events: Observation) -> None:
        self._write(cluster, channel, ResyncStarted())
        self._write(cluster, channel, *events, ResyncCompleted(started=self._sequence))

    def _write(self, cluster: str, channel: str, *events: Observation) -> None:
        subject = subjects.observation(cluster, channel)
        number, previous = self._last_frames.get(subject, (-1, ""))
        frame = ObservationFrame(
            schema=self._schema,
            cluster=cluster,
            epoch=self._epochs.get(cluster, 0),
            channel=channel,
            number=number + 1,
            previous=previous,
            at=format_metav1_micro_time(self.now_ns / 1e9),
            events=tuple(older for event in events for older in downgrade(event, self._schema)),
        )
        data = codec.encode(frame)
        self._last_frames[subject] = (frame.number, digest(subject, data))
        self._store(subject, data)

    def _store(self, subject: str, data: bytes) -> None:
        self._sequence += 1
        self._messages.append(StoredMessage(self._sequence, subject, self.now_ns, data))


def _build_status(phase: Phase, time: str) -> msgspec.Raw:
    conditions = [
        {"type": type, "status": str(phase is Phase.RUNNING), "lastTransitionTime": time}
        for type in ("Initialized", "ContainersReady", "Ready")
    ]
    status = {"phase": phase.value, "conditions": conditions, "startTime": time}
    return msgspec.Raw(json.dumps(status, separators=(",", ":")).encode())
