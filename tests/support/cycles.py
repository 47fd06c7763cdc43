"""Runs the cycles of a `World`, and switches its schema."""

from mcs.events.decisions import PolicyActivated
from mcs.projections.state import RULES

SCHEMA_WITH_ROTATION = 11
"""The last schema whose cycles evaluated only some of the classes and clusters."""


def activate_schema(world, schema):
    """Upgrade or roll back the scheduler of a world, and return the world."""
    policy = world.state.policy
    world._append((PolicyActivated(rules=RULES, schema=schema, version="test", policy=policy),))
    return world


def settle(world, kind=object):
    """Run cycles until one decides nothing, and return the decisions of the given type."""
    decisions = []
    for _ in range(200):
        if not (events := world.cycle()):
            return decisions
        decisions += (each for each in events if isinstance(each, kind))
    raise AssertionError(f"the decisions never end: {events}")
