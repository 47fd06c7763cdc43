"""Runs the examples of docs/administration/quotas.md, and Kueue's own examples, on a real Kueue."""

import asyncio
import re
from collections import Counter

import pytest
import yaml

from mcs.kubernetes.objects.devices import DEVICE_API, DEVICE_CLASS_PREFIX
from tests.control_planes.pods import CLUSTERNAME, ELECT, path, proxy_uid
from tests.controllers import queues
from tests.controllers.queues import API, statuses, workloads
from tests.docs.pages import commands, read_page, sections
from tests.support.manifests import made
from tools.installation import parts

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("helm", "kueue")]

PAGE = "administration/quotas.md"
QUEUE = "kueue.x-k8s.io/queue-name"
DEFAULT = "default"
JOBS = path(DEFAULT, resource="jobs")


def example(heading, namespace=DEFAULT):
    """Return the objects of a section's YAML, for the team that has this namespace."""
    section = sections(PAGE, level=2)[heading].replace("research", namespace)
    return list(yaml.safe_load_all(re.search(r"```yaml\n(.*?)```", section, re.DOTALL)[1]))


def build_borrowing_queues():
    """Return the queues of two teams, which have four cores each and may borrow the rest."""
    preemption = {"reclaimWithinCohort": "Any", "withinClusterQueue": "LowerPriority"}
    return [
        item
        for team in ("research", "service")
        for item in queues.queue(DEFAULT, 4, name=team, cohortName="all", preemption=preemption)
    ]


def build_queue_by_node_type():
    """Return a queue with two cores on large nodes and two cores on small nodes."""
    types = ("large", "small")
    flavors = [
        made("ResourceFlavor", name, api=API, spec={"nodeLabels": {"type": name}}) for name in types
    ]
    quotas = [{"name": name, "resources": [{"name": "cpu", "nominalQuota": 2}]} for name in types]
    groups = [{"coveredResources": ["cpu"], "flavors": quotas}]
    return [*flavors, *queues.queue(DEFAULT, 4, name="machines", resourceGroups=groups)]


def train(name, queue="research", *, count=4, cluster="", **labels):
    """Return a variant of the page's Job with one core for each pod. It never ends on KWOK."""
    [job] = example("Submit a Job to a queue")
    job["spec"]["template"]["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1"}}
    job["metadata"] = {"name": name, "labels": {QUEUE: queue, **labels}}
    job["spec"] |= {"parallelism": count, "completions": count}
    if cluster:
        job["spec"]["template"]["metadata"]["annotations"][CLUSTERNAME] = cluster
    return job


@pytest.fixture(autouse=True)
def jobs_end(federation):
    """Delete the Jobs of a test, and wait until their pods and Workloads are gone."""
    yield
    asyncio.run(delete_jobs(federation))


async def delete_jobs(federation):
    await federation.planes["c1"].kubectl("delete", "jobs", "--all", "--cascade=foreground")
    for plane in federation.planes.values():

        async def gone(api=plane.api):
            return not await api.items(path(DEFAULT))

        await federation.wait("no pods", gone)

    # Tests reuse the names of Jobs. Kueue would start a new Job with the old Job's Workload, and
    # then fail it because of conflicting annotations.
    async def has_no_workloads():
        return not await workloads(federation.planes["c1"], DEFAULT)

    await federation.wait("no Workloads", has_no_workloads)


async def running(federation, **wanted):
    """Wait until so many pods of each Job run, and return their number in each cluster."""

    async def found():
        pods = [await running_pods(federation, name) for name in wanted]
        if [sum(each.values()) for each in pods] != [*wanted.values()]:
            return None
        return dict(sum(pods, Counter()))

    try:
        return await federation.wait(f"{wanted} running", found, 60)
    except TimeoutError as error:
        error.add_note(await statuses(federation.planes["c1"], DEFAULT))
        raise


async def running_pods(federation, job):
    """Return how many pods of a Job run in each cluster."""
    found = Counter()
    for name, plane in federation.planes.items():
        for item in await plane.api.items(f"{path(DEFAULT)}?labelSelector=job-name%3D{job}"):
            found[name] += bool(proxy_uid(item)) and item["status"]["phase"] == "Running"
    return found


