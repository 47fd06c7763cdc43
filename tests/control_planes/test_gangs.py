"""Gangs on real control planes: all members are placed at once, or none."""

import asyncio
import json

import pytest

from tests.control_planes.conftest import opt_in
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pod_messages import condition, event_messages
from tests.control_planes.pods import DOMAIN, path, pod
from tests.control_planes.replayed_log import replayed_log
from tools.cluster.controlplane import KubectlFailed, Options
from tools.federation import Federation
from tools.installation.parts import get_kubernetes_minor

pytestmark = pytest.mark.kubernetes
with_scheduling_groups = pytest.mark.skipif(
    get_kubernetes_minor() < (1, 36), reason="pods have schedulingGroup since Kubernetes 1.36"
)

# A pod that requests this much CPU needs a whole node.
A_NODE = "3900m"
SIZE = f"{DOMAIN}/group-size"
BY_LABEL = {"scheduling.x-k8s.io/pod-group": "ring"}
BY_FIELD = {"schedulingGroup": {"podGroupName": "ring"}}


def gang(count, *, namespace, spread=False, **fields):
    """Return the members of a group of `count` pods."""
    notes = {f"{DOMAIN}/group": "train", SIZE: str(count)}
    if spread:
        notes[f"{DOMAIN}/group-placement"] = "spread"
    return [pod(f"m-{n}", namespace=namespace, annotations=notes, **fields) for n in range(count)]


def labelled(made, labels):
    made["metadata"]["labels"] = labels
    return made


def fielded(namespace, **fields):
    """Return two members of a gang that is declared with `spec.schedulingGroup`."""
    notes, names = {SIZE: "2"}, ("m-0", "m-1")
    return [
        pod(name, namespace=namespace, annotations=notes, **BY_FIELD, **fields) for name in names
    ]


async def placements(federation, namespace):
    """The placements of this namespace so far, each with its cycle, which is one append."""
    async with replayed_log(federation) as log:
        return [
            (cycle, event) for cycle, event in log.checker.placed if event.namespace == namespace
        ]


async def placed_at_once(federation, members, namespace):
    """Wait until all members run, and return the clusters, placed by a single append."""
    names = [member["metadata"]["name"] for member in members]
    for name in names:
        await federation.planes["c1"].api.wait_pod(name, "Running", namespace=namespace)
    placed = await placements(federation, namespace)
    assert sorted(event.name for _, event in placed) == names
    assert len({cycle for cycle, _ in placed}) == 1
    return {event.target for _, event in placed}


async def say(federation, members, namespace, words):
    """Wait until each member shows this message, and has an Event with it."""
    source = federation.planes["c1"]
    for member in members:
        name = member["metadata"]["name"]
        shown = await source.api.wait(
            path(namespace, name), lambda item: words in (condition(item) or {}).get("message", "")
        )
        assert condition(shown)["reason"] == "WaitingForCluster"

        async def told_so(name=name):
            return any(
                words in each for each in await event_messages(source, namespace, name, "Deferred")
            )

        await federation.wait(f"an Event of {name}: {words}", told_so)


async def test_a_gang_waits_for_all_members_and_is_placed_in_one_cluster(federation, namespace):
    source = federation.planes["c1"]
    members = gang(3, namespace=namespace)
    await source.apply(members[:2])
    words = "its group waits for members: 3 are placed together, or none"
    await say(federation, members[:2], namespace, words)
    assert await placements(federation, namespace) == []

    await source.apply(members[2:])

    assert len(await placed_at_once(federation, members, namespace)) == 1


