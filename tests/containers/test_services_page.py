"""Runs the manual's commands for Services, logs and pull secrets with real kubelets."""

import asyncio

import pytest
import yaml

from tests.control_planes.pods import CLUSTERNAME, path, pod
from tests.docs.pages import ROOT, blocks, commands
from tools.federation import Federation
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak, pytest.mark.needs("containerd", "coredns")]

SOURCE, TARGET = "kind-c1", "kind-c2"
SECRETS = "/api/v1/namespaces/default/secrets"
LABEL, RUN, WAIT, LOGS = (
    words[words.index(SOURCE) + 1 :] for words in commands("workloads/services.md")
)


@pytest.fixture(scope="module")
def federation():
    made = Federation(SOURCE, TARGET, relays=True)
    try:
        asyncio.run(made.start())
        yield made
    finally:
        made.close()


async def test_a_remote_pod_is_warned_about_a_closed_service_and_reaches_it_once_open(federation):
    source = federation.planes[SOURCE]
    await source.kubectl("run", "api", "--image=nginx", "--port=80", "--expose")
    await source.kubectl("wait", "pod/api", "--for=condition=Ready", "--timeout=2m")

    await source.kubectl(*RUN)
    await source.api.wait_pod("check", "Failed", timeout_s=120)
    assert "bad address 'api'" in await source.kubectl(*LOGS)
    await eventually(
        lambda: source.kubectl("events", "--for", "pod/check"),
        accept=lambda events: "kubectl label service api --namespace default" in events,
        interval_s=1,
    )
    await source.kubectl("delete", "pod/check")

    for words in (LABEL, RUN, WAIT):
        await source.kubectl(*words)
    assert await source.kubectl(*LOGS) == "it works\n"


async def test_the_logs_of_a_failed_remote_job_can_be_found_in_both_clusters(federation):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    describe, logs = commands("workloads/kubectl.md#read-the-logs-of-a-failed-or-finished-job")
    job = yaml.safe_load((ROOT / "examples/job.yaml").read_text())
    job["spec"] |= {"parallelism": 1, "backoffLimit": 1}
    job["spec"]["template"]["metadata"]["annotations"][CLUSTERNAME] = TARGET
    job["spec"]["template"]["spec"]["containers"][0]["command"] = ["sh", "-c", "echo oops; exit 7"]

    await source.apply(job)
    await source.kubectl("wait", "job/sample-job", "--for=condition=Failed", "--timeout=2m")

    assert " ".join((await source.kubectl(*describe[1:])).split()).count("Exit Code: 7") == 2
    assert (await source.kubectl(*logs[1:])).count("oops") == 2
    labels = f"job-name=sample-job,multicluster.admiralty.io/source={SOURCE}"
    collected = await target.kubectl("logs", "--prefix", "--selector", labels)
    assert collected.count(f"pod/{SOURCE}-default-sample-job-") == 2


async def test_the_pull_secret_of_a_pod_or_of_its_service_account_is_copied(federation):
    source, target = federation.planes[SOURCE], federation.planes[TARGET]
    section = "workloads/storage-and-secrets.md#pull-images-from-a-private-registry"
    [create], [text] = commands(section), blocks(section, "yaml")
    await source.kubectl("create", "serviceaccount", "trainer")
    await source.kubectl("patch", "serviceaccount", "trainer", "--patch", text)
    await source.kubectl("label", "sa/trainer", f"to.multicluster-scheduler/{TARGET}=enabled")
    await source.kubectl(*create[1:])
    original = await source.api.get(f"{SECRETS}/registry")

    for name, spec in (
        ("own", yaml.safe_load(text)),
        ("inherited", {"serviceAccountName": "trainer"}),
    ):
        await source.apply(pod(name, namespace="default", cluster=TARGET, **spec))

        delegate = await target.api.wait(path("default", f"{SOURCE}-default-{name}"), bool)
        [secret] = delegate["spec"]["imagePullSecrets"]
        copy = await target.api.wait(f"{SECRETS}/{secret['name']}", bool)
        assert (copy["type"], copy["data"]) == (original["type"], original["data"])
