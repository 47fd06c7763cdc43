"""Records a history with the current schema, and the states that the current rules fold.

To record the missing state digests for the current `RULES`, run:

    python -m tests.histories.record

To also record the history for the current `SCHEMA` and `RULES`, add `--history`.

A committed history is never rewritten, because it represents the logs that users have. A new schema
gets a new history, so add its new events to `story` below. New rules get a new history too, because
a cycle can be recomputed only with the rules that decided it. They also get a new file of states
beside each history.

Each history has a file with one snapshot per cycle, written by the version that recorded it.
"""

import base64
import gzip
import json
import sys
from pathlib import Path

import msgspec

from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events import codec, subjects
from mcs.events.constraints import (
    Constraints,
    Dependency,
    NodeSelectorTerm,
    Preference,
    Requirement,
    Taint,
    Toleration,
    TopologyRule,
)
from mcs.events.decisions import Policy, PolicyActivated, SchedulerClaimed
from mcs.events.event import LogPosition
from mcs.events.frames import SCHEMA, digest
from mcs.events.groups import Group
from mcs.events.node_pools import LabelChoices, NodePoolGone, NodePoolObserved
from mcs.events.object_values import Consent
from mcs.events.observations import (
    ClusterLeft,
    DelegateConnected,
    DelegateDelayed,
    DelegateGone,
    DelegateRejected,
    DelegateReported,
    End,
    KubernetesEvent,
    NodeGone,
    ObjectGone,
    ObjectObserved,
    OperatorAction,
    Phase,
    PodGone,
    ProxyGone,
    UnsentManifest,
    VirtualNodeObserved,
)
from mcs.events.tenancy import ReportedSourceRule
from mcs.events.volumes import ClaimState, GuestState
from mcs.log.snapshot_format import encode_snapshot
from mcs.ports import StoredMessage, Stream
from mcs.projections.state import RULES, State
from mcs.runtime.timestamps import format_metav1_time
from tests.log_builder import World, delegate, deleted, node, pod, pods, proxy
from tests.support import volume_reports as reports

FOLDER = Path(__file__).parent


class Recording(World):
    """A world that also records when each decision was stored."""

    def __init__(self, policy=None):
        # This holds a (stream, Stored) pair for each message, in the order of storage.
        self.log = []
        super().__init__(policy)

    def store(self, subject, data):
        sequence = super().store(subject, data)
        self.log.append((Stream.OBSERVATIONS, StoredMessage(sequence, subject, self.now_ns, data)))
        return sequence

    def _append(self, events):
        before = len(self.decisions)
        super()._append(events)
        for sequence, subject, data, _ in self.decisions[before:]:
            self.log.append((Stream.DECISIONS, StoredMessage(sequence, subject, self.now_ns, data)))

    def term(self, number, policy):
        """Start the term of another scheduler, with this policy."""
        events = (
            SchedulerClaimed(term=number, id=f"claim-{number}", version="test"),
            PolicyActivated(rules=RULES, schema=SCHEMA, version="test", policy=policy),
        )
        cycle = build_cycle_frames(self.state, number, events)
        for frame, (subject, data) in zip(cycle.frames, cycle.messages, strict=True):
            sequence = self.state.decided.sequence + 1
            self.decisions.append((sequence, subject, data, frame))
            self.log.append((Stream.DECISIONS, StoredMessage(sequence, subject, self.now_ns, data)))
            self.state.fold_decision_frame(sequence, subject, data, frame)

    def gone(self, uid):
        self.proxies("c1", ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))

    def ended(self, placement, target, end):
        said = {"placement": placement, "namespace": "default", "name": "d"}
        self.delegates(target, "c1", DelegateGone(end=end, **said))

    def read(self):
        """Return the position of the last decision, for heartbeats."""
        return LogPosition(sequence=self.state.decided.sequence, digest=self.state.decided.digest)


def story():
    """Write a history of one federation that contains every kind of event."""
    world = Recording(Policy(cycle_frames=3))
    _join_and_place(world)
    _run_and_end(world)
    _fail_and_mend(world)
    world.term(2, Policy(score="most-replicas", lost_after_s=20, stuck_after_s=5))
    _lose_and_remove(world)
    _leave_home(world)
    _grow(world)
    _make_room(world)
    _wait_in_source(world)
    _start_gang_and_replicas(world)
    _share_and_limit(world)
    _pack_and_reserve(world)
    _restart_gang(world)
    _revoke_unsent_placement(world)
    _follow_first_pod(world)
    _restrict_and_prefer(world)
    _share_fairly(world)
    _compact(world)
    world.mark()
    return world


