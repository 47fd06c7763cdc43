"""Spread, affinity and preferences keep their meaning on three real control planes.

Each cluster is a region. c2 is the largest, so the placement policy alone would always choose it.
All clusters have the cluster label `tier=gold`. The pods are created in c1.
"""

import asyncio
import itertools
from collections import Counter

import pytest
import yaml

from mcs.events.constraints import HOSTNAME_LABEL
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL
from mcs.lifecycle.local_wait import UNGATE_AFTER_S
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import DOMAIN, path, pod, pods_of, template
from tests.control_planes.replayed_log import nodes, replayed_log
from tests.docs.pages import blocks
from tests.support.topology_specs import REGION, required, spread, term
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

ONE_EACH = {"c1": 1, "c2": 1, "c3": 1}
_numbers = itertools.count(1)


async def start(federation):
    await federation.start()
    for name, plane in federation.planes.items():
        await plane.add_nodes(
            4 if name == "c2" else 1, prefix=name, labels={REGION: f"r-{name}", "planet": "earth"}
        )
    async with replayed_log(federation) as log:
        await log.read_to(
            "the nodes", lambda state: sum(len(nodes(state, c)) for c in federation.planes) == 6
        )


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", "c3", environment={"MCS_LABEL": "tier=gold"})
    try:
        asyncio.run(start(federation))
        yield federation
    finally:
        federation.close()


@pytest.fixture
def namespace(federation):
    name = f"topology-{next(_numbers)}"
    asyncio.run(opt_in(federation, name))
    return name


def build_deployment(namespace, replicas, rules):
    pods = template(cpu="10m", **rules)
    pods["metadata"]["labels"] = labels = {"app": "web"}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pods},
    }


async def deploy(federation, namespace, replicas, rules):
    await federation.planes["c1"].apply([build_deployment(namespace, replicas, rules)])


async def wait_for_clusters(federation, namespace, running, waiting=()):
    """Wait until pods run and others wait for these reasons, and count the pods by cluster."""

    async def count():
        # A pod with a rule over a cluster label has a delegate even in its source.
        pods = await pods_of(federation.planes["c1"], namespace, f"app=web,!{DOMAIN}/proxy-uid")
        started = [each for each in pods if each["status"]["phase"] == "Running"]
        statuses = str([each["status"] for each in pods if each not in started])
        if len(started) < running or not all(reason in statuses for reason in waiting):
            return None
        return Counter(each["spec"]["nodeName"].removeprefix("mcs-")[:2] for each in started)

    return await federation.wait(f"{running} running pods", count, 90)


def read_example(word):
    (text,) = (each for each in blocks("workloads/choose-clusters.md", "yaml") if word in each)
    return yaml.safe_load(text)


async def test_the_documented_spread_runs_one_replica_in_each_cluster(federation, namespace):
    await deploy(federation, namespace, 3, read_example("topologySpreadConstraints"))

    assert await wait_for_clusters(federation, namespace, 3) == ONE_EACH


async def test_replicas_stay_spread_over_regions_when_the_deployment_grows(federation, namespace):
    rules = spread(term(app="web"))
    await deploy(federation, namespace, 3, rules)
    assert await wait_for_clusters(federation, namespace, 3) == ONE_EACH

    # A restarted agent reports the local replica again, without its rules.
    federation.agents["c1"].kill()
    await federation.agents["c1"].start()
    await federation.wait("the agent", lambda: is_placing(federation, namespace), 90)
    await deploy(federation, namespace, 6, rules)

    assert await wait_for_clusters(federation, namespace, 6) == {"c1": 2, "c2": 2, "c3": 2}


async def is_placing(federation, namespace):
    """Return whether a pod that is pinned to c2 runs, which needs a working agent in c1."""
    probe = pod("probe", namespace=namespace, cluster="c2")
    api = federation.planes["c1"].api
    try:
        found = await api.items(f"{path(namespace)}?fieldSelector=metadata.name%3Dprobe")
        stored = found[0] if found else await api.create(path(namespace), probe)
    except ApiError:
        return False
    return stored["status"]["phase"] == "Running"


