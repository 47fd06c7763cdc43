"""Before schema 12, each cycle evaluated another part of the equivalence classes."""

import msgspec
import pytest

from mcs.decisions.older_rules import rotating_cycle
from mcs.events.decisions import NodesReserved, PodPlaced, ReleaseCause
from tests.decisions.gpu_world import PATIENCE_S, RESERVE_AFTER_S, GpuWorld
from tests.log_builder import World, namespace, node, proxy
from tests.support.cycles import SCHEMA_WITH_ROTATION, activate_schema, settle


def test_a_holder_is_tried_in_every_cycle_although_there_are_too_many_classes(monkeypatch):
    monkeypatch.setattr(rotating_cycle, "MAX_CLASSES", 1)
    world = activate_schema(GpuWorld(1), SCHEMA_WITH_ROTATION)
    world.start("a", 1, "c1/n1")
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)
    for gpus in range(9, 19):
        world.create(f"too-large-{gpus}", gpus)
    world.bind("a", "elsewhere")

    assert "large" in {event.uid for event in world.cycle()}
    assert world.state.ledger.get_live_placement("large") is not None


@pytest.mark.parametrize(("names", "source"), [("large", "c1"), ("large", "c2"), ("g1 g2", "c1")])
def test_a_pause_applies_in_every_cycle_although_there_are_too_many_classes(
    names, source, monkeypatch
):
    world, size = activate_schema(GpuWorld(1, 0, 0), SCHEMA_WITH_ROTATION), len(names.split())
    world.start("endless", 2, "c1/n1")
    world.create(names, gpus=8 // size, gang=size > 1)
    world.create("next", gpus=7, source=source)
    world.create("too-large", gpus=9)
    world.wait(RESERVE_AFTER_S)
    world.wait(PATIENCE_S)
    assert (world.reserved, world.released) == ({}, [ReleaseCause.STALLED])

    monkeypatch.setattr(rotating_cycle, "MAX_CLASSES", 1)
    for number in range(6):
        # A placement advances the cycle number, which selects the classes.
        world.create(f"small-{number}", gpus=0, source="c3")
        assert not any(isinstance(event, NodesReserved) for event in world.settle())


def test_many_classes_in_one_namespace_do_not_delay_pods_of_another_namespace(monkeypatch):
    monkeypatch.setattr(rotating_cycle, "MAX_CLASSES", 10)
    world = activate_schema(World(), SCHEMA_WITH_ROTATION)
    world.join("c1", node(cpu=100_000, pods=1000), namespace("quiet"))
    many = [proxy(f"m{number:02}", cpu=100 + number) for number in range(30)]
    world.proxies("c1", *many, msgspec.structs.replace(proxy("quiet"), namespace="quiet"))

    first = {each.uid for each in world.cycle() if isinstance(each, PodPlaced)}
    assert "quiet" in first
    assert len(first) == 6
    rest = [each.uid for each in settle(world, PodPlaced)]
    assert sorted(rest) == sorted({each.uid for each in many} - first)
    assert world.replay().digest() == world.state.digest()