def _join_and_place(world):
    tainted = node("n2", cpu=4000, taints=(Taint(key="gpu", effect="NoSchedule"),), pool="gpu")
    world.join("c1", node("n1", cpu=500, labels={"zone": "a"}))
    world.join("c2", node("n1", cpu=1000, labels={"zone": "b"}), tainted)
    world.capacity("c2", NodePoolObserved(name="gpu", nodes=1), pod("p1", "n1", 100))
    world.capacity("c2", pods(("p3", "n1", 10), ("p4", "n2", 20), ("p5", "n1", 10)))
    urgent = ObjectObserved(kind="PriorityClass", name="urgent", value="1000;Never")
    world.capacity("c2", urgent, pod("p6", "n1", 10, priority=-5), pods(("p7", "n1", 10, 1000)))
    world.capacity("c2", node("n3", ready=False), NodeGone(name="n3"), NodePoolGone(name="gpu"))
    tpu = {"cpu": 8000, "tpu": 4}
    world.capacity("c2", NodePoolObserved(name="tpu", nodes=0, limit=2, allocatable=tpu))
    account = {"kind": "ServiceAccount", "name": "build", "namespace": "default"}
    world.capacity("c2", ObjectObserved(**account), ObjectGone(**account))
    world.join("c3", node("n1", cpu=300, cordoned=True))
    world.join("c4", roles=("source",))
    world.proxies("c1", VirtualNodeObserved(target="c3", cordoned=True))
    wanted = Constraints(
        selector={"zone": "b"},
        affinity=(
            NodeSelectorTerm(labels=(Requirement(key="zone", operator="In", values=("a", "b")),)),
        ),
        tolerations=(Toleration(key="gpu", operator="Exists"),),
    )
    world.proxies(
        "c1",
        proxy("u1", workload="Job/train"),
        proxy("u2", constraints=wanted, dependencies=(Dependency(kind="Secret", name="s"),)),
        proxy("u3", cpu=9000, priority=7),
        proxy("u4", gates=("example.com/wait",)),
        proxy("u5", pinned_to="c3"),
        proxy("u6", pinned_to="c2"),
        proxy("u7", cpu=100, pinned_to="c1"),
        proxy("u8", cpu=9000, group=Group(name="g", size=2, spread=True)),
        proxy("u11", problem="unreadable annotation"),
    )
    # A cycle has at most three frames here, so the rest is decided in the following cycles.
    for _ in range(4):
        world.cycle()
    world.proxies("c1", proxy("u4"))
    world.cycle()


def _compact(world):
    """Advance by a day, so that the scheduler compacts the log."""
    world.tick(90_000)
    while not world.state.compaction.completed:
        assert world.cycle()


def _change(world):
    """Change a running pod, so that its delegate is updated."""
    world.proxies("c1", proxy("u1", digest="d2"))
    world.cycle()


def _grow(world):
    """Let one pod wait in vain for a scale-up, and another pod get its new node."""
    asked = {"cpu": 1000, "tpu": 4}
    world.proxies("c1", proxy("t1", requests=asked), proxy("t2", requests=asked))
    world.cycle()
    world.delegates("c2", "c1", delegate("t1.1", problem="no node", refused=True, requests=asked))
    world.delegates("c2", "c1", delegate("t2.1", node="tpu-1", requests=asked))
    world.tick(2, times=5)
    world.cycle()


def _make_room(world):
    """Place a high-priority pod by preempting a lower-priority pod."""
    world.capacity("c2", node("n9", cpu=500, labels={"zone": "z"}), pod("p9", "n9", 400))
    now = Dependency(kind="PriorityClass", name="now")
    world.capacity("c2", ObjectObserved(kind=now.kind, name=now.name, value="1000"))
    there = Constraints(selector={"zone": "z"})
    world.proxies("c1", proxy("v1", cpu=400, constraints=there, dependencies=(now,)))
    # This pod waits, because the target has not opened the system class to its source.
    system = Dependency(kind="PriorityClass", name="system-node-critical")
    closed = ObjectObserved(kind=system.kind, name=system.name, value="2000001000;only=c3")
    world.capacity("c2", closed)
    world.proxies("c1", proxy("v2", cpu=400, constraints=there, dependencies=(system,)))
    world.cycle()


