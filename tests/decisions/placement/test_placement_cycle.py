"""Fast placement gives the same result as the simple one in ``reference_placement``."""

import random

import msgspec
import pytest

from mcs.decisions.cycle import create_placement_cycle
from mcs.decisions.cycle_budget import CycleBudget
from mcs.events.constraints import (
    Constraints,
    Dependency,
    NodeSelectorTerm,
    Preference,
    Requirement,
    Taint,
    Toleration,
)
from mcs.events.decisions import PodDeferred, PodPlaced, Policy
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import NodeGone, ObjectObserved, Phase, PodGone
from tests.decisions.kernels import seeds_with_kernels, use
from tests.decisions.reference_placement import ReferencePlacement
from tests.log_builder import World, delegate, namespace, node, pod, proxy
from tests.random_histories import RandomWorld

UNBOUNDED = Policy(cycle_bytes=1 << 40, cycle_frames=1 << 40)
URGENT, POLITE = (Dependency(kind="PriorityClass", name=name) for name in ("urgent", "polite"))
SCORES = (
    "most-replicas",
    "binpack",
    "spread",
    "prefer:c2,c0",
    "prefer-home",
    "2*most-replicas+spread",
    "prefer-home+binpack",
    "cheapest",
)


@pytest.fixture(autouse=True)
def review_all_classes_in_every_cycle(monkeypatch):
    monkeypatch.setattr("mcs.decisions.queue.reviews.VERDICTS_PER_S", 1 << 40)


def agree(state):
    """Check that both placements give the same events for a state."""
    budget = CycleBudget(UNBOUNDED)
    assert create_placement_cycle(state, budget).run()
    plain = ReferencePlacement(state)

    placed = {
        e.uid: (e.target, e.node) for e in budget.accepted_decisions if isinstance(e, PodPlaced)
    }
    deferred = {e.uid: e.reasons for e in budget.accepted_decisions if isinstance(e, PodDeferred)}
    assert placed == plain.placed
    assert plain.victims == {
        e.uid: e.victims
        for e in budget.accepted_decisions
        if isinstance(e, PodPlaced) and e.victims
    }
    assert deferred == list_expected_deferrals(state, plain.reasons)


def list_expected_deferrals(state, reasons):
    """Return the reasons of each new pod of a class, or else of its first pod if they changed."""
    backlog, expected = state.backlog, {}
    for pods in backlog.queue.classes.values():
        waiting = [backlog.proxies[uid] for *_, uid in pods.orders if uid in reasons]
        new = [each for each in waiting if each.deferred_class != pods.id]
        changed = [
            each for each in waiting[:1] if backlog.get_recorded_verdicts(each) != reasons[each.uid]
        ]
        expected |= {each.uid: reasons[waiting[0].uid] for each in new or changed}
    return expected


@pytest.mark.parametrize(("seed", "kernel"), seeds_with_kernels(range(30)))
def test_placement_matches_the_reference_implementation_in_random_histories(
    seed, kernel, monkeypatch
):
    use(monkeypatch, kernel)
    RandomWorld(seed, lambda state, _: agree(state)).run(60)


