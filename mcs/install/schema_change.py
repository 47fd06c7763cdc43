"""Checks, before `mcs install` changes anything, whether the upgrade can be rolled back."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping

import msgspec

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.manifests import SCHEDULER_APP
from mcs.deployment.settings_variables import (
    FAIR_SHARING_VARIABLE,
    POLICY_VARIABLES,
    WEIGHT_VARIABLE,
)
from mcs.durations import parse_duration_ns
from mcs.errors import BadSettings, McsError, NoSuchMoment
from mcs.events.decisions import DEFAULT_POLICY, Policy
from mcs.events.features import get_features
from mcs.events.frames import SCHEMA
from mcs.events.held_schemas import (
    HOLD_VALUE,
    HOLD_VARIABLE,
    HOLDABLE_SCHEMAS,
    can_hold_schema,
    check_log_allows_hold,
    check_policy_allows_hold,
    check_schema_is_holdable,
)
from mcs.events.weights import merge_weights, parse_weights
from mcs.install.kept_settings import read_literal_variables
from mcs.install.nats import connect_as_operator
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.status.rollout import ReplicatedWorkload
from mcs.settings import SchedulerSettings

_HOUR_S = 3600

SchedulerVariables = Mapping[str, Mapping[str, str]]
"""The environment variables of each planned scheduler, by the name of its cluster."""


def collect_scheduler_variables(objects: Mapping[str, Iterable[Json]]) -> SchedulerVariables:
    """Return the variables of the schedulers among the planned manifests of each cluster."""
    return {
        cluster: read_literal_variables(msgspec.convert(manifest, ReplicatedWorkload))
        for cluster, manifests in objects.items()
        for manifest in manifests
        if (manifest["kind"], get_dict(manifest, "metadata")["name"])
        == ("Deployment", SCHEDULER_APP)
    }


def get_held_schema(variables: Mapping[str, str]) -> int:
    """Return the schema that a scheduler with these variables holds, or 0 if it holds none.

    Raises:
        BadSettings: The variable is not a number.
    """
    text = variables.get(HOLD_VARIABLE) or "0"
    if not text.isdecimal():
        raise BadSettings(f"{HOLD_VARIABLE} of the scheduler is not a number: set {HOLD_VALUE}")
    return int(text)


async def review_schema_change(
    schedulers: SchedulerVariables,
    folder: CredentialsFolder,
    *,
    is_installed: bool = True,
    shares_storage: bool = False,
) -> list[str]:
    """Return warnings about the planned schedulers that will make a rollback impossible.

    Args:
        schedulers: The planned schedulers.
        folder: The credentials for reading the log.
        is_installed: Whether one of the clusters already runs a scheduler.
        shares_storage: Whether the command has the option `--share-storage`.

    Raises:
        BadSettings: A scheduler cannot hold its schema, or an option needs a newer schema.
    """
    if not schedulers:
        return []
    active = await _read_active_schema(folder)
    for variables in schedulers.values():
        if held := get_held_schema(variables):
            _check_hold(held, active, variables, shares_storage=shares_storage)
    # Before the first installation on an administrator's own NATS server, no streams exist.
    if active is None and not is_installed:
        return []
    return list(_list_warnings(schedulers, active))


async def _read_active_schema(folder: CredentialsFolder) -> int | None:
    """Return the log's active schema, 0 for a new log, or None if the log cannot be read."""
    if not folder.exists():
        return 0
    try:
        async with connect_as_operator(folder) as history:
            return (await history.at()).schema
    except NoSuchMoment:
        return 0
    except McsError:
        # `mcs install` also repairs NATS and creates the streams, so it must be able to continue.
        return None


def _check_hold(
    held: int, active: int | None, variables: Mapping[str, str], *, shares_storage: bool
) -> None:
    check_schema_is_holdable(held)
    if active is not None:
        check_log_allows_hold(held, active)
    restart_after = variables.get(POLICY_VARIABLES["restart_after_s"], "")
    policy = Policy(
        fair_sharing=variables.get(FAIR_SHARING_VARIABLE, "").lower() in {"true", "1"},
        weights=merge_weights(parse_weights(variables.get(WEIGHT_VARIABLE, "").split())),
        restart_after_s=round(_parse_seconds(restart_after, 1, DEFAULT_POLICY.restart_after_s)),
    )
    check_policy_allows_hold(held, policy)
    if shares_storage and not get_features(held).volumes:
        raise BadSettings(
            f"event schema {held} does not support --share-storage: omit the option, or stop "
            f"holding that schema with --set {HOLD_VALUE}=null"
        )


def _list_warnings(schedulers: SchedulerVariables, active: int | None) -> Iterator[str]:
    for cluster, variables in schedulers.items():
        held = get_held_schema(variables)
        if active is None and not held:
            yield (
                "The event log cannot be read yet. If this command upgrades an earlier release, "
                f"you can roll back for only {_format_deadline(variables)}, unless you set "
                f"{HOLD_VALUE} (see docs/installation/upgrade.md)"
            )
        elif active and active < (held or SCHEMA):
            yield _describe_schema_change(cluster, variables, active, held or SCHEMA)


def _describe_schema_change(
    cluster: str, variables: Mapping[str, str], active: int, planned: int
) -> str:
    text = (
        f"The scheduler in {cluster} will change the event schema from {active} to {planned}. "
        f"This becomes irreversible when the scheduler trims the log, "
        f"{_format_deadline(variables)} from now, or sooner if you run `mcs erase` or NATS is "
        "short of storage."
    )
    option = shlex.join(["--set", f"{HOLD_VALUE}={active}"])
    if can_hold_schema(active, planned):
        return f"{text} To keep a rollback possible, run this command with {option} before then"
    text += " A new type of decision, such as a group restart, makes it irreversible at once."
    if active in HOLDABLE_SCHEMAS:
        return f"{text} To keep a rollback possible, stop this command, and add {option}"
    return f"{text} This version cannot hold schema {active}, so back up NATS first"


def _format_deadline(variables: Mapping[str, str]) -> str:
    """Format the time until the scheduler trims the log to a snapshot that it has saved itself."""
    keep_s = _parse_seconds(variables.get("MCS_KEEP", ""), _HOUR_S, SchedulerSettings().keep_s)
    latest_s = keep_s + DEFAULT_POLICY.compact_every_s
    return f"{keep_s / _HOUR_S:g} to {latest_s / _HOUR_S:g} hours"


def _parse_seconds(text: str, unit_s: int, default_s: float) -> float:
    """Parse a variable that holds a duration, or a number in the unit of its option."""
    if not text:
        return default_s
    try:
        return float(text) * unit_s
    except ValueError:
        return parse_duration_ns(text) / 1e9
