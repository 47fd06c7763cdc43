"""Kueue admits workloads and mcs places them, with one Kueue in each cluster."""

import shlex

import pytest

from mcs.events.groups import ManualRestart
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.lifecycle.group_text import format_manual_restart
from mcs.names import GATE
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pod_messages import event_messages
from tests.control_planes.pods import condition, path, pod, pods_of, proxy_uid, template
from tests.controllers.conftest import READY_S
from tests.controllers.queues import QUEUE, admitted, queue, statuses, workloads

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("helm", "kueue")]


def job(name, namespace, *, labels=QUEUE, count=2, **fields):
    made = template(cpu="1", restartPolicy="Never", **fields)
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"parallelism": count, "completions": count, "template": made},
    }


async def running(federation, namespace, cluster, count):
    """Wait until this many pods run in a cluster, and return them."""
    plane = federation.planes[cluster]

    async def found():
        pods = await plane.api.items(path(namespace))
        run = [each for each in pods if proxy_uid(each) and each["status"]["phase"] == "Running"]
        return run if len(run) == count else None

    try:
        return await federation.wait(f"{count} pods in {cluster}", found, 40)
    except TimeoutError as error:
        error.add_note(await statuses(federation.planes["c1"], namespace))
        raise


async def finished(federation, namespace, name):
    def done(item):
        return item["status"].get("succeeded") == item["spec"]["completions"]

    return await federation.planes["c1"].api.wait(path(namespace, name, "jobs"), done)


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_kueue_admits_an_elected_job_and_marks_its_workload_as_finished(
    federation, namespace, cluster
):
    plane = federation.planes["c1"]
    await plane.apply([job("a", namespace, cluster=cluster, run_for="1s")])

    await finished(federation, namespace, "a")

    found = (await workloads(plane, namespace))["a"]
    assert condition(found, "Admitted")["status"] == "True"
    await federation.wait("Kueue's end of it", lambda: _is_finished(plane, namespace))
    there = await federation.planes["c2"].api.items(path(namespace))
    assert len(there) == (2 if cluster == "c2" else 0)


async def test_the_command_for_a_blocked_group_restarts_an_admitted_job(federation, namespace):
    source = federation.planes["c1"]
    await source.apply([job("a", namespace, cluster="c2")])
    old = set(map(proxy_uid, await running(federation, namespace, "c2", 2)))
    advice = format_manual_restart(ManualRestart(jobs=("job/a",), are_queued=True), namespace)

    for command in advice.split("`")[1].split(" && "):
        await source.kubectl(*shlex.split(command)[1:])

    async def is_replaced():
        return old.isdisjoint(map(proxy_uid, await running(federation, namespace, "c2", 2)))

    await federation.wait("new pods", is_replaced)
    assert not (await source.api.get(path(namespace, "a", "jobs")))["status"].get("failed")
    await source.kubectl("delete", "job/a", "--namespace", namespace)


async def _is_finished(plane, namespace):
    found = (await workloads(plane, namespace))["a"]
    return condition(found, "Finished").get("status") == "True"


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_pods_wait_for_their_quota(federation, namespace, cluster):
    plane = federation.planes["c1"]
    each = {"namespace": namespace, "cluster": cluster, "cpu": "3", "restartPolicy": "Never"}
    first, second = pod("first", run_for="3s", **each), pod("second", run_for="1s", **each)
    for item in (first, second):
        item["metadata"]["labels"] = QUEUE
    await plane.apply([first])
    await plane.api.wait_pod("first", "Running", namespace=namespace)
    await plane.apply([second])

    ran = []
    for name in ("first", "second"):
        ended = await plane.api.wait_pod(name, "Succeeded", namespace=namespace)
        ran.append(ended["status"]["containerStatuses"][0]["state"]["terminated"])
    assert ran[0]["finishedAt"] <= ran[1]["startedAt"]


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_a_pod_without_a_queue_name_counts_in_the_default_queue(
    federation, namespace, cluster
):
    """Each cluster counts the pod in its own queue, and neither queue waits for the other."""
    for plane in federation.planes.values():
        await plane.apply(queue(namespace, 1, name="default"))
    plane = federation.planes["c1"]
    await plane.apply([pod("a", namespace=namespace, cluster=cluster, cpu="1")])

    await plane.api.wait_pod("a", "Running", namespace=namespace)

    assert [admitted(each) for each in (await workloads(plane, namespace)).values()] == [True]
    there = await workloads(federation.planes["c2"], namespace)
    assert [admitted(each) for each in there.values()] == [True] * (cluster == "c2")


async def test_a_pod_moves_to_another_cluster_if_kueue_in_its_target_does_not_admit_it(
    federation, namespace
):
    """c2 is emptier, so it is tried first."""
    await federation.planes["c2"].apply(queue(namespace, 0, name="default"))
    await federation.planes["c2"].add_nodes(1, cpu="16", prefix="large")
    plane = federation.planes["c1"]
    one = pod("a", namespace=namespace, cpu="1")
    one["metadata"]["labels"] = QUEUE
    await plane.apply([one])

    await running(federation, namespace, "c1", 1)

    await federation.planes["c2"].kubectl("delete", "node", "large-0")
    [message] = await event_messages(plane, namespace, "a", "Withdrawn")
    assert "leaves cluster c2: held there by scheduling gate kueue.x-k8s.io/admission" in message


