"""What others own in a cluster: `mcs install` does not take it over, `mcs uninstall` keeps it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final, cast

import msgspec

from mcs.deployment.kinds import derive_kind
from mcs.deployment.manifests import SCHEDULER_APP, UI_APP
from mcs.deployment.nats_objects import NATS_SERVICE, SERVER_POD
from mcs.deployment.permissions import AGENT_APP
from mcs.deployment.rbac import CERT_CONTROLLER
from mcs.errors import BadSettings, NotFound, NotReady
from mcs.install.sites import Site, namespace
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CLAIMS, NAMESPACES, Kind, Metadata, Unread
from mcs.kubernetes.status.rollout import DEPLOYMENTS, STATEFUL_SETS

CREATED: Final = "multicluster-scheduler/created-by"
"""Annotation of the namespaces that did not exist before `mcs install --open-namespace`."""
_OURS: Final = {
    AGENT_APP,
    SCHEDULER_APP,
    UI_APP,
    CERT_CONTROLLER,
    NATS_SERVICE,
    f"data-{SERVER_POD}",
}
_INSTALLER: Final = "mcs-install"
_MANAGED: Final = "app.kubernetes.io/managed-by"
_DISCOVERY: Final = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
_IN_EACH: Final = {("configmaps", "kube-root-ca.crt"), ("serviceaccounts", "default")}
_PASSING: Final = {"events", "leases"}


def owner(metadata: Metadata) -> str:
    """Who manages an object, if it says so."""
    for reference in metadata.owner_references or ():
        return f"{reference.kind} {reference.name}"
    return (metadata.labels or {}).get(_MANAGED, "")


async def check_owners(site: Site, objects: Sequence[Json]) -> None:
    """Raise NotReady if one of ``objects`` exists and belongs to an object of others."""

    async def found(manifest: Json) -> str:
        metadata = cast(Json, manifest["metadata"])
        name, namespace = str(metadata["name"]), str(metadata.get("namespace", ""))
        try:
            there = await site.api.get(derive_kind(manifest), name, namespace=namespace)
        except NotFound:
            return ""
        place = "/".join(filter(None, (namespace, name)))
        mine = not there.metadata.owner_references
        return "" if mine else f"{manifest['kind']} {place} of {owner(there.metadata)}"

    foreign = list(filter(None, await asyncio.gather(*map(found, objects))))
    if foreign:
        raise NotReady(
            f"{site.name} has {', '.join(foreign)}, which mcs does not take over: rename or delete "
            "what is in the way, or let its owner install mcs by YAML (`mcs manifests`)"
        )


async def check_namespaces(site: Site, names: Iterable[str]) -> None:
    """Raise BadSettings if somebody else's workloads or volumes are in these namespaces of mcs."""
    found = [
        f"{kind.name} {name}/{each.metadata.name}"
        for name in names
        for kind in (DEPLOYMENTS, STATEFUL_SETS, CLAIMS)
        for each in (await site.api.list(kind, namespace=name)).items
        if each.metadata.name not in _OURS
    ]
    if found:
        raise BadSettings(
            f"{site.name} has {', '.join(found)}, which would go with that namespace: move it first"
        )


async def create_namespaces(site: Site, names: Iterable[str]) -> None:
    """Create those that do not exist, with a note for ``delete_created``."""
    for name in names:
        try:
            await site.api.get(NAMESPACES, name)
        except NotFound:
            made = namespace(name, annotations={CREATED: _INSTALLER})
            await site.api.create(NAMESPACES, made)


async def is_left_over(site: Site, namespace: Metadata) -> bool:
    """Whether `mcs install` created a namespace, and nothing is in it but what is in each."""
    if (namespace.annotations or {}).get(CREATED) != _INSTALLER:
        return False
    for kind in await _kinds(site):
        for each in (await site.api.list(kind, namespace=namespace.name)).items:
            if (kind.plural, each.metadata.name) not in _IN_EACH:
                return False
    return True


async def _kinds(site: Site) -> list[Kind[Unread]]:
    """All kinds that namespaces may have."""
    kinds = []
    for path in ("/api", "/apis"):
        found = msgspec.json.decode(await site.api.fetch(path, accept=_DISCOVERY))
        for group in found["items"]:
            version = group["versions"][0]  # the preferred one
            name = group.get("metadata", {}).get("name")
            api = "/".join(filter(None, (name, version["version"])))
            kinds += [
                Kind(Unread, each["resource"], each["resource"], api=api)
                for each in version.get("resources", ())
                if each["scope"] == "Namespaced" and "list" in each["verbs"]
                if each["resource"] not in _PASSING
            ]
    return kinds
