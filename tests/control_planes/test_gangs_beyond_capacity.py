"""Gangs that are stopped by rules other than free capacity, and groups that only stay together.

Pods that select `OUTSIDE_C1` or `OUTSIDE_C2` go to the larger of the two remaining clusters first.

    cluster  nodes  CPUs per node  racks
    c1       2      8              1
    c2       2      16             1
    c3       4      2              4
"""

import asyncio
import json

import pytest

from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pod_messages import condition
from tests.control_planes.pods import DOMAIN, path, pod, pods_of, template
from tests.control_planes.replayed_log import nodes, replayed_log
from tools.cluster.controlplane import KubectlFailed
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

OUTSIDE_C1, OUTSIDE_C2 = {"outside-c1": "true"}, {"outside-c2": "true"}
HOST_PORT = {"container": {"ports": [{"containerPort": 80, "hostPort": 8080}]}}


@pytest.fixture(scope="module")
def federation():
    # Moving a pending pod out of its source cluster takes over three seconds. The rest of its gang
    # waits in the target meanwhile, so `stuck-after` must be clearly longer than that.
    federation = Federation("c1", "c2", "c3", policy={"stuck-after": 8})

    async def start():
        await federation.start()
        c1, c2, c3 = federation.planes.values()
        await c1.add_nodes(2, cpu="8", labels={**OUTSIDE_C2, "rack": "a"})
        await c2.add_nodes(2, cpu="16", labels={**OUTSIDE_C1, "rack": "a"})
        for rack in "abcd":
            labels = {**OUTSIDE_C1, **OUTSIDE_C2, "rack": rack}
            await c3.add_nodes(1, cpu="2", prefix=rack, labels=labels)
        async with replayed_log(federation) as log:
            await log.read_to(
                "all nodes",
                lambda state: sum(len(nodes(state, name)) for name in federation.planes) == 8,
            )

    asyncio.run(start())
    yield federation
    federation.close()


def in_group(size):
    return {f"{DOMAIN}/group": "train", f"{DOMAIN}/group-size": str(size)}


def one_per(topology):
    term = {"topologyKey": topology, "labelSelector": {"matchLabels": {"app": "test"}}}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    return {"affinity": {"podAntiAffinity": required}}


def job(name, namespace, **fields):
    """Return a gang of four that fails as soon as one pod counts toward its `backoffLimit`."""
    ignore = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    spec = {
        "parallelism": 4,
        "completions": 4,
        "backoffLimit": 0,
        "podFailurePolicy": {"rules": [ignore]},
        "template": template(annotations=in_group(4), restartPolicy="Never", **fields),
    }
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def stateful_set(namespace, replicas=3, **fields):
    spec = {
        "replicas": replicas,
        "serviceName": "db",
        "selector": {"matchLabels": {"app": "test"}},
        "template": template(**fields),
    }
    metadata = {"name": "db", "namespace": namespace}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}


async def list_clusters(federation, namespace, phase="Running"):
    """Return the cluster of each pod that has this phase and is not being deleted, sorted."""
    return sorted(
        node.removeprefix("mcs-") if node.startswith("mcs-") else "c1"
        for item in await federation.planes["c1"].api.items(path(namespace))
        if item["status"]["phase"] == phase and "deletionTimestamp" not in item["metadata"]
        if (node := item["spec"].get("nodeName", ""))
    )


async def wait_for(federation, namespace, clusters, phase="Running"):
    async def is_reached():
        return await list_clusters(federation, namespace, phase) == clusters

    await federation.wait(f"{phase} pods in {clusters}", is_reached, timeout_s=90)


async def wait_for_message(federation, namespace, words, count):
    async def is_shown():
        found = await pods_of(federation.planes["c1"], namespace)
        return sum(words in (condition(each) or {}).get("message", "") for each in found) == count

    await federation.wait(f"{count} pods that show {words!r}", is_shown)


async def list_targets(federation, namespace):
    """Return the target of each placement in a namespace, oldest first."""
    async with replayed_log(federation) as log:
        return [event.target for _, event in log.checker.placed if event.namespace == namespace]


async def list_events(plane, namespace, reason):
    where = f"/api/v1/namespaces/{namespace}/events?fieldSelector=reason={reason}"
    return [item["message"] for item in await plane.api.items(where)]


@pytest.mark.parametrize(
    "rule", [one_per("kubernetes.io/hostname"), HOST_PORT], ids=["host", "port"]
)
async def test_members_that_cannot_share_a_node_go_straight_to_a_cluster_with_enough_nodes(
    federation, namespace, rule
):
    await federation.planes["c1"].apply(job("train", namespace, **rule))

    await wait_for(federation, namespace, ["c3"] * 4)
    assert await list_targets(federation, namespace) == ["c3"] * 4


async def test_no_member_starts_in_a_cluster_whose_quota_rejects_the_third(federation, namespace):
    source, limited = federation.planes["c1"], federation.planes["c2"]
    await limited.kubectl("create", "quota", "two", "--hard=pods=2", "--namespace", namespace)
    quota = f"/api/v1/namespaces/{namespace}/resourcequotas/two"
    await limited.api.wait(quota, lambda item: item.get("status", {}).get("used"))
    fields = {"namespace": namespace, "annotations": in_group(4), "nodeSelector": OUTSIDE_C1}
    await source.apply([pod(f"m-{number}", **fields) for number in range(4)])

    await wait_for(federation, namespace, ["c3"] * 4)
    assert await list_targets(federation, namespace) == ["c2"] * 4 + ["c3"] * 4
    assert await list_events(limited, namespace, "Scheduled") == []