async def test_the_documented_anti_affinity_keeps_replicas_in_different_regions(
    federation, namespace
):
    await deploy(federation, namespace, 4, read_example("podAntiAffinity"))

    # kube-scheduler's message shows that the fourth replica also had its chance in the source.
    reasons = ("unmatched pod topology", "didn't match pod anti-affinity rules")
    assert await wait_for_clusters(federation, namespace, 3, reasons) == ONE_EACH


async def test_a_replica_does_not_start_in_its_source_next_to_a_remote_replica(
    federation, namespace
):
    await deploy(federation, namespace, 2, required("podAntiAffinity", term("planet", app="web")))
    await wait_for_clusters(federation, namespace, 1, ["conflict with remote replica"])

    # Any other deferred pod would lose its gate in this time, and then start in c1.
    await asyncio.sleep(UNGATE_AFTER_S + 3)

    assert await wait_for_clusters(federation, namespace, 1) == {"c2": 1}


@pytest.mark.parametrize(("key", "running"), [(CLUSTER_NAME_LABEL, 3), ("tier", 1)])
async def test_anti_affinity_over_a_cluster_label_allows_one_replica_for_each_value(
    federation, namespace, key, running
):
    await deploy(federation, namespace, 4, required("podAntiAffinity", term(key, app="web")))

    counts = await wait_for_clusters(federation, namespace, running, ["unmatched pod topology"])
    assert list(counts.values()) == [1] * running


@pytest.mark.parametrize("key", [HOSTNAME_LABEL, CLUSTER_NAME_LABEL])
async def test_replicas_with_affinity_to_each_other_run_in_one_cluster(federation, namespace, key):
    await deploy(federation, namespace, 3, required("podAffinity", term(key, app="web")))

    assert await wait_for_clusters(federation, namespace, 3) == {"c1": 3}


async def test_a_preference_for_ssds_does_not_cancel_the_preference_of_the_namespace(
    federation, namespace
):
    await federation.planes["c1"].kubectl("annotate", "namespace", namespace, f"{DOMAIN}/prefer=c3")
    ssd = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}
    terms = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": ssd}]}

    await deploy(federation, namespace, 2, {"affinity": {"nodeAffinity": terms}})

    assert await wait_for_clusters(federation, namespace, 2) == {"c3": 2}


async def test_pods_get_the_preferred_nodes_of_another_cluster_once_the_first_are_full(
    federation, namespace
):
    for name in "c2", "c3":
        first, *_ = await federation.planes[name].api.items("/api/v1/nodes?labelSelector=planet")
        await federation.planes[name].kubectl("label", "node", first["metadata"]["name"], "gpu=new")
    async with replayed_log(federation) as log:
        await log.read_to(
            "the labels",
            lambda state: all(
                any("gpu" in each.labels for each in state.inventory.nodes[name].values())
                for name in ("c2", "c3")
            ),
        )
    new = {"matchExpressions": [{"key": "gpu", "operator": "In", "values": ["new"]}]}
    terms = [{"weight": 100, "preference": new}]
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    container = {"resources": {"requests": {"memory": "10Gi"}}}

    await deploy(federation, namespace, 2, {"affinity": affinity, "container": container})

    assert await wait_for_clusters(federation, namespace, 2) == {"c2": 1, "c3": 1}


@pytest.mark.parametrize("kind", ["Pod", "Deployment", "StatefulSet", "Job"])
async def test_kubectl_warns_about_a_rule_that_mcs_cannot_apply(federation, namespace, kind):
    async def create(key):
        rules = required("podAntiAffinity", term(key, app="db"))
        manifest = build_deployment(namespace, 1, rules) | {"kind": kind}
        if kind == "Pod":
            manifest = pod("web", namespace=namespace, **rules)
        elif kind == "Job":
            pods = template(restartPolicy="Never", **rules)
            manifest |= {"apiVersion": "batch/v1", "spec": {"template": pods}}
        arguments = ("create", "--dry-run=server", "--warnings-as-errors", "-f", "-")
        await federation.planes["c1"].kubectl(*arguments, stdin=yaml.safe_dump(manifest))

    await create(HOSTNAME_LABEL)
    with pytest.raises(KubectlFailed, match="anti-affinity over tier may not hold across clusters"):
        await create("tier")
