"""Topology rules also choose the cluster of an inferred group, and of a pod that is moved."""

import pytest
from msgspec.structs import replace

from mcs.adapters.process.clock import SystemClock
from mcs.admission.elected_pods import admit_pod
from mcs.events.constraints import Constraints, TopologyRule
from mcs.events.decisions import Exclusion, PlacementWithdrawn, PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, End, Phase
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.observations import observe_proxy
from mcs.names import Keys
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.patches import apply_json_patch_in_place
from tests.log_builder import World, delegate, excluded, node, pod, proxy
from tests.support.cycles import settle
from tests.support.priorities import POLICY, classes, of_class

REGION = "topology.kubernetes.io/region"


def create_regions(*cores, regions="abc"):
    """Return the clusters c1, c2 and so on. The policy alone would choose the largest cluster."""
    world = World(POLICY)
    for index, count in enumerate(cores):
        labels = {REGION: regions[index]}
        world.join(f"c{index + 1}", node(cpu=count * 1000, labels=labels), *classes())
    return world


def build_replica(uid, kind, **fields):
    rules = (TopologyRule(kind=kind, key=REGION, selector="web"),) if kind else ()
    return proxy(uid, cpu=1000, constraints=Constraints(topology=rules), **fields)


def build_group(name, kinds, **fields):
    """Return an inferred group with one member for each kind of rule, where "" means no rule."""
    group = Group(name=name, size=1, inferred=True)
    return [
        build_replica(f"{name}{n}", kind, group=group, **fields) for n, kind in enumerate(kinds)
    ]


def place(world, *pods):
    """Create pods, and return the target of each placed pod by UID."""
    world.proxies("c1", *pods)
    world.tick(20)
    return {each.uid: each.target for each in settle(world, PodPlaced)}


def run_replica(world, kind, cluster):
    place(world, build_replica("running", kind, pinned_to=cluster))
    seen = delegate("running.1", node="n1", phase=Phase.RUNNING, requests={"cpu": 1000})
    world.delegates(cluster, "c1", seen)


def assert_one_group_per_cluster(targets, size):
    assert sorted(targets.values()) == sorted(["c1", "c2", "c3"] * size)
    assert len({(uid[0], target) for uid, target in targets.items()}) == 3