@pytest.mark.parametrize(("selector", "first"), [(OUTSIDE_C1, "c2"), (OUTSIDE_C2, "c1")], ids=str)
async def test_a_job_that_starts_in_part_moves_as_a_whole_without_using_its_backoff_limit(
    federation, namespace, selector, first
):
    source = federation.planes["c1"]
    await source.apply(job("train", namespace, nodeSelector=selector, **one_per("rack")))

    await wait_for(federation, namespace, ["c3"] * 4)
    assert await list_targets(federation, namespace) == [first] * 4 + ["c3"] * 4
    assert not (await source.api.get(path(namespace, "train", "jobs")))["status"].get("failed")
    (message,) = await list_events(source, namespace, "GangIncomplete")
    assert message.startswith("evicted, because pod train-")
    assert "didn't match pod anti-affinity rules" in message


async def test_a_second_run_with_the_same_group_name_is_all_or_nothing(federation, namespace):
    source = federation.planes["c1"]
    await source.apply(job("first", namespace, run_for="1s"))
    await wait_for(federation, namespace, ["c2"] * 4, "Succeeded")

    await source.apply(job("second", namespace, cpu="12"))

    await wait_for_message(federation, namespace, "c2: not enough capacity for the whole group", 4)
    async with extra_nodes(federation.planes["c3"], "large", cpu="48"):
        await wait_for(federation, namespace, ["c3"] * 4)
        await source.kubectl("delete", "job", "second", "--namespace", namespace)


async def test_a_stateful_set_of_group_size_1_stays_in_one_cluster(federation, namespace):
    source, scope = federation.planes["c1"], ("statefulset/db", "--namespace", namespace)
    # Four pods fit in c2, and two in c1. After two placements, a free pod would prefer c1.
    await source.apply(stateful_set(namespace, cpu="7", annotations=in_group(1)))
    await wait_for(federation, namespace, ["c2"] * 3)

    await source.kubectl("rollout", "restart", *scope)
    await source.kubectl("rollout", "status", "--timeout=90s", *scope)
    await source.kubectl("scale", "--replicas=5", *scope)

    await wait_for_message(federation, namespace, "c1: group runs elsewhere (c2)", 1)
    async with extra_nodes(federation.planes["c2"], "more", cpu="8"):
        await wait_for(federation, namespace, ["c2"] * 5)
        assert await list_targets(federation, namespace) == ["c2"] * 8
        await source.kubectl("delete", *scope)


async def test_replicas_that_name_each_other_stay_in_one_cluster(federation, namespace):
    source, joins = federation.planes["c1"], {"args": ["--join=db-0.db:2380"]}
    await source.apply(stateful_set(namespace, cpu="7", container=joins))

    await wait_for(federation, namespace, ["c2"] * 3)
    await source.kubectl("delete", "statefulset/db", "--namespace", namespace)


@pytest.mark.parametrize("kind", ["StatefulSet", "Deployment"])
async def test_a_rollback_gives_the_old_revision_the_highest_number(federation, namespace, kind):
    source, scope = federation.planes["c1"], (f"{kind}/db", "--namespace", namespace)
    workload = stateful_set(namespace, replicas=1, annotations=in_group(1)) | {"kind": kind}
    if kind == "Deployment":
        del workload["spec"]["serviceName"]
    await source.apply(workload)

    async def read_revision(number):
        def find(state):
            groups = [e.group for e in state.backlog.proxies.values() if e.namespace == namespace]
            return {each.revision for each in groups if each.revision_number == number}

        await source.kubectl("rollout", "status", "--timeout=90s", *scope)
        async with replayed_log(federation) as log:
            return await log.read_to(f"revision {number}", find)

    first = await read_revision(1)
    await source.kubectl("rollout", "restart", *scope)
    assert await read_revision(2) != first
    await source.kubectl("rollout", "undo", *scope)
    assert await read_revision(3) == first
    await source.kubectl("delete", *scope)


async def test_a_stateful_set_that_fits_nowhere_is_visible_to_the_autoscaler_of_its_source(
    federation, namespace
):
    source = federation.planes["c1"]
    await source.apply(stateful_set(namespace, replicas=2, cpu="20", annotations=in_group(1)))

    async def wait_until_unschedulable(name):
        await source.api.wait(
            path(namespace, name),
            lambda item: "Insufficient cpu" in (condition(item) or {}).get("message", ""),
        )

    await wait_until_unschedulable("db-0")
    async with extra_nodes(source, "first", cpu="20"):
        await wait_until_unschedulable("db-1")
        async with extra_nodes(source, "second", cpu="20"):
            await wait_for(federation, namespace, ["c1"] * 2)
            await source.kubectl("delete", "statefulset/db", "--namespace", namespace)


@pytest.mark.parametrize(
    ("annotations", "words"),
    [(in_group(3), "creates one pod at a time"), ({}, "cannot find each other")],
    ids=["gang", "split"],
)
async def test_kubectl_warns_about_a_stateful_set_that_would_not_work(
    federation, namespace, annotations, words
):
    manifest = json.dumps(stateful_set(namespace, annotations=annotations))
    create = ("create", "-f", "-", "--warnings-as-errors", "--dry-run=server")

    with pytest.raises(KubectlFailed, match=words):
        await federation.planes["c1"].kubectl(*create, stdin=manifest)
