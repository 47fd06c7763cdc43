"""The demo's clusters have the published capacities and a webhook."""

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.demo.clusters import NODE_ALLOCATABLE, SYSTEM_PODS, DemoCluster
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import NODES, PODS
from mcs.names import Keys
from mcs.quantities import CPU, parse
from tests.support.pod_states import is_gated

pytestmark = pytest.mark.virtual_time

KEYS = Keys()


def user_pod(**annotations):
    return {
        "metadata": {"name": "a", "annotations": annotations},
        "spec": {"containers": [{"name": "main", "image": "busybox"}]},
    }


async def furnished(name="cluster1"):
    cluster = DemoCluster(name, SystemClock(), KEYS)
    await cluster.set_up()
    return cluster


@pytest.mark.parametrize(("name", "free"), [("cluster1", 980), ("cluster2", 1080)])
async def test_each_demo_cluster_has_three_nodes_and_the_expected_free_cpu(name, free):
    cluster = await furnished(name)
    pods = (await cluster.api.list(PODS, namespace="kube-system")).items
    nodes = (await cluster.api.list(NODES)).items

    taken = sum(parse(CPU, pod.spec.containers[0].resources.requests[CPU]) for pod in pods)
    assert 3 * parse(CPU, NODE_ALLOCATABLE[CPU]) - taken == free
    assert len(nodes) == len(SYSTEM_PODS[name]) == 3


async def test_an_elected_pod_gets_a_scheduling_gate_and_a_finalizer():
    cluster = await furnished()

    pod = await cluster.api.create(
        PODS, user_pod(**{KEYS.elect_annotation: ""}), namespace="default"
    )

    assert is_gated(pod)
    assert KEYS.proxy_finalizer in pod.metadata.finalizers


async def test_the_webhook_ignores_unelected_pods_and_namespaces_that_are_not_enabled():
    cluster = await furnished()

    plain = await cluster.api.create(PODS, user_pod(), namespace="default")
    elsewhere = await cluster.api.create(
        PODS, user_pod(**{KEYS.elect_annotation: ""}), namespace="kube-system"
    )

    assert plain.spec.scheduler_name == elsewhere.spec.scheduler_name == "default-scheduler"


async def test_creating_a_pod_that_the_webhook_rejects_raises_a_forbidden_error():
    cluster = await furnished()

    with pytest.raises(Forbidden):
        await cluster.api.create(
            PODS,
            user_pod(**{KEYS.elect_annotation: "", KEYS.group_annotation: "g"}),
            namespace="default",
        )
