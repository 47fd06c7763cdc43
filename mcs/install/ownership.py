"""Checks that stop `mcs install` and `mcs uninstall` from changing objects not owned by mcs."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable, Sequence
from typing import Final, cast

import msgspec

from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.manifests import SCHEDULER_APP, UI_APP
from mcs.deployment.nats_objects import NATS_SERVICE, SERVER_CLAIM
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.query_server import QUERY_SERVER_APP
from mcs.deployment.rbac import CERT_CONTROLLER
from mcs.errors import BadSettings, NotFound, NotReady
from mcs.install.sites import InstallationSite, build_namespace
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CLAIMS, NAMESPACES, Kind, Metadata, MetadataOnlyObject
from mcs.kubernetes.platforms import Platform
from mcs.kubernetes.status.rollout import DEPLOYMENTS, STATEFUL_SETS
from mcs.names import RELAY_APP

CREATED_BY_ANNOTATION: Final = "multicluster-scheduler/created-by"
"""The annotation on namespaces that `mcs install --open-namespace` created."""
_MCS_OBJECT_NAMES: Final = {
    AGENT_APP,
    SCHEDULER_APP,
    QUERY_SERVER_APP,
    UI_APP,
    CERT_CONTROLLER,
    RELAY_APP,
    NATS_SERVICE,
    SERVER_CLAIM,
}
_INSTALLER: Final = "mcs-install"
_MANAGED_BY_LABEL: Final = "app.kubernetes.io/managed-by"
_DISCOVERY: Final = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
# Kubernetes, OpenShift or Istio creates these objects in every namespace.
_DEFAULT_OBJECTS: Final = re.compile(
    r"configmaps/(kube-root-ca\.crt|openshift-service-ca\.crt|istio-ca-root-cert)"
    r"|serviceaccounts/default"
)
_OPENSHIFT_DEFAULT_OBJECTS: Final = re.compile(
    r"serviceaccounts/(builder|deployer)"
    r"|secrets/(default|builder|deployer)-(dockercfg|token)-\w{5}"
    r"|rolebindings/system:(image-pullers|image-builders|deployers)"
    r"|packagemanifests/.*"
)
_TRANSIENT_RESOURCES: Final = {"events", "leases"}


def describe_object_owner(metadata: Metadata) -> str:
    """Return an object's first owner, or else its `managed-by` label, or an empty string."""
    for reference in metadata.owner_references or ():
        return f"{reference.kind} {reference.name}"
    return (metadata.labels or {}).get(_MANAGED_BY_LABEL, "")


async def check_no_foreign_owners(site: InstallationSite, objects: Sequence[Json]) -> None:
    """Check that none of `objects` already exists with an owner reference.

    Raises:
        NotReady: An object exists and belongs to another controller.
    """

    async def describe_conflict(manifest: Json) -> str:
        metadata = cast(Json, manifest["metadata"])
        name, namespace = str(metadata["name"]), str(metadata.get("namespace", ""))
        try:
            existing = await site.api.get(get_kind_of_manifest(manifest), name, namespace=namespace)
        except NotFound:
            return ""
        full_name = "/".join(filter(None, (namespace, name)))
        is_unowned = not existing.metadata.owner_references
        return (
            ""
            if is_unowned
            else f"{manifest['kind']} {full_name} of {describe_object_owner(existing.metadata)}"
        )

    foreign = list(filter(None, await asyncio.gather(*map(describe_conflict, objects))))
    if foreign:
        raise NotReady(
            f"{site.name} has {', '.join(foreign)}, and mcs does not overwrite objects that "
            "another controller owns: rename or delete the conflicting objects, or have their "
            "owner install mcs from the Helm chart"
        )


async def check_namespaces_safe_to_delete(site: InstallationSite, names: Iterable[str]) -> None:
    """Check that deleting the namespaces of mcs would not delete anyone else's workloads.

    Raises:
        BadSettings: A namespace contains a workload or a volume claim that mcs did not create.
    """
    foreign = [
        f"{kind.name} {name}/{each.metadata.name}"
        for name in names
        for kind in (DEPLOYMENTS, STATEFUL_SETS, CLAIMS)
        for each in (await site.api.list(kind, namespace=name)).items
        if each.metadata.name not in _MCS_OBJECT_NAMES
    ]
    if foreign:
        raise BadSettings(
            f"{site.name} has {', '.join(foreign)}, which would be deleted with the namespace "
            "of mcs: move these objects to another namespace first"
        )


async def create_namespaces(site: InstallationSite, names: Iterable[str]) -> None:
    """Create the missing namespaces, and annotate them so that uninstalling can remove them."""
    for name in names:
        try:
            await site.api.get(NAMESPACES, name)
        except NotFound:
            manifest = build_namespace(name, annotations={CREATED_BY_ANNOTATION: _INSTALLER})
            await site.api.create(NAMESPACES, manifest)


async def is_empty_namespace_created_by_install(
    site: InstallationSite, namespace: Metadata
) -> bool:
    """Return whether `mcs install` created a namespace and it contains only default objects."""
    if (namespace.annotations or {}).get(CREATED_BY_ANNOTATION) != _INSTALLER:
        return False
    defaults = [_DEFAULT_OBJECTS]
    if site.platform is Platform.OPENSHIFT:
        defaults.append(_OPENSHIFT_DEFAULT_OBJECTS)
    for kind in await _discover_kinds(site):
        for each in (await site.api.list(kind, namespace=namespace.name)).items:
            if not any(
                known.fullmatch(f"{kind.plural}/{each.metadata.name}") for known in defaults
            ):
                return False
    return True


async def _discover_kinds(site: InstallationSite) -> list[Kind[MetadataOnlyObject]]:
    """Return the namespaced resource types that support `list`, except Events and Leases."""
    kinds = []
    for path in ("/api", "/apis"):
        discovery = msgspec.json.decode(await site.api.fetch(path, accept=_DISCOVERY))
        for group in discovery["items"]:
            # Discovery lists the preferred version first.
            version = group["versions"][0]
            name = group.get("metadata", {}).get("name")
            api = "/".join(filter(None, (name, version["version"])))
            kinds += [
                Kind(MetadataOnlyObject, resource["resource"], resource["resource"], api=api)
                for resource in version.get("resources", ())
                if resource["scope"] == "Namespaced" and "list" in resource["verbs"]
                if resource["resource"] not in _TRANSIENT_RESOURCES
            ]
    return kinds
