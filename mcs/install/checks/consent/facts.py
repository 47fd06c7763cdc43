"""The data that `mcs check -n NAMESPACE` collects about one cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.install.checks.check import format_shell_command
from mcs.kubernetes.kinds import (
    Namespace,
    Object,
    PriorityClass,
    Service,
)
from mcs.kubernetes.objects.tenancy import (
    TenancyPolicy,
)
from mcs.kubernetes.volumes.kinds import StorageClass
from mcs.names import Keys


class ConsentFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The objects of one cluster that decide what the pods of a namespace may do.

    Attributes:
        error: The reason why the cluster could not be read. Its objects are then unknown.
        agent_namespace: The namespace of the agent's ServiceAccount, or "" if there is none.
        namespace: The namespace, or None if it does not exist.
        creators: For each namespace that mcs created, the source for which it did so.
        claims: The cluster's own claims, without those that store the data of a source.
        may_exec: Whether the API server lets the agent run commands in pods, or None if unknown.
        exec_reason: The API server's explanation, or the reason why `may_exec` is unknown.
    """

    name: str
    context: str = ""
    kubeconfig: str = ""
    roles: Sequence[str] = SOURCE_AND_TARGET
    has_relay: bool = False
    error: str = ""
    agent_namespace: str = ""
    keys: Keys = Keys()
    namespace: Namespace | None = None
    creators: Sequence[str] = ()
    services: Sequence[Service] = ()
    accounts: Sequence[Object] = ()
    claims: Sequence[Object] = ()
    priority_classes: Sequence[PriorityClass] = ()
    storage_classes: Sequence[StorageClass] = ()
    policy: TenancyPolicy | None = None
    may_exec: bool | None = None
    exec_reason: str = ""

    @property
    def labels(self) -> Mapping[str, str]:
        """The labels of the namespace."""
        return (self.namespace.metadata.labels or {}) if self.namespace else {}

    def format_kubectl(self, *words: str) -> str:
        """Return a kubectl command for this cluster."""
        file = ("--kubeconfig", self.kubeconfig) if self.kubeconfig else ()
        return format_shell_command("kubectl", *file, "--context", self.context, *words)
