"""Reservations survive whatever clusters report, are reproducible, and keep the log small."""

import random

import msgspec
import pytest

from mcs.decisions.evaluation import reserved
from mcs.events.constraints import Constraints
from mcs.events.decisions import NodesReserved, PodDeferred
from mcs.events.frames import FRAME_BYTES
from mcs.events.groups import Group
from mcs.events.observations import NodeGone, PodObserved
from mcs.quantities import MAX_AMOUNT
from tests.decisions.gpu_world import GPU, RESERVE_AFTER_S, GpuWorld, gpu_node
from tests.log_builder import node, proxy
from tests.support.cycles import SCHEMA_WITH_ROTATION, activate_schema
from tests.support.observed_objects import rule


def name_pods(prefix, count):
    return " ".join(f"{prefix}{number}" for number in range(count))


@pytest.mark.parametrize("change", [NodeGone(name="n2"), node("n2", cpu=8000, cordoned=True)])
def test_a_gang_gives_up_an_unusable_node_even_if_its_other_nodes_could_hold_all_members(change):
    world = GpuWorld(1)
    world.capacity("c1", node("n2", cpu=8000))
    world.start("a", 1, "c1/n1", cpu=95_000)
    group = Group(name="g", size=2)
    world.create("launcher", gpus=0, group=group)
    world.create("worker", gpus=8, group=group)
    world.wait(RESERVE_AFTER_S)
    assert world.reserved == {"launcher": ["c1/n1", "c1/n2"]}

    world.capacity("c1", change)
    world.settle()
    assert world.reserved == {"launcher": ["c1/n1"]}


def test_the_nodes_of_a_spread_gang_do_not_depend_on_the_order_in_which_nodes_were_stored():
    world = GpuWorld(0, 1, 1)
    world.capacity("c1", gpu_node("old"), gpu_node("n1"), NodeGone(name="old"))
    for cluster in "c1", "c2", "c3":
        world.start(f"in-{cluster}", 1, f"{cluster}/n1")
    world.create("g1 g2", gpus=8, gang=True, spread=True)
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"g1": ["c1/n1", "c2/n1"]}


@pytest.mark.parametrize(("name_length", "resource_length"), [(100_000, 1), (2, 100_000)])
def test_long_names_cannot_make_a_decision_too_large_for_the_log(name_length, resource_length):
    world, resource = GpuWorld(0), "example.com/" + "r" * resource_length
    for number in range(4):
        world.capacity("c1", node(str(number) * name_length, more={resource: 2}))
    world.capacity("c1", gpu_node("other"))
    world.proxies("c1", proxy("a", requests={resource: 1}))
    group, long_ago = Group(name="g", size=4), "2020-01-01T00:00:00Z"
    world.settle()
    for number in range(4):
        member = proxy(f"g{number}", requests={resource: 2}, group=group, created=long_ago)
        world.proxies("c1", member)
    world.create("small", gpus=0, cpu=1)

    assert max(len(msgspec.json.encode(event)) for event in world.settle()) < FRAME_BYTES


def test_the_nodes_to_avoid_do_not_make_a_gang_too_large_for_a_cycle():
    world = GpuWorld(0, cycle_bytes=20_000)
    world.capacity("c1", *(gpu_node(f"{number}-{'n' * 200}") for number in range(10)))
    world.capacity("c1", node("spare", cpu=500_000))
    world.create("a")
    world.create(name_pods("large", 10), gpus=8, gang=True)
    world.wait(RESERVE_AFTER_S)
    world.create(name_pods("small", 20), gpus=0, gang=True)
    world.settle()

    assert world.locate("small0") == "c1/spare"
    assert world.placed["small0"].prefers_node


def test_a_reservation_in_another_cluster_does_not_defer_a_long_queue_again(monkeypatch):
    monkeypatch.setattr(reserved, "MAX_MARKED_PODS", 10)
    world = GpuWorld(0, 1)
    world.start("a", 7, "c2/n1")
    world.create("large", gpus=8)
    world.create(name_pods("u", 20), gpus=2)
    world.settle()
    events = world.wait(RESERVE_AFTER_S) + world.finish("large")

    assert any(isinstance(event, NodesReserved) for event in events)
    assert not any(isinstance(event, PodDeferred) for event in events)


def test_a_long_queue_is_still_kept_off_the_reserved_nodes_of_its_source(monkeypatch):
    monkeypatch.setattr(reserved, "MAX_MARKED_PODS", 10)
    world = GpuWorld(1)
    world.start("a", 7, "c1/n1")
    world.create("large", gpus=8)
    world.create(name_pods("u", 20), gpus=2)
    world.wait(RESERVE_AFTER_S)

    assert world.get_verdict("u19").reserved


