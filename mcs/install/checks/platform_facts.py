"""The data from which `mcs check` and `mcs install` recognize platforms and add-ons."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.kubernetes.kinds import Kind, Metadata, Object
from mcs.kubernetes.platforms import Platform
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys
from mcs.networking.cilium_policies import NETWORK_PLUGIN_ANNOTATION


class UntypedObject(Object, frozen=True, kw_only=True):
    """An object of any kind, with its `spec` and `data` as plain dicts."""

    spec: dict[str, Any] = {}
    data: dict[str, str] = {}


def define_untyped_kind(kind: Kind[Any]) -> Kind[UntypedObject]:
    """Return a variant of a kind whose objects are decoded as `UntypedObject`."""
    return Kind(UntypedObject, kind.name, kind.plural, api=kind.api, namespaced=kind.namespaced)


class PlatformFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The objects of a cluster that reveal its platform and add-ons.

    Attributes:
        roles: The roles of the cluster, including `RELAY` if the cluster has a relay.
        namespace: The namespace in which mcs is installed.
        namespaces: The metadata of all namespaces, by name.
        pod_identity_accounts: The ServiceAccounts whose pods get a token of EKS Pod Identity.
        unread: The errors of the requests that failed. The affected fields are empty.
    """

    platform: Platform = Platform.OTHER
    roles: Sequence[str] = SOURCE_AND_TARGET
    namespace: str = "mcs-system"
    keys: Keys = Keys()
    namespaces: Mapping[str, Metadata] = {}
    nodes: Sequence[Object] = ()
    services: Sequence[Object] = ()
    accounts: Sequence[Object] = ()
    quotas: Sequence[UntypedObject] = ()
    network_policies: Sequence[UntypedObject] = ()
    system_deployments: Sequence[UntypedObject] = ()
    target_group_bindings: Sequence[UntypedObject] = ()
    cilium_settings: Sequence[UntypedObject] = ()
    cilium_policies: Sequence[Object] = ()
    node_edit_constraints: Sequence[UntypedObject] = ()
    pod_identity_accounts: Sequence[Object] = ()
    unread: Sequence[str] = ()

    @property
    def network_plugin(self) -> str:
        """The network plugin that an administrator has declared, such as `cilium`, or "".

        The value comes from an annotation on the namespace of mcs.
        """
        annotations = self.namespaces.get(self.namespace, Metadata()).annotations or {}
        return annotations.get(NETWORK_PLUGIN_ANNOTATION, "").lower()

    def get_namespace_labels(self, name: str) -> Mapping[str, str]:
        """Return the labels of a namespace, which are empty if the namespace is unknown."""
        return self.namespaces.get(name, Metadata()).labels or {}

    def is_enabled(self, namespace: str) -> bool:
        """Return whether a namespace is labelled for use with mcs."""
        return self.get_namespace_labels(namespace).get(NAMESPACE_LABEL) == NAMESPACE_ENABLED

    def list_enabled_namespaces(self) -> list[str]:
        """Return the sorted names of the namespaces that are labelled for use with mcs."""
        return sorted(filter(self.is_enabled, self.namespaces))
