"""A pod whose source lacks an object gets a node there after a limited wait.

The tests use in-memory clusters. c1 is a source and a target, and c2 is a larger target.
"""

import asyncio

import pytest

from mcs.kubernetes.kinds import PODS, SECRETS
from mcs.kubernetes.pods.source_rules import MISSING_OBJECT_S
from mcs.testing.kube_scheduler import KubeScheduler
from mcs.testing.nodes import add_node
from tests.support.local_wait_federation import GANG, Federation
from tests.support.members import KEYS

SECRET = {"volumes": [{"name": "v", "secret": {"secretName": "key"}}]}
CLAIM = {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}
TEMPLATE = {"volumeClaimTemplate": {"spec": {"storageClassName": "manual"}}}
STATIC_VOLUME = {"volumes": [{"name": "v", "ephemeral": TEMPLATE}]}
KINDS = {
    "single": ({}, {}),
    "pinned": ({KEYS.clustername_annotation: "c1"}, {}),
    "group": (GANG | {KEYS.group_size_annotation: "1"}, {}),
    "gang": (GANG, {}),
    "inferred": ({}, {"ray.io/cluster": "ray"}),
}


async def create_pods(world, kind, *specs):
    room = {"cpu": "2", "memory": "1Gi", "pods": "9"}
    await add_node(world.source, "local", room, clock=world.clock)
    world.tasks["binder"] = asyncio.create_task(KubeScheduler(world.source, world.clock).run())
    await asyncio.sleep(5)
    annotations, labels = KINDS[kind]
    metadata = {"labels": labels, "annotations": {KEYS.elect_annotation: "", **annotations}}
    container = {"name": "main", "image": "busybox", "resources": {"requests": {"cpu": "1"}}}
    for name, spec in zip("ab", specs, strict=False):
        pod = {"metadata": {"name": name, **metadata}, "spec": {"containers": [container], **spec}}
        await world.source.create(PODS, pod, namespace="default")


def list_nodes(world):
    return [pod["spec"].get("nodeName") for pod in world.source.objects(PODS)]


@pytest.mark.parametrize(
    ("kind", "specs"),
    [
        *((kind, [SECRET, SECRET]) for kind in KINDS),
        ("gang", [SECRET, {}]),
        ("inferred", [SECRET, {}]),
        *((kind, [CLAIM]) for kind in ("single", "group", "inferred")),
        *((kind, [STATIC_VOLUME] * 2) for kind in KINDS),
    ],
)
async def test_the_source_gets_to_try_pods_whose_object_stays_missing(kind, specs):
    async with Federation().running() as world:
        await create_pods(world, kind, *specs)

        await asyncio.sleep(MISSING_OBJECT_S + 15)

        assert list_nodes(world) == ["local"] * len(specs)


@pytest.mark.parametrize("kind", ["single", "group", "gang", "inferred"])
async def test_pods_whose_secret_arrives_a_little_late_can_still_run_remotely(kind):
    async with Federation().running() as world:
        await create_pods(world, kind, SECRET, SECRET)
        await asyncio.sleep(MISSING_OBJECT_S - 5)

        await world.source.create(SECRETS, {"metadata": {"name": "key"}}, namespace="default")
        await asyncio.sleep(15)

        assert list_nodes(world) == ["mcs-c2"] * 2


async def test_a_gang_does_not_start_in_part_while_a_member_lacks_its_claim():
    async with Federation().running() as world:
        await create_pods(world, "gang", CLAIM, {})

        await asyncio.sleep(2 * MISSING_OBJECT_S)

        assert list_nodes(world) == [None, None]
