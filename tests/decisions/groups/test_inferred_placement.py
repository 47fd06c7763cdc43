"""The pods of an inferred group stay together, but are never worse off than plain pods."""

import pytest

from mcs.events.constraints import Constraints
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    GroupTooLarge,
    Insufficient,
    PlacementWithdrawn,
)
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, DelegateRejected, End, OperatorAction, Phase
from mcs.kubernetes.nodes.node_pools import parse_node_pool_option
from mcs.planning.engine import decide_until_stable
from mcs.query.why.explanation import describe_pod_state
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import node, proxy
from tests.support.observed_objects import rule

GPU = {"cpu": 200, "gpu": 1}
TOO_SMALL = Excluded(reason=Exclusion.NO_NODES, detail="that are large enough")


def elsewhere(cluster):
    return Excluded(reason=Exclusion.GROUP_ELSEWHERE, detail=cluster)


class InferredWorld(GangWorld):
    def add(self, uids, group=None, **fields):
        """Report new members, which may run in their source unless `fields` say otherwise."""
        declared = Group(name="RayCluster/ray", size=1, inferred=True, **(group or {}))
        fields = {"may_stay": True, **fields}
        self.proxies("c1", *(proxy(uid, group=declared, **fields) for uid in uids.split()))

    def place_soon(self):
        self.wait(2)
        return self.place()

    def add_gpus(self, cluster, count=2):
        self.capacity(cluster, node("gpu", cpu=200 * (count + 1), more={"gpu": count}))

    def start_head_in_c2(self):
        self.add("head", pinned_to="c2", may_stay=False)
        assert self.place_soon() == {"head": "c2"}
        self.report("head")

    def describe(self, uid):
        return "".join(span.text for span in describe_pod_state(self.state, uid))


def test_a_small_first_pod_goes_to_the_cluster_that_fits_the_pods_that_appear_with_it():
    world = InferredWorld(50, 0)
    world.add_gpus("c2")
    world.add("head")
    world.wait(1)
    assert world.settle() == []
    world.add("w1 w2", requests=GPU)
    world.restore_snapshot()

    assert world.place_soon() == all_in("c2", "head w1 w2")


def test_a_steady_stream_of_new_members_delays_the_group_by_ten_seconds_at_most():
    world = InferredWorld(50)
    for second in range(10):
        world.add(f"m{second}")
        assert world.place() == {}
        world.wait(1)

    assert len(world.place()) == 10


def test_later_members_follow_at_once():
    world = InferredWorld(50, 3)
    world.start_head_in_c2()
    world.add("w1 w2")

    assert world.place() == all_in("c2", "w1 w2")


def test_a_group_that_has_its_stated_size_is_placed_at_once_and_admitted_as_a_whole():
    world = InferredWorld(2, 3)
    world.add("m0 m1 m2", {"expected": 3})

    assert world.place() == all_in("c2", "m0 m1 m2")
    assert world.state.ledger.get_live_placement("m0").gang.gated


def test_a_leader_whose_workers_are_created_later_starts_where_they_will_fit():
    world = InferredWorld(2, 4, score="prefer-home")
    world.add("leader", {"expected": 4})
    world.wait(5)

    assert world.place() == {"leader": "c2"}
    world.add("w1 w2 w3", {"expected": 4})
    assert world.place() == all_in("c2", "w1 w2 w3")


def test_a_stated_size_that_fits_nowhere_does_not_keep_the_leader_from_starting():
    world = InferredWorld(2, 1)
    world.add("leader", {"expected": 2**60})
    world.wait(5)

    assert world.place() == {"leader": "c1"}


@pytest.mark.parametrize("executors", [2, 100])
def test_a_driver_goes_to_a_cluster_that_has_nodes_for_its_executors(executors):
    world = InferredWorld(50, 0)
    world.add_gpus("c2")
    world.add("driver", {"expected": 1 + executors, "expected_requests": GPU})

    assert world.place() == {"driver": "c2"}


