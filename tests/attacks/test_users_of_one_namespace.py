"""A user with all permissions in one namespace cannot bypass admission.

None of the user's pods is mistaken for a pod of mcs, and none stops or delays the pods of others.
"""

import asyncio
import contextlib

import pytest

from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from tests.attacks.conftest import refused, user_of
from tests.control_planes.conftest import opt_in
from tests.control_planes.pairs import Pair
from tests.control_planes.pods import CLUSTERNAME, DOMAIN, condition, path, plain, pod
from tools.cluster.api import ApiError

pytestmark = pytest.mark.kubernetes

UID, ATTEMPT, SOURCE = (f"{DOMAIN}/{key}" for key in ("proxy-uid", "attempt", "source"))
SET_ASIDE = f"{DOMAIN}/set-aside"
EVERYTHING = {"operator": "Exists"}


@pytest.fixture
def user(federation, namespace):
    """Return a client for a user of the target's opted-in namespace."""
    return asyncio.run(user_of(federation.planes["c2"], namespace))


def forged(name, namespace, labels, **fields):
    made = plain(name, namespace, **fields)
    made["metadata"]["labels"] = labels
    return made


async def test_only_mcs_writes_the_labels_of_a_delegate(federation, user, namespace):
    victim = await Pair(federation, namespace, "victim").start()
    target = federation.planes["c2"].api
    labels = (await target.get(victim.delegate))["metadata"]["labels"]
    copied = {key: labels[key] for key in (UID, ATTEMPT, SOURCE)}
    place, dry = path(namespace), f"{path(namespace)}?dryRun=All"

    for labels in (copied, {UID: "a..b"}, {**copied, SOURCE: "a..b"}, {**copied, ATTEMPT: "9"}):
        await refused(user.create(place, forged("x", namespace, labels)), "only mcs writes")
    generated = forged("x", namespace, copied)
    generated["metadata"] = {"generateName": "x-", "labels": copied}
    await refused(user.create(dry, generated), "only mcs writes")

    await user.create(place, plain("later", namespace))
    await refused(
        user.merge(path(namespace, "later"), {"metadata": {"labels": copied}}), "only mcs writes"
    )
    removed = {"metadata": {"labels": {UID: None}}}
    await refused(user.merge(victim.delegate, removed), "only mcs writes")
    await user.merge(victim.delegate, {"metadata": {"labels": {"hers": "x"}}})


async def test_a_workload_cannot_create_pods_with_delegate_labels(federation, user, namespace):
    labels = {"app": "x", UID: "u", ATTEMPT: "1", SOURCE: "c1"}
    template = {"metadata": {"labels": labels}, "spec": plain("x", namespace)["spec"]}
    spec = {"selector": {"matchLabels": {"app": "x"}}, "template": template}
    for kind in ("daemonsets", "replicasets"):
        place = path(namespace, resource=kind)
        await user.create(place, {"metadata": {"name": "x"}, "spec": spec})
    events = f"/api/v1/namespaces/{namespace}/events"
    for kind in ("DaemonSet", "ReplicaSet"):

        def explained(found, kind=kind):
            return any(
                item["involvedObject"]["kind"] == kind and "only mcs writes" in item["message"]
                for item in found["items"]
            )

        await user.wait(events, explained)
    assert await user.items(path(namespace)) == []


async def test_a_user_cannot_bypass_the_webhook_by_writing_the_fields_of_a_proxy(
    federation, namespace
):
    """A user cannot bypass the webhook by writing the fields that it would write."""
    user = await user_of(federation.planes["c1"], namespace)
    hidden = '{"volumes": [{"name": "v", "hostPath": {"path": "/"}}], "containers": []}'
    looks = {"schedulerName": "mcs", "tolerations": [*PROXY_TOLERATIONS]}
    notes = {SET_ASIDE: hidden, CLUSTERNAME: "c2"}

    by_hand = plain("by-hand", namespace, annotations=notes, nodeName="node-0", **looks)
    made = await user.create(path(namespace), by_hand)
    assert made["spec"].get("schedulerName") != "mcs"

    copied = plain("copied", namespace, annotations=notes, **looks)
    made = await user.create(path(namespace), copied)
    assert made["metadata"]["finalizers"] == [f"{DOMAIN}/delegate"]
    await user.wait(path(namespace, "copied"), lambda item: item["status"]["phase"] == "Running")
    ran = await federation.planes["c2"].api.get(path(namespace, f"c1-{namespace}-copied"))
    assert "hostPath" not in str(ran["spec"])
    assert [each["name"] for each in ran["spec"]["containers"]] == ["main"]


