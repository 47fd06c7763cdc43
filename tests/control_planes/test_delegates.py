"""Delegates on a real API server: what they keep of the user's pod, and rejections."""

import asyncio
import contextlib
import itertools

import pytest

from mcs.names import PodKey, format_delegate_name
from tests.control_planes.conftest import opt_in, remove
from tests.control_planes.pod_messages import condition, event_messages
from tests.control_planes.pods import DOMAIN, path, plain, pod
from tests.control_planes.rejections import REJECTIONS
from tools.cluster.api import ApiError
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount"
_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def federation():
    """Start a federation that tries c2 first, and soon retries a cluster that failed.

    c2 has the most capacity. A proxy shows that its delegate is unschedulable after two seconds,
    long before the placement is withdrawn.
    """
    made = Federation("c1", "c2", policy={"stuck-after": 5, "backoff": 2, "backoff-max": 2})

    async def start():
        await made.start()
        await made.planes["c1"].add_nodes(1)
        await made.planes["c2"].add_nodes(2)

    asyncio.run(start())
    yield made
    made.close()


@pytest.fixture
def namespace(federation):
    """A namespace in c1 only; each test creates what it needs in c2."""
    name = f"delegates-{next(_numbers)}"
    asyncio.run(opt_in(federation, name, "c1"))
    yield name
    asyncio.run(remove(federation, name))


def heavy(cpu):
    return {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "heavy"},
        "handler": "heavy",
        "overhead": {"podFixed": {"cpu": cpu}},
    }


def important(value):
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "important"},
        "value": value,
    }


async def let_in(federation, plane, namespace, **spec):
    """Wait until the API server admits such pods, since it notices a PriorityClass with a delay."""
    body = plain("dry", namespace, **spec)

    async def asked():
        with contextlib.suppress(ApiError):
            return await plane.api.create(f"{path(namespace)}?dryRun=All", body)

    await federation.wait(f"{plane.name} lets pods with {spec} in", asked)


async def rich(source, namespace):
    """A pod with every field that a delegate keeps, and every field that it must not keep."""
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "owner"}}
    settings["metadata"]["namespace"] = namespace
    (owner,) = await source.apply(settings)
    made = pod(
        "rich",
        namespace=namespace,
        cluster="c2",
        annotations={"example.com/note": "kept"},
        container={"env": [{"name": "A", "value": "1"}], "command": ["run"]},
        initContainers=[{"name": "first", "image": "busybox"}],
        nodeSelector={"kubernetes.io/os": "linux"},
        tolerations=[{"key": "mine", "operator": "Exists", "effect": "NoExecute"}],
        terminationGracePeriodSeconds=7,
        priorityClassName="important",
        runtimeClassName="heavy",
        volumes=[{"name": "scratch", "emptyDir": {}}],
    )
    made["metadata"] |= {
        "labels": {"app": "web", "example.com/tier": "back"},
        "finalizers": ["example.com/mine"],
        "ownerReferences": [
            {
                "apiVersion": "v1",
                "kind": "ConfigMap",
                "name": "owner",
                "uid": owner["metadata"]["uid"],
            }
        ],
    }
    return made


async def test_a_delegate_keeps_the_users_spec_but_nothing_specific_to_the_source(
    federation, namespace
):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await opt_in(federation, namespace, "c2")
    for plane, cpu, value in ((source, "10m", 1000), (target, "20m", 2000)):
        await plane.apply([heavy(cpu), important(value)])
        await let_in(federation, plane, namespace, priorityClassName="important")
    await source.apply(await rich(source, namespace))
    proxy = await source.api.wait_pod("rich", "Running", namespace=namespace)
    delegate = await target.api.get(path(namespace, f"c1-{namespace}-rich"))

    metadata, spec = delegate["metadata"], delegate["spec"]
    assert metadata["labels"] == {
        "velero.io/exclude-from-backup": "true",
        "app": "web",
        "example.com/tier": "back",
        f"{DOMAIN}/proxy-uid": proxy["metadata"]["uid"],
        f"{DOMAIN}/attempt": "1",
        f"{DOMAIN}/source": "c1",
    }
    notes = metadata["annotations"]
    assert notes["example.com/note"] == "kept"
    assert {key for key in notes if key.startswith(DOMAIN)} == {
        f"{DOMAIN}/proxypod-namespace",
        f"{DOMAIN}/proxypod-name",
        f"{DOMAIN}/mirrored",
        f"{DOMAIN}/updated",
        f"{DOMAIN}/spec-digest",
        f"{DOMAIN}/creator",
        f"{DOMAIN}/creator-groups",
    }
    owners = [owner["kind"] for owner in metadata["ownerReferences"]]
    assert owners == ["DelegateSet", "Namespace"]
    assert "finalizers" not in metadata
    _keeps(spec)
    _has_its_own(spec, source_node=proxy["spec"]["nodeName"])
    # The user's finalizer must not be copied, because nothing in the target would remove it.
    ours = [f"{DOMAIN}/delegate"]
    await source.api.merge(path(namespace, "rich"), {"metadata": {"finalizers": ours}})


def _keeps(spec):
    (main,), (first,) = spec["containers"], spec["initContainers"]
    assert (main["env"], main["command"]) == ([{"name": "A", "value": "1"}], ["run"])
    assert main["resources"]["requests"] == {"cpu": "100m"}
    assert first["name"] == "first"
    assert spec["nodeSelector"] == {"kubernetes.io/os": "linux"}
    assert spec["schedulerName"] == "default-scheduler"
    assert spec["terminationGracePeriodSeconds"] == 7
    assert (spec["priorityClassName"], spec["runtimeClassName"]) == ("important", "heavy")


