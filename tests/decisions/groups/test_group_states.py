"""A group's state follows its members, and the manual shows the table of transitions."""

import re
from itertools import pairwise
from pathlib import Path

from mcs.decisions.groups.group_states import (
    START_TRANSITIONS,
    TRANSITIONS,
    GroupView,
    classify_group,
)
from mcs.events.groups import GroupState
from mcs.events.observations import Phase
from tests.decisions.gang_world import GangWorld
from tests.support.delegate_reports import reject

PAGE = Path(__file__).parents[3] / "docs/contributing/architecture.md"


def test_the_life_of_a_gang_takes_every_transition_that_its_members_cause():
    world, states = GangWorld(0, 2, 2), []
    for step in (
        lambda: world.create("a0", size=2),
        lambda: world.create("a1", size=2),
        world.place,
        lambda: reject(world, "a0 a1"),
        world.place,
        lambda: world.report("a0 a1"),
        lambda: world.report("a0 a1", Phase.SUCCEEDED),
    ):
        step()
        states.append(classify_group(GroupView(world.state, ("c1", "default", "train", 0))))

    assert set(pairwise(states)) == START_TRANSITIONS.keys()


def test_every_state_leads_to_a_finished_group():
    leading = {GroupState.FINISHED}
    for _ in GroupState:
        leading |= {old for old, new in START_TRANSITIONS | TRANSITIONS if new in leading}

    assert leading == set(GroupState)


def test_the_architecture_page_shows_every_transition():
    section = PAGE.read_text(encoding="utf-8").partition("## The states of a pod group")[2]
    shown, state = {}, ""
    for old, new, cause in re.findall(r"(?m)^(\w*).*▶ (\w+) +(.+)$", section.split("```")[1]):
        state = old or state
        shown[state, new] = cause

    assert shown == START_TRANSITIONS | TRANSITIONS