async def observe_leader_worker_pod(group, index):
    """Send a pod with a required spread over regions through the webhook and the observer."""
    keys, uid, prefix = Keys(), f"{group}-{index}", "leaderworkerset.sigs.k8s.io/"
    spread = {"topologyKey": REGION, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    spread["labelSelector"] = {"matchLabels": {prefix + "name": "llm"}}
    labels = {prefix + "name": "llm", prefix + "group-index": str(group)}
    container = {"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "1"}}}
    manifest = {
        "metadata": {"name": uid, "labels": labels, "annotations": {keys.elect_annotation: ""}},
        "spec": {"containers": [container], "topologySpreadConstraints": [spread]},
    }
    admitted = admit_pod(manifest, keys, namespace="default", home="c1")
    apply_json_patch_in_place(manifest, list(admitted.operations))
    stored = await MemoryCluster("c1", SystemClock()).create(PODS, manifest, namespace="default")
    return replace(observe_proxy(stored, keys), uid=uid)


@pytest.mark.parametrize("size", [1, 3])
async def test_the_groups_of_a_leader_worker_set_are_spread_and_each_stays_together(size):
    pods = [await observe_leader_worker_pod(group, n) for group in range(3) for n in range(size)]

    assert_one_group_per_cluster(place(create_regions(4, 40, 4), *pods), size)


@pytest.mark.parametrize("preempts", [False, True])
@pytest.mark.parametrize("position", [0, 1])
@pytest.mark.parametrize("kind", ["spread", "anti-affinity"])
def test_the_rule_of_any_member_keeps_groups_apart(kind, position, preempts):
    world = create_regions(4, 40, 4)
    for cluster, cpu, priority in (("c1", 4000, 5), ("c2", 40_000, 0), ("c3", 4000, 5)) * preempts:
        world.capacity(cluster, pod("busy", "n1", cpu, priority))
    kinds = [kind if n == position else "" for n in range(2)]
    pods = (each for name in "abc" for each in build_group(name, kinds, **of_class("urgent")))

    assert_one_group_per_cluster(place(world, *pods), 2)


def test_a_group_is_spread_unevenly_if_it_does_not_fit_into_the_emptiest_region():
    pods = (each for name in "ab" for each in build_group(name, ["spread"] * 2))

    assert [*place(create_regions(1, 40), *pods).values()] == ["c2"] * 4


def test_a_member_waits_if_its_anti_affinity_excludes_every_cluster():
    world = create_regions(0, 40)
    run_replica(world, "anti-affinity", "c2")

    assert "a0" not in place(world, *build_group("a", ["anti-affinity", ""]))
    assert world.state.backlog.proxies["a0"].deferred["c2"] == excluded(
        Exclusion.POD_TOPOLOGY, REGION
    )


@pytest.mark.parametrize("size", [1, 2])
def test_a_group_with_affinity_joins_the_other_replicas(size):
    world = create_regions(4, 40, 4)
    run_replica(world, "affinity", "c3")

    assert [*place(world, *build_group("a", ["affinity"] * size)).values()] == ["c3"] * size


def test_a_late_member_follows_its_group_despite_a_spread_constraint():
    world, (leader, worker) = create_regions(4, 40, 4), build_group("a", ["spread"] * 2)

    assert place(world, leader) | place(world, worker) == {"a0": "c2", "a1": "c2"}


def test_a_late_member_does_not_follow_its_group_into_the_region_of_another_replica():
    world = create_regions(4, 40, regions="aa")
    run_replica(world, "anti-affinity", "c1")
    leader, worker = build_group("a", ["", "anti-affinity"])

    assert place(world, leader) | place(world, worker) == {"a0": "c2"}


def report_stuck(world, targets):
    """Report that placed pods cannot start, and return the withdrawals after the time limit."""
    for uid, target in targets.items():
        world.delegates(target, "c1", delegate(f"{uid}.1", node="n1", problem="FailedMount"))
    world.tick(31)
    return settle(world, PlacementWithdrawn)


def build_workload(kind, is_group):
    return build_group("a", [kind, ""]) if is_group else [build_replica("a0", kind)]


@pytest.mark.parametrize("is_group", [False, True])
@pytest.mark.parametrize(("kind", "other"), [("anti-affinity", "c1"), ("affinity", "c2")])
def test_a_stuck_pod_stays_if_its_rule_excludes_the_other_cluster(kind, other, is_group):
    world = create_regions(4, 40)
    run_replica(world, kind, other)
    targets = place(world, *build_workload(kind, is_group))
    assert set(targets.values()) == {"c2"}

    assert report_stuck(world, targets) == []


@pytest.mark.parametrize("is_group", [False, True])
@pytest.mark.parametrize(
    ("kind", "regions"), [("anti-affinity", "aa"), ("spread", "aa"), ("affinity", "ab")]
)
def test_a_stuck_pod_does_not_block_its_own_move(kind, regions, is_group):
    world = create_regions(40, 4, regions=regions)
    targets = place(world, *build_workload(kind, is_group))
    assert set(targets.values()) == {"c1"}

    for each in report_stuck(world, targets):
        names = {"namespace": "default", "name": "d"}
        world.delegates(
            "c1", "c1", DelegateGone(placement=each.placement, end=End.DELETED, **names)
        )

    assert place(world) == dict.fromkeys(targets, "c2")


def test_only_one_of_two_stuck_replicas_moves_to_the_last_free_region():
    world = create_regions(40, 40, 4)
    targets = place(world, *(build_replica(uid, "anti-affinity") for uid in "ab"))

    assert len(report_stuck(world, targets)) == 1