def _has_its_own(spec, source_node):
    """Check the fields that the target sets by its own rules."""
    assert spec["priority"] == 2000
    assert spec["overhead"] == {"cpu": "20m"}
    assert spec["nodeName"] not in {"", source_node}
    seconds = sorted(
        (toleration["key"], toleration.get("tolerationSeconds"))
        for toleration in spec["tolerations"]
    )
    added = [("node.kubernetes.io/not-ready", 300), ("node.kubernetes.io/unreachable", 300)]
    assert seconds == [("mine", None), *added]
    tokens = [volume["name"] for volume in spec["volumes"] if "projected" in volume]
    assert len(tokens) == 1
    for container in (*spec["containers"], *spec["initContainers"]):
        paths = [(mount["name"], mount["mountPath"]) for mount in container["volumeMounts"]]
        assert paths == [(tokens[0], TOKEN)]


async def test_a_long_delegate_name_is_shortened_and_stays_unique(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await opt_in(federation, namespace, "c2")
    names = ["x" * 240 + end for end in ("a", "b")]
    await source.apply([pod(name, namespace=namespace, cluster="c2") for name in names])

    for name in names:
        await source.api.wait_pod(name, "Running", namespace=namespace)
        delegate = format_delegate_name("c1", PodKey(namespace, name))
        assert len(delegate) <= 253
        assert await target.api.get(path(namespace, delegate))


@pytest.mark.parametrize("case", REJECTIONS)
async def test_a_rejection_is_reported_with_the_api_servers_message(federation, namespace, case):
    source, target = federation.planes["c1"], federation.planes["c2"]
    refuse, words = REJECTIONS[case]
    await refuse(target, namespace)

    await source.apply(pod("p", namespace=namespace, cluster="c2"))

    shown = await source.api.wait(
        path(namespace, "p"),
        lambda item: (condition(item) or {}).get("reason") == "DelegateRejected",
    )
    for text in (
        condition(shown)["message"],
        (await event_messages(source, namespace, "p", "DelegateRejected"))[0],
    ):
        assert text.startswith(f"cluster c2 rejected it: {case}: ")
        assert words in text
    assert shown["status"]["phase"] == "Pending"
    assert "nodeName" not in shown["spec"]
    events = [line["event"] for line in await federation.events("--pod", f"{namespace}/p")]
    rejection = next(event for event in events if event["type"] == "delegate.rejected")
    assert rejection["reason"] == case
    assert words in rejection["message"]


@pytest.mark.parametrize("case", ["QuotaExceeded", "Invalid"])
async def test_a_rejected_pod_is_placed_in_another_cluster_at_once(federation, namespace, case):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await REJECTIONS[case][0](target, namespace)

    await source.apply(pod("p", namespace=namespace, run_for="1s"))

    shown = await source.api.wait_pod("p", "Succeeded", namespace=namespace)
    assert shown["spec"]["nodeName"] == "node-0", "it runs there itself"
    assert await _tries(federation, namespace) == ["c2", "delegate.rejected", "c1"]
    assert await event_messages(source, namespace, "p", "DelegateRejected")


async def test_a_rejected_pod_is_tried_again_in_the_same_cluster_later(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    await REJECTIONS["QuotaExceeded"][0](target, namespace)
    await source.apply(pod("p", namespace=namespace, cluster="c2"))
    await event_messages(source, namespace, "p", "DelegateRejected")

    await target.kubectl("delete", "resourcequota", "none", "-n", namespace)

    await source.api.wait_pod("p", "Running", namespace=namespace)


async def test_an_unschedulable_delegate_is_replaced_in_another_cluster(federation, namespace):
    """Only the target's kube-scheduler evaluates pod anti-affinity."""
    source, target = federation.planes["c1"], federation.planes["c2"]
    await opt_in(federation, namespace, "c2")
    rule = {"topologyKey": "kubernetes.io/hostname"}
    rule["labelSelector"] = {"matchLabels": {"app": "loud"}}
    for number in range(2):
        loud = plain(f"loud-{number}", namespace, nodeName=f"node-{number}")
        loud["metadata"]["labels"] = {"app": "loud"}
        await target.apply(loud)
    key = "requiredDuringSchedulingIgnoredDuringExecution"
    affinity = {"podAntiAffinity": {key: [rule]}}

    await source.apply(pod("p", namespace=namespace, affinity=affinity))

    shown = await source.api.wait(
        path(namespace, "p"),
        lambda item: "anti-affinity rules" in (condition(item) or {}).get("message", ""),
    )
    assert condition(shown)["reason"] == "WaitingForDelegate"
    shown = await source.api.wait_pod("p", "Running", namespace=namespace)
    assert shown["spec"]["nodeName"] == "node-0", "it runs there itself"
    await target.api.wait_gone(path(namespace, f"c1-{namespace}-p"))
    assert await _tries(federation, namespace) == ["c2", "placement.withdrawn", "c1"]
    (words,) = await event_messages(source, namespace, "p", "Withdrawn")
    assert words.startswith("leaves cluster c2: 0/")


async def _tries(federation, namespace):
    """Return the targets of all placements, and the ends of delegates that never ran."""
    events = [line["event"] for line in await federation.events("--pod", f"{namespace}/p")]
    return [
        event.get("target") if event["type"] == "pod.placed" else event["type"]
        for event in events
        if event["type"] in {"pod.placed", "delegate.rejected", "placement.withdrawn"}
    ]
