"""Builds small logs for tests, with frames as agents and schedulers write them."""

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events import codec, subjects
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    Policy,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA, ObservationFrame, digest
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    DelegateObserved,
    NodeObserved,
    ObjectObserved,
    OperatorCommanded,
    Phase,
    PodObserved,
    PodsObserved,
    ProxyDeleting,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    Ticked,
)
from mcs.projections.state import RULES, State

GIB = 1 << 30


def node(name="n1", *, cpu=1000, memory=16 * GIB, pods=110, **fields):
    allocatable = {"cpu": cpu, "memory": memory, "pods": pods, **fields.pop("more", {})}
    return NodeObserved(name=name, allocatable=allocatable, **fields)


def proxy(uid="u1", *, cpu=200, created="2026-01-01T00:00:00Z", **fields):
    fields.setdefault("name", f"pod-{uid}")
    fields.setdefault("requests", {"cpu": cpu})
    fields.setdefault("digest", "d1")
    return ProxyObserved(uid=uid, namespace="default", created=created, **fields)


def deleted(uid="u1", grace_s=30):
    return ProxyDeleting(uid=uid, namespace="default", name=f"pod-{uid}", grace_s=grace_s)


def delegate(placement, **fields):
    fields.setdefault("requests", {"cpu": 200})
    fields.setdefault("started", fields.get("phase", Phase.PENDING) is not Phase.PENDING)
    fields.setdefault("name", "d")
    return DelegateObserved(
        placement=placement, namespace="default", uid="d-" + placement, **fields
    )


def namespace(name="default", value="ALL"):
    """Return the observation of a namespace that accepts delegates from every cluster."""
    return ObjectObserved(kind="Namespace", name=name, namespace=name, value=value)


def excluded(reason, detail=""):
    """Return a filter's verdict on a cluster."""
    return Excluded(reason=Exclusion(reason), detail=detail)


def pod(uid, node_name, cpu, priority=0):
    return PodObserved(
        uid=uid,
        namespace="default",
        name=uid,
        node=node_name,
        requests={"cpu": cpu},
        priority=priority,
    )


def pods(*each):
    """Return a columnar event for pods given as (uid, node, cpu) and an optional priority."""
    nodes = tuple(dict.fromkeys(node for _, node, *_ in each))
    asks = tuple(dict.fromkeys((*ask, 0)[:2] for _, _, *ask in each))
    return PodsObserved(
        uid=tuple(uid for uid, *_ in each),
        name=tuple(uid for uid, *_ in each),
        namespace=(0,) * len(each),
        node=tuple(nodes.index(node) for _, node, *_ in each),
        request=tuple(asks.index((*ask, 0)[:2]) for _, _, *ask in each),
        namespaces=("default",),
        nodes=nodes,
        requests=tuple({"cpu": cpu} for cpu, _ in asks),
        priorities=tuple(priority for _, priority in asks) if any(p for _, p in asks) else (),
    )


