"""Teams share a full fleet with the default settings, although kube-scheduler binds their pods."""

import asyncio

import pytest

from mcs.agent.local_wait.backlog import MAX_UNGATED
from mcs.names import OPEN_NAMESPACE
from tests.control_planes.pods import DOMAIN, path, pods_of, template
from tools.federation import Federation

pytestmark = pytest.mark.kubernetes

SLOTS = 8


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", policy={"weight": "c1/y=3"})

    async def start():
        await federation.start()
        await federation.planes["c1"].add_nodes(2, cpu=str(SLOTS // 2))
        for plane in federation.planes.values():
            for name in "xy":
                metadata = {"name": name, "labels": OPEN_NAMESPACE}
                await plane.api.create("/api/v1/namespaces", {"metadata": metadata})

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def submit(plane, namespace, count, **fields):
    pods = template(cpu="1", restartPolicy="Never", **fields)
    spec = {"parallelism": count, "completions": count, "backoffLimit": 100, "template": pods}
    job = {"metadata": {"name": "work"}, "spec": spec}
    await plane.api.create(path(namespace, resource="jobs"), job)


async def list_running(plane, namespace):
    pods = [e for e in await pods_of(plane, namespace) if "deletionTimestamp" not in e["metadata"]]
    return [each["metadata"]["name"] for each in pods if each["status"]["phase"] == "Running"]


async def test_two_namespaces_divide_their_own_cluster_by_weight(federation):
    owner, guest = federation.planes.values()

    async def has_ungated_backlog():
        pods = await pods_of(owner, "x")
        return sum("schedulingGates" not in each["spec"] for each in pods) == SLOTS + MAX_UNGATED

    async def is_backlog_held():
        pending = [e for e in await pods_of(owner, "x") if e["status"]["phase"] == "Pending"]
        return (
            sum(f"{DOMAIN}/hold" in each["metadata"]["labels"] for each in pending) == MAX_UNGATED
        )

    async def count_if_full():
        counts = [len(await list_running(owner, name)) for name in "xy"]
        return sum(counts) == SLOTS and counts

    await submit(owner, "x", 30)
    await federation.wait("an ungated backlog", has_ungated_backlog)
    await submit(owner, "y", 10)
    await submit(guest, "x", 4)
    await federation.wait("a held backlog", is_backlog_held)
    # The agent updates the namespace's hold list once per second.
    await asyncio.sleep(3)

    # Do not wait for the deletion. After eight pods fail, the Job backs off for ten minutes, and
    # its finalizer can stay on those pods until then (kubernetes/kubernetes#139428).
    await owner.kubectl("delete", "pod", "--wait=false", "-n", "x", *await list_running(owner, "x"))

    assert await federation.wait("a full cluster", count_if_full) == [2, 6]
    assert await list_running(guest, "x") == []
