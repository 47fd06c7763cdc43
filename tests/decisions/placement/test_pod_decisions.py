"""A placement names the user who created its pod."""

import pytest

from mcs.events.decisions import PodPlaced, Policy
from mcs.events.groups import Group
from mcs.text.decision_text import describe_decision
from mcs.text.styled_text import to_plain_text
from tests.log_builder import World, node, proxy
from tests.support.cycles import activate_schema, settle

SCHEMA_WITHOUT_USERS = 20
PODS = [
    pytest.param({}, id="placed by mcs"),
    pytest.param({"may_stay": True, "ungated": True, "local_node": "n1"}, id="bound by its source"),
]


def build_world(**policy):
    world = World(Policy(**policy))
    world.join("c1", node(cpu=9000))
    return world


def place(world, *pods):
    world.proxies("c1", *pods)
    return settle(world, PodPlaced)


@pytest.mark.parametrize("fields", PODS)
def test_a_placement_names_the_creator_of_its_pod(fields):
    [placed] = place(build_world(), proxy("u1", user="ann", **fields))
    assert placed.user == "ann"
    assert to_plain_text(describe_decision(placed)).endswith(", created by ann")


@pytest.mark.parametrize("fields", PODS)
def test_a_placement_of_an_older_schema_names_no_user(fields):
    world = activate_schema(build_world(), SCHEMA_WITHOUT_USERS)
    [placed] = place(world, proxy("u1", user="ann", **fields))
    assert placed.user == ""


def test_a_huge_user_name_from_a_faulty_agent_is_truncated():
    [placed] = place(build_world(), proxy("u1", user="a" * 100_000))
    assert placed.user == "a" * 256


@pytest.mark.parametrize(("cycle_bytes", "named"), [(10_000, 10), (4_000, 1)])
def test_user_names_do_not_make_a_gang_too_large_for_a_cycle(cycle_bytes, named):
    user = "a" * 256
    members = [proxy(f"m{i}", user=user, group=Group(name="g", size=10)) for i in range(10)]
    placed = place(build_world(cycle_bytes=cycle_bytes), *members)
    assert [each.user for each in placed] == [user] * named + [""] * (10 - named)
