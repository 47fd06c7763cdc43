"""Applies values to the Deployments of mcs and to the StatefulSet of NATS.

The latest change of a setting wins, whether a value or kubectl made that change. A manifest
therefore first gets the values of earlier runs, then the installed settings, and then the values of
the current command.
"""

from __future__ import annotations

import json
from typing import Final

from mcs.deployment.values.chart import GROUP_BY_APP, format_variable_name, get_value
from mcs.deployment.values.trees import (
    Values,
    drop_nulls,
    find_value,
    format_value,
    mentions_value,
    merge_values,
)
from mcs.events.held_schemas import HOLD_VALUE, HOLD_VARIABLE
from mcs.install.kept_settings import (
    change_variables,
    get_manifest_container,
    read_literal_variables,
)
from mcs.install.sites import VALUES_ANNOTATION, InstallationSite
from mcs.kubernetes.json_data import Json, get_dict

_GRACE_PERIOD: Final = "terminationGracePeriodSeconds"


def apply_deployment_values(site: InstallationSite, manifest: Json) -> None:
    """Apply values to a manifest that has the installed settings, and record them in it."""
    metadata = get_dict(manifest, "metadata")
    group, installed = (
        GROUP_BY_APP.get(str(metadata["name"]), ""),
        site.deployments.get(str(metadata["name"])),
    )
    if site.values:
        get_dict(metadata, "annotations")[VALUES_ANNOTATION] = json.dumps(site.values)
    grace_period = {_GRACE_PERIOD: find_value(site.values, f"{group}.{_GRACE_PERIOD}")}
    _apply_pod_fields(manifest, site.values.get("pod", {}) | grace_period)
    own = (site.given_values if installed else site.values).get(group, {})
    _apply_resources(manifest, own)
    if "replicas" in own:
        get_dict(manifest, "spec")["replicas"] = get_value(site.values, f"{group}.replicas")
    # mcs treats an empty variable as unset. See `change_variables`.
    variables = {
        format_variable_name(key): "" if value is None else format_value(value)
        for key, value in own.get("options", {}).items()
        if value is not None or format_variable_name(key) in read_literal_variables(installed)
    }
    # After a rollback, the variable is missing, because the installer of an earlier release removes
    # variables that it does not know. The next upgrade must hold the recorded schema again.
    held = find_value(site.values, HOLD_VALUE)
    if group == "scheduler" and held and HOLD_VARIABLE not in read_literal_variables(installed):
        variables[HOLD_VARIABLE] = format_value(held)
    change_variables(site, manifest, variables)


def apply_nats_values(values: Values, manifest: Json) -> None:
    """Apply the values under `natsServer` to the StatefulSet of NATS."""
    own = values.get("natsServer", {})
    get_manifest_container(manifest)["image"] = get_value(values, "natsServer.image")
    _apply_resources(manifest, own)
    _apply_pod_fields(manifest, own.get("pod", {}))


def _apply_resources(manifest: Json, own: Values) -> None:
    container = get_manifest_container(manifest)
    merged = merge_values(get_dict(container, "resources"), own.get("resources", {}))
    container["resources"] = drop_nulls(merged)


def _apply_pod_fields(manifest: Json, fields: Values) -> None:
    template = get_dict(get_dict(manifest, "spec"), "template")
    merged = merge_values(get_dict(template, "spec"), drop_nulls(fields))
    # The API server stores no empty fields, so the next run would report them as removed.
    template["spec"] = {key: value for key, value in merged.items() if value not in ("", [], {})}


def is_field_given(values: Values, manifest: Json, field: str) -> bool:
    """Return whether the values of a command set a field, which overrides edits with kubectl."""
    app = str(get_dict(manifest, "metadata")["name"])
    group = GROUP_BY_APP.get(app)
    names = {
        "Deployment": [f"pod.{field}", f"{group}.{field}"],
        "StatefulSet": [f"natsServer.{each}{field}" for each in ("", "pod.", "resources.")],
        "NetworkPolicy": [f"{group}.apiServer" if field == "ingress" else "foreignEgressPolicy"],
    }
    return any(mentions_value(values, name) for name in names.get(str(manifest["kind"]), ()))