async def test_a_high_priority_job_preempts_another_jobs_pods_in_every_cluster(
    federation, namespace
):
    plane = federation.planes["c1"]
    await plane.apply(
        {
            "apiVersion": "kueue.x-k8s.io/v1beta2",
            "kind": "WorkloadPriorityClass",
            "metadata": {"name": "urgent"},
            "value": 1000,
        }
    )
    here = job("here", namespace, cluster="c1")
    there = job("there", namespace, cluster="c2")
    await plane.apply([here, there])
    await running(federation, namespace, "c1", 2)
    await running(federation, namespace, "c2", 2)

    urgent = {**QUEUE, "kueue.x-k8s.io/priority-class": "urgent"}
    await plane.apply([job("now", namespace, labels=urgent, count=4, run_for="2s")])

    await finished(federation, namespace, "now")
    await running(federation, namespace, "c1", 2)
    await running(federation, namespace, "c2", 2)


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_a_pod_group_starts_together(federation, namespace, cluster):
    plane = federation.planes["c1"]
    group = {**QUEUE, "kueue.x-k8s.io/pod-group-name": "g"}
    members = []
    for name in ("a", "b"):
        notes = {"kueue.x-k8s.io/pod-group-total-count": "2"}
        each = {"namespace": namespace, "cluster": cluster, "cpu": "1", "restartPolicy": "Never"}
        members.append(pod(name, annotations=notes, run_for="1s", **each))
        members[-1]["metadata"]["labels"] = group
    await plane.apply(members[:1])
    await plane.api.wait(
        path(namespace, "a"), lambda item: len(item["spec"].get("schedulingGates", ())) >= 2
    )
    await plane.apply(members[1:])

    for name in ("a", "b"):
        await plane.api.wait_pod(name, "Succeeded", namespace=namespace)


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_a_deployment_runs_within_its_quota(federation, namespace, cluster):
    plane = federation.planes["c1"]
    await plane.apply(
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": "web", "namespace": namespace, "labels": QUEUE},
            "spec": {
                "replicas": 5,
                "selector": {"matchLabels": {"app": "test"}},
                "template": template(cpu="1", cluster=cluster),
            },
        }
    )

    await running(federation, namespace, cluster, 4)

    await plane.api.merge(path(namespace, "web", "deployments"), {"spec": {"replicas": 1}})
    await running(federation, namespace, cluster, 1)


async def test_kueue_does_not_evict_a_remote_job_whose_pods_are_selected_by_a_service(
    federation, namespace
):
    """Kueue would evict the Job if its pods were not ready."""
    plane = federation.planes["c1"]
    await plane.apply([job("a", namespace, cluster="c2", run_for=f"{3 * READY_S}s")])
    await running(federation, namespace, "c2", 2)
    ports = [{"port": 80}]
    await plane.apply(
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "s", "namespace": namespace},
            "spec": {"selector": {"app": "test"}, "ports": ports},
        }
    )

    await finished(federation, namespace, "a")

    assert len(await pods_of(plane, namespace)) == 2


@pytest.mark.parametrize("source", ["c1", "c2"])
async def test_a_flavor_with_a_cluster_label_sends_pods_and_jobs_to_that_cluster(
    federation, namespace, source
):
    """Kueue adds the label to a Job's template, but to a plain pod only when it opens its gate.

    The flavor always names c2. Kueue in c1 would hold a delegate, because it manages all pods.
    """
    plane, cluster = federation.planes[source], "c2"
    flavor, cluster_queue, local_queue = queue(namespace, 4, name="one-cluster")
    labels = {CLUSTER_NAME_LABEL: cluster}
    flavor = {**flavor, "metadata": {"name": cluster}, "spec": {"nodeLabels": labels}}
    cluster_queue["spec"]["resourceGroups"][0]["flavors"][0]["name"] = cluster
    await plane.apply([flavor, cluster_queue, local_queue])
    in_queue = dict.fromkeys(QUEUE, "one-cluster")
    single = pod("a", namespace=namespace, cpu="1")
    single["metadata"]["labels"] = in_queue

    await plane.apply([single, job("b", namespace, labels=in_queue, count=1)])

    await plane.api.wait_pod("a", "Running", namespace=namespace)
    await plane.api.wait(path(namespace, "b", "jobs"), lambda item: item["status"].get("ready"))
    on_real_nodes = [
        each["spec"]["nodeName"]
        for each in await federation.planes[cluster].api.items(path(namespace))
        if each["spec"].get("nodeName", "").startswith(f"{cluster}-")
    ]
    assert len(on_real_nodes) == 2


async def test_a_pod_that_fits_nowhere_loses_its_gates_only_after_kueue_admits_it(
    federation, namespace
):
    """The pod requests more than its quota and more than any node has."""
    plane = federation.planes["c1"]
    large = pod("a", namespace=namespace, cpu="6")
    large["metadata"]["labels"] = QUEUE
    await plane.apply([large])

    async def lacks_quota():
        return "insufficient quota" in await statuses(plane, namespace)

    await federation.wait("the pod to wait for its quota", lacks_quota)
    gated = await plane.api.get(path(namespace, "a"))
    assert {"name": GATE} in gated["spec"]["schedulingGates"]

    await plane.apply(queue(namespace, 6))
    await plane.api.wait(path(namespace, "a"), lambda item: not item["spec"].get("schedulingGates"))

    async with extra_nodes(federation.planes["c2"], "huge", cpu="8"):
        proxy = await plane.api.wait_pod("a", "Running", namespace=namespace)
        assert proxy["spec"]["nodeName"] == "mcs-c2"
