"""`mcs get` shows the same figures and statuses as kubectl, with real kubelets."""

import asyncio
import json
import re
from collections import Counter

import pytest

from mcs.quantities import parse, sum_amounts
from tests.containers.volumes import LIMIT_S, build_claim, build_pod, start_clusters, wait_for_phase
from tests.control_planes.pods import path, plain, pod
from tools.polling import eventually

pytestmark = [pytest.mark.kubernetes, pytest.mark.needs("containerd", "local-path-provisioner")]

GPU, MODEL = "nvidia.com/gpu", "nvidia.com/gpu.product"
RESOURCES = ("cpu", "memory", GPU)
SIMULATED = {"key": "simulated", "effect": "NoSchedule"}
WAIT = "sleep 3600"
ON_GPU_NODE = {"tolerations": [SIMULATED], "nodeSelector": {MODEL: "A100"}}
RUNTIME_CLASS = {
    "apiVersion": "node.k8s.io/v1",
    "kind": "RuntimeClass",
    "metadata": {"name": "heavy"},
    "handler": "runc",
    "overhead": {"podFixed": {"cpu": "7m", "memory": "10Mi"}},
}


def container(name, script=WAIT, cpu="10m", **fields):
    command = {"image": "busybox:1.37", "command": ["sh", "-c", script]}
    return {"name": name, **command, "resources": {"requests": {"cpu": cpu}}, **fields}


SIDECAR = container("sidecar", cpu="20m", restartPolicy="Always")
NEVER_READY = container("main", readinessProbe={"tcpSocket": {"port": 1}})
WITH_GPUS = container("main", resources={"limits": {GPU: "2", "memory": "1G"}})
# Each pod has a pattern for the READY, STATUS and RESTARTS that kubectl will show, and a spec.
PODS = {
    "sidecar": (
        "2/2 Running 0",
        {
            "initContainers": [SIDECAR, container("init", "true", "50m")],
            "runtimeClassName": "heavy",
        },
    ),
    "completed": (
        "0/2 Completed 0",
        {"initContainers": [SIDECAR], "container": container("main", "sleep 2")},
    ),
    "crashing": (
        "0/1 (CrashLoopBackOff|Error) [1-9]",
        {"container": container("main", "exit 3"), "restartPolicy": "Always"},
    ),
    "failed": ("0/1 Error 0", {"container": container("main", "exit 7"), "cluster": "source"}),
    "half-done": ("1/2 NotReady 0", {"containers": [container("a", "true"), container("b")]}),
    "not-ready": ("0/1 Running 0", {"container": NEVER_READY, "cluster": "source"}),
    "init-waits": ("0/1 Init:0/1 0", {"initContainers": [container("init")]}),
    "init-fails": ("0/1 Init:Error 0", {"initContainers": [container("init", "exit 1")]}),
    "no-image": ("0/1 ImagePullBackOff 0", {"container": {"image": "missing.example/app"}}),
    "deadline": (
        "0/1 (Error|DeadlineExceeded|ContainerStatusUnknown)",
        {"activeDeadlineSeconds": 8},
    ),
    "gpus": ("1/1 Running 0", {"container": WITH_GPUS, **ON_GPU_NODE}),
}


def build_listed_pod(name, build=pod, **spec):
    defaults = {"container": container("main"), "restartPolicy": "Never", "cluster": "target"}
    return build(
        name, namespace="default", **{"terminationGracePeriodSeconds": 1} | defaults | spec
    )


@pytest.fixture(scope="module")
def federation():
    with start_clusters() as started:
        asyncio.run(create_objects(started))
        yield started


async def create_objects(federation):
    source, target = federation.planes.values()
    for model in "A100", "T4":
        hardware = {"labels": {MODEL: model}, "extended": {GPU: "8"}, "taints": [SIMULATED]}
        await target.add_nodes(1, prefix=model.lower(), **hardware)
    for name in "t4-1", "t4-2":
        amounts = {"cpu": "3900m", "memory": "1234567Ki", GPU: "8"}
        status = {"capacity": amounts, "conditions": [{"type": "Ready", "status": "False"}]}
        metadata = {"name": name, "labels": {MODEL: "T4"}}
        await target.api.create("/api/v1/nodes", {"metadata": metadata, "status": status})
    await target.kubectl("cordon", "t4-0", "t4-1")
    spec = {**PODS["sidecar"][1], **PODS["gpus"][1], "cluster": ""}
    await target.apply([RUNTIME_CLASS, build_listed_pod("not-elected", plain, **spec)])
    await source.apply(
        [
            RUNTIME_CLASS,
            *(build_listed_pod(name, **spec) for name, (_, spec) in PODS.items()),
            build_listed_pod("too-large", container=container("main", cpu="500")),
            build_listed_pod("gated", schedulingGates=[{"name": "example.com/gate"}]),
            build_claim("remote"),
            build_pod("remote-writer", "remote", WAIT, "target"),
            build_claim("local", resources={"requests": {"storage": "1500M"}}),
            build_pod("local-writer", "local", "true", "source"),
        ]
    )