class Market:
    """Clusters with many kinds of nodes; pods of many shapes are created and deleted."""

    def __init__(self, seed, scores=SCORES, gpu_share=0.0):
        self.random, self.gpu_share = random.Random(seed), gpu_share
        self.world = World(Policy(score=self.random.choice(scores)))
        self.clusters = [f"c{number}" for number in range(self.random.randint(1, 6))]
        self.pods, self.serial, self.bound = [], 0, []
        for name in self.clusters:
            self.world.join(name, *[self.node(n) for n in range(self.random.randint(0, 30))])
            if self.random.random() < 0.5:  # nearly full
                for number in range(30):
                    cpu, priority = self.random.choice((450, 900, 3900)), self.random.choice((0, 7))
                    event = pod(f"full-{name}-{number}", f"n{number}", cpu, priority)
                    self.world.capacity(name, event)
            for known in ("urgent", "polite")[: self.random.randrange(3)]:
                value = self.random.choice(("5", "1000", "1000;Never"))
                self.world.capacity(
                    name, ObjectObserved(kind="PriorityClass", name=known, value=value)
                )

    def node(self, number):
        chance = self.random
        gpus = (
            {"more": {"nvidia.com/gpu": chance.choice((1, 4))}}
            if chance.random() < 0.3 + self.gpu_share
            else {}
        )
        taints = (Taint(key="gpu", effect="NoSchedule"),) if gpus and chance.random() < 0.5 else ()
        labels = {"zone": chance.choice("ab"), "kubernetes.io/hostname": f"n{number}"}
        if chance.random() < 0.2:
            labels["price"] = chance.choice(("0.5", "3", "much"))
        return node(
            f"n{number}",
            cpu=chance.choice((500, 1000, 4000)),
            pods=chance.choice((3, 110)),
            labels=labels,
            taints=taints,
            ready=chance.random() < 0.9,
            cordoned=chance.random() < 0.1,
            **gpus,
        )

    def pool(self):
        """A pool that grows to some size, or does not."""
        chance, like = self.random, self.node(0)
        return NodePoolObserved(
            name=chance.choice(("small", "large")),
            nodes=chance.randrange(3),
            limit=chance.choice((0, 4)),
            allocatable=chance.choice(({}, like.allocatable)),
            labels={"zone": "b"},
            taints=like.taints,
        )

    def proxy(self):
        chance = self.random
        self.serial += 1
        requests = {"cpu": chance.choice((0, 100, 300, 900))}
        if chance.random() < 0.2 + self.gpu_share:
            requests["nvidia.com/gpu"] = chance.choice((1, 1, 2, 4)) if self.gpu_share else 1
        if chance.random() < 0.3:
            requests["memory"] = chance.choice((1 << 20, 1 << 33))
        constraints = Constraints()
        if chance.random() < 0.4:
            zones = NodeSelectorTerm(
                labels=(Requirement(key="zone", operator="In", values=("a", "c")),)
            )
            by_name = NodeSelectorTerm(
                fields=(Requirement(key="metadata.name", operator="In", values=("n3",)),)
            )
            constraints = Constraints(
                selector=chance.choice(({}, {"zone": "b"}, {"kubernetes.io/hostname": "n2"})),
                affinity=chance.choice((None, (zones,), (by_name, zones))),
                tolerations=chance.choice(((), (Toleration(key="gpu", operator="Exists"),))),
                preferred=chance.choice(
                    (
                        (),
                        (Preference(weight=100, term=zones),),
                        (Preference(weight=7, term=zones), Preference(weight=30, term=by_name)),
                    )
                ),
            )
        return proxy(
            f"u{self.serial:05d}",
            requests=requests,
            constraints=constraints,
            priority=chance.choice((0, 0, 5)),
            dependencies=chance.choice(((), (), (URGENT,), (POLITE,))),
            pinned_to=chance.choice(("", "", "", "c0", "c9")),
        )

    def churn(self):
        """Pods and nodes come, change and go, and more pods wait."""
        chance, world = self.random, self.world
        for name in self.clusters:
            for _ in range(chance.randint(0, 4)):
                self.serial += 1
                where, cpu = f"n{chance.randrange(32)}", chance.choice((50, 400))
                event = pod(f"p{self.serial}", where, cpu, chance.choice((0, 0, 7)))
                world.capacity(name, event)
                self.pods.append((name, event.uid))
            for _ in range(chance.randint(0, 2)):
                world.capacity(name, self.node(chance.randrange(32)))
            if chance.random() < 0.3:
                world.capacity(name, NodeGone(name=f"n{chance.randrange(32)}"))
            if chance.random() < 0.2:
                world.capacity(name, self.pool())
        for name, uid in chance.sample(self.pods, min(len(self.pods), chance.randint(0, 6))):
            world.capacity(name, PodGone(uid=uid))
        source = chance.choice(self.clusters)
        world.proxies(source, *[self.proxy() for _ in range(chance.randint(1, 12))])

    def bind(self, events):
        for event in events:
            if isinstance(event, PodPlaced) and self.random.random() < 0.6:
                chosen = self.random.choice((event.node, f"n{self.random.randrange(32)}"))
                seen = delegate(
                    event.placement, node=chosen, phase=Phase.RUNNING, requests=event.requests
                )
                self.world.delegates(event.target, event.source, seen)


