"""The same pod looks the same, run plainly in a cluster, elected from another, and elected there.

Real kubelets and containers run it, so this compares what KWOK cannot show. The pods stand for
public workloads: Kubernetes' own examples, Argo, Tekton, Kubeflow, Spark, Helm charts.
"""

import asyncio

import pytest

from tests.containers.pods import FOLDER, NAMESPACE, TEMPLATES
from tests.containers.python import with_python
from tests.containers.runs import AGREE_S, ELECTED, LIMIT_S, PODS, POLL_S, all_runs
from tools.cluster.cluster_dns import cluster_dns
from tools.cluster.controlplane import KubectlFailed
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd")]

# The end-to-end tier compares these pods, which cover the main features. The soak tier compares all
# the others.
SAMPLE = (
    *("plain", "exit-code", "out-of-memory", "server", "server-unready", "image-missing"),
    *("env-from-config", "secret-volume", "projected-token", "self-fields", "sidecar", "hooks"),
)
NAMES = [pytest.param(name, marks=() if name in SAMPLE else pytest.mark.soak) for name in TEMPLATES]
IN_BOTH_TIERS = pytest.mark.parametrize(
    "tier", ["e2e", pytest.param("soak", marks=pytest.mark.soak)]
)


@pytest.fixture(scope="module")
def runs(federation, request):
    """The runs of the pods that the chosen tests (``pytest -k``) name."""
    tests = [item for item in request.session.items if item.module is request.module]
    named = {test.callspec.params.get("name") for test in tests if hasattr(test, "callspec")}
    return asyncio.run(all_runs(federation, [name for name in TEMPLATES if name in named]))


@pytest.mark.parametrize("name", NAMES)
def test_containers_see_the_same_as_in_their_own_cluster(runs, name):
    plain, elected, _ = runs[name]
    assert not elected.unlike(plain)


@pytest.mark.parametrize("name", NAMES)
def test_people_see_the_same_as_in_the_cluster_where_it_runs(runs, name):
    plain, elected, _ = runs[name]
    assert elected.refused == plain.refused
    assert not elected.differs


@pytest.mark.parametrize("name", NAMES)
def test_a_pod_that_stays_at_home_is_the_plain_one(runs, name):
    plain, _, home = runs[name]
    assert home.refused == plain.refused
    assert not home.differs
    assert not home.unlike(plain)


@pytest.mark.parametrize("name", ["out-of-memory"] if "out-of-memory" in TEMPLATES else [])
def test_a_container_that_ran_out_of_memory_says_so(runs, name):
    ended = [run.pod["status"]["containerStatuses"][0]["state"]["terminated"] for run in runs[name]]
    assert [(each["reason"], each["exitCode"]) for each in ended] == [("OOMKilled", 137)] * 3


@IN_BOTH_TIERS
def test_warnings_about_a_pod_are_shown_where_it_was_created(federation, runs, tier):
    assert_becomes_empty(lambda: hidden_warnings(federation, placed(runs)))


@IN_BOTH_TIERS
def test_kubectl_get_prints_the_same_columns(federation, runs, tier):
    """Pods that fail again and again alternate between two states, so each row has its time."""
    differing = placed(runs)

    async def still_differing():
        source, target = [await columns(plane) for plane in federation.planes.values()]
        differing.difference_update([name for name in runs if source.get(name) == target.get(name)])
        return differing

    assert_becomes_empty(still_differing)


@pytest.mark.parametrize(
    ("name", "condition"),
    [
        ("plain", "jsonpath={.status.phase}=Succeeded"),
        ("server", "condition=Ready"),
        ("server-unready", "condition=Ready"),
        ("exit-code", "jsonpath={.status.containerStatuses[0].state.terminated.exitCode}=42"),
    ],
)
async def test_kubectl_wait_ends_alike(federation, runs, name, condition):
    ended = []
    for plane in federation.planes.values():
        command = ("wait", f"pod/{name}", f"--for={condition}", f"-n={NAMESPACE}", "--timeout=1s")
        try:
            ended.append(await plane.kubectl(*command))
        except KubectlFailed as error:
            ended.append(str(error))
    assert ended[0] == ended[1]


@pytest.mark.needs("coredns")
async def test_processes_that_find_each_other_by_a_service_compute_their_sum(federation):
    """The Service exists in the cluster where the Job is created, and comes after its pods."""
    source, target = federation.planes["source"], federation.planes["target"]
    dns = cluster_dns(target)
    await dns.start()
    try:
        await source.apply([job(size=4), RING])
        path = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/ring"
        await source.api.wait(path, lambda found: found["status"].get("succeeded") == 4, LIMIT_S)
    finally:
        dns.kill()

    pods = await source.api.items(f"{PODS}?labelSelector=job-name=ring")
    ended = [pod["status"]["containerStatuses"][0]["state"]["terminated"] for pod in pods]
    assert [each["message"] for each in ended] == [str(0 + 1 + 4 + 9)] * 4


RING = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "ring", "namespace": NAMESPACE},
    "spec": {"clusterIP": "None", "selector": {"job-name": "ring"}},
}


def job(size):
    """A Job that runs ring.py."""
    main = {
        "name": "main",
        "image": "shell",
        "command": ["python3", "-c", (FOLDER / "ring.py").read_text()],
        "env": [{"name": "WORLD_SIZE", "value": str(size)}],
    }
    spec = {"subdomain": "ring", "restartPolicy": "Never", "containers": [main]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "ring", "namespace": NAMESPACE},
        "spec": {
            "completionMode": "Indexed",
            "completions": size,
            "parallelism": size,
            "backoffLimit": 0,
            "template": {"metadata": {"annotations": ELECTED}, "spec": with_python(spec)},
        },
    }


def placed(runs):
    """The pods that a cluster took; docs/differences.md describes the others."""
    return {name for name, (_, elected, _) in runs.items() if ".spec.nodeName" in elected.shown}


async def hidden_warnings(federation, names):
    """Reasons of warnings about plain pods that their elected twins do not have."""
    shown = [await warnings(plane) for plane in federation.planes.values()]
    return {
        name: left
        for name in shown[1].keys() & names
        if (left := shown[1][name] - shown[0].get(name, set()))
    }


async def warnings(plane):
    found = {}
    path = f"/api/v1/namespaces/{NAMESPACE}/events?fieldSelector=type=Warning"
    for event in await plane.api.items(path):
        name, reason = event["involvedObject"]["name"], event["reason"]
        if name in TEMPLATES and reason != "FailedScheduling":
            found.setdefault(name, set()).add(reason)
    return found


async def columns(plane):
    """READY, STATUS and the number of restarts, by pod."""
    table = await plane.kubectl("get", "pods", f"-n={NAMESPACE}", "--no-headers")
    return {line.split()[0]: line.split()[1:4] for line in table.splitlines()}


def assert_becomes_empty(find):
    """Fail if `find` still returns something after the time in which proxies show changes."""
    asyncio.run(
        eventually(find, accept=lambda found: not found, timeout_s=AGREE_S, interval_s=POLL_S)
    )