def parse_table(text):
    """Return the rows of a table by name, splitting each line where the headings begin."""
    headings, *lines = text.splitlines() or [""]
    starts = {match[0]: match.start() for match in re.finditer(r"\S+( \S+)*", headings)}
    rows = [{key: line[at:].split("  ")[0] for key, at in starts.items()} for line in lines]
    return {row["NAME"]: row for row in rows}


def parse_age_s(text):
    return sum(int(n) * {"s": 1, "m": 60}[unit] for n, unit in re.findall(r"(\d+)(\w)", text))


def format_health(row):
    return f"{row['READY']} {row['STATUS']} {row['RESTARTS'].split()[0]}"


async def wait_for_agreement(compare):
    """Repeat a comparison until it passes, because the event log lags behind the clusters."""
    ignored = AssertionError, KeyError
    await eventually(
        compare, ignoring=ignored, accept=lambda _: True, timeout_s=LIMIT_S, interval_s=3
    )


async def read_rows(federation, *arguments):
    return json.loads(await federation.mcs("get", *arguments, "-o", "json"))["items"]


async def describe_nodes(plane):
    """Return the allocatable and requested resources and the pods of `kubectl describe nodes`."""
    nodes = {}
    for text in re.split(r"(?m)^Name: +", await plane.kubectl("describe", "nodes"))[1:]:
        sections = dict(re.findall(r"(?m)^(\w[^:\n]*):.*\n((?:  .*\n)*)", text))
        allocatable, used = (
            {
                name: parse(name, amount)
                for name, amount in re.findall(r"(?m)^  ([^\s:]+):? +(\S+)", sections[title])
                if name in RESOURCES
            }
            for title in ("Allocatable", "Allocated resources")
        )
        if "virtual-kubelet" not in text:
            pods = int(re.search(r"\((\d+) in total\)", text)[1])
            nodes[text.split()[0]] = allocatable, used, pods
    return nodes


async def test_pods_have_the_ready_status_restarts_age_and_node_of_kubectl(federation):
    source, target = federation.planes.values()
    unconfirmed, seen = set(PODS), {}

    async def compare():
        before = parse_table(await source.kubectl("get", "pods"))
        ours = parse_table(await federation.mcs("get", "pods", "-n", "default"))
        after = parse_table(await source.kubectl("get", "pods", "-o", "wide"))
        delegates = parse_table(await target.kubectl("get", "pods", "-o", "wide"))
        assert ours.keys() == after.keys()
        assert [ours[name]["STATUS"] for name in ("too-large", "gated")] == [
            "Pending",
            "SchedulingGated",
        ]
        for name in list(unconfirmed):
            real = delegates.get(f"source-default-{name}", after[name])
            health, _ = seen[name] = format_health(real), format_health(ours[name])
            if re.match(PODS[name][0], health) and format_health(ours[name]) == health:
                ages = [parse_age_s(each[name]["AGE"]) for each in (before, ours, after)]
                assert ages == sorted(ages)
                assert ours[name]["NODE"] == real["NODE"]
                assert format_health(after[name]) == health, name
                unconfirmed.remove(name)
        assert not unconfirmed, str({name: seen[name] for name in unconfirmed})

    await wait_for_agreement(compare)


async def test_nodes_and_clusters_have_the_amounts_of_kubectl_describe(federation):
    async def compare():
        nodes = await read_rows(federation, "nodes")
        for cluster in await read_rows(federation, "clusters"):
            plane = federation.planes[cluster["name"]]
            theirs = await describe_nodes(plane)
            assert theirs == {
                row["name"]: (row["allocatable"], row["used"], row["pods"] + row["other_pods"])
                for row in nodes
                if row["cluster"] == cluster["name"]
            }
            allocatable, used, _ = zip(*theirs.values(), strict=True)
            assert cluster["allocatable"] == sum_amounts(allocatable)
            assert (cluster["used"], cluster["nodes"]) == (sum_amounts(used), len(theirs))
            assert cluster["kubernetes"] == (await plane.api.get("/version"))["gitVersion"]

    await wait_for_agreement(compare)


