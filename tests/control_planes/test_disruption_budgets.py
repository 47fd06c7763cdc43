"""A target's PodDisruptionBudgets count delegates like its own pods with the same labels."""

import contextlib

import pytest

from mcs.deployment.delegate_sets import build_delegate_set_crd
from mcs.names import Keys
from tests.control_planes.conftest import opt_in, remove
from tests.control_planes.pods import DOMAIN, path, pod, pods_of, template
from tools.cluster.api import ApiError

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

OWN, ELECTED = 3, 4
LIMITS = [{"maxUnavailable": 1}, {"maxUnavailable": "50%"}, {"minAvailable": "50%"}]
SETS = f"/apis/{DOMAIN}/v1/namespaces/{{}}/delegatesets"


def deployment(namespace, name, replicas, *, elected=False):
    """Return a Deployment whose pods have the label `app=test`, and run in c2 if `elected`."""
    made = template(cluster="c2" if elected else "", cpu="10m", terminationGracePeriodSeconds=0)
    labels = made["metadata"]["labels"] = {"app": "test", "part": name}
    if not elected:
        made["metadata"].pop("annotations")
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": made},
    }


def budget(namespace, **limit):
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {"selector": {"matchLabels": {"app": "test"}}, **limit},
    }


async def computed(plane, namespace, expected):
    """Wait until the budget expects this many pods, all healthy, and return what it allows."""

    def complete(item):
        status = item.get("status", {})
        return status.get("expectedPods") == status.get("currentHealthy") == expected

    at = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/web"
    status = (await plane.api.wait(at, complete))["status"]
    return {key: status[key] for key in ("desiredHealthy", "disruptionsAllowed")}


async def evicted(plane, namespace, part):
    """Return how many pods can be evicted before the budget refuses."""
    count = 0
    for item in await pods_of(plane, namespace, f"part={part}"):
        name = item["metadata"]["name"]
        eviction = {"metadata": {"name": name}, "apiVersion": "policy/v1", "kind": "Eviction"}
        try:
            await plane.api.create(f"{path(namespace, name)}/eviction", eviction)
        except ApiError as error:
            if error.status != 429:
                raise
            return count
        count += 1
    return count


@contextlib.asynccontextmanager
async def cordoned(plane):
    """Cordon the nodes inside the block, so that no evicted pod is replaced."""
    nodes = [item["metadata"]["name"] for item in await plane.api.items("/api/v1/nodes")]
    real = [name for name in nodes if not name.startswith("mcs-")]
    await plane.kubectl("cordon", *real)
    try:
        yield
    finally:
        await plane.kubectl("uncordon", *real)


