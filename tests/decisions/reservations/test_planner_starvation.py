"""Unusual pods and gangs get a reservation that leads to their start, and keep no useless one."""

import msgspec
import pytest

from mcs.events.constraints import Constraints
from mcs.events.decisions import NodesReserved, ReleaseCause
from mcs.events.groups import Group
from tests.decisions.gpu_world import GPU, PATIENCE_S, RESERVE_AFTER_S, GpuWorld, gpu_node
from tests.log_builder import node, proxy
from tests.support.observed_objects import SANDBOX, rule, runtime_class

LONG_AGO = "2020-01-01T00:00:00Z"


def test_a_spread_gang_reserves_nodes_although_its_members_have_no_cluster_in_common():
    world = GpuWorld(1, 1)
    world.start("a", 1, "c1/n1")
    group = Group(name="g", size=2, spread=True)
    world.create("g1", gpus=8, group=group, pinned_to="c2")
    world.create("g2", gpus=8, group=group, pinned_to="c1")
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"g1": ["c1/n1", "c2/n1"]}


def test_a_spread_gang_reserves_only_as_much_in_a_cluster_as_its_source_may_use_there():
    world = GpuWorld(0, 2, 1)
    world.capacity("c2", rule(limits={GPU: 8}))
    world.start("a", 1, "c3/n1")
    world.create("g1 g2", gpus=8, gang=True, spread=True)
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"g1": ["c2/n1", "c3/n1"]}


def test_a_pod_does_not_reserve_an_empty_node_in_a_cluster_where_its_source_is_at_its_limit():
    world = GpuWorld(0, 2, 1)
    world.capacity("c2", rule(limits={GPU: 8}))
    world.start("endless", 8, "c2/n1")
    world.start("a", 3, "c3/n1")
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"large": ["c3/n1"]}


def test_a_reservation_that_stalls_on_a_limit_tries_another_cluster():
    world = GpuWorld(0, 2, 1)
    world.capacity("c2", rule(limits={GPU: 8}))
    world.start("endless", 1, "c2/n1")
    world.start("a", 6, "c3/n1")
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)
    assert world.reserved == {"large": ["c2/n2"]}

    world.wait(PATIENCE_S)
    assert world.reserved == {"large": ["c3/n1"]}


def test_every_member_of_a_gang_counts_against_a_limit_on_the_number_of_pods():
    world = GpuWorld(0, 1)
    world.capacity("c2", rule(limits={"pods": 4}))
    world.start("a", 1, "c2/n1")
    world.create("g1 g2 g3 g4", gpus=1, gang=True)
    world.wait(RESERVE_AFTER_S)
    world.create("b")
    world.settle()

    assert world.locate("b") is None


def test_a_launcher_does_not_take_the_room_that_its_workers_have_waited_for():
    world = GpuWorld(1)
    world.capacity("c1", node("n2", cpu=16_000))
    world.start("a", 1, "c1/n1")
    group = Group(name="g", size=9)
    world.create("launcher", gpus=0, cpu=16_000, group=group)
    world.create(" ".join(f"w{number}" for number in range(8)), cpu=11_000, group=group)
    world.wait(RESERVE_AFTER_S)
    assert world.reserved == {"launcher": ["c1/n1", "c1/n2"]}

    world.finish("a")
    assert (world.locate("launcher"), world.locate("w7")) == ("c1/n2", "c1/n1")


def test_members_with_a_host_port_do_not_reserve_the_nodes_of_members_that_run():
    world = GpuWorld(3)
    world.start("full-2", 8, "c1/n2")
    world.start("full-3", 8, "c1/n3")
    group = Group(name="g", size=1, conflict="port")
    world.start("g1", 1, "c1/n1", group=group)
    world.create("g2 g3", group=msgspec.structs.replace(group, size=3))
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"g2": ["c1/n2", "c1/n3"]}


def test_a_leader_does_not_reserve_a_cluster_that_could_not_run_its_expected_workers():
    world = GpuWorld(1, 0)
    world.capacity("c2", node(cpu=96_000))
    world.start("a", 1, "c1/n1", cpu=90_000)
    group = Group(name="ray", size=1, inferred=True, expected=2, expected_requests={GPU: 8})
    world.create("head", gpus=0, cpu=16_000, group=group)
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"head": ["c1/n1"]}


@pytest.mark.parametrize("inferred", [False, True])
def test_later_members_of_a_running_group_stay_off_the_node_of_a_large_member(inferred):
    world = GpuWorld(1, 0)
    group = Group(name="ray", size=1, inferred=inferred, expected=1)
    world.start("head", 0, "c1/n1", group=group)
    world.start("a", 1, "c1/n1")
    world.create("large", gpus=8, group=group)
    world.wait(RESERVE_AFTER_S)
    world.create("small", group=group)
    world.wait(60)

    assert (world.reserved, world.locate("small")) == ({"large": ["c1/n1"]}, None)


def test_a_reservation_includes_the_overhead_of_the_runtime_class_in_its_cluster():
    world = GpuWorld(1)
    world.capacity("c1", runtime_class(overhead={"cpu": 500}))
    world.start("a", 1, "c1/n1")
    world.create("large", gpus=8, dependencies=(SANDBOX,))
    world.wait(RESERVE_AFTER_S)

    assert world.state.node_reservations["large"].nodes[0].requests["cpu"] == 1500


def test_a_holder_that_an_older_pod_hides_does_not_keep_an_unusable_node_forever():
    world = GpuWorld(0)
    world.capacity("c1", gpu_node("n1", labels={"model": "a"}))
    world.start("a", 1, "c1/n1")
    rules = Constraints(selector={"model": "a"})
    world.create("large", gpus=8, constraints=rules)
    world.wait(RESERVE_AFTER_S)
    requests = {"cpu": 1000, GPU: 8}
    world.proxies("c1", proxy("ungated", requests=requests, constraints=rules, created=LONG_AGO))
    world.capacity("c1", gpu_node("n1", labels={"model": "b"}))
    world.create("small")
    world.wait(PATIENCE_S)

    assert (world.reserved, world.locate("small")) == ({}, "c1/n1")


def test_a_displaced_holder_remembers_the_node_on_which_it_has_stalled():
    world = GpuWorld(2)
    world.start("six", 6, "c1/n1")
    world.start("endless", 2, "c1/n2")
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)
    world.wait(PATIENCE_S)
    world.proxies("c1", proxy("older", requests={GPU: 8}, created=LONG_AGO))
    world.settle()
    world.finish("older")

    assert world.released[0] is ReleaseCause.UNAVAILABLE
    assert world.reserved == {"large": ["c1/n1"]}


def test_the_known_start_moves_forward_when_the_pod_with_the_last_deadline_ends_early():
    world = GpuWorld(1)
    world.start("week", 1, "c1/n1", deadline_s=7 * 86_400)
    world.start("hour", 1, "c1/n1", deadline_s=3600)
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)
    world.finish("week")
    world.create("day", deadline_s=86_400)
    world.settle()

    assert world.locate("day") is None


def test_a_reservation_is_recorded_in_a_cycle_that_cannot_place_all_pods(monkeypatch):
    monkeypatch.setattr("mcs.decisions.placement.shares.PLACING_BYTES", 1000)
    world = GpuWorld(2)
    world.start("six", 6, "c1/n1")
    world.start("two", 2, "c1/n2")
    world.create("large", gpus=8)
    world.tick(RESERVE_AFTER_S + 60)
    world.create(" ".join(f"u{number}" for number in range(20)), gpus=0)
    events = world.cycle()

    assert len(events) < 20
    assert any(isinstance(event, NodesReserved) for event in events)