def _wait_in_source(world):
    """Let a pod that fits nowhere lose its gate, and let its source add a node and bind it."""
    large = {"cpu": 64_000, "may_stay": True}
    for facts in {}, {"ungated": True, "awaits_node": True}, {"ungated": True, "local_node": "big"}:
        world.proxies("c1", proxy("w1", **large, **facts))
        world.cycle()
    choices = LabelChoices(prefixes=("karpenter.sh/",))
    pool = NodePoolObserved(
        name="any", nodes=0, allocatable={"fpga": 1, "cpu": 1000}, choices=choices, min_priority=-10
    )
    world.capacity("c2", pool)
    world.proxies("c1", proxy("w2", requests={"fpga": 1}))
    world.cycle()
    world.delegates("c2", "c1", delegate("w2.1", problem="no node", awaits_node=True))
    world.delegates("c2", "c1", delegate("t2.1", node="tpu-1", blocker="cannot be updated"))
    world.cycle()


def _start_gang_and_replicas(world):
    """Spread two replicas, and withdraw a gang of which one member cannot start."""
    for cluster in "c1", "c2":
        world.heartbeat(cluster, decision=world.read())
        labels, more = {"region": cluster}, {"gpu": 4}
        world.capacity(cluster, node("g1", labels=labels, more=more, dra_resources=("gpu",)))
        world.capacity(cluster, node("g2", labels=labels, more=more))
    spread = Constraints(topology=(TopologyRule(kind="spread", key="region", selector="web"),))
    gang = Group(name="train", size=2, owner="Job/j1", conflict="port")
    world.proxies(
        "c1", *(proxy(uid, requests={"gpu": 1}, constraints=spread) for uid in ("r1", "r2"))
    )
    world.proxies("c1", *(proxy(uid, requests={"gpu": 1}, group=gang) for uid in ("m1", "m2")))
    for _ in range(3):
        world.cycle()
    target = world.state.ledger.get_latest_placement("m1").target
    world.delegates(target, "c1", delegate("m1.1", node="g1", phase=Phase.RUNNING))
    world.delegates(target, "c1", delegate("m2.1", problem="0/2 nodes"))
    for _ in range(3):
        world.tick(4)
        for cluster in "c1", "c2":
            world.heartbeat(cluster, decision=world.read())
        world.cycle()


def _share_and_limit(world):
    """Place pods with their source's consent, in a new namespace, and as an inferred group."""

    def describe(kind, name, value):
        return ObjectObserved(kind=kind, name=name, value=msgspec.json.encode(value).decode())

    world.heartbeat("c2", decision=world.read(), relay=True, largest_node={"cpu": 4000})
    world.capacity("c2", node("s1", more={"asic": 8}))
    world.capacity(
        "c1", describe("Consent", "default", Consent(services=("c2",), identity=("ALL",)))
    )
    rule = ReportedSourceRule(
        patterns=("ci-*",), max_namespaces=2, limits={"asic": 4}, node_pools=()
    )
    taken = ObjectObserved(kind="NamespaceName", name="ci-taken", namespace="*", value=";closed")
    world.capacity("c2", describe("TenancyPolicy", "c1", rule), taken)
    asked = {"requests": {"asic": 1}}
    group = Group(name="JobSet/a", size=1, inferred=True, expected=2, expected_requests={"asic": 1})
    world.proxies(
        "c1",
        proxy("s1", **asked),
        msgspec.structs.replace(proxy("s2", **asked), namespace="ci-new"),
        msgspec.structs.replace(proxy("s3", **asked), namespace="ci-taken"),
        proxy("s4", group=group, **asked),
        # This pod fits on the node, but exceeds the limit of its source.
        proxy("s5", requests={"asic": 5}),
    )
    for _ in range(3):
        world.cycle()
        world.tick(2)
        for cluster in "c1", "c2":
            world.heartbeat(cluster, decision=world.read(), relay=cluster == "c2")
    world.cycle()


