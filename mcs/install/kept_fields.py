"""Keeps the changes that administrators and platforms have made to the defaults of mcs.

Server-side apply leaves added fields alone, but overwrites every field of a manifest. That repairs
the fields on which mcs depends, such as RBAC rules. The fields in this module are only defaults. If
someone has changed such a field, its value is copied from the cluster into the manifest. Otherwise,
the field gets the default of the mcs version that is being installed.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import Sequence
from typing import Final, cast

from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.values.trees import Values
from mcs.install.sites import InstallationSite
from mcs.install.workload_values import is_field_given
from mcs.kubernetes.drift import contains
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS
from mcs.kubernetes.label_selectors import matches_selector
from mcs.kubernetes.status.reachability import is_ready
from mcs.networking.network_policies import select_isolating_policies

DEFAULTS_ANNOTATION: Final = "multicluster-scheduler/default-fields"
"""The annotation that lists the fields for which mcs has set a default.

It distinguishes a field that someone removed from a field that an older version never set.
"""
FIELD_MANAGER: Final = "mcs"

# A path is the sequence of keys that leads to a field. A list item is selected by its name.
_Path = tuple[str, ...]
_POD: Final = ("spec", "template", "spec")
_SPEC_FIELDS: Final = {
    "NetworkPolicy": ("ingress", "egress", "policyTypes"),
    "PodDisruptionBudget": ("maxUnavailable", "unhealthyPodEvictionPolicy"),
    "ResourceQuota": ("hard", "scopeSelector"),
    "Service": ("type",),
    "StatefulSet": ("volumeClaimTemplates",),
}
_POD_FIELDS: Final = (
    *("nodeSelector", "priorityClassName", "terminationGracePeriodSeconds"),
    *("affinity", "tolerations", "topologySpreadConstraints"),
    *("securityContext.runAsUser", "securityContext.fsGroup", "securityContext.seccompProfile"),
)
_PROBES: Final = ("startupProbe", "livenessProbe", "readinessProbe")
_CONTAINER_FIELDS: Final = {
    # `kept_settings` handles the image, the arguments and the resources of Deployments.
    "Deployment": _PROBES,
    "StatefulSet": (*_PROBES, "image", "args", "resources.requests", "resources.limits"),
}
# If an object lacks `DEFAULTS_ANNOTATION`, it is from an older version of mcs that set these
# fields.
_FIRST_DEFAULTS: Final = " ".join((*_PROBES, "limits", "maxUnavailable", "ingress"))
_WEBHOOKS: Final = "MutatingWebhookConfiguration"


async def keep_changed_fields(
    site: InstallationSite, objects: Sequence[Json]
) -> tuple[list[Json], list[str]]:
    """Keep an administrator's changes, such as a raised memory limit, in the new manifests.

    Return the adjusted manifests, and messages that list the preserved fields.
    """
    notes = []

    async def adjust(original: Json) -> Json:
        if not _list_default_paths(original) and original["kind"] != _WEBHOOKS:
            return original
        # Manifests share constants, which must not change.
        manifest = copy.deepcopy(original)
        metadata = cast(dict[str, str], manifest["metadata"])
        kind, name = get_kind_of_manifest(manifest), metadata["name"]
        stored = await site.read_if_exists(kind, name, metadata.get("namespace", ""))
        _keep_platform_exclusions(manifest, stored)
        kept = _keep_changed_defaults(manifest, stored, site.given_values)
        if (
            kind.name == NETWORK_POLICIES.name
            and stored
            and "foreignEgressPolicy" not in site.given_values
        ):
            await _keep_egress_limits(site, get_dict(manifest, "spec"), stored)
        if kept:
            notes.append(f"{site.name}: kept your {', '.join(kept)} of {kind.name} {name}")
        return manifest

    adjusted = await asyncio.gather(*map(adjust, objects))
    return list(adjusted), sorted(notes)


def list_field_managers(stored: Json, path: _Path) -> set[str]:
    """Return the managers in `managedFields` that own the field at `path`, or a part of it."""
    managers = set()
    for entry in get_list(get_dict(stored, "metadata"), "managedFields"):
        fields = entry.get("fieldsV1")
        for step in path:
            children = fields if isinstance(fields, dict) else {}
            fields = children.get(f"f:{step}", children.get(f'k:{{"name":"{step}"}}'))
        if fields is not None:
            managers.add(str(entry.get("manager")))
    return managers


def _list_default_paths(manifest: Json) -> list[_Path]:
    kind = str(manifest["kind"])
    paths: list[_Path] = [("spec", field) for field in _SPEC_FIELDS.get(kind, ())]
    paths.append(("metadata", "labels", "pod-security.kubernetes.io/enforce"))
    if kind in _CONTAINER_FIELDS:
        name = str(get_list(cast(Json, _look_up(manifest, _POD)), "containers")[0]["name"])
        paths += [(*_POD, *field.split(".")) for field in _POD_FIELDS]
        paths += [(*_POD, "containers", name, *each.split(".")) for each in _CONTAINER_FIELDS[kind]]
    return [path for path in paths if _look_up(manifest, path) is not None]


def _keep_changed_defaults(manifest: Json, stored: Json, given: Values) -> list[str]:
    """Update `manifest` with the defaults that someone changed or removed in the cluster.

    `stored` is the installed object. Return the names of the affected fields, such as `resources`.
    """
    paths = _list_default_paths(manifest)
    if paths:
        metadata, names = get_dict(manifest, "metadata"), " ".join(path[-1] for path in paths)
        metadata["annotations"] = get_dict(metadata, "annotations") | {DEFAULTS_ANNOTATION: names}
    recorded = _look_up(stored, ("metadata", "annotations", DEFAULTS_ANNOTATION))
    applied_before = str(recorded or _FIRST_DEFAULTS).split() if stored else []
    kept = []
    for path in paths:
        parent, field = cast(Json, _look_up(manifest, path[:-1])), path[-1]
        if is_field_given(given, manifest, field):
            continue
        default, value = parent[field], _look_up(stored, path)
        if value is None and field in applied_before:
            del parent[field]
        elif value is not None and list_field_managers(stored, path) - {FIELD_MANAGER}:
            parent[field] = value
        if parent.get(field) != default:
            kept.append(field)
    return kept


async def _keep_egress_limits(site: InstallationSite, spec: Json, stored: Json) -> None:
    """Remove the allow-all egress rule from a NetworkPolicy's new `spec`, if necessary.

    The rule is removed if the installed policy `stored` has no egress rules, and the administrator
    has limited egress in another way. An upgrade would otherwise override those limits.
    """
    if "egress" in spec and _look_up(stored, ("spec", "egress")) is None:
        metadata = cast(dict[str, str], stored["metadata"])
        if await _has_chosen_egress_rules(
            site, get_dict(spec, "podSelector"), metadata["namespace"]
        ):
            del spec["egress"]
    # Adding the type `Egress` without a rule would block all outgoing connections.
    if "egress" not in spec:
        spec["policyTypes"] = get_dict(stored, "spec")["policyTypes"]


async def _has_chosen_egress_rules(site: InstallationSite, selector: Json, namespace: str) -> bool:
    """Return whether an administrator has chosen where the pods of a namespace may connect."""
    listed = await site.api.list(NETWORK_POLICIES, namespace=namespace)
    specs = [each.spec for each in listed.items]
    if any(rule for spec in specs for rule in get_list(spec, "egress")):
        return True
    # If the pods are ready although NetworkPolicies deny all egress, a policy of another kind, such
    # as Cilium's or Calico's, allows their connections.
    pods = (await site.api.list(PODS, namespace=namespace)).items
    return any(
        matches_selector(selector, labels) and select_isolating_policies(specs, labels, "Egress")
        for labels in (pod.metadata.labels or {} for pod in pods if is_ready(pod))
    )


def _keep_platform_exclusions(manifest: Json, stored: Json) -> None:
    """Copy into `manifest` the expressions that a platform added to the webhooks' selectors.

    For example, AKS excludes its own namespaces, and would add that expression again if mcs removed
    it.
    """
    for webhook in get_list(manifest, "webhooks"):
        for field in webhook.keys() & {"namespaceSelector", "objectSelector"}:
            path = ("webhooks", str(webhook["name"]), field)
            value = _look_up(stored, path)
            wanted = {"matchExpressions": [], **get_dict(webhook, field)}
            if list_field_managers(stored, path) - {FIELD_MANAGER} and contains(value, wanted):
                webhook[field] = value


def _look_up(value: object, path: _Path) -> object:
    for step in path:
        if isinstance(value, list):
            value = {item["name"]: item for item in value}
        value = value.get(step) if isinstance(value, dict) else None
    return value
