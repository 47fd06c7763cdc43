"""A pod that fits nowhere goes to a cluster that can add a node for it, one cluster at a time."""

import pytest

from mcs.decisions.capacity.scale_up import get_scale_up_timeout_s
from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events.constraints import Constraints, Taint, Toleration
from mcs.events.decisions import (
    PlacementWithdrawn,
    PodDeferred,
    Policy,
    PolicyActivated,
    TerminationCause,
)
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolGone, NodePoolObserved
from mcs.events.observations import Phase
from mcs.projections.backoff import NodePoolBackoffKey
from mcs.projections.decision_folds import fold_decision
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import RULES
from tests.decisions.capacity.autoscaled_clusters import (
    GPU,
    POLICY,
    federation,
    gpus,
    placed,
    places,
    pool,
    refused,
    waiting,
)
from tests.log_builder import World, delegate, node, pod, proxy

SCHEMA_WITH_AUTOSCALING = 4


def test_a_pod_that_fits_nowhere_goes_to_a_cluster_that_can_scale_up():
    world = federation(c2=[pool()])

    assert placed(world, gpus("u1")) == {"u1": ("c2", "+a100/1")}
    assert world.cycle() == ()


def test_existing_nodes_are_preferred_to_scaling_up():
    world = federation(c2=[pool(gpus=0)])

    assert placed(world, proxy("u1", cpu=3000)) == {"u1": ("c1", "n1")}


def test_eight_pods_of_one_gpu_share_one_new_node_with_eight_gpus():
    world = federation(c2=[pool()])
    first = placed(world, *[gpus(f"u{number}") for number in range(8)])

    assert set(first.values()) == {("c2", "+a100/1")}
    assert placed(world, gpus("whole", 8)) == {"whole": ("c2", "+a100/2")}
    assert placed(world, gpus("more")) == {}


def test_a_pool_scales_up_only_to_its_limit():
    world = federation(c2=[pool(nodes=1)])

    assert placed(world, gpus("u1", 8), gpus("u2", 8)) == {"u1": ("c2", "+a100/1")}
    world.capacity("c2", pool(nodes=2))
    assert world.cycle() == ()
    world.capacity("c2", pool(nodes=0))
    assert places(world.cycle()) == {"u2": ("c2", "+a100/2")}


def test_a_node_pool_without_a_node_limit_offers_its_remaining_capacity_as_one_large_node():
    world = federation(c2=[pool(limit=0, gpus=20)])

    assert len(placed(world, gpus("u1", 16), gpus("u2", 4), gpus("u3", 4))) == 2


def test_a_pod_must_tolerate_the_taints_of_a_new_node():
    world = federation(c2=[pool(taints=(Taint(key="gpu", effect="NoSchedule"),))])
    tolerant = Constraints(tolerations=(Toleration(key="gpu", operator="Exists"),))

    assert placed(world, gpus("u1"), gpus("u2", constraints=tolerant)).keys() == {"u2"}


def test_prospective_nodes_are_assumed_to_run_linux_and_to_have_enough_ephemeral_storage():
    linux = Constraints(selector={"kubernetes.io/os": "linux"})
    asks = {"cpu": 1000, GPU: 1, "ephemeral-storage": 10 << 30}
    wants = proxy("u1", requests=asks, constraints=linux)
    assert placed(federation(c2=[pool()]), wants) == {"u1": ("c2", "+a100/1")}
    windows = pool(labels={"kubernetes.io/os": "windows"})
    assert placed(federation(c2=[windows]), wants) == {}


@pytest.mark.parametrize(
    "gone", [NodePoolGone(name="a100"), NodePoolObserved(name="a100", nodes=1)]
)
def test_a_pool_that_can_no_longer_scale_up_gets_no_pod(gone):
    world = federation(c2=[pool()])
    world.capacity("c2", gone)

    assert placed(world, gpus("u1")) == {}


def test_a_group_can_use_existing_and_prospective_nodes_together():
    world = federation(c2=[pool()])
    world.capacity("c2", node("gpu", cpu=9000, more={GPU: 2}))
    group = Group(name="train", size=4)
    members = [gpus(f"u{number}", group=group) for number in range(4)]

    found = placed(world, *members)
    assert sorted(found.values()) == [("c2", "+a100/1")] * 2 + [("c2", "gpu")] * 2