def test_expected_members_use_up_neither_capacity_nor_the_limit_of_their_source():
    world = InferredWorld(0)
    world.join("c2", node(cpu=600), rule(limits={"cpu": 600}))
    world.add("driver", {"expected": 3, "expected_requests": {"cpu": 200}})
    world.proxies("c1", proxy("other", cpu=400))

    assert [(each.uid, each.target) for each in world.cycle()] == [
        ("driver", "c2"),
        ("other", "c2"),
    ]


def test_a_simulation_does_not_wait_for_further_members():
    world = InferredWorld(5)
    world.add("m0 m1")

    assert [each.uid for each in decide_until_stable(world.state)] == ["m0", "m1"]


def test_members_that_another_controller_still_gates_count_for_the_choice():
    world = InferredWorld(50, 0)
    world.add_gpus("c2")
    world.add("w1", requests=GPU, gates=("kueue.x-k8s.io/admission",))
    world.add("head")

    assert world.place_soon() == {"head": "c2"}


def test_a_group_that_fits_nowhere_may_wait_in_its_source_and_follows_the_first_binding():
    world = InferredWorld(2, 2)
    world.add("m0 m1 m2")
    assert world.place_soon() == {}
    assert world.reasons["m0"] == {"c1": GroupTooLarge(), "c2": GroupTooLarge()}

    world.add("m0", ungated=True, local_node="n1")
    world.capacity("c2", node("n2"))

    assert set(world.place().values()) == {"c1"}


def test_a_small_member_does_not_tie_its_group_to_a_source_that_is_too_small():
    world = InferredWorld(50, 0)
    world.add_gpus("c2")
    world.proxies("c1", proxy("other", requests={"gpu": 2}))
    world.place()
    world.add("head")
    world.add("w1", requests=GPU)

    assert world.place_soon() == {}
    assert world.reasons["head"]["c1"] == Excluded(
        reason=Exclusion.GROUP_ELSEWHERE, detail="c2", is_firm=True
    )
    # The worker becomes visible to the source's autoscaler.
    assert world.reasons["w1"]["c1"] == Insufficient(resource="gpu", exceeds_nodes=True)


def test_a_group_that_can_never_fit_and_cannot_wait_in_its_source_starts_in_one_cluster():
    world = InferredWorld(1, 3, 2)
    world.add("m0 m1 m2 m3", may_stay=False)

    assert world.place_soon() == all_in("c2", "m0 m1 m2")


@pytest.mark.parametrize("limits", [{"pods": 3}, {"cpu": 600}])
def test_a_group_that_exceeds_the_limit_of_its_source_starts_up_to_that_limit(limits):
    world = InferredWorld(0)
    world.join("c2", node(cpu=8000), rule(limits=limits))
    world.add("m0 m1 m2", may_stay=False)
    world.add("m3", may_stay=False, cpu=100)

    assert world.place_soon() == all_in("c2", "m0 m1 m2")


def test_a_group_that_exceeds_its_limit_goes_where_the_most_members_are_allowed():
    world = InferredWorld(0, 2)
    world.join("c3", node(cpu=8000), rule(limits={"pods": 1}))
    world.add("m0 m1 m2 m3", may_stay=False)

    assert world.place_soon() == all_in("c2", "m0 m1")


@pytest.mark.parametrize(
    "objects",
    [
        [node(cpu=8000), rule(limits={"pods": 2})],
        [parse_node_pool_option("dear=8cpu,16Gi,max=1"), rule(node_pools=())],
    ],
    ids=["limit", "closed pool"],
)
def test_a_group_does_not_wait_for_capacity_that_a_target_denies_to_its_source(objects):
    world = InferredWorld(2)
    world.join("c2", *objects)
    world.add("m0 m1 m2")

    assert world.place_soon() == {}
    assert world.reasons["m0"]["c1"] == GroupTooLarge()