class World:
    """A log in memory, and the scheduler's state, which folds each message when it is written."""

    def __init__(self, policy=None):
        self.state = State()
        # Each item is (sequence, subject, time_ns, data).
        self.observations = []
        # Each item is (sequence, subject, data, frame).
        self.decisions = []
        self.now_ns = 1_700_000_000_000_000_000
        self.epochs = {}
        self.channels = {}
        self._append(
            (
                SchedulerClaimed(term=1, id="claim"),
                PolicyActivated(
                    rules=RULES, schema=SCHEMA, version="test", policy=policy or Policy()
                ),
            )
        )

    def join(
        self, cluster, *nodes, roles=("source", "target"), id="", uid="", proxies=(), **fields
    ):
        """Join a cluster, with full resyncs of these nodes and proxies."""
        event = ClusterJoined(
            id=id or f"join-{cluster}", uid=uid or f"uid-{cluster}", roles=roles, **fields
        )
        data = codec.encode(
            ObservationFrame(cluster=cluster, channel=subjects.CLUSTER, events=(event,))
        )
        subject = subjects.observation(cluster, subjects.CLUSTER)
        sequence = self.store(subject, data)
        self.epochs[cluster] = sequence
        for key in [key for key in self.channels if key[0] == cluster]:
            del self.channels[key]
        self.channels[cluster, subjects.CLUSTER] = (0, digest(subject, data))
        self.resync(cluster, subjects.CAPACITY, *nodes)
        self.resync(cluster, subjects.PROXY, *proxies)
        return sequence

    def resync(self, cluster, channel, *events, **fields):
        """Resync a channel; namespace `default` always takes delegates."""
        if channel == subjects.CAPACITY:
            events = (namespace(), *events)
        started = self.observe(cluster, channel, ResyncStarted(), **fields)
        self.observe(cluster, channel, *events, ResyncCompleted(started=started), **fields)
        return started

    def observe(self, cluster, channel, *events, epoch=None, number=None, schema=SCHEMA):
        """Write a cluster's next frame on a channel, and return its sequence."""
        subject = subjects.observation(cluster, channel)
        last, previous = self.channels.get((cluster, channel), (-1, ""))
        frame = ObservationFrame(
            schema=schema,
            cluster=cluster,
            epoch=self.epochs[cluster] if epoch is None else epoch,
            channel=channel,
            number=last + 1 if number is None else number,
            previous=previous,
            events=events,
        )
        data = codec.encode(frame)
        self.channels[cluster, channel] = (frame.number, digest(subject, data))
        return self.store(subject, data)

    def proxies(self, cluster, *events):
        return self.observe(cluster, subjects.PROXY, *events)

    def capacity(self, cluster, *events):
        return self.observe(cluster, subjects.CAPACITY, *events)

    def heartbeat(self, cluster, **fields):
        return self.observe(cluster, subjects.CLUSTER, ClusterHeartbeat(**fields))

    def delegates(self, target, source, *events):
        """Write observations of delegates; a channel's first frame in an epoch starts a resync."""
        channel = subjects.delegate_channel(source)
        if (target, channel) not in self.channels:
            self.resync(target, channel)
        return self.observe(target, channel, *events)

    def command(self, **fields):
        event = OperatorCommanded(**fields)
        frame = ObservationFrame(cluster="_operator", channel=event.verb, events=(event,))
        return self.store(subjects.build_operator_subject(event.verb), codec.encode(frame))

    def tick(self, seconds=1, times=1):
        for _ in range(times):
            self.now_ns += int(seconds * 1e9)
            frame = ObservationFrame(cluster="_clock", channel="", events=(Ticked(),))
            self.store(subjects.TICKS, codec.encode(frame))

    def store(self, subject, data):
        """Store any message in OBSERVATIONS, and fold it."""
        self.now_ns += 1_000_000
        message = (len(self.observations) + 1, subject, self.now_ns, data)
        self.observations.append(message)
        self.state.observe(*message)
        return message[0]

    def cycle(self):
        """Decide, append and fold one cycle, and return its events."""
        events = compute_cycle_decisions(self.state)
        if events:
            self._append(events)
        return events

    def mark(self):
        self._append((SchedulerHeartbeat(),))

    def replay(self):
        """Fold the same log into a new state, and compare the digest at every cycle."""
        state = State()
        for sequence, subject, data, frame in self.decisions:
            while state.observed.sequence < frame.based_on:
                state.observe(*self.observations[state.observed.sequence])
            if frame.index == 0:
                assert state.digest() == frame.state_digest, f"I3 at cycle {frame.cycle}"
                assert state.observed.digest == frame.observations_digest
            state.fold_decision_frame(sequence, subject, data, frame)
        while state.observed.sequence < len(self.observations):
            state.observe(*self.observations[state.observed.sequence])
        return state

    def take_over(self, version):
        """Let a scheduler of this version begin the next term."""
        term = self.state.term + 1
        self._append((SchedulerClaimed(term=term, id=f"claim-{term}", version=version),), term)

    def _append(self, events, term=0):
        term = term or max(1, self.state.term)
        cycle = build_cycle_frames(self.state, term, tuple(events))
        for index, (frame, (subject, data)) in enumerate(
            zip(cycle.frames, cycle.messages, strict=True)
        ):
            sequence = cycle.after + index + 1
            self.decisions.append((sequence, subject, data, frame))
            self.state.fold_decision_frame(sequence, subject, data, frame)
