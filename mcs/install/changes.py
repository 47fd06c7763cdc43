"""Compares the settings that `mcs install` is going to apply with the installed settings."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

import msgspec

from mcs.deployment.manifests import RELAY_VARIABLE, SCHEDULER_APP, parse_agent_roles
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.settings_variables import (
    ENTRY_NOUNS,
    FAIR_SHARING_VARIABLE,
    POLICY_VARIABLES,
    RESERVABLE_PERCENT_VARIABLE,
    WEIGHT_VARIABLE,
    parse_labels_or_pools,
)
from mcs.deployment.values.chart import GROUP_BY_APP, format_policy_value_name, format_variable_name
from mcs.deployment.values.trees import Values, flatten_values, format_value, merge_values
from mcs.events.decisions import DEFAULT_POLICY
from mcs.install.kept_settings import get_main_container, read_literal_variables
from mcs.install.sites import InstallationSite
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.status.rollout import ReplicatedWorkload


class SettingComparison(NamedTuple):
    """One setting of a cluster before and after `mcs install`.

    Attributes:
        cluster: The name of the cluster.
        setting: The name that `mcs install` prints for the setting, such as `label price`.
        before: The installed value, or None if the setting is not set.
        after: The new value, or None if the setting is removed.
    """

    cluster: str
    setting: str
    before: str | None
    after: str | None

    @property
    def is_change(self) -> bool:
        """Whether the value changes."""
        return self.before != self.after

    def describe(self) -> str:
        """Return one line, such as `prod-b: label price: 3 -> 4`."""
        before, after = _format_value(self.before), _format_value(self.after)
        values = f"{before} -> {after}" if self.is_change else f"{after} (unchanged)"
        return f"{self.cluster}: {self.setting}: {values}"


def compare_settings(site: InstallationSite, objects: Iterable[Json]) -> list[SettingComparison]:
    """Compare the Deployments in the manifests `objects` with those installed in the cluster.

    The result has every label, node pool and policy setting. The image and the replicas of a
    Deployment are included only if they change.
    """
    comparisons, absent = [], dict(GROUP_BY_APP)
    for manifest in objects:
        if manifest["kind"] != "Deployment":
            continue
        planned = msgspec.convert(manifest, ReplicatedWorkload)
        name = planned.metadata.name
        absent.pop(name, None)
        installed = site.deployments.get(name)
        before, after = _list_settings(name, installed), _list_settings(name, planned)
        comparisons += [
            SettingComparison(site.name, setting, before.get(setting), after.get(setting))
            for setting in before | after
        ]
        if installed is not None:
            comparisons += _compare_image_and_replicas(site.name, installed, planned)
    # The values of a component have no effect in a cluster that does not run that component.
    return comparisons + [
        each
        for each in _compare_values(site)
        if each.setting.endswith(".enabled")
        or each.setting.partition(".")[0] not in absent.values()
    ]


def _compare_values(site: InstallationSite) -> list[SettingComparison]:
    """Compare the values that this command or an earlier run has set."""
    named = merge_values(site.recorded_values, site.given_values)
    current = merge_values(site.recorded_values, _read_installed_values(site, named))
    before, after = (
        {name: format_value(value) for name, value in flatten_values(each) if value is not None}
        for each in (current, merge_values(current, site.given_values))
    )
    names = dict([*flatten_values(site.recorded_values), *flatten_values(named)])
    return [
        SettingComparison(site.name, name, before.get(name), after.get(name))
        for name in names
        if name in before | after
        # The installer deploys these components in only one of the named clusters, so do not
        # report their `enabled` value as a change in every cluster.
        and name not in {"scheduler.enabled", "ui.enabled", "natsServer.enabled"}
    ]


def _read_installed_values(site: InstallationSite, named: Values) -> Values:
    """Read values from the Deployments, where kubectl may have changed them."""
    values: dict[str, Any] = {}
    for app, group in GROUP_BY_APP.items():
        if installed := site.deployments.get(app):
            variables = read_literal_variables(installed)
            keys = named.get(group, {}).get("options", ())
            values[group] = {
                "replicas": installed.spec.replicas,
                "resources": get_main_container(installed).get("resources"),
                "options": {key: variables.get(format_variable_name(key)) or None for key in keys},
            }
    if not (variables := read_literal_variables(site.deployments.get(AGENT_APP))):
        return values
    derived = {
        "nats": variables.get("MCS_NATS"),
        "domain": site.domain,
        "relay": {"enabled": RELAY_VARIABLE in variables},
        "agent": {
            "roles": list(parse_agent_roles(variables)),
            "refuseWhileAway": variables.get("MCS_REFUSE_WHILE_AWAY") == "true",
        },
    }
    return merge_values(values, derived)


def _list_settings(name: str, deployment: ReplicatedWorkload | None) -> dict[str, str]:
    """Return the cluster labels, node pools and policy settings that a Deployment configures.

    Each key is the name that `mcs install` prints for the setting, such as `label price`.
    """
    variables = read_literal_variables(deployment)
    if name == SCHEDULER_APP:
        return _list_policy_settings(variables)
    settings = {
        f"{noun} {key}": value
        for variable, noun in ENTRY_NOUNS.items()
        for key, value in parse_labels_or_pools(variables.get(variable, "")).items()
    }
    if percent := variables.get(RESERVABLE_PERCENT_VARIABLE):
        settings["agent.reservablePercent"] = percent
    return settings


def _list_policy_settings(variables: dict[str, str]) -> dict[str, str]:
    settings: dict[str, str] = {}
    for field, variable in POLICY_VARIABLES.items():
        name, value = format_policy_value_name(variable), variables.get(variable, "")
        if variable == WEIGHT_VARIABLE:
            weights = parse_labels_or_pools(value)
            settings |= {f"{name}s.{team}": weight for team, weight in weights.items()}
        # Fair sharing has no fixed default, because the scheduler keeps the value in the event log.
        elif value or variable != FAIR_SHARING_VARIABLE:
            settings[name] = value or str(getattr(DEFAULT_POLICY, field))
    return settings


def _compare_image_and_replicas(
    cluster: str, installed: ReplicatedWorkload, planned: ReplicatedWorkload
) -> list[SettingComparison]:
    name = planned.metadata.name
    images = (str(get_main_container(each)["image"]) for each in (installed, planned))
    replicas = (str(each.spec.replicas) for each in (installed, planned))
    comparisons = (
        SettingComparison(cluster, f"image of {name}", *images),
        SettingComparison(cluster, f"replicas of {name}", *replicas),
    )
    return [each for each in comparisons if each.is_change]


def _format_value(value: str | None) -> str:
    return "<none>" if value is None else " ".join(value.split()) or '""'
