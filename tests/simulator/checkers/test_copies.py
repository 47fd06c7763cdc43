"""The checker reports missing, wrongly deleted and unused Secret copies (I2, I7)."""

import pytest

from mcs.kubernetes.kinds import PODS, SECRETS
from mcs.testing.api_server.registry import Request
from tests.simulator.checkers.checked_world import AGENT, KEYS, CheckedWorld


async def create_secret(world, cluster, name, data, **annotations):
    metadata = {"name": name, "annotations": annotations}
    manifest = {"metadata": metadata, "data": {"a": data}}
    await world.clusters[cluster].create(SECRETS, manifest, namespace="default")


async def create_delegate(world):
    """Create a delegate in c2 for a proxy in c1, which uses the Secret `copy`."""
    labels = {KEYS.proxy_uid_label: "u", KEYS.attempt_label: "1", KEYS.source_label: "c1"}
    container = {"name": "m", "image": "i", "envFrom": [{"secretRef": {"name": "copy"}}]}
    manifest = {"metadata": {"name": "d", "labels": labels}, "spec": {"containers": [container]}}
    await world.clusters["c2"].create(PODS, manifest, namespace="default")


@pytest.mark.parametrize(("data", "wrong"), [("1", False), ("2", True), (None, True)])
async def test_i2_creating_a_delegate_without_an_identical_copy_of_its_secret_is_a_violation(
    data, wrong
):
    world = CheckedWorld("c1", "c2")
    await create_secret(world, "c1", "original", "1")
    if data:
        await create_secret(world, "c2", "copy", data, **{KEYS.copy_of_annotation: "original"})
    await create_delegate(world)

    found = [text for text in world.found() if "without Secret copy" in text]
    assert len(found) == wrong


async def test_i7_deleting_a_users_secret_or_a_secret_copy_that_is_in_use_is_a_violation():
    world = CheckedWorld("c1", "c2")
    await create_secret(world, "c1", "original", "1")
    await create_secret(world, "c2", "own", "1")
    await create_secret(world, "c2", "copy", "1", **{KEYS.copy_of_annotation: "original"})
    await create_delegate(world)
    for name in ("own", "copy"):
        world.checkers.on_object_write(AGENT, "c2", Request("delete", SECRETS, "default", name))

    own, copy = [text for text in world.found() if "deleted Secret" in text]
    assert own.startswith("I7: ") and "not a copy" in own
    assert copy.startswith("I7: ") and "c2/default/d" in copy


async def test_secret_copies_that_no_delegate_uses_are_listed():
    world = CheckedWorld("c1", "c2")
    await create_secret(world, "c2", "own", "1")
    await create_secret(world, "c2", "copy", "1", **{KEYS.copy_of_annotation: "original"})
    assert world.checkers.copies.list_unused() == ["the copy c2/copy"]

    await create_delegate(world)
    assert world.checkers.copies.list_unused() == []