def test_a_group_that_is_too_large_for_one_cycle_is_placed_in_several():
    world = InferredWorld(1, 60, cycle_bytes=5000)
    uids = " ".join(f"m{number}" for number in range(50))
    world.add(uids)

    assert world.place_soon() == all_in("c2", uids)


def test_members_that_are_pinned_to_different_clusters_go_to_their_clusters():
    world = InferredWorld(5, 5, 5)
    world.add("head", pinned_to="c1")
    world.add("w2", pinned_to="c2", may_stay=False)
    world.add("w3", pinned_to="c3", may_stay=False)

    assert world.place_soon() == {"head": "c1", "w2": "c2", "w3": "c3"}


def test_a_member_whose_cluster_rule_excludes_its_groups_cluster_follows_the_rule():
    world = InferredWorld(5, 5, 0)
    world.capacity("c3", node("n2", labels={"region": "us"}))
    world.start_head_in_c2()
    world.add("w1", may_stay=False, constraints=Constraints(selector={"region": "us"}))

    assert world.place() == {"w1": "c3"}


def test_a_follower_waits_for_room_in_the_cluster_of_its_group():
    world = InferredWorld(5, 1)
    world.start_head_in_c2()
    world.add("w1")

    assert world.place() == {}
    assert world.reasons["w1"] == {"c1": elsewhere("c2"), "c2": Insufficient(resource="cpu")}
    assert "follows its group RayCluster/ray to c2" in world.describe("w1")


def test_why_says_that_a_follower_can_never_fit():
    world = InferredWorld(5, 2)
    world.start_head_in_c2()
    world.add("w1", cpu=600)

    assert world.place() == {}
    assert world.reasons["w1"] == {"c1": elsewhere("c2"), "c2": TOO_SMALL}
    assert "it can never fit in c2, where its group RayCluster/ray runs" in world.describe("w1")
    shown = explain_verdicts_in_queue_order(world.state, "w1")
    assert {row.cluster: row.verdict for row in shown} == world.reasons["w1"]


def test_the_verdict_of_a_follower_shows_that_its_source_is_cordoned():
    world = InferredWorld(5, 1)
    world.start_head_in_c2()
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    world.add("w1")
    world.place()

    assert world.reasons["w1"]["c1"] == Excluded(reason=Exclusion.CLUSTER_CORDONED)


def test_a_rejected_member_moves_the_whole_group_before_it_starts():
    world = InferredWorld(2, 5)
    world.add("m0 m1")
    assert world.place_soon() == all_in("c2", "m0 m1")
    world.report("m0", Phase.PENDING, node="")
    names = {"namespace": "default", "name": "x"}
    world.delegates("c2", "c1", DelegateRejected(placement="m1.1", reason="Forbidden", **names))

    assert [each.uid for each in world.settle() if isinstance(each, PlacementWithdrawn)] == ["m0"]
    world.delegates("c2", "c1", DelegateGone(placement="m0.1", end=End.NEVER_CREATED, **names))
    assert world.place() == all_in("c1", "m0 m1")


def test_a_member_that_has_started_is_never_evicted():
    world = InferredWorld(2, 5)
    world.add("m0 m1")
    world.place_soon()
    world.report("m0")
    world.report("m1", Phase.PENDING, problem="ImagePullBackOff")
    world.wait(700)

    assert [each.uid for each in world.settle() if isinstance(each, PlacementWithdrawn)] == ["m1"]


def test_a_child_follows_its_parent_although_the_parent_is_in_no_group():
    world = InferredWorld(50, 3)
    world.proxies("c1", proxy("parent", pinned_to="c2"))
    world.place()
    world.add("child", {"parent": "parent"})

    assert world.place() == {"child": "c2"}


def test_a_source_cannot_name_the_pod_of_another_source_as_a_parent():
    world = InferredWorld(50, 3)
    world.proxies("c2", proxy("parent", pinned_to="c2"))
    assert world.place() == {"parent": "c2"}
    world.add("child", {"parent": "parent"})

    assert world.place_soon() == {"child": "c1"}
