"""The environment variables that hold the policy, the cluster labels and the node pools.

The Deployments are the only place where these settings are stored. `mcs install`, `mcs manifests`,
the Helm chart and `kubectl set env` all write the same variables.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

LABEL_VARIABLE: Final = "MCS_LABEL"
POOL_VARIABLE: Final = "MCS_POOL"
RESERVABLE_PERCENT_VARIABLE: Final = "MCS_RESERVABLE_PERCENT"
ENTRY_NOUNS: Final = {LABEL_VARIABLE: "label", POOL_VARIABLE: "node pool"}
"""The variables that hold a list of `KEY=VALUE` entries, with the word for one entry."""
POLICY_VARIABLES: Final = {
    "score": "MCS_SCORE",
    "reserve_after_s": "MCS_RESERVE_AFTER",
    "lost_after_s": "MCS_LOST_AFTER",
    "stuck_after_s": "MCS_STUCK_AFTER",
    "grow_after_s": "MCS_GROW_AFTER",
    "grow_within_s": "MCS_GROW_WITHIN",
    "backoff_s": "MCS_BACKOFF",
    "backoff_max_s": "MCS_BACKOFF_MAX",
}
"""The scheduler's variable for each field of `Policy` that an operator can set."""

PolicyValues = Mapping[str, str | int]
"""The values of some fields of `Policy`, by field name."""


class EntryEdit(NamedTuple):
    """A request to set or remove one cluster label or node pool.

    Attributes:
        variable: `LABEL_VARIABLE` or `POOL_VARIABLE`.
        cluster: The cluster to change, or "" for all clusters of the command.
        key: The key of the label, or the name of the pool.
        value: The text after the equals sign, or None to remove the entry.
    """

    variable: str
    cluster: str
    key: str
    value: str | None


def parse_entries(text: str) -> dict[str, str]:
    """Split the value of a list variable into its entries, without validating them.

    An operator must be able to replace or remove an invalid entry that `kubectl set env` has set.
    """
    parts = (entry.partition("=") for entry in text.split())
    return {key: value for key, _, value in parts}


def apply_entry_edits(variables: Mapping[str, str], edits: Iterable[EntryEdit]) -> dict[str, str]:
    """Return the new value of each list variable that the edits change.

    Args:
        variables: The current variables of the agent.
        edits: The edits for the agent's cluster. An edit that names the cluster overrides an edit
            for all clusters.
    """
    edited: dict[str, dict[str, str]] = {}
    for edit in sorted(edits, key=lambda each: bool(each.cluster)):
        entries = edited.setdefault(edit.variable, parse_entries(variables.get(edit.variable, "")))
        if edit.value is None:
            entries.pop(edit.key, None)
        else:
            entries[edit.key] = edit.value
    return {
        variable: " ".join(f"{key}={value}" for key, value in entries.items())
        for variable, entries in edited.items()
        if entries != parse_entries(variables.get(variable, ""))
    }


def format_policy_variables(policy: PolicyValues) -> dict[str, str]:
    """Return the variables that make a scheduler use these policy values."""
    return {POLICY_VARIABLES[field]: str(value) for field, value in policy.items()}


def format_option_name(variable: str) -> str:
    """Return the option that a variable sets, such as `--lost-after` for `MCS_LOST_AFTER`."""
    return "--" + variable.removeprefix("MCS_").lower().replace("_", "-")