def test_a_delegate_that_waits_for_a_new_node_uses_no_existing_capacity():
    world = federation(c2=[pool()])
    placed(world, proxy("u1", requests={"cpu": 90_000, GPU: 8}))
    world.delegates("c2", "c1", waiting("u1.1"))

    assert placed(world, proxy("u2", cpu=3900, pinned_to="c2")) == {"u2": ("c2", "n1")}


def test_a_delegates_requests_move_from_the_prospective_node_to_the_real_node_when_it_is_bound():
    world = federation(c2=[pool()])
    placed(world, gpus("u1", 8), gpus("u2", 8))
    new = node("real", cpu=96_000, more={GPU: 8})
    bound = delegate("u1.1", node="real", phase=Phase.RUNNING, requests={"cpu": 1000, GPU: 8})
    world.capacity("c2", pool(nodes=1))
    world.delegates("c2", "c1", bound)
    world.capacity("c2", new)

    assert placed(world, gpus("u3")) == {}
    assert world.state.inventory.get_used("c2", "real")[GPU] == 8


def test_binding_a_delegate_to_a_new_node_does_not_recompute_every_prospective_node():
    world = federation(c2=[pool(limit=100)])
    placed(world, gpus("u1"), gpus("u2"))
    usage = world.state.inventory.usage["c2"]
    before = usage.change_count
    world.delegates("c2", "c1", delegate("u1.1", node="real", requests={"cpu": 1000, GPU: 1}))
    world.delegates("c2", "c1", delegate("u2.1", node="real", requests={"cpu": 1000, GPU: 1}))

    assert usage.change_count - before < 10


def test_a_delegate_is_not_moved_while_its_new_node_boots():
    world = federation(c2=[pool()], c3=[pool()])
    placed(world, gpus("u1"))
    world.delegates("c2", "c1", waiting("u1.1"))
    world.tick(590)
    assert world.cycle() == ()
    world.tick(20)

    (withdrawal,) = world.cycle()
    assert isinstance(withdrawal, PlacementWithdrawn)
    assert (withdrawal.reason, withdrawal.unstarted_only) == (TerminationCause.CANNOT_START, True)


@pytest.mark.parametrize(
    ("requested_gpus", "report", "timeout_s"),
    [
        (0, {}, 0),
        (0, {"awaits_node": True}, 900),
        (0, {"awaits_node": True, "node": "n1"}, 0),
        (1, {}, 600),
        (1, {"awaits_node": True}, 900),
        (1, {"refused": True}, 0),
    ],
)
def test_the_scale_up_timeout_depends_on_the_autoscalers_answer(requested_gpus, report, timeout_s):
    world = federation(c2=[pool()])
    placed(world, gpus("u1", requested_gpus, pinned_to="c2"))
    world.delegates("c2", "c1", waiting("u1.1", **report))

    assert get_scale_up_timeout_s(world.state, world.state.ledger.placements["u1.1"]) == timeout_s


def test_a_delegate_stays_for_15_minutes_if_an_autoscaler_adds_a_node_that_mcs_did_not_plan():
    world = federation()
    ((target, _),) = placed(world, proxy("u1")).values()
    world.delegates(target, "c1", waiting("u1.1", awaits_node=True))
    world.tick(890)
    assert world.cycle() == ()
    world.tick(20)

    assert [type(event) for event in world.cycle()] == [PlacementWithdrawn]


def test_a_pod_moves_to_another_node_pool_if_the_autoscaler_refuses_to_add_a_node():
    world = federation(c2=[pool()], c3=[pool()])

    assert [type(event) for event in refused(world)] == [PlacementWithdrawn]
    assert places(world.cycle()) == {"u1": ("c3", "+a100/1")}


def test_a_pod_whose_scale_up_was_refused_stays_if_it_fits_in_no_other_cluster():
    world = federation(c2=[pool()])

    assert refused(world) == ()