@pytest.mark.parametrize(
    ("name", "requests"), [("", {"cpu": 1}), ("+a/1", {"cpu": 1}), ("n1", {"pods": 2})]
)
def test_a_gang_with_input_that_kubernetes_would_reject_does_not_stop_the_cycle(name, requests):
    world, group = GpuWorld(0), Group(name="g", size=2)
    world.capacity("c1", node(name, pods=4))
    world.proxies("c1", *(proxy(uid, requests=requests, group=group) for uid in "ab"))

    assert [type(event) for event in world.cycle()] == [PodDeferred] * 2


def change_cluster(world, chance):
    cluster, name = chance.choice(("c1", "c2", "c3")), chance.choice(("n1", "n2", "n3", "", "ü/"))
    amount = chance.choice((0, 4, 8, 8, 8, MAX_AMOUNT))
    unmanaged = {chance.choice(("cpu", "pods", "memory", GPU)): amount}
    change = chance.choice(
        (
            NodeGone(name=name),
            gpu_node(name, amount, cordoned=chance.random() < 0.2),
            gpu_node(name, labels={"model": "a"}, pods=chance.choice((0, 3, MAX_AMOUNT))),
            PodObserved(uid=name, namespace="default", name="p", node=name, requests=unmanaged),
            rule("ALL", limits={chance.choice((GPU, "pods")): chance.choice((3, 16, 10**6))}),
        )
    )
    world.capacity(cluster, change)
    if chance.random() < 0.05:
        world.join("c3", gpu_node("n1"), roles=chance.choice((("source",), ("target",))))
    if chance.random() < 0.1:
        world.heartbeat(cluster, reservable_percent=chance.choice((0, 50, 100, 100)))


def create_or_change_pods(world, chance, step):
    size, source = chance.choice((1, 1, 2, 3)), chance.choice(("c1", "c2"))
    group = Group(
        name=f"g{step}",
        size=size,
        spread=chance.random() < 0.5,
        conflict=chance.choice(("", "port")),
    )
    waiting = [uid for *_, uid in world.state.backlog.queue.waiting]
    for number in range(size):
        uid = chance.choice(waiting) if waiting and chance.random() < 0.1 else f"u{step}-{number}"
        requests = {GPU: chance.choice((0, 1, 3, 8, 8)), "cpu": chance.choice((1000, 50_000))}
        if chance.random() < 0.15:
            requests[chance.choice((GPU, "pods", "x"))] = chance.choice((2, MAX_AMOUNT))
        pod = proxy(
            uid,
            requests=requests,
            group=group if size > 1 else None,
            constraints=Constraints(selector=chance.choice(({}, {}, {}, {"model": "a"}))),
            pinned_to=chance.choice(("", "", "", "", "c2")),
            created=chance.choice((f"2023-11-14T22:{step:02}:00Z",) * 5 + ("", "9" * 30, "2\0")),
            deadline_s=chance.choice((0, 600, 20_000, MAX_AMOUNT)),
        )
        world.proxies(source, pod)


@pytest.mark.parametrize(
    "seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(3, 20))]
)
def test_arbitrary_changes_lead_to_reproducible_decisions_that_come_to_an_end(seed, monkeypatch):
    chance, world, has_reserved = random.Random(seed), GpuWorld(3, 2, 1), False
    if seed % 5 == 0:
        activate_schema(world, SCHEMA_WITH_ROTATION)
        monkeypatch.setattr("mcs.decisions.older_rules.rotating_cycle.MAX_CLASSES", 8)
    elif seed % 5 == 1:
        monkeypatch.setattr("mcs.decisions.queue.reviews.VERDICTS_PER_S", 1)
    for step in range(30):
        create_or_change_pods(world, chance, step)
        change_cluster(world, chance)
        world.wait(chance.choice((10, 600, 4000)))
        if chance.random() < 0.5:
            world.finish(chance.choice(sorted(world.state.backlog.proxies)))
        waiting = [
            uid for uid in world.reserved if world.state.backlog.queue.get_equivalence_class(uid)
        ]
        nodes = [name for uid in waiting for name in world.reserved[uid]]
        assert len(nodes) == len(set(nodes))
        has_reserved |= bool(nodes)

    assert has_reserved
    assert world.replay().digest() == world.state.digest()