def _pack_and_reserve(world):
    """Pack pods with accelerators, and let a large pod reserve a node, stall and start."""
    sharing = {"fair_sharing": True, "weights": {"v1": 3}}
    world.term(3, Policy(score="auto", lost_after_s=100_000, reserve_after_s=30, **sharing))
    world.heartbeat("c1", decision=world.read(), reservable_percent=90)
    world.capacity("c1", *(node(name, more={"example.com/tpu": 4}) for name in ("t1", "t2")))

    def create(uid, count, **fields):
        created = format_metav1_time(world.now_ns // 10**9)
        requests = {"example.com/tpu": count}
        world.proxies("c1", proxy(uid, created=created, requests=requests, **fields))
        world.cycle()
        world.tick()

    create("t1", 3, deadline_s=200_000)
    create("t2", 2)
    create("t3", 4)
    world.tick(40)
    create("t4", 1)
    create("t5", 2)
    for _ in range(3):
        world.tick(70)
        world.cycle()
    create("t6", 1, deadline_s=60)
    for uid in "t1", "t4", "t6":
        if live := world.state.ledger.get_live_placement(uid):
            world.ended(live.id, "c1", End.SUCCEEDED)
        world.gone(uid)
    world.cycle()


def _restart_gang(world):
    """Let a gang lose a node, wait for a person, and then restart in another cluster."""
    device = {"example.com/npu": 1}
    world.join("c7", roles=("source",))
    world.join("c8", *(node(name, more=device) for name in ("n1", "n2")))

    def create(uids, retries):
        group = Group(name="npu", size=2, owner="Job/npu", workload="job/npu", retries=retries)
        world.proxies("c7", *(proxy(uid, requests=device, group=group) for uid in uids))
        while world.cycle():
            pass

    def delete(uid):
        gone = DelegateGone(placement=f"{uid}.1", namespace="default", name="d", end=End.DELETED)
        world.delegates("c8", "c7", gone)
        world.proxies("c7", ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))

    create(("npu1", "npu2"), 0)
    for uid, name in (("npu1", "n1"), ("npu2", "n2")):
        seen = delegate(f"{uid}.1", phase=Phase.RUNNING, node=name, requests=device)
        world.delegates("c8", "c7", seen)
    world.capacity("c8", NodeGone(name="n2"))
    delete("npu2")
    create(("npu3",), 0)
    world.tick(5, times=10)
    world.join("c9", *(node(name, more=device) for name in ("n1", "n2")))
    create(("npu1", "npu3"), 0)
    create(("npu1", "npu3"), 6)
    delete("npu1")
    create(("npu4",), 5)
    world.delegates("c9", "c7", delegate("npu4.1", phase=Phase.SUCCEEDED, requests=device))
    assert world.state.ledger.get_latest_placement("npu3").target == "c9"


def _revoke_unsent_placement(world):
    """Take a pod away from a target that stops before it has requested the manifest."""
    world.proxies("c7", proxy("unsent", pinned_to="c8"))
    world.cycle()
    world.observe("c8", subjects.CLUSTER, ClusterLeft(reason="stopped"))
    for is_final in (False, True):
        unsent = UnsentManifest(placement="unsent.1", is_final=is_final)
        world.proxies("c7", proxy("unsent", pinned_to="c8", unsent=unsent))
        world.tick(5, times=1 if is_final else 7)
        while world.cycle():
            pass
    assert not world.state.ledger.placements["unsent.1"].live


def _follow_first_pod(world):
    """Let two stuck pods take their new claim to another target, and keep a later pod there."""

    def settle(*uids, claims="data"):
        world.proxies(
            "c7", *(proxy(uid, dependencies=reports.mounts(*claims.split())) for uid in uids)
        )
        for name in "c7", "v1", "v2":
            world.heartbeat(name, decision=world.read())
        while world.cycle():
            pass

    for name, cpu in ("v1", 2000), ("v2", 500):
        world.join(name, node(cpu=cpu, labels={"zone": "a"}), reports.profile())
        world.capacity(name, reports.offer(limit=1 << 30))
    world.capacity("c7", reports.consent("v1", "v2", "c9"), *map(reports.claim, ("data", "x", "y")))
    settle("vol1", "vol2")
    world.capacity("v1", reports.guest(state=GuestState.OPEN, source="c7"))
    world.capacity("c7", reports.claim("data", ClaimState.HELD, "v1", source="c7"))
    ids = "vol1.1", "vol2.1"
    world.delegates("v1", "c7", *(delegate(id, problem="no volume") for id in ids))
    world.tick(5, times=7)
    settle("vol3", claims="x y")
    ended = {"namespace": "default", "name": "d", "end": End.DELETED}
    world.delegates("v1", "c7", *(DelegateGone(placement=id, **ended) for id in ids))
    world.capacity("v1", reports.gone(reports.guest(source="c7")))
    settle()
    world.capacity("c7", reports.claim())
    settle()
    world.capacity("v2", reports.guest(source="c7", affinity=reports.only_on("zone", "a")))
    world.capacity("c7", reports.claim("data", ClaimState.REMOTE, "v2", source="c7"))
    settle("vol4")
    assert world.state.ledger.placements["vol2.2"].target == "v2"


