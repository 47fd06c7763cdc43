"""The rules for holding an event schema, so that an earlier release can still read the log.

The log has no event for a hold, because the earlier release could not verify such an event. A
scheduler that holds a schema simply activates that schema. The header of its clock ticks still
names the newest schema that it supports, which distinguishes it from an older scheduler.
"""

from __future__ import annotations

from typing import Final

from mcs.errors import BadSettings
from mcs.events.decisions import DEFAULT_POLICY, Policy
from mcs.events.features import get_features
from mcs.events.frames import SCHEMA

HOLD_VARIABLE: Final = "MCS_HOLD_SCHEMA"
HOLD_VALUE: Final = "scheduler.options.holdSchema"
"""The name of the setting in the Helm chart and in `mcs install --set`."""

HOLDABLE_SCHEMAS: Final = (10, 20, SCHEMA)
"""The schemas that a scheduler can hold. `tests/rollback` runs the release of each older schema."""

_REVERSIBLE_SCHEMAS: Final = frozenset({21})
"""The schemas that add no type of event, and whose state is dropped when they are deactivated."""


def can_hold_schema(held: int, active: int) -> bool:
    """Return whether a scheduler can hold a schema in a log whose active schema is `active`.

    `active` is 0 in a new log, where agents write the newest schema until a scheduler is active.
    """
    later = range(held + 1, (active or SCHEMA) + 1)
    return held in HOLDABLE_SCHEMAS and _REVERSIBLE_SCHEMAS.issuperset(later)


def check_schema_is_holdable(held: int) -> None:
    """Check that this version of mcs can write a log that the release of a schema reads.

    Raises:
        BadSettings: It cannot.
    """
    if held not in HOLDABLE_SCHEMAS:
        raise BadSettings(
            f"cannot hold event schema {held}, because this version of mcs can hold only the "
            f"schemas {', '.join(map(str, HOLDABLE_SCHEMAS))}: choose one of them, or remove the "
            f"setting ({HOLD_VALUE} or --hold-schema)"
        )


def check_log_allows_hold(held: int, active: int) -> None:
    """Check that a schema can be held in a log whose active schema is `active`, or 0 if it is new.

    Raises:
        BadSettings: The log may already have events that the release of that schema cannot read.
    """
    check_schema_is_holdable(held)
    if not can_hold_schema(held, active):
        oldest = min(each for each in HOLDABLE_SCHEMAS if can_hold_schema(each, active))
        raise BadSettings(
            f"cannot hold event schema {held}, because the event log already uses schema "
            f"{active or SCHEMA}: hold schema {oldest} instead, or remove the setting "
            f"({HOLD_VALUE} or --hold-schema)"
        )


def check_policy_allows_hold(held: int, policy: Policy) -> None:
    """Check that a policy uses no option that is newer than a held schema.

    Raises:
        BadSettings: The policy uses such an option.
    """
    features = get_features(held)
    changes_restarts = policy.restart_after_s != DEFAULT_POLICY.restart_after_s
    is_too_new = {
        "--fair-sharing": policy.fair_sharing and not features.fair_sharing,
        "--weight": policy.weights and not features.fair_sharing,
        "--restart-after": changes_restarts and not features.group_recovery,
    }
    if options := [option for option, applies in is_too_new.items() if applies]:
        raise BadSettings(
            f"event schema {held} does not support {' or '.join(options)}: use the default, or "
            f"stop holding that schema ({HOLD_VALUE} or --hold-schema)"
        )


def describe_held_schema(held: int) -> str:
    """Say that a schema is held, and name the main features that are off for that reason."""
    features = get_features(held)
    is_on = {
        "group restarts": features.group_recovery,
        "remote volumes": features.volumes,
        "fair sharing": features.fair_sharing,
        "preemptible sources": features.lending,
        "target restrictions without the relay": features.placement_consent,
        "the user in pod.placed": features.placement_users,
        "quick agent starts": features.start_summaries,
    }
    names = ", ".join(name for name, applies in is_on.items() if not applies)
    text = f"the scheduler holds event schema {held}"
    return f"{text}, which turns off these features: {names}" if names else text
