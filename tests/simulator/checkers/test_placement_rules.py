"""The checkers report decisions that break a placement rule or the queue order (I14, I15)."""

import pytest

from mcs.events import subjects
from mcs.events.constraints import Constraints, TopologyRule
from mcs.events.decisions import PodDeferred, Policy, PolicyActivated, SchedulerHeartbeat
from mcs.events.frames import SCHEMA
from mcs.events.groups import Group
from mcs.projections.state import RULES
from tests.log_builder import node, proxy
from tests.simulator.checkers.checked_world import CheckedWorld
from tests.simulator.checkers.placements import placed


def build_world(*pods, cpu=1000, limits=None, schema=SCHEMA):
    """Return two clusters in different regions, and waiting pods of the source c1."""
    world = CheckedWorld()
    world.checkers.enable_placement_checks({"c2": limits or {}})
    world.decide(PolicyActivated(rules=RULES, schema=schema, version="test", policy=Policy()))
    for name in ("c1", "c2"):
        world.join(name, node(cpu=cpu, labels={"region": name}))
    world.proxies("c1", *pods)
    return world


def build_replica(uid, kind, group="", **fields):
    rules = (TopologyRule(kind=kind, key="region", selector="web", **fields),) if kind else ()
    inferred = Group(name=group, size=1, inferred=True) if group else None
    return proxy(uid, cpu=100, constraints=Constraints(topology=rules), group=inferred)


def assert_reported(world, invariant, words):
    """Require a violation with these words, or no violation of the invariant if they are empty."""
    found = " ".join(text for text in world.found() if text.startswith(f"{invariant}:"))
    assert words in found if words else not found


@pytest.mark.parametrize("groups", [("", ""), ("first", "second")])
@pytest.mark.parametrize(
    ("kind", "fields", "target", "words"),
    [
        ("spread", {}, "c1", "exceeds its maxSkew although c2 has room"),
        ("spread", {}, "c2", ""),
        ("spread", {"max_skew": 2}, "c1", ""),
        ("spread", {"weight": 100}, "c1", ""),
        ("spread", {"min_domains": 2}, "c1", "breaks its spread"),
        ("anti-affinity", {}, "c1", "breaks its anti-affinity"),
        ("anti-affinity", {}, "c2", ""),
        ("affinity", {}, "c1", ""),
        ("affinity", {}, "c2", "breaks its affinity"),
    ],
)
def test_a_replica_that_breaks_its_topology_rule_is_reported(groups, kind, fields, target, words):
    world = build_world(
        build_replica("a", kind, groups[0], **fields), build_replica("b", kind, groups[1], **fields)
    )
    world.decide(placed("a", "c1"), placed("b", target))

    assert_reported(world, "I14", words)


@pytest.mark.parametrize(("target", "words"), [("c1", ""), ("c2", "inferred group is in c1")])
def test_a_member_that_leaves_its_inferred_group_is_reported(target, words):
    world = build_world(build_replica("a", "", "ray"), build_replica("b", "", "ray"))
    world.decide(placed("a", "c1"))
    world.decide(placed("b", target))

    assert_reported(world, "I14", words)


@pytest.mark.parametrize(
    ("limits", "words"),
    [({"cpu": 200}, ""), ({"cpu": 199}, "over its limit"), ({"pods": 1}, "over its limit")],
)
def test_a_placement_beyond_a_source_limit_is_reported(limits, words):
    world = build_world(proxy("a", cpu=100), proxy("b", cpu=100), limits=limits)
    world.decide(placed("a", "c2"), placed("b", "c2"))

    assert_reported(world, "I14", words)


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({}, ""),
        ({"priority": 1}, "pod-z is ahead"),
        ({"created": "2020-01-01T00:00:00Z"}, "pod-z is ahead"),
        ({"priority": 1, "cpu": 101}, ""),
        ({"priority": 1, "group": Group(name="incomplete", size=2)}, ""),
    ],
)
def test_overtaking_a_pod_that_could_use_the_node_is_reported(fields, words):
    skipped = proxy("z", **{"cpu": 100, **fields})
    world = build_world(proxy("a", cpu=100), proxy("b", cpu=100), skipped, cpu=100)
    world.decide(placed("a", "c1"), placed("b", "c2"))

    assert_reported(world, "I15", words)


@pytest.mark.parametrize(("schema", "words"), [(11, ""), (12, "lets pod-a wait")])
def test_a_cycle_that_leaves_out_a_fitting_pod_is_reported_from_schema_12_on(schema, words):
    world = build_world(proxy("a"), schema=schema)
    world.decide(SchedulerHeartbeat())

    assert_reported(world, "I15", words)


@pytest.mark.parametrize(("schema", "words"), [(11, "whose agent uses schema 11"), (12, "")])
def test_a_shared_deferral_for_an_older_agent_is_reported(schema, words):
    world = build_world()
    world.observe("c1", subjects.PROXY, proxy("a"), schema=schema)
    world.decide(
        PodDeferred(uid="a", source="c1", namespace="default", name="a", equivalence_class="x")
    )

    assert_reported(world, "I2", words)
