"""A pod looks the same as a plain pod, as a remote pod and as a local elected pod.

Real kubelets and containers run the pods, so this compares what KWOK cannot show. The pods
represent public workloads: Kubernetes' own examples, Argo, Tekton, Kubeflow, Spark and Helm charts.
"""

import asyncio

import pytest

from tests.containers.pods import FOLDER, NAMESPACE, TEMPLATES
from tests.containers.python import with_python
from tests.containers.runs import AGREE_S, ELECTED, LIMIT_S, PODS, POLL_S, all_runs
from tools.cluster.cluster_dns import cluster_dns
from tools.cluster.controlplane import KubectlFailed
from tools.installation.parts import get_kubernetes_minor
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
    """Run only the pods that the selected tests (`pytest -k`) need."""
    tests = [item for item in request.session.items if item.module is request.module]
    named = {test.callspec.params.get("name") for test in tests if hasattr(test, "callspec")}
    return asyncio.run(all_runs(federation, [name for name in TEMPLATES if name in named]))


@pytest.mark.parametrize("name", NAMES)
def test_containers_of_a_remote_pod_see_the_same_environment_as_in_their_source_cluster(runs, name):
    if "." in name and get_kubernetes_minor() < (1, 35):
        pytest.skip("a pod can choose a hostname with dots since Kubernetes 1.35")
    plain, elected, _ = runs[name]
    assert not elected.unlike(plain)


@pytest.mark.parametrize("name", NAMES)
def test_a_proxy_shows_the_same_fields_as_a_plain_pod_in_the_target(runs, name):
    plain, elected, _ = runs[name]
    assert elected.refused == plain.refused
    assert not elected.differs


@pytest.mark.parametrize("name", NAMES)
def test_an_elected_pod_that_runs_locally_behaves_like_a_pod_that_is_not_elected(runs, name):
    plain, _, home = runs[name]
    assert home.refused == plain.refused
    assert not home.differs
    assert not home.unlike(plain)


@pytest.mark.parametrize("name", ["out-of-memory"] if "out-of-memory" in TEMPLATES else [])
def test_a_proxy_shows_that_its_container_ran_out_of_memory(runs, name):
    ended = [run.pod["status"]["containerStatuses"][0]["state"]["terminated"] for run in runs[name]]
    assert [(each["reason"], each["exitCode"]) for each in ended] == [("OOMKilled", 137)] * 3


@IN_BOTH_TIERS
def test_warnings_about_a_pod_are_shown_where_it_was_created(federation, runs, tier):
    assert_becomes_empty(lambda: hidden_warnings(federation, placed(runs)))


@IN_BOTH_TIERS
def test_kubectl_get_prints_the_same_columns_for_a_proxy_and_a_plain_pod(federation, runs, tier):
    """A crash-looping pod alternates between two states, so each row is awaited separately."""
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
async def test_kubectl_wait_has_the_same_result_for_a_remote_pod(federation, runs, name, condition):
    ended = []
    for plane in federation.planes.values():
        command = ("wait", f"pod/{name}", f"--for={condition}", f"-n={NAMESPACE}", "--timeout=1s")
        try:
            ended.append(await plane.kubectl(*command))
        except KubectlFailed as error:
            ended.append(str(error))
    assert ended[0] == ended[1]


@pytest.mark.soak
@pytest.mark.needs("coredns")
async def test_remote_pods_of_a_job_reach_each_other_through_a_service(federation):
    """The Service is created in the Job's source cluster, after the Job's pods."""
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
    """Return a Job that runs ring.py."""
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
    """Return the pods that were placed. docs/workloads/remote-pods.md describes the others."""
    return {name for name, (_, elected, _) in runs.items() if ".spec.nodeName" in elected.shown}


async def hidden_warnings(federation, names):
    """Return the reasons of warning Events that a plain pod has and its elected twin lacks."""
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
    """Return the columns READY, STATUS and RESTARTS of `kubectl get pods`, by pod."""
    table = await plane.kubectl("get", "pods", f"-n={NAMESPACE}", "--no-headers")
    return {line.split()[0]: line.split()[1:4] for line in table.splitlines()}


def assert_becomes_empty(find):
    """Fail if `find` still returns something after the time in which proxies show changes."""
    asyncio.run(
        eventually(find, accept=lambda found: not found, timeout_s=AGREE_S, interval_s=POLL_S)
    )
