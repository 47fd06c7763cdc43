"""The table of transitions has no dead end, and the code and the manual agree with it."""

import re
from pathlib import Path

import pytest

from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.lifecycle.transitions import TRANSITIONS, WAIT_ENDS, find_transition
from mcs.names import Keys
from tests.support.pod_states import build_pod_in_state

PAGE = Path(__file__).parents[2] / "docs/contributing/architecture.md"
MOVES = [row for row in TRANSITIONS if row.after]


@pytest.mark.parametrize("state", PodState)
def test_the_marks_of_released_versions_identify_each_state(state):
    assert get_pod_state(build_pod_in_state(state), Keys()) is state


def test_an_action_has_only_one_row_for_each_state():
    for row in TRANSITIONS:
        assert all(find_transition(state, row.action) is row for state in row.before)


def test_each_state_of_an_elected_pod_without_a_node_names_its_end():
    unbound = {state for state in PodState if not build_pod_in_state(state).spec.node_name}

    assert WAIT_ENDS.keys() == unbound - {PodState.ORDINARY}


def test_each_state_leads_to_a_local_or_a_remote_pod_and_these_never_move():
    final = {PodState.LOCAL, PodState.REMOTE}
    reaching = set(final)
    for _ in PodState:
        reaching |= {state for row in MOVES if row.after in reaching for state in row.before}

    assert reaching == set(PodState)
    assert not any(row.before & final for row in MOVES)


def test_the_architecture_page_shows_every_change_of_state_and_the_end_of_each_wait():
    section = PAGE.read_text().partition("## The states of a pod\n")[2].partition("\n## ")[0]
    drawn, state = set(), ""
    for name, *arrow in re.findall(r"(?m)^([a-z ]*)[─┬├└]+ ([a-z ]+) ─+▶ (.+?)  +(.+)$", section):
        state = name.strip() or state
        drawn.add((state, *arrow))

    assert drawn == {(state, *row[1:]) for row in MOVES for state in row.before}
    for state, end in WAIT_ENDS.items():
        assert re.search(rf"\| {state} \|.*\| {re.escape(end)} \|", section)
