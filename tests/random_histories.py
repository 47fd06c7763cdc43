"""Generates random logs: agents, operators and the scheduler write events in any order, for tests
of properties that must hold for every log.
"""

import random

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events import subjects
from mcs.events.constraints import Dependency
from mcs.events.decisions import Policy, SchedulerHeartbeat
from mcs.events.event import LogPosition
from mcs.events.node_pools import NodePoolGone, NodePoolObserved
from mcs.events.observations import (
    DelegateGone,
    DelegateRejected,
    End,
    NodeGone,
    ObjectGone,
    ObjectObserved,
    OperatorAction,
    Phase,
    PodGone,
    ProxyGone,
    VirtualNodeObserved,
)
from mcs.projections.placement import PlacementStage
from tests.log_builder import GIB, World, delegate, deleted, node, pod, proxy

CLUSTERS = ("c1", "c2", "c3")
DEPENDENCIES = (
    Dependency(kind="ServiceAccount", name="build"),
    Dependency(kind="PersistentVolumeClaim", name="data"),
)


class RandomWorld(World):
    """A log with random events; calls `before_cycle(state, events)` for each cycle."""

    def __init__(self, seed, before_cycle=None):
        self.random = random.Random(seed)
        self.before_cycle = before_cycle
        self.uids = 0
        policy = Policy(lost_after_s=10, stuck_after_s=2, backoff_s=2, max_gap_s=3, cycle_frames=3)
        super().__init__(policy)
        self.joined = []
        self.acts = [
            *(
                [self.create_proxies] * 4,
                [self.change_delegate] * 8,
                [self.leave_delegate_unscheduled],
                [self.change_pod] * 2,
                [self.change_node] * 3,
                [self.change_pool],
            ),
            *([self.advance_time] * 3, [self.change_proxy] * 3, [self.send_heartbeat] * 2),
            [self.edit_proxy] * 2,
            *(
                [self.join_again],
                [self.send_command],
                [self.resync_proxies],
                [self.skip_frame],
                [self.store_garbage],
                [self.change_object] * 2,
            ),
        ]
        self.acts = [act for acts in self.acts for act in acts]

    def run(self, steps):
        for cluster in CLUSTERS[:2]:
            self.join_cluster(cluster)
        for _ in range(steps):
            self.random.choice(self.acts)()
            if self.random.random() < 0.5:
                self.cycle() if self.random.random() < 0.8 else self.mark()
        self.mark()
        return self

    def _append(self, events):
        if self.before_cycle is not None:
            self.before_cycle(self.state, tuple(events))
        super()._append(events)

    def mark(self):
        self._append(compute_cycle_decisions(self.state) or (SchedulerHeartbeat(),))

    def join_cluster(self, cluster, **fields):
        nodes = [node(f"n{i}", cpu=self.random.choice((400, 1000)), more={"gpu": i % 2})
                 for i in range(self.random.randint(0, 3))]  # fmt: skip
        self.join(cluster, *nodes, id=f"join-{len(self.observations)}", **fields)
        if cluster not in self.joined:
            self.joined.append(cluster)

    def join_again(self):
        self.join_cluster(self.random.choice(CLUSTERS))

    def create_proxies(self):
        found = []
        for _ in range(self.random.randint(1, 3)):
            self.uids += 1
            fields = {"requests": {"cpu": 200, "gpu": 1}} if self.random.random() < 0.2 else {}
            if self.random.random() < 0.3:
                fields["dependencies"] = (self.random.choice(DEPENDENCIES),)
            if self.random.random() < 0.05:
                fields["missing"] = (Dependency(kind="Secret", name="key"),)
            gates = ("g",) if self.random.random() < 0.1 else ()
            created = f"2026-01-01T00:00:{self.random.randint(0, 59):02}Z"
            found.append(
                proxy(
                    f"u{self.uids}",
                    created=created,
                    gates=gates,
                    user=f"user-{self.uids % 3}",
                    priority=self.random.choice((0, 0, 5)),
                    **fields,
                )
            )
        self.proxies(self.random.choice(self.joined), *found)

    def change_proxy(self):
        known = list(self.state.backlog.proxies.values())
        if not known:
            return
        chosen = self.random.choice(known)
        gone = ProxyGone(uid=chosen.uid, namespace="default", name=chosen.name)
        event = self.random.choice((deleted(chosen.uid), gone, proxy(chosen.uid, cpu=100)))
        self.proxies(chosen.source, event)

    def edit_proxy(self):
        """Change a proxy's annotations or similar metadata, in an update or a resync."""
        known = list(self.state.backlog.proxies.values())
        if not known:
            return
        chosen = self.random.choice(known)
        problem = self.random.choice(("", "", "", "unreadable manifest"))
        event = proxy(chosen.uid, digest=self.random.choice(("d1", "d2")), problem=problem)
        self.proxies(chosen.source, event)

    def change_delegate(self):
        known = [p for p in self.state.ledger.placements.values() if p.decided]
        if not known:
            return
        chosen = self.random.choice(known)
        if chosen.target not in self.epochs:
            return
        named = {"namespace": "default", "name": "d"}
        spot = self.random.choice(("n0", "n1", chosen.node))
        event = self.random.choice(
            (
                delegate(chosen.id),
                delegate(chosen.id, node=spot, phase=Phase.RUNNING),
                delegate(chosen.id, node=spot, phase=Phase.RUNNING, deleting=True),
                delegate(chosen.id, node=spot, phase=Phase.SUCCEEDED),
                DelegateGone(placement=chosen.id, **named, end=self.random.choice(list(End))),
                DelegateRejected(placement=chosen.id, **named, reason="quota", message="no"),
            )
        )
        self.delegates(chosen.target, chosen.source, event)

    def leave_delegate_unscheduled(self):
        """Leave a delegate unscheduled until its pod is placed elsewhere."""
        known = [
            p for p in self.state.ledger.placements.values() if p.stage is PlacementStage.DECIDED
        ]
        known = [p for p in known if p.live and p.decided and p.target in self.epochs]
        if not known:
            return
        chosen = self.random.choice(known)
        self.delegates(chosen.target, chosen.source, delegate(chosen.id, problem="no node"))
        self.tick(2, times=2)
        self.cycle()

    def change_pod(self):
        cluster, uid = self.random.choice(self.joined), f"p{self.random.randint(1, 6)}"
        gone = PodGone(uid=uid)
        spot = self.random.choice(("n0", "n1", "n2"))
        self.capacity(cluster, self.random.choice((pod(uid, spot, 100), gone)))

    def change_node(self):
        name = self.random.choice(("n0", "n1", "n2"))
        seen = node(
            name,
            cpu=self.random.choice((0, 500, 2000)),
            memory=GIB,
            cordoned=self.random.random() < 0.2,
            more={"gpu": 1} if self.random.random() < 0.5 else {},
        )
        event = self.random.choice((seen, seen, NodeGone(name=name)))
        self.capacity(self.random.choice(self.joined), event)

    def change_pool(self):
        """Change the limit of a node pool, or disable its autoscaling."""
        seen = NodePoolObserved(
            name="burst",
            nodes=self.random.randrange(3),
            limit=self.random.choice((0, 2)),
            allocatable=self.random.choice(({}, {"cpu": 400, "gpu": 1})),
        )
        event = self.random.choice((seen, seen, NodePoolGone(name="burst")))
        self.capacity(self.random.choice(self.joined), event)

    def change_object(self):
        """Create, change or delete an object that pods refer to, or a whole namespace."""
        kind, name = self.random.choice(
            (
                ("Namespace", "default"),
                *((item.kind, item.name) for item in DEPENDENCIES),
                *((item.kind, item.name) for item in DEPENDENCIES),
            )
        )
        named = {"kind": kind, "name": name, "namespace": "default"}
        seen = ObjectObserved(**named, value=self.random.choice(("", "ALL", "c1")))
        event = self.random.choice((seen, seen, seen, ObjectGone(**named)))
        self.capacity(self.random.choice(self.joined), event)

    def send_heartbeat(self):
        cluster = self.random.choice(self.joined)
        self.heartbeat(cluster, decision=self.state.decided if self.decisions else LogPosition())
        self.capacity(
            cluster, VirtualNodeObserved(target="c2", cordoned=self.random.random() < 0.3)
        )

    def advance_time(self):
        self.tick(self.random.choice((0.0004, 1, 2, 40)), times=self.random.randint(1, 5))

    def send_command(self):
        verb = self.random.choice(list(OperatorAction))
        named = {}
        if verb is OperatorAction.RELEASE and self.state.backlog.proxies:
            chosen = self.random.choice(list(self.state.backlog.proxies.values()))
            named = {"namespace": chosen.namespace, "name": chosen.name}
        cluster = self.random.choice(self.joined)
        self.command(
            id=f"command-{self.random.randint(1, 30)}", verb=verb, cluster=cluster, **named
        )

    def resync_proxies(self):
        cluster = self.random.choice(self.joined)
        if self.random.random() < 0.5:
            self.resync(cluster, subjects.PROXY, *[proxy(f"u{self.random.randint(1, 9)}")])
        else:
            self.resync(cluster, subjects.CAPACITY, node("n1"), pod("p1", "n1", 50))

    def skip_frame(self):
        self.observe(self.random.choice(self.joined), subjects.CAPACITY, node("n0"), number=9_999)

    def store_garbage(self):
        cluster = self.random.choice(self.joined)
        self.store(
            subjects.observation(cluster, subjects.CLUSTER), b"{" * self.random.randint(1, 9)
        )


def fold_tail(state, world):
    """Fold what `state` has not folded yet, in the order of history; check I3 at every cycle."""
    for sequence, subject, data, frame in world.decisions[state.decided.sequence :]:
        while state.observed.sequence < frame.based_on:
            state.observe(*world.observations[state.observed.sequence])
        if frame.index == 0:
            assert state.digest() == frame.state_digest, f"I3 at cycle {frame.cycle}"
            assert state.observed.digest == frame.observations_digest
        state.fold_decision_frame(sequence, subject, data, frame)
    while state.observed.sequence < len(world.observations):
        state.observe(*world.observations[state.observed.sequence])
    return state