async def test_a_user_cannot_turn_an_existing_pod_into_a_proxy(federation, namespace):
    """Otherwise the pod would enter the log without passing the webhook."""
    user = await user_of(federation.planes["c1"], namespace)
    made = await user.create(path(namespace), plain("later", namespace, schedulerName="mcs"))
    tolerations = [*made["spec"]["tolerations"], *PROXY_TOLERATIONS]

    await refused(
        user.merge(path(namespace, "later"), {"spec": {"tolerations": tolerations}}),
        "elected when they are created",
    )


async def test_a_pod_created_before_its_namespace_opted_in_does_not_become_a_proxy(federation):
    plane, name = federation.planes["c1"], "labelled-later"
    await plane.kubectl("create", "namespace", name)
    await plane.api.wait(f"/api/v1/namespaces/{name}/serviceaccounts/default", lambda _: True)
    user = await user_of(plane, name)
    looks = {"schedulerName": "mcs", "tolerations": [*PROXY_TOLERATIONS]}
    await refused(user.create(path(name), plain("x", name, **looks)), "mcs is not enabled in")
    await user.create(path(name), pod("early", namespace=name, schedulerName="mcs"))

    await opt_in(federation, name)

    early = await user.wait(
        path(name, "early"), lambda item: condition(item, "PodScheduled").get("message")
    )
    assert "not elected" in condition(early, "PodScheduled")["message"]
    assert "finalizers" not in early["metadata"]


async def test_a_users_pod_on_a_virtual_node_affects_no_other_pod(federation, namespace):
    user = await user_of(federation.planes["c1"], namespace)
    squatter = plain("squatter", namespace, nodeName="mcs-c2", tolerations=[EVERYTHING])
    squatter["metadata"]["finalizers"] = ["example.org/kept"]
    await user.create(path(namespace), squatter)

    rejected = await user.wait(
        path(namespace, "squatter"), lambda item: item["status"]["phase"] == "Failed"
    )

    assert "stands for another cluster" in rejected["status"]["message"]
    await Pair(federation, namespace, "other").start()
    await user.merge(path(namespace, "squatter"), {"metadata": {"finalizers": None}})


NAMES = ("a..b", "*", ">", "c2.c1", "_", "x" * 300, "\u0000\u001b[2J", "ü", "", " c2", "{}", "[")
KEYS = (
    *("clustername", "group", "group-size", "group-placement", "set-aside", "mirrored", "updated"),
    *("copies", "copy-of", "proxypod-name", "proxypod-namespace", "delegate-pod-ips"),
)


@pytest.mark.parametrize("cluster", ["c1", "c2"])
async def test_no_text_in_a_pod_crashes_an_agent_or_delays_other_pods(
    federation, namespace, cluster
):
    user = await user_of(federation.planes[cluster], namespace)

    for number, text in enumerate(NAMES):
        notes = {f"{DOMAIN}/{key}": text for key in KEYS}
        odd = plain(f"odd-{number}", namespace, cpu="1m", annotations=notes)
        elected = pod(f"elected-{number}", namespace=namespace, cpu="1m", annotations=notes)
        for made in (odd, elected):
            # The API server refuses some of these texts.
            with contextlib.suppress(ApiError):
                await user.create(path(namespace), made)

    await Pair(federation, namespace, "honest").start()
    for agent in federation.agents.values():
        assert agent.running
        assert "Traceback" not in agent.log.read_text()
