"""The two consents that `mcs install --share-storage` gives.

A source consents with namespace labels, and a target consents in its TenancyPolicy. That policy
belongs to the administrator, so the command only adds `storage` where the policy has none.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from mcs.errors import AlreadyExists, Conflict
from mcs.events.volumes import ANY_CLASS
from mcs.install.checks.check import format_kubectl_command
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.install.waiting import InstallProgress, poll_until_ready
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import NAMESPACES
from mcs.kubernetes.objects.tenancy import POLICY_NAME, get_tenancy_policy_kind
from mcs.names import ALL_SOURCES, NAMESPACE_ENABLED, STORAGE_LABELS, Keys
from mcs.settings import TARGET

_GRANTED_ANNOTATION: Final = "multicluster-scheduler/granted-storage"
"""The sources that an earlier run has handled. The annotation is on the namespace of mcs, so that
deleting the whole TenancyPolicy also counts as a revocation."""


class StorageGrant(NamedTuple):
    """The change that `--share-storage` makes to the TenancyPolicy of one target.

    Attributes:
        added: The sources that get all StorageClasses.
        handled: The sources that later runs must leave to the administrator.
        version: The resource version of the policy, or "" if the policy does not exist.
    """

    added: Sequence[str] = ()
    handled: Collection[str] = ()
    version: str = ""
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()


def add_storage_labels(objects: list[Json], names: Collection[str], peers: Sequence[str]) -> None:
    """Edit the manifests of the namespaces in `names`, so that `peers` may store their claims."""
    labels = {STORAGE_LABELS + peer: NAMESPACE_ENABLED for peer in peers}
    for manifest in objects:
        metadata = get_dict(manifest, "metadata")
        if manifest["kind"] == "Namespace" and metadata["name"] in names:
            metadata["labels"] = get_dict(metadata, "labels") | labels


def build_storage_policy(keys: Keys, sources: Sequence[str]) -> Json:
    """Build a TenancyPolicy that offers all StorageClasses to `sources`."""
    kind = get_tenancy_policy_kind(keys)
    return {
        "apiVersion": kind.api,
        "kind": kind.name,
        "metadata": {"name": POLICY_NAME},
        "spec": {"sources": {name: {"storage": {"classes": [ANY_CLASS]}} for name in sources}},
    }


async def plan_storage_grant(site: InstallationSite, clusters: Collection[str]) -> StorageGrant:
    """Decide which of the federation's `clusters` get storage in a cluster. Change nothing."""
    if TARGET not in site.roles:
        return StorageGrant()
    policy = await site.read_if_exists(get_tenancy_policy_kind(Keys(site.domain)), POLICY_NAME)
    entries = get_dict(get_dict(policy, "spec"), "sources")
    metadata = get_dict(await site.read_if_exists(NAMESPACES, NAMESPACE), "metadata")
    earlier = str(get_dict(metadata, "annotations").get(_GRANTED_ANNOTATION, "")).split()
    peers = sorted(set(clusters) - {site.name})
    added, refused = [], []
    for peer in peers:
        # Check the entry `ALL` too. Adding `storage` to a source's own entry would override the
        # `storage` of `ALL`, including its limit.
        entry = get_dict(entries, ALL_SOURCES) | get_dict(entries, peer)
        if "storage" not in entry and peer not in earlier:
            added.append(peer)
        elif not get_dict(entry, "storage").get("classes"):
            refused.append(peer)
    reset = ("annotate", "namespace", NAMESPACE, f"{_GRANTED_ANNOTATION}-")
    note = f"{site.name}: the TenancyPolicy lets {', '.join(added)} use all StorageClasses"
    warning = (
        f"{site.name}: {', '.join(refused)} cannot create volumes, because someone removed or "
        "emptied `storage` in the TenancyPolicy. To lift the restriction, remove any empty "
        f"`storage`, run `{format_kubectl_command(site.context, *reset)}`, and repeat this command"
    )
    return StorageGrant(
        added=added,
        handled={*earlier, *peers},
        version=str(get_dict(policy, "metadata").get("resourceVersion", "")),
        notes=[note] if added else [],
        warnings=[warning] if refused else [],
    )


async def grant_storage(
    site: InstallationSite, clusters: Collection[str], progress: InstallProgress
) -> None:
    """Let the other `clusters` create volumes in a cluster, but keep its administrator's settings.

    Raises:
        NotReady: The API server does not serve the TenancyPolicy in time.
        ClusterError: The API server rejected a request.
    """

    async def try_grant() -> str:
        grant = await plan_storage_grant(site, clusters)
        try:
            await _write_grant(site, grant)
        except (AlreadyExists, Conflict) as error:
            return error.message
        for note in grant.notes:
            progress.done(note)
        for warning in grant.warnings:
            progress.warn(warning)
        return ""

    await poll_until_ready(progress, site.name, try_grant)


async def _write_grant(site: InstallationSite, grant: StorageGrant) -> None:
    kind = get_tenancy_policy_kind(Keys(site.domain))
    policy = build_storage_policy(Keys(site.domain), grant.added)
    if grant.added and grant.version:
        patch: Json = {"metadata": {"resourceVersion": grant.version}, "spec": policy["spec"]}
        await site.api.patch(kind, POLICY_NAME, patch)
    elif grant.added:
        await site.api.create(kind, policy)
    # Write the annotation after the policy. If an interrupted run left only the annotation, the
    # next run would treat the missing `storage` as revoked by the administrator.
    if grant.handled:
        annotations = {_GRANTED_ANNOTATION: " ".join(sorted(grant.handled))}
        await site.api.patch(NAMESPACES, NAMESPACE, {"metadata": {"annotations": annotations}})
