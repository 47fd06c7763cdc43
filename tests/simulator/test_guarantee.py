"""The checker of I12 predicts what plain pods do, and reports elected pods that are worse off."""

import msgspec
import pytest

from mcs.kubernetes.kinds import PODS
from simulator.cluster_plan import AutoscalerKind, ClusterPlan
from simulator.guarantee import (
    GuaranteeChecker,
    Outcome,
    compute_deadline_s,
    predict_elected_outcome,
    predict_plain_outcome,
)
from simulator.plan import NEVER_S, Obstacle, ObstacleKind, Plan, Probe
from simulator.runner import run
from simulator.users import Users
from tests.simulator.checkers.checked_world import CheckedWorld, container

C1, C2 = (ClusterPlan(name=name, nodes=(500,)) for name in ("c1", "c2"))
POOL = {"machines": 3, "boot_s": 1.0}


def build_probe(*, c1="", c2="", milli=50, **fields):
    kinds = {"c1": c1, "c2": c2}
    obstacles = {name: Obstacle(ObstacleKind(kind)) for name, kind in kinds.items() if kind}
    return Probe(at_s=1.0, cluster="c1", name="p", milli=milli, obstacles=obstacles, **fields)


def build_plan(probe, *clusters):
    return Plan(
        seed=1,
        clusters=clusters or (C1, C2),
        schedulers=1,
        lost_after_s=40,
        fault_phase_s=2.0,
        workload=(probe,),
        faults=(),
        hidden_rules=True,
    )


@pytest.mark.parametrize(
    ("probe", "pool", "outcome"),
    [
        (build_probe(unlisted_resource=True, last_gate=True), {}, Outcome.STARTS),
        (build_probe(c1="nodes"), {}, Outcome.WAITS),
        (build_probe(c1="nodes"), POOL, Outcome.STARTS),
        (build_probe(milli=800), {**POOL, "autoscaler": AutoscalerKind.SILENT}, Outcome.STARTS),
        (build_probe(milli=800), {**POOL, "autoscaler": AutoscalerKind.ABSENT}, Outcome.WAITS),
        (build_probe(milli=800), {**POOL, "sold_out_s": NEVER_S}, Outcome.WAITS),
        (build_probe(c1="no-scheduler"), {}, Outcome.WAITS),
        (build_probe(c1="scheduler-error"), {}, Outcome.WAITS),
        (build_probe(c1="image"), {}, Outcome.WAITS),
        (build_probe(c1="kubelet"), {}, Outcome.FAILS),
        (build_probe(c1="kubelet", milli=800), {}, Outcome.WAITS),
    ],
)
def test_the_prediction_matches_a_simulated_pod_without_the_annotation(
    probe, pool, outcome, monkeypatch
):
    cluster, phases = msgspec.structs.replace(C1, **pool), []
    create_pod, delete_probes = Users._create_pod, Users.delete_probes

    async def create_plain_pod(users, cluster, manifest):
        del manifest["metadata"]["annotations"][users._world.keys.elect_annotation]
        return await create_pod(users, cluster, manifest)

    async def record_phase(users):
        phases.extend(pod.phase for pod in users._world.checkers.history.pods.values())
        await delete_probes(users)

    monkeypatch.setattr(Users, "_create_pod", create_plain_pod)
    monkeypatch.setattr(Users, "delete_probes", record_phase)

    assert run(build_plan(probe, cluster)).failure == ""
    assert predict_plain_outcome(probe, cluster) is outcome
    assert phases == [{"start": "Succeeded", "fail": "Failed", "wait": "Pending"}[outcome.value]]