def _share_fairly(world):
    """Divide a cluster by weight, let old pods reserve, and let the owner displace a guest."""
    rule = ObjectObserved(kind="TenancyPolicy", name="ALL", value='{"preemptible":true}')
    guests = ObjectObserved(kind="PriorityClass", name="mcs-guest", value="-5")
    nodes = (node(f"s{number}", more={"example.com/slot": 1}) for number in range(3))
    world.capacity("c1", rule, guests, *nodes)

    def create(source, count):
        fields = {
            "created": format_metav1_time(world.now_ns // 10**9),
            "requests": {"example.com/slot": 1},
        }
        world.proxies(source, *(proxy(f"{source}-{number}", **fields) for number in range(count)))

    def settle():
        while world.cycle():
            pass

    create("v2", 2)
    create("v1", 3)
    settle()
    world.tick(130)
    settle()
    create("c1", 1)
    settle()


def _restrict_and_prefer(world):
    """Place a pod on its preferred node, in the only target that its namespace allows."""
    for name, models in ("v1", "b"), ("v2", "ab"):
        world.capacity(name, *(node(each, labels={"model": each}) for each in models))
    world.capacity("c7", ObjectObserved(kind="Consent", name="default", value='{"pods":["v2"]}'))
    term = NodeSelectorTerm(labels=(Requirement(key="model", operator="In", values=("b",)),))
    constraints = Constraints(preferred=(Preference(weight=100, term=term),))
    world.proxies("c7", proxy("picky", constraints=constraints))
    [placed] = world.cycle()
    assert (placed.target, placed.node) == ("v2", "b")


def _run_and_end(world):
    shown = {"status": msgspec.Raw(b'{"phase":"Running"}'), "annotations": {"example.com/a": "b"}}
    for placement in list(world.state.ledger.placements.values()):
        seen = delegate(placement.id, node=placement.node, phase=Phase.RUNNING, **shown)
        world.delegates(placement.target, "c1", delegate(placement.id), seen)
    world.heartbeat("c2", allocatable={"cpu": 5000}, free={"cpu": 100}, decision=world.read())
    world.tick(1, times=3)
    world.mark()
    _change(world)
    u1, u2 = (world.state.ledger.get_latest_placement(uid) for uid in ("u1", "u2"))
    done = delegate("u1.1", node=u1.node, phase=Phase.SUCCEEDED, requests={})
    pulled = KubernetesEvent(reason="Pulled", message="image there")
    reported = DelegateReported(placement="u1.1", events=(pulled,))
    connected = DelegateConnected(placement="u1.1", subresource="exec")
    world.delegates(u1.target, "c1", reported, connected, done)
    world.proxies("c1", proxy("u1", ended=True), deleted("u1", grace_s=None))
    world.cycle()
    world.ended("u1.1", u1.target, End.SUCCEEDED)
    world.cycle()
    world.gone("u1")
    world.delegates(u2.target, "c1", delegate("u2.1", node=u2.node, deleting=True))
    # The delegate was deleted by someone else, so its proxy is evicted.
    world.cycle()
    world.proxies("c1", deleted("u2"))
    world.ended("u2.1", u2.target, End.DELETED)
    world.cycle()
    world.gone("u2")
    world.cycle()


def _fail_and_mend(world):
    world.proxies("c1", proxy("u8", pinned_to="c2"), proxy("u9", cpu=50), proxy("u10", cpu=50))
    world.cycle()
    u8 = world.state.ledger.get_latest_placement("u8")
    said = {"placement": u8.id, "namespace": "default", "name": "d"}
    rejected = DelegateRejected(reason="QuotaExceeded", message="too much", **said)
    world.delegates("c2", "c1", rejected)
    world.cycle()
    world.store("mcs.obs.c2.capacity", b"\xff not JSON")
    # This frame is on another cluster's subject.
    world.store("mcs.obs.c1.capacity", world.observations[-2][3])
    last, previous = world.channels["c2", subjects.CAPACITY]
    newer = (
        f'{{"schema":{SCHEMA + 1},"cluster":"c2","epoch":{world.epochs["c2"]},"channel":"capacity",'
        f'"number":{last + 1},"previous":"{previous}","at":"","mood":"new","events":['
        '{"type":"node.melted","name":"n1"},{"type":"pod.gone","uid":"p1","why":"new"}]}'
    ).encode()
    world.store("mcs.obs.c2.capacity", newer)
    world.channels["c2", subjects.CAPACITY] = (last + 1, digest("mcs.obs.c2.capacity", newer))
    world.capacity("c2", PodGone(uid="p1"))
    world.cycle()
    number = world.channels["c1", subjects.CAPACITY][0] + 3
    # This frame leaves a gap in the numbering.
    world.observe("c1", subjects.CAPACITY, pod("p2", "n1", 100), number=number)
    world.cycle()
    world.resync("c1", subjects.CAPACITY, node("n1", cpu=600), pod("p2", "n1", 100))
    _, subject, _, data = world.observations[-1]
    # This frame is a duplicate.
    world.store(subject, data)
    world.cycle()
    # A different cluster joins under a known name.
    world.join("c1", id="another", uid="another-cluster")
    member = world.state.membership.members["c1"]
    world.epochs["c1"] = member.epoch
    for name, channel in member.channels.items():
        world.channels["c1", name] = (channel.number, channel.digest)


def _lose_and_remove(world):
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1", by="alice")
    # This command repeats an id, so it is ignored.
    world.command(id="1", verb=OperatorAction.UNCORDON, cluster="c1", by="alice")
    world.command(id="2", verb=OperatorAction.UNCORDON, cluster="c1", by="alice")
    world.proxies("c1", proxy("u11", cpu=10), proxy("u12", cpu=10, pinned_to="c2"))
    world.cycle()
    u11 = world.state.ledger.get_latest_placement("u11")
    world.delegates(u11.target, "c1", delegate("u11.1", problem="0/2 nodes"))
    for _ in range(4):
        world.tick(4)
        for name in ("c1", "c2", "c4"):
            world.heartbeat(name, decision=world.read())
        # c3 is unresponsive, and u11 has found no node.
        world.cycle()
    world.ended("u11.1", u11.target, End.NEVER_CREATED)
    world.cycle()
    world.observe("c4", subjects.CLUSTER, ClusterLeft(reason="stopped"))
    for _ in range(4):
        world.tick(4)
        for name in ("c1", "c2"):
            world.heartbeat(name, decision=world.read())
        world.cycle()
    world.heartbeat("c3")
    world.cycle()
    world.command(
        id="3", verb=OperatorAction.RELEASE, cluster="c1", namespace="default", name="pod-u12"
    )
    world.proxies("c1", deleted("u12"))
    world.cycle()
    world.cycle()
    world.command(id="4", verb=OperatorAction.REMOVE, cluster="c2", by="bob")
    for _ in range(4):
        world.cycle()
    world.join("c2", node("n1", cpu=1000), id="again")
    world.cycle()
    world.proxies("c1", proxy("u13", pinned_to="c2"))
    world.cycle()
    world.command(id="5", verb=OperatorAction.REMOVE, cluster="c2", by="bob")
    world.cycle()
    # c2 rejoins before any of its proxies was released.
    world.join("c2", node("n1", cpu=1000), id="at once")
    world.proxies("c1", proxy("u14", pinned_to="c2"))
    world.cycle()
    said = {"placement": "u14.1", "namespace": "default", "name": "d"}
    world.delegates("c2", "c1", DelegateDelayed(message="no webhook answers", **said))
    world.cycle()


def _leave_home(world):
    """Place two pods locally, and move the one that finds no node to another cluster."""
    world.proxies(
        "c1",
        VirtualNodeObserved(target="c2", cordoned=True),
        proxy("u15", cpu=10, may_stay=True),
        proxy("u16", cpu=10, may_stay=True),
    )
    world.cycle()
    world.proxies("c1", VirtualNodeObserved(target="c2"))
    running = delegate("u15.1", node="n1", phase=Phase.RUNNING)
    world.delegates("c1", "c1", running, delegate("u16.1", problem="0/1 nodes"))
    # c2 is retried after its back-off.
    for _ in range(6):
        world.tick(4)
        for name in ("c1", "c2"):
            world.heartbeat(name, decision=world.read())
        world.cycle()
    world.ended("u16.1", "c1", End.NEVER_CREATED)
    world.proxies("c1", proxy("u16", cpu=10, pinned_to="c2"))
    world.cycle()


def fold(history, before_cycle=None, state=None):
    """Fold a history into a new state, or continue from `state`.

    `before_cycle(state, stored, frame)` is called with the state in which each cycle was decided.
    """
    state = state or State()
    folded = {
        Stream.OBSERVATIONS: state.observed.sequence,
        Stream.DECISIONS: state.decided.sequence,
    }
    for stream, stored in history:
        if stored.sequence <= folded[stream]:
            continue
        if stream is Stream.OBSERVATIONS:
            state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
            continue
        frame, _ = codec.decode_decision(stored.subject, stored.data)
        if frame.index == 0 and before_cycle is not None:
            before_cycle(state, stored, frame)
        state.verify_next_decision(stored.sequence, stored.subject, stored.data)
        state.fold_decision_frame(stored.sequence, stored.subject, stored.data, frame)
    return state


def states(history):
    """Return the digest of the state in which each cycle was decided, and of the last one."""
    digests = {}
    state = fold(history, lambda s, _, frame: digests.update({str(frame.cycle): s.digest()}))
    return digests | {"end": state.digest()}


def snapshots(history):
    """Return a snapshot of the state in which each cycle was decided, two lines each."""
    packed = []
    fold(history, lambda state, _, __: packed.append(encode_snapshot(state, {}, taken_s=0)))
    return b"\n".join(packed)


def lines(log):
    """Format a log as one message per line, with base64 for data that is not UTF-8."""
    for stream, stored in log:
        try:
            data = {"data": stored.data.decode()}
        except UnicodeDecodeError:
            data = {"base64": base64.b64encode(stored.data).decode()}
        message = {
            "stream": stream,
            "sequence": stored.sequence,
            "time_ns": stored.time_ns,
            "subject": stored.subject,
            "digest": digest(stored.subject, stored.data),
            **data,
        }
        yield json.dumps(message)


def read(path):
    """Return the stream, message and recorded digest for each message of a history."""
    for line in path.read_text().splitlines():
        message = json.loads(line)
        data = message["data"].encode() if "data" in message else None
        stored = StoredMessage(
            message["sequence"],
            message["subject"],
            message["time_ns"],
            data if data is not None else base64.b64decode(message["base64"]),
        )
        yield Stream(message["stream"]), stored, message["digest"]


def histories():
    """Return all histories, oldest first."""
    return sorted(FOLDER.glob("schema-*.jsonl"), key=numbers)


def numbers(path):
    """Return the schema and rules numbers of a history, from its first claim."""
    claim = next(stored for stream, stored, _ in read(path) if stream is Stream.DECISIONS)
    frame, _ = codec.decode_decision(claim.subject, claim.data)
    (policy,) = (event for event in frame.events if isinstance(event, PolicyActivated))
    return policy.schema, policy.rules


def states_of(path, rules=RULES):
    """Return the file of the states that these rules fold from a history."""
    return path.with_name(f"{path.stem}.rules-{rules}.json")


def snapshots_of(path):
    """Return the file of a history's snapshots."""
    return path.with_suffix(".snapshots.gz")


def main(arguments):
    if "--history" in arguments:
        known = [numbers(path) for path in histories()]
        if (SCHEMA, RULES) in known:
            sys.exit(f"the history of schema {SCHEMA} and rules {RULES} exists")
        again = any(schema == SCHEMA for schema, _ in known)
        path = FOLDER / f"schema-{SCHEMA}{f'-rules-{RULES}' if again else ''}.jsonl"
        told = story().log
        path.write_text("".join(line + "\n" for line in lines(told)))
        snapshots_of(path).write_bytes(gzip.compress(snapshots(told), mtime=0))
    for history in histories():
        if not states_of(history).exists():
            log = [(stream, stored) for stream, stored, _ in read(history)]
            states_of(history).write_text(json.dumps(states(log), indent=1) + "\n")


if __name__ == "__main__":
    main(sys.argv[1:])