@pytest.mark.parametrize(("seed", "kernel"), seeds_with_kernels(range(40)))
def test_placement_matches_the_reference_implementation_under_every_policy(
    seed, kernel, monkeypatch
):
    use(monkeypatch, kernel)
    market = Market(seed)
    for _ in range(12):
        market.churn()
        agree(market.world.state)
        market.bind(market.world.cycle())
        agree(market.world.state)
    assert market.world.replay().digest() == market.world.state.digest()


@pytest.mark.parametrize(("seed", "kernel"), seeds_with_kernels(range(24)))
def test_packing_matches_the_reference_implementation(seed, kernel, monkeypatch):
    use(monkeypatch, kernel)
    market = Market(seed, ("auto", "auto", "3*auto+prefer:c1"), gpu_share=0.5)
    for _ in range(12):
        market.churn()
        agree(market.world.state)
        market.bind(market.world.cycle())
        agree(market.world.state)


def test_computing_placements_does_not_change_the_state_until_the_decisions_are_folded():
    world = World()
    world.join("c1", node(cpu=400))
    world.proxies("c1", proxy("u1"), proxy("u2"), proxy("u3"))
    twice = [CycleBudget(UNBOUNDED), CycleBudget(UNBOUNDED)]
    for budget in twice:
        create_placement_cycle(world.state, budget).run()

    assert twice[0].accepted_decisions == twice[1].accepted_decisions
    assert [type(event) for event in twice[0].accepted_decisions] == [
        PodPlaced,
        PodPlaced,
        PodDeferred,
    ]


def test_the_prefer_home_policy_places_pods_in_their_source_cluster_until_it_is_full():
    world = World(Policy(score="prefer-home"))
    for name, nodes in (("c1", 1), ("c2", 1), ("c3", 5)):
        world.join(name, *[node(f"n{number}", cpu=200) for number in range(nodes)])
    for source in ("c1", "c2"):
        world.proxies(source, *[proxy(f"{source}-{n}", requests={"cpu": 100}) for n in range(3)])

    targets = {event.uid: event.target for event in world.cycle()}
    assert targets == {
        "c1-0": "c1",
        "c1-1": "c1",
        "c1-2": "c3",
        "c2-0": "c2",
        "c2-1": "c2",
        "c2-2": "c3",
    }


def placed(events):
    return [event.uid for event in events if isinstance(event, PodPlaced)]


HOMES = [namespace(name) for name in ("a", "b", "quiet", "waits", "z")]


def in_namespace(namespace, count, **fields):
    each = [proxy(f"{namespace}-{number:04d}", **fields) for number in range(count)]
    return [msgspec.structs.replace(event, namespace=namespace) for event in each]


def test_many_pods_in_other_namespaces_do_not_delay_the_pods_of_a_small_namespace():
    world = World(Policy(cycle_bytes=20_000))
    world.join("c1", node(cpu=1_000_000, pods=10_000), *HOMES)
    early, late = "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"
    for flood in ("a", "b"):
        world.proxies("c1", *in_namespace(flood, 400, created=early))
    world.proxies("c1", *in_namespace("quiet", 3, created=late))
    first = placed(world.cycle())

    assert {"quiet-0000", "quiet-0001", "quiet-0002"} <= set(first)
    assert {uid[0] for uid in first} == {"a", "b", "q"}
    assert len(first) > 20  # the rest of the smaller namespace's share is used