async def test_kueue_shares_the_capacity_of_all_clusters_between_two_teams(federation):
    plane = federation.planes["c1"]
    await plane.apply(build_borrowing_queues())
    await plane.apply([train("here", cluster="c1"), train("there", cluster="c2")])
    assert await running(federation, here=4, there=4) == {"c1": 4, "c2": 4}

    await plane.apply([train("web", "service")])

    await running(federation, web=4)
    left = [(await running_pods(federation, name)).total() for name in ("here", "there")]
    assert sorted(left) == [0, 4], "research has its half left"


async def test_a_high_priority_job_preempts_a_running_job(federation):
    plane = federation.planes["c1"]
    await plane.apply(build_borrowing_queues())
    await plane.apply([made("WorkloadPriorityClass", "urgent", api=API, value=1000)])
    await plane.apply([train("here", cluster="c1"), train("there", cluster="c2")])
    await running(federation, here=4, there=4)

    await plane.apply([train("now", **{"kueue.x-k8s.io/priority-class": "urgent"})])

    await running(federation, now=4)
    left = [(await running_pods(federation, name)).total() for name in ("here", "there")]
    assert sorted(left) == [0, 4]


async def test_a_resource_flavor_quota_applies_only_to_nodes_that_match_the_flavors_labels(
    federation,
):
    """The large nodes are in c2."""
    plane = federation.planes["c1"]
    await plane.apply(build_queue_by_node_type())
    await plane.apply([train("first", "machines", count=2)])
    assert await running(federation, first=2) == {"c2": 2}

    await plane.apply([train("second", "machines", count=2)])

    assert await running(federation, first=2, second=2) == {"c1": 2, "c2": 2}


async def test_a_kueue_quota_follows_the_capacity_of_the_clusters(federation):
    plane = federation.planes["c1"]
    [command] = re.findall(r"\$ mcs (.*) \| kubectl apply", read_page(PAGE))
    await plane.apply(await federation.mcs(*command.split()))
    assert await quota(plane) == "16"

    [extra] = await federation.planes["c2"].add_nodes(1, cpu="4", prefix="extra")

    async def is_20():
        return await quota(plane) == "20"

    await federation.wait("the quota of 20 cores", is_20, 90)
    await plane.apply([train("all", "ml", count=20)])
    assert await running(federation, all=20) == {"c1": 8, "c2": 12}
    await delete_jobs(federation)
    await federation.planes["c2"].api.delete(f"/api/v1/nodes/{extra}")


@pytest.mark.skipif(parts.get_kubernetes_minor() < (1, 34), reason="DRA needs Kubernetes 1.34")
async def test_the_documented_device_class_mapping_matches_the_generated_quota(federation):
    """The fixture configures Kueue with the mapping from the page."""
    source, target, driver = federation.planes["c1"], federation.planes["c2"], "gpu.nvidia.com"
    pool = {"name": "c2-0", "generation": 1, "resourceSliceCount": 1}
    devices = {"driver": driver, "nodeName": "c2-0", "pool": pool, "devices": [{"name": "gpu"}]}
    await target.apply(
        [
            made("DeviceClass", driver, api=DEVICE_API, spec={}),
            made("ResourceSlice", driver, api=DEVICE_API, spec=devices),
        ]
    )

    async def get_queue_with_devices():
        manifests = await federation.mcs("manifests", "kueue", "--queue", "gpus")
        return manifests if driver in manifests else None

    await source.apply(await federation.wait("the quota for devices", get_queue_with_devices))
    requests = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": driver}}]}}
    await source.apply(
        [made("ResourceClaimTemplate", "gpu", DEFAULT, DEVICE_API, spec={"spec": requests})]
    )
    jobs = [train(name, "gpus", count=1) for name in ("first", "second")]
    for job in jobs:
        claim = {"name": "gpu", "resourceClaimTemplateName": "gpu"}
        job["spec"]["template"]["spec"]["resourceClaims"] = [claim]

    await source.apply(jobs[:1])
    assert await running(federation, first=1) == {"c2": 1}
    await source.apply(jobs[1:])

    async def lacks_quota():
        second = (await workloads(source, DEFAULT)).get("second", {})
        return f"quota for {DEVICE_CLASS_PREFIX}{driver}" in str(second.get("status"))

    await federation.wait("the second Job to wait for its quota", lacks_quota)
    await delete_jobs(federation)
    await target.kubectl("delete", f"deviceclass/{driver}", f"resourceslice/{driver}")


