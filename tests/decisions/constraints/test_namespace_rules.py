"""The scheduler treats a namespace as open if the target's TenancyPolicy will create it."""

import msgspec
import pytest

from mcs.events.constraints import Dependency, Taint
from mcs.events.decisions import PodPlaced, Policy, PolicyActivated
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.projections.state import RULES
from tests.log_builder import World, namespace, node, proxy
from tests.support.observed_objects import priority_class, rule


def taken(name, value):
    return ObjectObserved(kind="NamespaceName", name=name, namespace="*", value=value)


def create_world(*objects):
    world = World()
    world.join("c1", roles=("source",))
    world.join("c2", node(), *objects, roles=("target",))
    return world


def decide(world, name, **fields):
    """Return "placed", or the text of the target's verdict on a pod in a namespace."""
    world.proxies("c1", msgspec.structs.replace(proxy(**fields), namespace=name))
    (event,) = world.cycle()
    return "placed" if isinstance(event, PodPlaced) else str(event.reasons["c2"])


CI = rule(patterns=("ci-*",), max_namespaces=2, priority_classes=("batch",))


@pytest.mark.parametrize(
    ("name", "objects", "expected"),
    [
        ("ci-1", [], "placed"),
        ("ci-1", [taken("ci-1", "c1;open"), taken("ci-2", "c1;open")], "placed"),
        ("ci-1", [taken("ci-1", ";closed"), namespace("ci-1", "c1")], "placed"),
        ("ci-1", [taken("ci-2", "c3;open"), taken("ci-3", "c3;open")], "placed"),
        ("xci-1", [], "namespace-not-enabled"),
        ("ci-system", [], "reserved"),
        ("ci-1", [taken("ci-1", ";closed")], "never opens an existing namespace"),
        ("ci-1", [namespace("ci-1", "c3")], "never opens an existing namespace"),
        ("ci-1", [taken("ci-1", "c3;open"), namespace("ci-1", "c3")], "created for cluster c3"),
        ("ci-1", [taken("ci-1", "c1;terminating")], "is being deleted"),
        ("ci-1", [taken("ci-1", "c1;closed")], "namespace-not-enabled"),
        ("old", [taken("old", "c1;open"), namespace("old", "c1")], "no longer matches"),
        ("ci-1", [taken("ci-2", "c1;open"), taken("ci-3", "c1;open")], "limit of 2 namespaces"),
        ("ci-1", [priority_class("usual", "10;default")], "PriorityClass usual"),
    ],
)
def test_a_matching_namespace_is_open_unless_its_name_cannot_be_used(name, objects, expected):
    assert expected in decide(create_world(CI, *objects), name)


@pytest.mark.parametrize(("name", "expected"), [("batch", "placed"), ("high", "Class high")])
def test_a_pod_may_use_only_the_priority_classes_of_the_template(name, expected):
    needs = (Dependency(kind="PriorityClass", name=name),)

    assert expected in decide(create_world(CI, priority_class(name)), "ci-1", dependencies=needs)


HUGE = "x" * 1_000_000


@pytest.mark.parametrize(
    "objects",
    [
        [taken("ci-1", f"{HUGE};open")],
        [priority_class(HUGE, "10;default")],
        [msgspec.structs.replace(node(), taints=(Taint(key=HUGE, effect="NoSchedule"),))],
    ],
    ids=["creator", "class", "taint"],
)
def test_a_target_cannot_inflate_the_deferrals_of_other_clusters_pods(objects):
    world = create_world(CI, *objects)

    assert 100 < len(decide(world, "ci-1")) < 3000
    assert world.cycle() == ()


def test_the_entry_of_a_source_takes_precedence_over_all():
    everyone = rule("ALL", patterns=("*",), max_namespaces=1)

    assert decide(create_world(everyone), "web") == "placed"
    assert "namespace-not-enabled" in decide(create_world(everyone, CI), "web")


def test_a_waiting_pod_is_placed_when_the_name_becomes_free():
    world = create_world(CI, taken("ci-1", ";closed"))
    decide(world, "ci-1")

    world.capacity("c2", ObjectGone(kind="NamespaceName", name="ci-1", namespace="*"))

    assert [event.target for event in world.cycle()] == ["c2"]


@pytest.mark.parametrize("value", ["", "[", '{"patterns":["[a-"]}', '{"limits":{"cpu":-1}}'])
def test_a_malformed_report_opens_nothing(value):
    world = create_world(ObjectObserved(kind="TenancyPolicy", name="c1", value=value))

    assert "namespace-not-enabled" in decide(world, "ci-1")


def test_the_decisions_of_an_older_scheduler_ignore_the_policy():
    world = create_world(CI)
    world._append((PolicyActivated(rules=RULES, schema=7, version="old", policy=Policy()),))

    assert "namespace-not-enabled" in decide(world, "ci-1")
