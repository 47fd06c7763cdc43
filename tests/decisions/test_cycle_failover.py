"""Pods avoid clusters that have failed or are silent, and leave those that never got them."""

import pytest

from mcs.events import subjects
from mcs.events.constraints import Constraints, NodeSelectorTerm, Preference, Requirement
from mcs.events.decisions import PlacementWithdrawn, ProxyEvicted, ProxyReleased
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import (
    ClusterLeft,
    End,
    ObjectObserved,
    Phase,
    PodObserved,
    ProxyDeleting,
    UnsentManifest,
    VirtualNodeObserved,
)
from mcs.query.why.pod_answer import answer_for_pod
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import node, proxy
from tests.support.delegate_reports import gone

IN_C2 = NodeSelectorTerm(labels=(Requirement(key="zone", operator="In", values=("c2",)),))
WORKLOADS = {
    "single pods": {},
    "gang": {"group": Group(name="g", size=2)},
    "spread gang": {"group": Group(name="g", size=2, spread=True)},
    "inferred group": {"group": Group(name="g", size=1, inferred=True, expected=2)},
    "preference": {"constraints": Constraints(preferred=(Preference(weight=100, term=IN_C2),))},
}


class FailoverWorld(GangWorld):
    """A federation in which c2 has the most room, then c3, and then the source c1."""

    def __init__(self, **fields):
        super().__init__(2, 20, 10, lost_after_s=40)
        self.capacity("c2", node(cpu=4000, labels={"zone": "c2"}))
        self.fields = fields

    def submit(self):
        self.proxies("c1", *(proxy(uid, **self.fields) for uid in "ab"))
        return self.place()

    def pass_time(self, seconds, *, silent=""):
        for _ in range(seconds // 5):
            self.wait(5)
            for name in sorted({"c1", "c2", "c3"} - {silent}):
                self.heartbeat(name)

    def report_unsent(self, *, is_final, uids="ab"):
        for uid in uids:
            unsent = UnsentManifest(placement=f"{uid}.1", is_final=is_final)
            self.proxies("c1", proxy(uid, unsent=unsent, **self.fields))

    def list_decisions(self, kind):
        return [each for each in self.settle() if isinstance(each, kind)]


@pytest.fixture(params=WORKLOADS)
def world(request):
    return FailoverWorld(**WORKLOADS[request.param])


@pytest.mark.parametrize(("silence_s", "target"), [(10, "c2"), (15, "c3"), (45, "c3")])
def test_a_cluster_that_has_missed_two_heartbeats_comes_last(world, silence_s, target):
    world.pass_time(silence_s, silent="c2")

    assert world.submit() == all_in(target, "a b")


def test_a_silent_cluster_gets_the_pods_that_fit_nowhere_else(world):
    world.capacity("c1", node(cpu=0))
    world.capacity("c3", node(cpu=0))
    world.pass_time(15, silent="c2")

    assert world.submit() == all_in("c2", "a b")


def test_a_scale_up_comes_before_a_silent_cluster(world):
    world.capacity("c1", node(cpu=0))
    pool = NodePoolObserved(name="p", nodes=0, limit=2, allocatable=node().allocatable)
    world.capacity("c3", node(cpu=0), pool)
    world.pass_time(15, silent="c2")

    assert world.submit() == all_in("c3", "a b")


def test_preemption_comes_before_a_silent_cluster(world):
    world.capacity("c1", node(cpu=0))
    fields = {"namespace": "default", "node": "n1", "requests": {"cpu": 2000}, "priority": -5}
    world.capacity("c3", PodObserved(uid="low", name="low", **fields))
    world.pass_time(15, silent="c2")

    assert world.submit() == all_in("c3", "a b")


def test_a_stuck_pod_does_not_leave_for_a_silent_cluster(world):
    world.capacity("c1", node(cpu=0))
    world.submit()
    world.report("a b", Phase.PENDING, problem="ImagePullBackOff")
    world.pass_time(35, silent="c3")

    assert world.settle() == []


def test_changed_objects_do_not_change_the_order_of_retries(world):
    targets = [world.submit()["a"]]
    for attempt in range(1, 5):
        world.report("a b", Phase.PENDING, problem="ImagePullBackOff")
        world.pass_time(65)
        world.settle()
        world.delegates(targets[-1], "c1", *(gone(f"{uid}.{attempt}") for uid in "ab"))
        account = ObjectObserved(kind="ServiceAccount", namespace="default", name=f"s{attempt}")
        for name in ("c1", "c2", "c3"):
            world.capacity(name, account)
        targets.append(world.place()["a"])

    assert targets == ["c2", "c3", "c1", "c2", "c3"]


@pytest.mark.parametrize("failure", ["silent", "lost", "stopped", "hung"])
def test_pods_that_their_target_never_received_are_placed_again(world, failure):
    world.submit()
    world.report_unsent(is_final=False)
    assert world.settle() == []
    if failure == "stopped":
        world.observe("c2", subjects.CLUSTER, ClusterLeft())
    else:
        world.pass_time(15 if failure == "silent" else 45, silent="" if failure == "hung" else "c2")
    assert [each.is_revoked for each in world.list_decisions(PlacementWithdrawn)] == [False] * 2

    world.report_unsent(is_final=True)
    world.restore_snapshot()

    assert world.place() == all_in("c3", "a b")
    assert not {"a.1", "b.1"} & world.state.inventory.placed.keys()
    world.delegates("c2", "c1", gone("a.1", end=End.NEVER_CREATED))
    assert world.state.ledger.get_live_placement("a").target == "c3"
    assert world.state.backlog.proxies["a"].backoff["c2"].wait_ms == 10_000


def test_a_placement_is_not_revoked_unless_the_source_confirms_after_the_withdrawal(world):
    world.submit()
    world.report_unsent(is_final=True)
    world.pass_time(45, silent="c2")

    assert not any(each.is_revoked for each in world.list_decisions(PlacementWithdrawn))


def test_a_pod_stays_if_its_target_requests_the_manifest_after_all(world):
    world.submit()
    world.report_unsent(is_final=False)
    world.submit()
    world.pass_time(45, silent="c2")

    assert world.list_decisions(PlacementWithdrawn) == []


def test_a_cluster_cannot_report_the_manifest_of_another_source_as_unsent():
    world = FailoverWorld()
    world.submit()
    world.proxies("c3", proxy("x", unsent=UnsentManifest(placement="a.1")))
    world.pass_time(45, silent="c2")

    assert world.list_decisions(PlacementWithdrawn) == []


@pytest.mark.parametrize(
    ("silent", "tainted_in", "released"), [("c2", "c1", ["a"]), ("", "c1", []), ("c2", "c3", [])]
)
def test_the_out_of_service_taint_releases_the_deleted_pods_of_a_lost_cluster(
    silent, tainted_in, released
):
    world = FailoverWorld()
    world.submit()
    world.report("a b")
    world.pass_time(45, silent=silent)
    world.proxies("c1", ProxyDeleting(uid="a", namespace="default", name="pod-a"))
    world.settle()
    answer = answer_for_pod(world.state, "a", ())
    assert ("mcs release c1/default/pod-a" in str(answer.advice)) == bool(silent)
    assert not answer.expected_start

    world.proxies(tainted_in, VirtualNodeObserved(target="c2", out_of_service=True))

    assert [each.uid for each in world.list_decisions(ProxyReleased)] == released


@pytest.mark.parametrize("workload", ["Deployment/web", "StatefulSet/db", "Job/once", ""])
def test_only_a_replica_is_evicted_if_its_withdrawn_delegate_cannot_be_deleted(workload):
    world = FailoverWorld(workload=workload)
    world.submit()
    world.report("a", Phase.PENDING, problem="silent kubelet")
    world.pass_time(35)
    world.settle()

    world.report("a", Phase.PENDING, problem="silent kubelet", deleting=True, blocker="kubelet")

    is_replica = workload == "Deployment/web"
    assert [type(each) for each in world.settle()] == [ProxyEvicted] * is_replica
    world.proxies("c1", proxy("replacement"))
    assert world.place() == {"replacement": "c3" if is_replica else "c2"}
