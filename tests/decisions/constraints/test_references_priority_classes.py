"""The scheduler sends no pod to a target that has closed the PriorityClass of the pod."""

import pytest

from mcs.events.constraints import Dependency
from mcs.events.decisions import PodPlaced
from mcs.events.groups import Group
from mcs.kubernetes.kinds import PRIORITY_CLASSES, Metadata, PriorityClass
from mcs.kubernetes.objects.referenced_objects import observe_referenced_object
from tests.log_builder import World, excluded, node, pod, proxy

SYSTEM, HIGHEST_ORDINARY = 2_000_001_000, 1_000_000_000
NEEDS_CLASS = (Dependency(kind="PriorityClass", name="x"),)
CLOSED = excluded(
    "source-not-accepted",
    "kubectl label priorityclass x from.multicluster-scheduler/c1=enabled --overwrite",
)


def observe_class(value, sources, **fields):
    labels = {f"from.multicluster-scheduler/{name}": state for name, state in sources.items()}
    item = PriorityClass(metadata=Metadata(name="x", labels=labels), value=value, **fields)
    return observe_referenced_object(PRIORITY_CLASSES, item)


def create_full_clusters(priority_class):
    world = World()
    for name in "c1", "c2":
        world.join(name, node(cpu=1000), priority_class, pod(f"in-{name}", "n1", 1000))
    return world


@pytest.mark.parametrize(
    ("value", "sources"),
    [
        (HIGHEST_ORDINARY, {}),
        (1000, {"c3": "enabled"}),
        (1000, {"c3": "disabled"}),
        (1000, {"ALL": "disabled", "c1": "enabled"}),
        (SYSTEM, {"c1": "enabled"}),
        (SYSTEM, {"ALL": "enabled"}),
    ],
)
def test_a_pod_preempts_in_a_target_that_lets_it_use_its_priority_class(value, sources):
    world = create_full_clusters(observe_class(value, sources))
    world.proxies("c1", proxy(cpu=1000, dependencies=NEEDS_CLASS, pinned_to="c2"))

    (placed,) = world.cycle()

    assert (placed.target, placed.victims) == ("c2", ("in-c2",))


@pytest.mark.parametrize(
    ("value", "sources"),
    [
        (SYSTEM, {}),
        (HIGHEST_ORDINARY + 1, {}),
        (SYSTEM, {"c3": "enabled"}),
        (SYSTEM, {"ALL": "enabled", "c1": "disabled"}),
        (1000, {"c1": "disabled"}),
        (1000, {"c1": "false"}),
        (1000, {"ALL": "disabled", "c3": "enabled"}),
        (1000, {"c1": "disabled"} | {f"a{number}": "disabled" for number in range(100)}),
    ],
)
def test_a_pod_waits_if_the_target_does_not_let_it_use_its_priority_class(value, sources):
    world = create_full_clusters(observe_class(value, sources))
    world.proxies("c1", proxy(cpu=1000, dependencies=NEEDS_CLASS, pinned_to="c2"))

    (deferred,) = world.cycle()

    assert deferred.reasons["c2"] == CLOSED
    world.capacity("c2", observe_class(value, {"c1": "enabled"}))
    assert [event.target for event in world.cycle()] == ["c2"]


def test_a_local_pod_can_preempt_with_a_priority_class_that_is_disabled_for_remote_pods():
    world = create_full_clusters(observe_class(SYSTEM, {"ALL": "disabled"}))
    world.proxies("c1", proxy(cpu=1000, dependencies=NEEDS_CLASS, may_stay=True))

    (placed,) = world.cycle()

    assert (placed.target, placed.victims) == ("c1", ("in-c1",))


def test_a_pod_group_cannot_preempt_with_a_priority_class_that_the_target_does_not_allow():
    world = create_full_clusters(observe_class(SYSTEM, {}))
    group = Group(name="g", size=2, spread=True)
    world.proxies(
        "c1", *(proxy(uid, cpu=1000, dependencies=NEEDS_CLASS, group=group) for uid in "ab")
    )

    events = world.cycle()

    assert not [event for event in events if isinstance(event, PodPlaced)]
    assert events[0].reasons["c2"] == CLOSED


def test_a_pod_waits_if_the_default_priority_class_of_its_target_is_disabled_for_remote_pods():
    world = create_full_clusters(observe_class(1000, {"ALL": "disabled"}, global_default=True))
    world.proxies("c1", proxy(cpu=1000, pinned_to="c2"))

    (deferred,) = world.cycle()

    assert deferred.reasons["c2"] == CLOSED
    world.capacity("c2", observe_class(1000, {"c3": "disabled"}, global_default=True))
    assert [event.victims for event in world.cycle()] == [("in-c2",)]