async def test_a_gang_waits_until_all_members_fit_in_one_cluster(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    members = gang(4, namespace=namespace, cpu=A_NODE)
    await source.apply(members)
    words = "; ".join(f"{name}: not enough capacity for the whole group" for name in ("c1", "c2"))
    await say(federation, members, namespace, words)
    for plane in federation.planes.values():
        found = await plane.api.items(path(namespace))
        assert all(
            f"{DOMAIN}/proxy-uid" not in item["metadata"].get("labels", {}) for item in found
        )

    async with extra_nodes(target, "more"):
        assert await placed_at_once(federation, members, namespace) == {"c2"}


async def test_a_gang_that_allows_spreading_is_placed_across_both_clusters(federation, namespace):
    members = gang(4, namespace=namespace, cpu=A_NODE, spread=True)
    await federation.planes["c1"].apply(members)

    assert await placed_at_once(federation, members, namespace) == {"c1", "c2"}


async def test_pods_with_the_same_coscheduling_label_form_a_gang(federation, namespace):
    source, target = federation.planes["c1"], federation.planes["c2"]
    sized = [
        pod(f"m-{n}", namespace=namespace, cluster="c2", annotations={SIZE: "2"}) for n in range(2)
    ]
    members = [labelled(each, BY_LABEL) for each in sized]
    await source.apply(members[:1])
    await say(federation, members[:1], namespace, "its group waits for members: 2")

    await source.apply(members[1:])

    assert await placed_at_once(federation, members, namespace) == {"c2"}
    delegate = await target.api.get(path(namespace, f"c1-{namespace}-m-0"))
    assert not BY_LABEL.keys() & delegate["metadata"]["labels"].keys(), "whole here already"


async def test_a_pod_group_without_a_size_stays_local_with_a_warning(federation, namespace):
    source = federation.planes["c1"]
    alone = labelled(pod("m-0", namespace=namespace), BY_LABEL)
    create = ("create", "-f", "-", "--warnings-as-errors", "--dry-run=server")
    with pytest.raises(KubectlFailed, match="waits for all pods of its PodGroup"):
        await source.kubectl(*create, stdin=json.dumps(alone))

    await source.apply(alone)

    await source.api.wait_pod("m-0", "Running", namespace=namespace)


@with_scheduling_groups
async def test_the_scheduling_group_field_defines_a_gang_even_if_the_api_server_drops_the_field(
    federation, namespace
):
    """The feature is off by default in Kubernetes 1.36: the API server drops the field."""
    source = federation.planes["c1"]
    members = fielded(namespace)
    made = await source.api.create(path(namespace), members[0])
    assert "schedulingGroup" not in made["spec"]
    await say(federation, members[:1], namespace, "its group waits for members: 2")

    await source.api.create(path(namespace), members[1])

    assert len(await placed_at_once(federation, members, namespace)) == 1


@pytest.fixture(scope="module")
def alpha():
    """A federation with Kubernetes' own gang scheduling enabled."""
    gates = {"feature-gates": "GenericWorkload=true"}
    if get_kubernetes_minor() < (1, 37):
        version, more = "v1alpha2", ",GangScheduling=true"
    else:
        version, more = "v1beta1", ""
    served = {"runtime-config": f"scheduling.k8s.io/{version}=true"}
    scheduler = {"feature-gates": gates["feature-gates"] + more}
    flags = {"apiserver": gates | served, "controller-manager": gates, "scheduler": scheduler}
    federation = Federation("c1", "c2", options=Options(flags=flags))

    async def start():
        await federation.start()
        await opt_in(federation, "alpha")
        for plane in federation.planes.values():
            await plane.add_nodes(1)

    asyncio.run(start())
    yield federation
    federation.close()


@with_scheduling_groups
async def test_pods_with_the_same_scheduling_group_field_form_a_gang(alpha):
    """The delegates do not name the PodGroup, so they run although the target lacks it."""
    source = alpha.planes["c1"]
    members = fielded("alpha", cluster="c2", cpu="1500m")
    made = await source.api.create(path("alpha"), members[0])
    assert made["spec"]["schedulingGroup"] == BY_FIELD["schedulingGroup"]
    await say(alpha, members[:1], "alpha", "its group waits for members: 2")

    await source.api.create(path("alpha"), members[1])

    assert await placed_at_once(alpha, members, "alpha") == {"c2"}
    delegate = await alpha.planes["c2"].api.get(path("alpha", "c1-alpha-m-0"))
    assert "schedulingGroup" not in delegate["spec"]