@pytest.mark.parametrize("limit", LIMITS, ids=str)
async def test_a_disruption_budget_in_the_target_counts_delegates_like_ordinary_pods(
    federation, namespace, limit
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    plainly = f"{namespace}-plainly"
    await opt_in(federation, plainly, "c2")
    for place in (namespace, plainly):
        await target.apply([budget(place, **limit), deployment(place, "own", OWN)])
    await target.apply([deployment(plainly, "other", ELECTED)])
    await source.apply([deployment(namespace, "other", ELECTED, elected=True)])
    try:
        expected = await computed(target, plainly, OWN + ELECTED)
        assert await computed(target, namespace, OWN + ELECTED) == expected
        async with cordoned(target):
            permitted = await evicted(target, plainly, "own")
            assert 0 < permitted == await evicted(target, namespace, "own")
    finally:
        await remove(federation, plainly)


async def test_a_disruption_budget_in_the_target_tracks_the_replicas_of_a_source_deployment(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await target.apply([budget(namespace, maxUnavailable=1), deployment(namespace, "own", OWN)])

    for replicas in (2, 5, 1):
        await source.apply([deployment(namespace, "other", replicas, elected=True)])
        found = await computed(target, namespace, OWN + replicas)
        assert found["disruptionsAllowed"] == 1

    (found,) = await target.api.items(SETS.format(namespace))
    assert found["spec"] == {"cluster": "c1", "workload": "Deployment/other", "replicas": 1}
    table = await target.kubectl("get", "delegatesets", "-n", namespace)
    assert table.splitlines()[0].split() == ["NAME", "CLUSTER", "WORKLOAD", "REPLICAS", "AGE"]


async def test_a_target_node_can_be_drained_even_if_a_disruption_budget_selects_its_delegates(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await target.apply([budget(namespace, maxUnavailable=1), deployment(namespace, "own", OWN)])
    await source.apply([deployment(namespace, "other", ELECTED, elected=True)])
    await computed(target, namespace, OWN + ELECTED)
    node = (await pods_of(target, namespace, "part=other"))[0]["spec"]["nodeName"]

    try:
        await target.kubectl(
            *("drain", node, "--pod-selector=app=test", "--ignore-daemonsets", "--timeout=90s")
        )
        await computed(target, namespace, OWN + ELECTED)
    finally:
        await target.kubectl("uncordon", node)


async def test_the_delegate_of_a_bare_pod_does_not_count_in_a_disruption_budgets_expected_pods(
    federation, namespace
):
    """A bare pod counts towards `currentHealthy`, but not towards `expectedPods`."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    await target.apply([budget(namespace, maxUnavailable=1), deployment(namespace, "own", OWN)])
    made = template(cluster="c2", cpu="10m")
    name = {"name": "bare", "namespace": namespace}
    bare = {"apiVersion": "v1", "kind": "Pod", **made, "metadata": {**made["metadata"], **name}}
    await source.apply([bare])

    at = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/web"
    found = await target.api.wait(
        at, lambda item: item.get("status", {}).get("currentHealthy") == OWN + 1
    )
    assert found["status"]["expectedPods"] == OWN


async def kept(federation, plane, namespace, before):
    """Check that the pods have lost their owner reference and are otherwise unchanged."""

    async def collected():
        """Return whether the garbage collector has removed the references to the deleted owner."""
        pods = await pods_of(plane, namespace)
        owners = [owner["kind"] for pod in pods for owner in pod["metadata"]["ownerReferences"]]
        return "DelegateSet" not in owners and pods

    pods = await federation.wait("delegates without a DelegateSet", collected, 90)
    assert {item["metadata"]["uid"] for item in pods} == before
    assert not any("deletionTimestamp" in item["metadata"] for item in pods)


async def elected(federation, namespace):
    """Return the uids of two delegates."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    await source.apply([deployment(namespace, "other", 2, elected=True)])

    async def both():
        found = await pods_of(target, namespace)
        return {item["metadata"]["uid"] for item in found} if len(found) == 2 else None

    return await federation.wait("two delegates", both)


@pytest.mark.parametrize("cascade", ["background", "foreground"])
async def test_delegates_outlive_their_delegate_set(federation, namespace, cascade):
    target = federation.planes["c2"]
    before = await elected(federation, namespace)

    await target.kubectl(
        *("delete", "delegatesets", "--all", "-n", namespace, f"--cascade={cascade}"),
        "--wait=false",
    )

    await kept(federation, target, namespace, before)


async def test_delegates_keep_running_when_the_delegate_set_crd_is_deleted(federation, namespace):
    target = federation.planes["c2"]
    before = await elected(federation, namespace)
    definition = build_delegate_set_crd(Keys())

    await target.kubectl("delete", "crd", definition["metadata"]["name"])
    try:
        await kept(federation, target, namespace, before)
        made = pod("late", namespace=namespace, cluster="c2")
        await federation.planes["c1"].apply([made])
        late = await target.api.wait_pod(f"c1-{namespace}-late", "Running", namespace=namespace)
        assert [owner["kind"] for owner in late["metadata"]["ownerReferences"]] == ["Namespace"]
    finally:
        await target.apply([definition])