def test_the_back_off_of_a_node_pool_grows_each_time_its_scale_up_fails():
    world = federation(c2=[pool()], c3=[pool(limit=1)])
    refused(world)
    world.cycle()
    assert placed(world, gpus("u2", 8)) == {}, "c3 cannot add a node, and c2 is backed off"

    world.tick(50)
    assert places(world.cycle()) == {"u2": ("c2", "+a100/1")}
    world.state.back_off(NodePoolBackoffKey("c2", "a100"), "again")
    assert world.state.rests.known["c2/+a100/"].wait_ms == 80_000


def test_the_back_off_of_a_node_pool_ends_when_a_pod_is_bound_to_a_new_node_in_that_pool():
    world = federation(c2=[pool()], c3=[pool(limit=1)])
    placed(world, gpus("early", 8))
    refused(world)
    assert world.state.rests.get_node_pool_backoffs(world.state.elapsed_ms)
    world.delegates("c2", "c1", delegate("early.1", node="new"))

    assert not world.state.rests.known


def test_a_pod_that_cannot_start_on_its_node_causes_no_scale_up_elsewhere():
    world = federation(c2=[pool()])
    placed(world, proxy("u1", cpu=3000))
    broken = delegate("u1.1", node="n1", problem="ErrImagePull", started=False)
    world.capacity("c2", pod("p", "n1", 4000))
    world.capacity("c3", pod("p", "n1", 4000))
    world.delegates("c1", "c1", broken)
    world.tick(1000)

    assert world.cycle() == ()


def test_a_pod_waiting_for_a_new_node_can_move_even_if_an_identical_bound_pod_cannot():
    world = federation(c2=[node("gpu", cpu=9000, more={GPU: 1}), pool()])
    assert placed(world, gpus("u1"), gpus("u2")) == {"u1": ("c2", "gpu"), "u2": ("c2", "+a100/1")}
    broken = delegate("u1.1", node="gpu", problem="ErrImagePull", started=False)
    world.delegates("c2", "c1", broken, waiting("u2.1", refused=True))
    world.capacity("c3", pool())
    world.tick(31)

    assert [event.uid for event in world.cycle()] == ["u2"]


@pytest.mark.parametrize("created", ["", "now", "today", "yesterday"])
def test_a_pod_with_an_invalid_creation_timestamp_triggers_a_scale_up_without_delay(created):
    world = federation(Policy(grow_after_s=60), c2=[pool()])

    assert placed(world, gpus("u1", created=created)) == {"u1": ("c2", "+a100/1")}


def test_the_scale_up_delay_gives_running_pods_time_to_end():
    world = federation(Policy(grow_after_s=60, max_gap_s=1000, lost_after_s=10_000), c2=[pool()])
    created = "2023-11-14T22:13:21Z"  # when the log begins
    world.proxies("c1", gpus("u1", created=created))
    assert [type(event) for event in world.cycle()] == [PodDeferred]
    world.tick(30)
    assert world.cycle() == ()
    world.tick(31)

    assert places(world.cycle()) == {"u1": ("c2", "+a100/1")}


def test_a_scheduler_restored_from_a_snapshot_decides_to_scale_up_at_the_same_time_i4():
    world = World(Policy(grow_after_s=3, max_gap_s=1000, lost_after_s=10_000))
    world.now_ns += 500_000_000  # log time begins between two seconds
    world.join("c1", pool())
    world.proxies("c1", gpus("u1", created="2023-11-14T22:13:21Z"))
    for _ in range(25):
        world.tick(0.2)
        assert compute_cycle_decisions(world.state) == compute_cycle_decisions(
            deserialize_state(serialize_state(world.state))
        )
        world.cycle()

    assert world.state.ledger.get_live_placement("u1") is not None


def test_a_snapshot_preserves_the_node_pools():
    world = federation(c2=[pool()])
    again = deserialize_state(serialize_state(world.state))

    assert again.digest() == world.state.digest()
    assert again.inventory.prospects.nodes == world.state.inventory.prospects.nodes


def test_node_pools_are_ignored_while_a_scheduler_without_autoscaling_support_is_active():
    world = federation(c2=[pool()])
    older = PolicyActivated(
        rules=RULES, schema=SCHEMA_WITH_AUTOSCALING - 1, version="old", policy=POLICY
    )
    fold_decision(world.state, older, 9)
    world.capacity("c2", pool(name="late"))

    assert not world.state.inventory.prospects.pools
    assert world.state.outdated
