"""Removal of the lists of held pods that no agent maintains."""

from __future__ import annotations

from mcs.admission.hold_policy import HOLD_POLICY, build_hold_policy
from mcs.deployment.kinds import get_kind_of_manifest
from mcs.install.sites import InstallationSite
from mcs.kubernetes.json_data import get_dict, get_list
from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import Keys


async def remove_outdated_hold_lists(site: InstallationSite) -> None:
    """Remove the lists that remain after a rollback to a version that does not update them.

    Call this before applying the manifests. The new admission policies would rely on such a list,
    and let the source bind a held pod that is missing from the list.
    """
    keys = Keys(site.domain)
    kind = get_kind_of_manifest(build_hold_policy(keys)[0])
    spec = get_dict(await site.read_if_exists(kind, HOLD_POLICY), "spec")
    selector = get_dict(get_dict(spec, "matchConstraints"), "namespaceSelector")
    if all(each["key"] != keys.hold_list for each in get_list(selector, "matchExpressions")):
        await remove_hold_lists(site)


async def remove_hold_lists(site: InstallationSite) -> None:
    """Remove the lists of held pods from all Namespaces."""
    key = Keys(site.domain).hold_list
    patch = {"metadata": {"labels": {key: None}, "annotations": {key: None}}}
    for namespace in (await site.api.list(NAMESPACES, labels=key)).items:
        await site.api.patch(NAMESPACES, namespace.metadata.name, patch)
