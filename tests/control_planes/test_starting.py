"""A pod that cannot start shows the reason and moves to another cluster.

KWOK ignores these pods, so that the tests can act as their kubelet.
"""

import asyncio

import pytest

from tests.control_planes.conftest import opt_in
from tests.control_planes.pod_messages import condition, event_messages
from tests.control_planes.pods import find_outcome, path, pod, pods_of, template
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

SLOW = {"kwok.mcs/start-after": "1h"}
STARTED = "2026-01-01T00:00:00Z"
MISSING = 'secret "x" not found'


@pytest.fixture(scope="module")
def federation():
    """Start a federation in which c2 has the most capacity, so that it is tried first."""
    made = Federation("c1", "c2", policy={"stuck-after": 5, "backoff": 2})

    async def start():
        await made.start()
        await made.planes["c1"].add_nodes(1)
        await made.planes["c2"].add_nodes(2)

    asyncio.run(start())
    yield made
    made.close()


def waiting(reason, message=""):
    return {"waiting": {"reason": reason, "message": message}}


async def play(federation, cluster, namespace, phase="Pending", name="p", **state):
    """Wait until the delegate has a node, and write its status as a kubelet does."""
    api, delegate = federation.planes[cluster].api, path(namespace, f"c1-{namespace}-{name}")
    found = await api.wait(delegate, lambda item: item["spec"].get("nodeName"))
    container = {"name": "main", "state": state, "image": "busybox", "imageID": ""}
    container |= {"ready": False, "restartCount": 0}
    status = {"phase": phase, "containerStatuses": [container]}
    await api.merge(f"{delegate}/status", {"status": status})
    return found


def shows(reason):
    """Return whether a proxy's container waits for this reason, as `kubectl get pods` prints it."""

    def shown(item):
        statuses = item["status"].get("containerStatuses") or ()
        return [each["state"]["waiting"]["reason"] for each in statuses] == [reason]

    return shown


async def is_open(federation, cluster, namespace):
    """Return whether, according to the log, the cluster's namespace accepts delegates."""
    opened = {"type": "object.observed", "kind": "Namespace", "name": namespace}
    events = [each["event"] for each in await federation.events("--cluster", cluster)]
    return any(opened.items() <= event.items() for event in events)


async def test_a_pod_that_cannot_start_shows_why_and_moves_to_another_cluster(federation):
    source = federation.planes["c1"]
    await opt_in(federation, "moves", "c1", "c2")
    await federation.wait(
        "the scheduler knows that c2 is open", lambda: is_open(federation, "c2", "moves")
    )
    await source.apply(pod("p", namespace="moves", annotations=SLOW))

    await play(federation, "c2", "moves", **waiting("CreateContainerConfigError", MISSING))

    proxy = await source.api.wait(path("moves", "p"), shows("CreateContainerConfigError"))
    assert "nodeName" not in proxy["spec"]
    assert MISSING in condition(proxy)["message"]
    proxy = await source.api.wait(path("moves", "p"), lambda item: item["spec"].get("nodeName"))
    assert proxy["spec"]["nodeName"] == "node-0"
    (left,) = await event_messages(source, "moves", "p", "Withdrawn")
    assert left == f"leaves cluster c2: CreateContainerConfigError: {MISSING}"


@pytest.mark.parametrize(
    ("phase", "state"),
    [
        ("Running", {"running": {"startedAt": STARTED}}),
        ("Failed", {"terminated": {"startedAt": STARTED, "exitCode": 143}}),
    ],
)
async def test_a_job_uses_no_retry_for_a_pod_that_starts_while_it_is_being_moved(
    federation, phase, state
):
    source, namespace = federation.planes["c1"], f"late-{phase.lower()}"
    await opt_in(federation, namespace, "c1", "c2")
    await federation.wait("c2 is open", lambda: is_open(federation, "c2", namespace))
    slow = template(annotations={**SLOW, "kwok.mcs/stop-after": "10s"}, restartPolicy="Never")
    metadata = {"name": "j", "namespace": namespace}
    spec = {"backoffLimit": 0, "template": slow}
    await source.apply(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
    )
    (first,) = await federation.wait("a pod", lambda: pods_of(source, namespace))
    name = first["metadata"]["name"]
    await play(federation, "c2", namespace, name=name, **waiting("ImagePullBackOff"))
    await federation.planes["c2"].api.wait(
        path(namespace, f"c1-{namespace}-{name}"),
        lambda delegate: "deletionTimestamp" in delegate["metadata"],
    )

    await play(federation, "c2", namespace, phase, name, **state)

    async def read_job_once_it_has_reacted():
        names = {each["metadata"]["name"] for each in await pods_of(source, namespace)}
        job = await source.api.get(path(namespace, "j", "jobs"))
        return job if names - {name} or find_outcome(job) else None

    job = await federation.wait("another pod or the Job's end", read_job_once_it_has_reacted)
    assert not job["status"].get("failed"), job["status"]
    await source.kubectl("delete", "job", "j", "--namespace", namespace)


async def test_a_pinned_pod_that_cannot_start_stays_in_its_target_until_the_problem_is_fixed(
    federation,
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await opt_in(federation, "stays", "c1", "c2")
    await source.apply(pod("p", namespace="stays", cluster="c2", annotations=SLOW))
    delegate = await play(federation, "c2", "stays", **waiting("ContainerCreating"))
    about = {key: delegate["metadata"][key] for key in ("name", "namespace", "uid")}
    event = {
        "metadata": {"generateName": "event-"},
        "involvedObject": {"kind": "Pod", "apiVersion": "v1", **about},
        "source": {"component": "kubelet"},
    }
    event |= {"type": "Warning", "reason": "FailedMount", "message": MISSING, "count": 1}

    await target.api.create("/api/v1/namespaces/stays/events", event)

    assert await event_messages(source, "stays", "p", "FailedMount") == [MISSING]
    proxy = await source.api.wait(
        path("stays", "p"), lambda item: MISSING in (condition(item) or {}).get("message", "")
    )
    assert shows("ContainerCreating")(proxy)
    # Wait longer than a pod could stay stuck if another cluster accepted it.
    await asyncio.sleep(8)
    await play(federation, "c2", "stays", "Running", running={"startedAt": STARTED})
    proxy = await source.api.wait_pod("p", "Running", namespace="stays")
    assert proxy["spec"]["nodeName"] == "mcs-c2"
    assert "Withdrawn" not in {
        item["reason"] for item in await source.api.items("/api/v1/namespaces/stays/events")
    }