@pytest.mark.parametrize(
    ("probe", "outcome"),
    [
        (build_probe(c2="kubelet"), Outcome.STARTS),
        (build_probe(c1="nodes"), Outcome.STARTS),
        (build_probe(c1="kubelet"), Outcome.STARTS),
        (build_probe(c1="kubelet", c2="image"), Outcome.FAILS),
        (build_probe(c1="kubelet", avoid="c2"), Outcome.FAILS),
        (build_probe(c2="kubelet", pin="c2"), Outcome.FAILS),
        (build_probe(c2="nodes", pin="c2"), Outcome.WAITS),
        (build_probe(c1="nodes", c2="kubelet"), Outcome.WAITS),
        (build_probe(c1="nodes", unlisted_resource=True), Outcome.WAITS),
    ],
)
def test_the_expected_outcome_follows_from_all_allowed_clusters(probe, outcome):
    assert predict_elected_outcome(probe, (C1, C2)) is outcome


def test_a_local_pod_that_no_scheduler_handles_starts_in_another_cluster():
    larger_source = msgspec.structs.replace(C1, nodes=(1000,))
    result = run(build_plan(build_probe(c1="no-scheduler"), larger_source, C2))

    assert result.failure == ""
    assert "a local pod returned to the queue" in result.mechanisms


def test_a_refused_pod_does_not_fail_while_another_cluster_has_no_node_for_it_yet():
    source = msgspec.structs.replace(C1, roles=("source",))
    tried_first = ClusterPlan(name="c2", nodes=(2000,))
    refusing = ClusterPlan(name="c3", nodes=(1000,))
    obstacles = {"c2": Obstacle(ObstacleKind.NODES, 12), "c3": Obstacle(ObstacleKind.KUBELET)}
    probe = Probe(at_s=3.0, cluster="c1", name="p", milli=200, obstacles=obstacles)

    assert run(build_plan(probe, source, tried_first, refusing)).failure == ""


async def check(probe, *pods, late=False):
    """Create pods from tuples of cluster, name, node and phase, and return the violations."""
    world, plan = CheckedWorld("c1", "c2"), build_plan(probe)
    for cluster, name, node, phase in pods:
        spec = {"containers": [{**container("50m"), "image": "p"}], "nodeName": node}
        manifest = {"metadata": {"name": name}, "spec": spec}
        await world.clusters[cluster].create(PODS, manifest, namespace="default")
        await world.status(name, phase, cluster=cluster, reason="OutOfcpu")
    world.now_ns = int((compute_deadline_s(probe, plan) + (1 if late else -1)) * 1e9)
    violations = world.checkers.violations
    GuaranteeChecker(plan, world.checkers.history, violations).check()
    return " ".join(each.text for each in violations.found if each.invariant == "I12")


async def test_a_pod_that_would_start_must_start_by_its_deadline():
    waiting = ("c1", "p", "", "Pending")

    assert await check(build_probe(), waiting) == ""
    assert "did not start" in await check(build_probe(), waiting, late=True)
    assert await check(build_probe(), waiting, ("c2", "d", "c2-n1", "Running"), late=True) == ""


async def test_a_running_proxy_on_a_virtual_node_does_not_count_as_a_start():
    assert "did not start" in await check(
        build_probe(), ("c1", "p", "mcs-c2", "Running"), late=True
    )


async def test_a_pod_must_not_fail_while_a_cluster_can_run_it():
    assert "though a cluster can run it" in await check(build_probe(), ("c1", "p", "", "Failed"))


async def test_a_pod_that_would_fail_must_fail_with_the_reason_of_the_kubelet():
    probe = build_probe(c1="kubelet", c2="kubelet")

    assert "did not fail" in await check(probe, ("c1", "p", "", "Pending"), late=True)
    assert "with the reason OutOfcpu" in await check(probe, ("c1", "p", "", "Failed"))


async def test_a_pod_on_a_node_of_its_source_may_wait_for_its_image_like_a_plain_pod():
    assert await check(build_probe(c1="image"), ("c1", "p", "c1-n1", "Pending"), late=True) == ""


async def test_a_pod_must_not_start_twice_or_in_an_excluded_cluster():
    local, remote = ("c1", "p", "c1-n1", "Succeeded"), ("c2", "d", "c2-n1", "Running")

    assert "started twice" in await check(build_probe(), local, remote)
    assert "which its rules exclude" in await check(build_probe(avoid="c2"), remote)