async def test_nodes_have_the_statuses_and_labels_of_kubectl(federation):
    target = federation.planes["target"]
    arguments = "get", "nodes", "-l", f"{MODEL} in (A100, T4),!absent", "-L", MODEL, "--show-labels"

    async def compare():
        theirs = parse_table(await target.kubectl(*arguments))
        assert len({row["STATUS"] for row in theirs.values()}) == 4
        ours = parse_table(await federation.mcs(*arguments))
        assert ours.keys() == theirs.keys()
        for name, row in theirs.items():
            assert (ours[name]["STATUS"], ours[name]["GPU.PRODUCT"]) == (
                row["STATUS"],
                row["GPU.PRODUCT"],
            )
            # mcs adds the labels of the cluster.
            assert set(ours[name]["LABELS"].split(",")) >= set(row["LABELS"].split(","))
        (cluster,) = await read_rows(federation, "clusters", "--cluster=target")
        models = [(m["model"], m["available"], m["unavailable"]) for m in cluster["accelerators"]]
        assert (cluster["ready_nodes"], models) == (3, [("A100", 4, 0), ("T4", 0, 24)])

    await wait_for_agreement(compare)


async def test_a_node_lists_its_pods_whether_or_not_they_are_elected(federation):
    async def compare():
        rows = parse_table(await federation.mcs("get", "pods", "--node=a100-0"))
        assert rows.keys() == {"gpus", "not-elected"}

    await wait_for_agreement(compare)


async def test_claims_have_the_size_and_class_of_kubectl(federation):
    async def compare():
        ours = parse_table(await federation.mcs("get", "pvc", "-n", "default"))
        for name, cluster in ("local", "source"), ("remote", "target"):
            # The source shows its own default class even for a claim that a target stores.
            claims = parse_table(await federation.planes[cluster].kubectl("get", "pvc"))
            (real,) = [row for key, row in claims.items() if key != "remote"] or [{}]
            shown = [ours[name][key] for key in ("STATUS", "CLUSTER", "SIZE", "CLASS")]
            assert shown == [name.title(), cluster, real["CAPACITY"], real["STORAGECLASS"]]

    await wait_for_agreement(compare)


async def test_the_status_counts_the_phases_of_kubectl(federation):
    async def compare():
        pods = await federation.planes["source"].api.items("/api/v1/namespaces/default/pods")
        status = json.loads(await federation.mcs("status", "-o", "json"))
        counts = Counter(status["statuses"])
        counts["Pending"] += counts.pop("Starting", 0) + counts.pop("SchedulingGated", 0)
        assert counts == Counter(each["status"]["phase"] for each in pods)
        assert sum(status["unhealthy"].values()) == len(("crashing", "half-done", "not-ready"))

    await wait_for_agreement(compare)


async def test_pods_have_the_status_of_kubectl_during_a_deletion(federation):
    source, target = federation.planes.values()
    await wait_for_phase(source, path("default", "remote-writer"), "Running")
    await wait_for_phase(source, path("default", "init-fails"), "Failed")

    await source.kubectl("delete", "pod/remote-writer", "--grace-period=600", "--wait=false")
    await target.kubectl("delete", "pod/source-default-init-fails", "--ignore-not-found")

    async def compare():
        for run in source.kubectl, federation.mcs:
            rows = parse_table(await run("get", "pods", "-n", "default"))
            assert format_health(rows["remote-writer"]) == "1/1 Terminating 0"
            assert format_health(rows["init-fails"]) == "0/1 Init:Error 0"

    await wait_for_agreement(compare)


async def test_deleted_pods_are_listed_with_their_results(federation):
    source = federation.planes["source"]
    results = {"completed": "Completed", "failed": "Error", "sidecar": "Deleted"}
    for name, phase in zip(results, ("Succeeded", "Failed", "Running"), strict=True):
        await wait_for_phase(source, path("default", name), phase)

    await source.kubectl("delete", "pods", *results, f"--timeout={LIMIT_S}s")

    async def compare():
        rows = await read_rows(federation, "pods", *results, "-A", "--since=1h")
        assert {row["name"]: row["display_status"] for row in rows} == results

    await wait_for_agreement(compare)
