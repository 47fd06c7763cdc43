"""Reads `--values` and `--set`, and adds the values to the options of `mcs install`.

A value that has an equivalent flag is converted to that flag, so both forms run the same code. The
remaining values become `InstallOptions.values`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, cast

import click
import msgspec

from mcs.commands.cli_support.label_and_pool_options import pop_label_and_pool_edits
from mcs.decisions.policies.registry import parse_scoring_policy
from mcs.deployment.settings_variables import POLICY_VARIABLES, PolicyValues, merge_policy_values
from mcs.deployment.values.chart import COMMAND_BY_GROUP, format_variable_name, get_value
from mcs.deployment.values.parsing import parse_assignments, parse_values_file
from mcs.deployment.values.trees import Values, find_value, format_value, merge_values
from mcs.errors import BadSettings
from mcs.events.weights import DEFAULT_WEIGHT
from mcs.install.plan import InstallOptions
from mcs.install.sites import parse_cluster_argument

_MAX_FILE_BYTES: Final = 2**20
_FIELD_BY_VALUE: Final = {
    "image": "image",
    "proxySecret": "proxy_secret",
    "agent.reservablePercent": "reservable_percent",
    "agent.queryGroup": "query_groups",
    "agent.openNamespace": "open",
    "agent.shareNamespace": "shared",
    "agent.shareStorage": "share_storage",
    "natsServer.port": "nats_port",
}


def read_values(files: Iterable[str], assignments: Iterable[str]) -> Values:
    """Read, validate and merge values. Later files win, and `--set` wins over all files.

    Raises:
        BadSettings: A file cannot be read, or a value is invalid.
    """
    layers = []
    for name in files:
        try:
            with click.open_file(name, "rb") as file:
                data = file.read(_MAX_FILE_BYTES + 1)
        except OSError as error:
            raise BadSettings(f"cannot read the values file {name}: {error.strerror}") from None
        if len(data) > _MAX_FILE_BYTES:
            raise BadSettings(f"{name} is larger than 1 MiB: check that it is a values file")
        layers.append(parse_values_file(data, name))
    return merge_values(*layers, parse_assignments(assignments))


def add_values(options: InstallOptions, given: Values) -> InstallOptions:
    """Add validated values to the options. A flag overrides its equivalent value.

    Raises:
        BadSettings: The command that a value configures would reject that value.
    """
    values = merge_values(given)
    values.pop("global", None)
    fields: dict[str, Any] = {}
    for name, field in _FIELD_BY_VALUE.items():
        group, _, key = name.rpartition(".")
        parent, flag = values.get(group, {}) if group else values, getattr(options, field)
        if key in parent and (flag is None or flag is False or flag == ()):
            fields[field] = get_value(values, name)
        # Keep `agent.queryGroup` among the recorded values. A later run with the same groups then
        # does not recreate a binding that an administrator has deleted.
        if field != "query_groups" or flag:
            parent.pop(key, None)
    agent = values.get("agent", {})
    entries = {
        "labels": _pop_entries(agent, "label", "clusterLabels"),
        "pools": _pop_entries(agent, "pool", "nodePools"),
    }
    fields["edits"] = [*pop_label_and_pool_edits(entries), *options.edits]
    fields["policy"] = merge_policy_values(_pop_policy(values.get("scheduler", {})), options.policy)
    if cluster := agent.pop("cluster", ""):
        fields["clusters"] = [_name_cluster(options, cluster)]
    for group in COMMAND_BY_GROUP:
        for key, value in (find_value(values, f"{group}.options") or {}).items():
            _convert_option(f"{group}.options.{key}", value)
    return msgspec.structs.replace(options, **fields, values=values)


def _name_cluster(options: InstallOptions, cluster: str) -> str:
    name, context = parse_cluster_argument(options.clusters[0])
    if len(options.clusters) > 1 or name not in {"", cluster}:
        raise BadSettings(
            f"agent.cluster is {cluster}, but the command names {', '.join(options.clusters)}: "
            "remove the value, or name only the context of that cluster"
        )
    return f"{cluster}={context}"


def _pop_entries(agent: dict[str, Any], option: str, group: str) -> list[str]:
    """Remove the labels or the node pools from the agent's values, and format them as flags."""
    listed = agent.get("options", {}).pop(option, ())
    if listed is None:
        raise BadSettings(f"agent.options.{option} cannot be null: set agent.{group}.NAME to null")
    entries = {text.partition("=")[0]: text for text in listed}
    for key, value in agent.pop(group, {}).items():
        text = ",".join(value) if isinstance(value, list) else format_value(value)
        entries[key] = f"{key}-" if value is None else f"{key}={text.strip()}"
    return list(entries.values())


def _pop_policy(scheduler: dict[str, Any]) -> PolicyValues:
    """Remove the policy from the scheduler's values, and return it by the fields of `Policy`."""
    policy: dict[str, Any] = {}
    if weights := scheduler.get("policy", {}).pop("weights", None):
        policy["weights"] = {team: weight or DEFAULT_WEIGHT for team, weight in weights.items()}
    fields = {variable: field for field, variable in POLICY_VARIABLES.items()}
    for group in ("options", "policy"):
        for key in list(scheduler.get(group, ())):
            if field := fields.get(format_variable_name(key)):
                policy[field] = _convert_option(
                    f"scheduler.{group}.{key}", scheduler[group].pop(key)
                )
    if "score" in policy:
        parse_scoring_policy(policy["score"])
    return {field: value for field, value in policy.items() if value is not None}


def _convert_option(name: str, value: Any) -> Any:
    """Convert a value as its command will, which finds errors that the schema cannot express."""
    group, _, key = name.split(".")
    root = click.get_current_context().find_root()
    command = cast(click.Group, root.command).get_command(root, COMMAND_BY_GROUP[group])
    parameters = cast(click.Command, command).params
    option = next(each for each in parameters if each.envvar == format_variable_name(key))
    if value is None:
        return option.default
    text = format_value(value)
    try:
        return option.process_value(root, text.split() if option.multiple else text)
    except click.BadParameter as error:
        raise BadSettings(f"{name}: {error.message}") from None
