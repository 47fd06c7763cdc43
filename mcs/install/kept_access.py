"""Keeps `mcs install` from restoring access that an administrator has revoked."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, cast

from mcs.agent.copies.namespace_access import ROLE_BINDINGS
from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.placement_queries import QUERIES_ROLE, is_query_binding
from mcs.deployment.values.trees import find_value
from mcs.install.checks.check import format_kubectl_command
from mcs.install.kept_fields import FIELD_MANAGER, list_field_managers
from mcs.install.sites import InstallationSite
from mcs.kubernetes.consent import includes_target, list_targets_of_pods
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import ALL_SOURCES, EXEC_ROLE, NAMESPACE_LABEL, SOURCE_LABELS, TARGET_LABELS

GRANTED_ANNOTATION: Final = "multicluster-scheduler/granted"
"""The annotation that lists the labels and the RoleBinding that `mcs install` gave a namespace."""
_QUERY_GROUP: Final = "agent.queryGroup"
_EXEC_GRANT: Final = f"rolebinding/{EXEC_ROLE}"


async def keep_namespace_access(
    site: InstallationSite, objects: list[Json], name: str, earlier_clusters: Collection[str]
) -> list[str]:
    """Edit the manifests so that they do not restore revoked access to a namespace.

    For example, a `from.multicluster-scheduler/…` label or the RoleBinding for `kubectl exec` stays
    absent if an administrator removed it. Return warnings for the user.

    Args:
        site: The cluster.
        objects: The manifests for the cluster.
        name: A namespace that the manifests open or share.
        earlier_clusters: The clusters that were in the federation before this command.
    """
    stored = await site.read_if_exists(NAMESPACES, name)
    current = dict(get_dict(get_dict(stored, "metadata"), "labels"))
    if await site.read_if_exists(ROLE_BINDINGS, EXEC_ROLE, name):
        current[_EXEC_GRANT] = ""
    granted = _list_earlier_grants(stored, current, earlier_clusters)
    metadata = get_dict(_select(objects, "Namespace", name)[-1], "metadata")
    bindings = _select(objects, "RoleBinding", EXEC_ROLE, name)
    wanted = get_dict(metadata, "labels") | ({_EXEC_GRANT: ""} if bindings else {})
    # Server-side apply would remove a label of an earlier run that the manifest omits.
    labels = {key: current[key] for key in sorted(granted & current.keys())}
    labels |= {key: value for key, value in wanted.items() if key not in granted}
    revoked = [key for key, value in wanted.items() if labels.get(key) != value]
    labels.pop(_EXEC_GRANT, None)
    metadata["labels"] = labels
    metadata["annotations"] = {GRANTED_ANNOTATION: " ".join(sorted(granted | wanted.keys()))}
    if bindings and _EXEC_GRANT in granted:
        objects.remove(bindings[0])
    if not revoked:
        return _warn_about_unshared_peers(site, name, current | labels)
    reset = ("annotate", "--overwrite", "namespace", name, f"{GRANTED_ANNOTATION}=")
    warning = (
        f"{site.name}: namespace {name} stays restricted, because someone removed or changed "
        f"{', '.join(revoked)}. To lift the restriction, run "
        f"`{format_kubectl_command(site.context, *reset)}`, and repeat this command"
    )
    return [warning]


def _warn_about_unshared_peers(site: InstallationSite, name: str, labels: Json) -> list[str]:
    """Return a warning if a namespace lets its pods run in only some of its peer clusters.

    The peers are the clusters whose pods the namespace accepts.
    """
    targets = list_targets_of_pods(cast(dict[str, str], labels))
    peers = {key.removeprefix(SOURCE_LABELS) for key in labels if key.startswith(SOURCE_LABELS)}
    missing = sorted(peer for peer in peers - {ALL_SOURCES} if not includes_target(targets, peer))
    if not (targets and missing):
        return []
    warning = (
        f"{site.name}: the pods of namespace {name} cannot run in {', '.join(missing)}, because "
        f"the labels of the namespace allow only {', '.join(sorted(targets))}. To share it "
        f"with all clusters, pass --share-namespace {name}"
    )
    return [warning]


def _list_earlier_grants(stored: Json, current: Json, clusters: Collection[str]) -> set[str]:
    annotations = get_dict(get_dict(stored, "metadata"), "annotations")
    if GRANTED_ANNOTATION in annotations:
        return set(str(annotations[GRANTED_ANNOTATION]).split())
    # Older versions of mcs did not write the annotation. If such a version opened the namespace, an
    # administrator may have removed labels since then, so only new clusters get a label.
    own = {
        key
        for key in current
        if key.startswith((NAMESPACE_LABEL, SOURCE_LABELS, TARGET_LABELS))
        and FIELD_MANAGER in list_field_managers(stored, ("metadata", "labels", key))
    }
    if not own:
        return set()
    granted = {*own, NAMESPACE_LABEL, *(f"{SOURCE_LABELS}{each}" for each in clusters)}
    if _EXEC_GRANT in current or any(key.startswith(TARGET_LABELS) for key in own):
        granted |= {_EXEC_GRANT, *(f"{TARGET_LABELS}{each}" for each in clusters)}
    return granted


async def keep_query_access(
    site: InstallationSite, objects: list[Json], groups: Sequence[str]
) -> list[str]:
    """Edit the manifests so that a reinstallation does not change who may use `kubectl mcs`.

    Only `groups` that differ from the recorded value `agent.queryGroup` change the access.
    Return a warning if the ClusterRoleBinding for that command was removed.
    """
    binding = next(filter(is_query_binding, objects), None)
    given, recorded = (
        find_value(each, _QUERY_GROUP) for each in (site.given_values, site.recorded_values)
    )
    is_repeated = given and given == recorded
    if binding is None or (groups and not is_repeated):
        return []
    if stored := await site.read_if_exists(get_kind_of_manifest(binding), QUERIES_ROLE):
        binding["subjects"] = stored.get("subjects", [])
        return []
    # A missing binding counts as revoked only if its ClusterRole exists. Otherwise, the installed
    # version of mcs predates queries.
    roles = get_kind_of_manifest(binding | {"kind": "ClusterRole"})
    if AGENT_APP in site.deployments and await site.read_if_exists(roles, QUERIES_ROLE):
        objects.remove(binding)
        return [describe_missing_query_binding(site)]
    return []


def describe_missing_query_binding(site: InstallationSite) -> str:
    """Return the warning for a cluster that lacks the ClusterRoleBinding for `kubectl mcs`."""
    # Passing the same groups again does not restore the binding, so the user must first clear
    # `agent.queryGroup`.
    reset = f"mcs install {site.context} --set {_QUERY_GROUP}=null && "
    first = reset if find_value(site.values, _QUERY_GROUP) else ""
    return (
        f"{site.name} has no ClusterRoleBinding {QUERIES_ROLE}, so ordinary users cannot use "
        f"`kubectl mcs`. To allow a group, run: {first}mcs install {site.context} "
        "--set 'agent.queryGroup={GROUP}'"
    )


def _select(objects: Sequence[Json], kind: str, name: str, namespace: str = "") -> list[Json]:
    return [
        each
        for each in objects
        if each["kind"] == kind and get_dict(each, "metadata")["name"] == name
        if get_dict(each, "metadata").get("namespace", "") == namespace
    ]
