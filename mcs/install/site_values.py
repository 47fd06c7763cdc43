"""Applies the values of a command to its clusters, and removes what those values turn off."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import cast

from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.manifests import SCHEDULER_APP, UI_APP
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.values.chart import MONITORING_API, get_value
from mcs.deployment.values.trees import Values, mentions_value
from mcs.errors import BadSettings, NotFound
from mcs.install.ownership import check_namespaces_safe_to_delete
from mcs.install.plan import InstallOptions, build_cluster_manifests
from mcs.install.remote_claims import fetch_remote_claims
from mcs.install.removal import delete_and_wait
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.install.uninstall import VIRTUAL_NODE_SELECTOR, list_pods_by_role
from mcs.install.volume_policy import is_volume_policy_rejected
from mcs.install.waiting import InstallProgress
from mcs.kubernetes.consent import list_targets_of_services
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NAMESPACES, NODES
from mcs.kubernetes.ownership import PodRole
from mcs.names import NAMESPACE_ENABLED, TARGET_LABELS, format_stand_in_namespace
from mcs.settings import SOURCE, TARGET


async def apply_values_to_sites(
    sites: Sequence[InstallationSite], options: InstallOptions
) -> list[InstallationSite]:
    """Return the clusters with the values of the command.

    Raises:
        BadSettings: A value does not suit a cluster.
    """
    # All clusters of a federation need the same domain, so a new cluster inherits it.
    domain = next((site.domain for site in sites if AGENT_APP in site.deployments), "")
    updated = []
    for before in sites:
        inherits = domain and AGENT_APP not in before.deployments
        site = apply_values(before._replace(domain=domain) if inherits else before, options)
        if site.roles != before.roles:
            await _check_removed_role_is_unused(site)
            is_rejected = await is_volume_policy_rejected(site.api, site.roles)
            site = site._replace(rejects_volume_policy=is_rejected)
        if before.relay and not site.relay:
            await _check_relay_is_unused(site)
        if before.relay and SOURCE in before.roles and not (site.relay and SOURCE in site.roles):
            await check_namespaces_safe_to_delete(site, [format_stand_in_namespace(NAMESPACE)])
        await _check_prometheus_operator(site)
        updated.append(site)
    return updated


def apply_values(site: InstallationSite, options: InstallOptions) -> InstallationSite:
    """Return a cluster with the values of the command, and the roles and domain that they set.

    Raises:
        BadSettings: With these values, the installed agent would abandon its pods.
    """
    values: Values = options.values
    changed = site._replace(given_values=values)
    if mentions_value(values, "domain"):
        changed = changed._replace(domain=get_value(values, "domain"))
    if mentions_value(values, "agent.roles") and not options.target_only:
        changed = changed._replace(roles=tuple(sorted(get_value(values, "agent.roles"))))
    if mentions_value(values, "relay.enabled") and not (options.relay or options.shared):
        changed = changed._replace(relay=get_value(values, "relay.enabled"))
    refused = {
        "change domain": changed.domain != site.domain,
        "turn off agent.enabled": not changed.has_agent,
    }
    for action, applies in refused.items():
        if applies and AGENT_APP in site.deployments:
            raise BadSettings(
                f"cannot {action} in {site.name}, because its agent would abandon existing pods. "
                f"First run: mcs uninstall {site.context}"
            )
    return changed


async def _check_removed_role_is_unused(site: InstallationSite) -> None:
    for role, pod_role in {SOURCE: PodRole.PROXY, TARGET: PodRole.DELEGATE}.items():
        if role in site.roles or AGENT_APP not in site.deployments:
            continue
        pods = [each.metadata for each in (await list_pods_by_role(site))[pod_role]]
        if pods or await fetch_remote_claims(site.api, site.name):
            users = f"pods such as {pods[0].namespace}/{pods[0].name}" if pods else "volume claims"
            raise BadSettings(
                f"cannot remove the role {role} from {site.name}, because {users} depend on mcs: "
                f"delete them first. `mcs get {'pods' if pods else 'claims'} -A` lists them"
            )


async def _check_relay_is_unused(site: InstallationSite) -> None:
    for namespace in (await site.api.list(NAMESPACES)).items:
        if list_targets_of_services(namespace.metadata.labels):
            raise BadSettings(
                f"cannot turn off relay.enabled in {site.name}, because the namespace "
                f"{namespace.metadata.name} needs the relay: set its {TARGET_LABELS}… labels "
                f"to {NAMESPACE_ENABLED}, which allows only the placement of pods"
            )


async def _check_prometheus_operator(site: InstallationSite) -> None:
    if names := [name for name in ("serviceMonitor", "alerts") if site.values.get(name)]:
        try:
            await site.api.fetch(f"/apis/{MONITORING_API}")
        except NotFound:
            raise BadSettings(
                f"{site.name} lacks the CRDs of Prometheus Operator: install them, or pass --set "
                + ",".join(f"{name}=false" for name in names)
            ) from None


def list_obsolete_objects(before: InstallationSite, planned: Sequence[Json]) -> list[Json]:
    """Return the objects that a cluster needed with its earlier values, but no longer needs."""
    if not before.deployments.keys() & {AGENT_APP, SCHEDULER_APP, UI_APP}:
        return []
    earlier = build_cluster_manifests(
        before,
        InstallOptions(clusters=(), image=""),
        url="",
        scheduler=SCHEDULER_APP in before.deployments,
        ui=UI_APP in before.deployments,
        known=(),
    )
    needed = {f"Namespace {NAMESPACE}", *map(describe_object, planned)}
    return [each for each in reversed(earlier) if describe_object(each) not in needed]


def describe_object(manifest: Json) -> str:
    """Return the kind and the full name of an object."""
    metadata = cast(dict[str, str], manifest["metadata"])
    name = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
    return f"{manifest['kind']} {name}"


async def remove_obsolete_virtual_nodes(site: InstallationSite, progress: InstallProgress) -> None:
    """Delete the virtual nodes of a cluster from which the values remove the source role."""
    if mentions_value(site.given_values, "agent.roles") and SOURCE not in site.roles:
        nodes = (await site.api.list(NODES, labels=VIRTUAL_NODE_SELECTOR)).items
        await delete_and_wait(site, NODES, nodes, progress, grace_s=0)


async def delete_objects(site: InstallationSite, objects: Sequence[Json]) -> None:
    """Delete those of the objects that exist, without waiting."""
    for manifest in objects:
        metadata, kind = cast(dict[str, str], manifest["metadata"]), get_kind_of_manifest(manifest)
        with suppress(NotFound):
            await site.api.delete(kind, metadata["name"], namespace=metadata.get("namespace", ""))