def test_a_cycle_stops_placing_ungrouped_pods_when_its_decisions_reach_the_size_limit(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 20_000)
    small, large = World(Policy(cycle_bytes=20_000)), World()
    for world in (small, large):
        world.join("c1", node(cpu=1_000_000, pods=10_000), *HOMES)
        world.proxies("c1", *in_namespace("a", 400), *in_namespace("z", 40, cpu=9_000_000))
    cycles = [large.cycle() for _ in range(40)]

    assert abs(len(placed(cycles[0])) - len(placed(small.cycle()))) <= 1
    assert max(map(len, cycles)) < 400
    assert len({uid for events in cycles for uid in placed(events)}) == 400
    events = [event for cycle in cycles for event in cycle]
    deferred = [event.uid for event in events if isinstance(event, PodDeferred)]
    assert len(deferred) == len(set(deferred)) == 40


def test_a_namespaces_unused_share_of_a_cycle_goes_to_the_other_namespaces():
    world = World(Policy(cycle_bytes=20_000))
    world.join("c1", node(cpu=1_000_000, pods=10_000), *HOMES)
    world.proxies("c1", *in_namespace("a", 400))
    alone = len(placed(world.cycle()))
    other = World(Policy(cycle_bytes=20_000))
    other.join("c1", node(cpu=1_000_000, pods=10_000), *HOMES)
    other.proxies("c1", *in_namespace("a", 400), *in_namespace("z", 1, cpu=9_000_000))

    assert len(placed(other.cycle())) == alone


def test_constant_changes_in_one_cluster_do_not_delay_placements_in_another_cluster():
    world = World()
    world.join("c1", node(cpu=300), *HOMES)
    world.join("c2", node(cpu=1000))
    world.proxies("c1", *in_namespace("waits", 50, cpu=900, pinned_to="c1"))
    world.cycle()
    for number in range(20):
        event = pod(f"p{number}", "n1", 10) if number % 2 else PodGone(uid=f"p{number - 1}")
        world.capacity("c1", event)
        world.proxies("c2", proxy(f"u{number}", cpu=10, created=f"2026-02-01T00:00:{number:02d}Z"))
        assert placed(world.cycle()) == [f"u{number}"]


def prefers(uid, weight, **labels):
    """Return a pod that prefers nodes with these labels."""
    terms = [
        NodeSelectorTerm(labels=(Requirement(key=key, operator="In", values=(value,)),))
        for key, value in labels.items()
    ]
    preferred = tuple(Preference(weight=weight, term=term) for term in terms)
    return proxy(uid, cpu=1000, constraints=Constraints(preferred=preferred))


def test_a_preferred_node_affinity_favors_matching_clusters_but_does_not_exclude_the_others():
    world = World()
    world.join("large", *[node(f"n{n}", cpu=9000) for n in range(9)])
    world.join("near", node("n", cpu=2000, labels={"region": "north"}))
    world.proxies("large", *[prefers(f"u{n}", 100, region="north") for n in range(3)])
    targets = [event.target for event in world.cycle()]
    assert targets == ["near", "near", "large"]

    world.proxies("large", prefers("v", 100, region="south"))
    assert [event.target for event in world.cycle()] == ["large"]


def test_a_preferred_node_affinity_ignores_nodes_whose_taints_the_pod_does_not_tolerate():
    taint = Taint(key="gpu", effect="NoSchedule")
    world = World()
    world.join("a", node("n1"), node("n2", labels={"disk": "ssd"}, taints=(taint,)))
    world.join("b", node("n1", cpu=1000, labels={"disk": "ssd"}))
    world.proxies("a", prefers("u", 50, disk="ssd"))
    assert [event.target for event in world.cycle()] == ["b"]
