"""Pods leave targets and nodes that do not respond, and never run twice.

c1 is a source without nodes, and c2 is a target with 4 CPUs.
"""

import asyncio

import pytest

from mcs.agent.observer import unhandled_pods
from mcs.agent.observer.unhandled_pods import KUBELET_WAIT_S
from mcs.kubernetes.kinds import EVENTS, NODES, PODS
from mcs.kubernetes.objects.jobs import JOBS
from mcs.names import OUT_OF_SERVICE_TAINT
from mcs.ports import Patch
from tests.support.agent_federation import DELEGATE
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS
from tools.polling import eventually

PINNED = {KEYS.clustername_annotation: "c2"}
STATUS = {"subresource": "status", "type": Patch.STRATEGIC}


async def shows(world, text, timeout_s=120):
    await world.wait_for(lambda pod: text in str(pod.status.conditions), timeout_s)


async def place_in_dead_target(world, annotations=None):
    await asyncio.sleep(5)
    await world.kill("c2")
    await world.create("1", annotations)
    await eventually(lambda: "pod.placed" in world.log())


async def bind_without_kubelet(world, annotations=None, **spec):
    await world.kill("kubelet")
    await world.create("1", annotations, **spec)
    await asyncio.sleep(8)
    assert (await world.delegate()).spec.node_name


async def begin_creation(world, *reasons):
    status = {"status": {"startTime": "2026-01-01T00:00:00Z"}}
    pod = await world.target.patch(PODS, DELEGATE, status, namespace="default", **STATUS)
    for reason in reasons:
        about = {"kind": "Pod", "name": DELEGATE, "namespace": "default", "uid": pod.metadata.uid}
        event = {"involvedObject": about, "type": "Normal", "reason": reason}
        await world.target.create(
            EVENTS, {"metadata": {"generateName": "e-"}, **event}, namespace="default"
        )


@pytest.mark.parametrize("annotations", [None, PINNED])
async def test_a_pod_that_a_dead_target_never_requested_waits_again(annotations):
    async with Federation().running() as world:
        await place_in_dead_target(world, annotations)

        await shows(world, "cluster lost")

        assert not (await world.proxy()).spec.node_name
        world.start("c2")
        await world.wait_for(lambda pod: pod.status.phase == "Running", 40)


async def test_a_deleted_pod_does_not_wait_for_a_target_that_never_requested_it():
    async with Federation().running() as world:
        await place_in_dead_target(world)

        await world.source.delete(PODS, "a", namespace="default")
        await asyncio.sleep(15)

        assert await world.proxy() is None


async def test_a_new_leader_assumes_that_its_predecessor_has_sent_the_manifest():
    async with Federation().running() as world:
        await place_in_dead_target(world)
        await world.kill("c1")
        world.start("c1")

        await world.wait_for(lambda pod: pod.spec.node_name == "mcs-c2")

        assert "placement.withdrawn" not in world.log()


async def test_a_deleted_pod_in_a_lost_cluster_names_the_taint_that_releases_it():
    async with Federation().running() as world:
        await world.create("1")
        await world.shows("Running")
        await world.kill("c2")
        await world.source.delete(PODS, "a", namespace="default")
        await shows(world, f"kubectl taint node mcs-c2 {OUT_OF_SERVICE_TAINT}")

        taints = [{"key": OUT_OF_SERVICE_TAINT, "effect": "NoExecute"}]
        await world.source.patch(NODES, "mcs-c2", {"spec": {"taints": taints}})
        await asyncio.sleep(5)

        assert await world.proxy() is None


async def create_job_without_kubelet(world, names="a", **spec):
    await world.kill("kubelet")
    manifest = {"metadata": {"name": "j"}, "spec": spec}
    uid = (await world.source.create(JOBS, manifest, namespace="default")).metadata.uid
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": uid, "controller": True}
    for name in names:
        metadata = {"name": name, "ownerReferences": [owner]}
        await world.create("1", metadata=metadata, terminationGracePeriodSeconds=0)


async def test_a_pod_on_a_silent_kubelet_is_deleted_so_that_its_job_can_replace_it():
    async with Federation().running() as world:
        await create_job_without_kubelet(world)

        await asyncio.sleep(105)

        assert (await world.proxy(), await world.delegate()) == (None, None)
        assert world.log().count("pod.placed") == 1


@pytest.mark.parametrize(
    ("names", "spec"),
    [
        ("a", {"backoffLimit": 0}),
        ("abc", {"backoffLimit": 2, "parallelism": 3}),
        ("a", {"podReplacementPolicy": "Failed"}),
    ],
)
async def test_a_pod_on_a_silent_kubelet_is_kept_if_its_job_would_not_replace_it(names, spec):
    async with Federation().running() as world:
        await create_job_without_kubelet(world, names, **spec)

        await shows(world, f"kubectl delete pod {DELEGATE} -n default --force")
        await asyncio.sleep(10)

        assert "proxy.evicted" not in world.log()


@pytest.mark.parametrize("grace_s", [30, 0])
async def test_a_pod_leaves_a_silent_kubelet_only_when_its_delegate_is_gone(grace_s):
    async with Federation().running() as world:
        await bind_without_kubelet(world, terminationGracePeriodSeconds=grace_s)

        await shows(world, "the kubelet of node n1 has not reported", KUBELET_WAIT_S)
        await shows(world, f"kubectl delete pod {DELEGATE} -n default --force")

        assert world.log().count("pod.placed") == 1
        await world.target.delete(PODS, DELEGATE, namespace="default", grace_s=0)
        await world.wait_until_ungated()


@pytest.mark.parametrize("reasons", [(), ("Pulling",)])
async def test_an_image_pull_gets_more_time_than_other_steps_of_a_kubelet(monkeypatch, reasons):
    monkeypatch.setattr(unhandled_pods, "CREATION_WAIT_S", 10)
    async with Federation().running() as world:
        await bind_without_kubelet(world)
        await begin_creation(world, *reasons)

        await asyncio.sleep(45)

        assert ("placement.withdrawn" in world.log()) == (not reasons)