@pytest.fixture
def gpu_nodes(federation):
    """Add 24 GPUs to the target, so that only a quota can keep a team at 16."""
    target = federation.planes["c2"]
    names = asyncio.run(target.add_nodes(3, extended={"nvidia.com/gpu": "8"}, prefix="gpu"))
    yield
    asyncio.run(target.kubectl("delete", "nodes", *names))


async def use_16_gpus_and_request_8_more(federation, namespace):
    """Run the page's Job in the target, and then create the Job `extra` with one such pod."""
    source = federation.planes["c1"]
    [job] = example("Submit a Job to a queue", namespace)
    await source.apply([job])
    await wait_until_ready(source, namespace, "train", 2)
    job["metadata"]["name"] = "extra"
    job["spec"] |= {"parallelism": 1, "completions": 1}
    await source.apply([job])


async def wait_until_ready(plane, namespace, job, count):
    await plane.api.wait(
        path(namespace, job, resource="jobs"),
        lambda item: item["status"].get("ready") == count,
        timeout_s=90,
    )


@pytest.mark.usefixtures("gpu_nodes")
async def test_kueue_caps_a_team_at_16_gpus_in_other_clusters(federation, namespace):
    source = federation.planes["c1"]
    await source.apply(example("Cap a team at 16 GPUs with Kueue", namespace))
    await use_16_gpus_and_request_8_more(federation, namespace)

    async def lacks_quota():
        extra = (await workloads(source, namespace)).get("extra", {})
        return "quota for nvidia.com/gpu" in str(extra.get("status"))

    await federation.wait("the second Job to wait for its quota", lacks_quota)
    assert len(await federation.planes["c2"].api.items(path(namespace))) == 2

    await source.kubectl("delete", "job", "train", "--namespace", namespace)
    await wait_until_ready(source, namespace, "extra", 1)


@pytest.mark.usefixtures("gpu_nodes")
async def test_a_resource_quota_caps_a_namespace_at_16_gpus_in_other_clusters(
    federation, namespace
):
    source = federation.planes["c1"]
    # The Kueue of this cluster manages every Job, so it needs a queue that admits both Jobs.
    flavor, cluster_queue, local_queue = example("Cap a team at 16 GPUs with Kueue", namespace)
    cluster_queue["spec"]["resourceGroups"][0]["flavors"][0]["resources"][-1]["nominalQuota"] = 24
    await source.apply([flavor, cluster_queue, local_queue])
    [command] = [words for words in commands(PAGE) if "quota" in words]
    await source.kubectl(*(word.replace("research", namespace) for word in command[1:]))
    await use_16_gpus_and_request_8_more(federation, namespace)

    async def is_rejected():
        events = await source.kubectl("events", "--for", "job/extra", "--namespace", namespace)
        return "exceeded quota: gpus" in events

    await federation.wait("the rejection of the third pod", is_rejected)
    assert len(await federation.planes["c2"].api.items(path(namespace))) == 2


async def test_kueues_own_examples_need_only_the_annotation(federation):
    plane, jobs = federation.planes["c1"], []
    for file in sorted((parts.download_source("kueue") / "cmd/kueueviz/examples").glob("*.yaml")):
        for item in yaml.safe_load_all(file.read_text()):
            if item and item["kind"] == "Job":
                jobs.append(item)
            elif item:
                await plane.apply([item])
    assert jobs
    for job in jobs:
        notes = {ELECT: "", "kwok.mcs/run-for": "1s"}
        job["spec"]["template"]["metadata"] = {"annotations": notes}
        job["metadata"]["name"] = (await plane.api.create(JOBS, job))["metadata"]["name"]

    for job in jobs:
        await plane.api.wait(
            f"{JOBS}/{job['metadata']['name']}", lambda item: item["status"].get("succeeded") == 3
        )


async def quota(plane):
    """Return the cores of the ClusterQueue that the command made."""
    queue = await plane.api.get("/apis/kueue.x-k8s.io/v1beta2/clusterqueues/ml")
    [group] = queue["spec"]["resourceGroups"]
    quotas = {each["name"]: each["nominalQuota"] for each in group["flavors"][0]["resources"]}
    return quotas["cpu"]
