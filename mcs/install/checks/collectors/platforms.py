"""Reads the objects that reveal the platform and the add-ons of a cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from mcs.errors import ClusterError, NotFound
from mcs.install.checks.collectors.admission import dry_run_test_pod
from mcs.install.checks.platform_facts import PlatformFacts, UntypedObject, define_untyped_kind
from mcs.kubernetes import kinds
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Kind, Metadata, MetadataOnlyObject, Object
from mcs.kubernetes.platforms import Platform, detect_platform
from mcs.kubernetes.status.rollout import DEPLOYMENTS
from mcs.ports import Cluster
from mcs.settings import SOURCE

T = TypeVar("T", bound=Object)

_SYSTEM: Final = "kube-system"
_MAX_TESTED_ACCOUNTS: Final = 50
_NODES: Final = Kind(MetadataOnlyObject, "Node", "nodes", namespaced=False)
_SERVICES: Final = Kind(MetadataOnlyObject, "Service", "services")
_PODS: Final = define_untyped_kind(kinds.PODS)
_DEFINITIONS: Final = Kind(
    MetadataOnlyObject,
    "CustomResourceDefinition",
    "customresourcedefinitions",
    api="apiextensions.k8s.io/v1",
    namespaced=False,
)


class _TolerantReader:
    """A reader that records errors instead of raising them, so that the other checks still run."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.errors: list[str] = []
        self.definitions: Sequence[Object] = ()

    async def list(self, kind: Kind[T], **scope: str) -> Sequence[T]:
        """List the objects of a kind, or return nothing if the request fails."""
        try:
            return (await self._cluster.list(kind, **scope)).items
        except NotFound:
            return ()
        except ClusterError as error:
            self.errors.append(error.message)
            return ()

    async def list_custom(self, suffix: str, version: str) -> Sequence[UntypedObject]:
        """List the objects of all CustomResourceDefinitions whose names end with `suffix`."""
        found: list[UntypedObject] = []
        for definition in self.definitions:
            if definition.metadata.name.endswith(suffix):
                plural, _, group = definition.metadata.name.partition(".")
                found += await self.list(
                    Kind(UntypedObject, plural, plural, api=f"{group}/{version}")
                )
        return found


async def collect_platform_facts(
    cluster: Cluster, version: str, known: PlatformFacts
) -> PlatformFacts:
    """Read the objects that reveal a cluster's platform and add-ons, such as nodes and CRDs.

    Return a copy of `known` with those objects added. Failed requests raise no error, but are
    listed in the result's field `unread`.
    """
    reader = _TolerantReader(cluster)
    listed, reader.definitions = await asyncio.gather(
        reader.list(kinds.NAMESPACES), reader.list(_DEFINITIONS)
    )
    namespaces = {
        each.metadata.name: each.metadata for each in listed if not each.metadata.deletion_timestamp
    }
    system = namespaces.get(_SYSTEM, Metadata())
    requests: dict[str, Any] = {
        "nodes": reader.list(_NODES),
        "services": reader.list(_SERVICES),
        "accounts": reader.list(kinds.SERVICE_ACCOUNTS),
        "quotas": reader.list(define_untyped_kind(kinds.QUOTAS)),
        "network_policies": reader.list(define_untyped_kind(kinds.NETWORK_POLICIES)),
        "system_deployments": reader.list(define_untyped_kind(DEPLOYMENTS), namespace=_SYSTEM),
        "target_group_bindings": reader.list_custom("targetgroupbindings.elbv2.k8s.aws", "v1beta1"),
        "node_edit_constraints": reader.list_custom(
            "restrictednodeedits.constraints.gatekeeper.sh", "v1beta1"
        ),
        "cilium_policies": reader.list_custom("networkpolicies.cilium.io", "v2"),
        "cilium_settings": reader.list(
            define_untyped_kind(kinds.CONFIG_MAPS),
            namespace=_SYSTEM,
            fields="metadata.name=cilium-config",
        ),
    }
    objects = dict(zip(requests, await asyncio.gather(*requests.values()), strict=True))
    facts = replace(
        known,
        platform=detect_platform(
            version, labels=system.labels or {}, annotations=system.annotations or {}
        ),
        namespaces=namespaces,
        unread=reader.errors,
        **objects,
    )
    if facts.platform is not Platform.EKS or SOURCE not in facts.roles:
        return facts
    accounts = [each for each in facts.accounts if facts.is_enabled(each.metadata.namespace)]
    tested = accounts[:_MAX_TESTED_ACCOUNTS]
    results = await asyncio.gather(*(_uses_pod_identity(cluster, each.metadata) for each in tested))
    found = [account for account, uses in zip(tested, results, strict=True) if uses]
    return replace(facts, pod_identity_accounts=found)


async def _uses_pod_identity(cluster: Cluster, account: Metadata) -> bool:
    """Return whether a ServiceAccount uses EKS Pod Identity.

    EKS stores that setting outside the cluster, so this function creates a pod as a dry run.
    """

    def use_account(pod: Json) -> Json:
        return pod | {"spec": get_dict(pod, "spec") | {"serviceAccountName": account.name}}

    try:
        pod = await dry_run_test_pod(cluster, _PODS, account.namespace, use_account)
    except ClusterError:
        # Another check reports a namespace that rejects test pods.
        return False
    return any(each["name"] == "eks-pod-identity-token" for each in pod.spec.get("volumes") or ())
