"""Checks that each `group.changed` decision is a row of the groups' transition table (I16)."""

from __future__ import annotations

from collections.abc import Sequence

from mcs.decisions.groups.group_states import TRANSITIONS
from mcs.events.decisions import Decision, GroupChanged
from mcs.events.groups import GroupRecovery, GroupState
from simulator.checkers.violations import Violations

GangKey = tuple[str, str, str]
"""The source cluster, namespace and name that identify a gang."""


def describe_transition(before: GroupState, after: GroupState) -> str:
    """Return the name under which a campaign counts a transition."""
    return f"a group changed from {before} to {after}"


class GroupTransitionChecker:
    """A checker that follows the state of each group through the decisions.

    Attributes:
        reached: The descriptions of the transitions that have occurred.
    """

    def __init__(self, violations: Violations) -> None:
        self.reached: set[str] = set()
        self._violations = violations
        self._recoveries: dict[GangKey, dict[int, GroupRecovery]] = {}

    def list_recoveries(self, name: GangKey) -> list[GroupRecovery]:
        """List the last decision about each run of a group that runs only in part."""
        return list(self._recoveries.get(name, {}).values())

    def decide(self, cycle: int, events: Sequence[Decision]) -> None:
        """Check and record the transitions of a cycle."""
        for event in (each for each in events if isinstance(each, GroupChanged)):
            runs = self._recoveries.setdefault((event.source, event.namespace, event.group), {})
            before, after = (
                each.state if each else GroupState.RUNNING
                for each in (runs.pop(event.run, None), event.recovery)
            )
            if event.recovery is not None:
                runs[event.run] = event.recovery
            self.reached.add(text := describe_transition(before, after))
            if (before, after) not in TRANSITIONS:
                self._violations.add("I16", f"in cycle {cycle}, {text}, which the table forbids")
