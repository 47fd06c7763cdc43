"""What was read of one cluster: from its API server, and from the log."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.events.frames import SCHEMA
from mcs.install.checks.api_server import ApiServerFacts
from mcs.install.checks.check import missing_context
from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State
from mcs.settings import SOURCE, TARGET

ACCOUNT: Final = "ServiceAccount"


class ObjectDifference(msgspec.Struct, frozen=True):
    """An installed object that is missing, or is not that of `mcs manifests agent`."""

    kind: str
    name: str
    missing: bool = False


class InstalledWorkload(msgspec.Struct, frozen=True, kw_only=True):
    """A Deployment of mcs; ``problem``: why one of its pods does not start."""

    name: str
    wanted: int
    ready: int
    problem: str = ""


class Webhook(msgspec.Struct, frozen=True, kw_only=True):
    """The registration of the webhooks.

    ``differs``: its rules are not those of `mcs manifests agent`. ``trusted``: it has the authority
    that signed the certificate in use, which expires in ``days`` (None: not known). ``service``:
    through which API servers reach it, if any, with so many ready ``endpoints``.
    """

    differs: bool = False
    trusted: bool = True
    days: float | None = None
    service: str = ""
    endpoints: int = 0


class Refusal(msgspec.Struct, frozen=True):
    """Why a namespace refuses a small pod. ``some``: it may accept others, or this one later."""

    text: str
    some: bool = False


class VirtualNode(msgspec.Struct, frozen=True, kw_only=True):
    """``address``: where it serves logs and exec. ``error``: why API servers do not reach that."""

    address: str = ""
    error: str = ""


class ClusterFacts(ApiServerFacts, frozen=True, kw_only=True):
    """``name``: in the federation. ``contexts``: those of all clusters, by name.

    ``claimed``: the name that its agent claims. ``schema``: that of the events which it writes.
    ``domain``: that of its annotations, and ``domains`` those of all clusters. ``lease_age_s``: how
    long no agent has renewed the Lease, None without a Lease. ``election``: why an elected pod does
    not become a proxy. ``labels``: those of each namespace. ``refusals``: by namespace, why it
    takes no pod. ``workflows``: namespaces with Argo Workflows in other clusters, and
    ``without_results``: what is missing here for their outputs. ``unreachable``: contexts of the
    kubeconfig that lead nowhere.
    """

    name: str = ""
    state: State | None = None
    contexts: Mapping[str, str] = {}
    namespace: str = "mcs-system"
    claimed: str = ""
    schema: int = SCHEMA
    domain: str = ""
    domains: Mapping[str, str] = {}
    differences: tuple[ObjectDifference, ...] = ()
    workloads: tuple[InstalledWorkload, ...] = ()
    lease_age_s: float | None = None
    webhook: Webhook | None = None
    election: str = ""
    virtual_nodes: Mapping[str, VirtualNode] = {}
    labels: Mapping[str, Mapping[str, str]] = {}
    refusals: Mapping[str, Refusal] = {}
    unreachable: tuple[str, ...] = ()
    workflows: frozenset[str] = frozenset()
    without_results: tuple[str, ...] = ()

    @property
    def member(self) -> ClusterMember | None:
        """The cluster in the log; None: it never joined, or was removed, or there is no log."""
        found = self.state.membership.members.get(self.name) if self.state else None
        return found if found is not None and not found.removed else None

    @property
    def kubectl_context(self) -> str:
        """The context for kubectl commands; if none leads there, a word for the user to replace."""
        return self.context or missing_context(self.name or self.claimed)

    @property
    def is_source(self) -> bool:
        """Whether pods are elected here."""
        return self.member is None or SOURCE in self.member.roles

    @property
    def installed(self) -> bool:
        """Whether something of mcs was found."""
        return bool(self.webhook or self.workloads) or self.lease_age_s is not None

    @property
    def by_hand(self) -> bool:
        """Whether the agent runs outside of the cluster, with the rights of a user."""
        account = any(each.missing and each.kind == ACCOUNT for each in self.differences)
        return account and not self.workloads

    def enabled(self) -> tuple[str, ...]:
        """The namespaces with the label of mcs, sorted."""
        return tuple(
            name
            for name in sorted(self.labels)
            if self.labels[name].get(NAMESPACE_LABEL) == NAMESPACE_ENABLED
        )

    def takers(self, namespace: str) -> dict[str, str]:
        """The other targets where ``namespace`` has the label of mcs, with the sources that it lets
        in (see ``is_open_to``).
        """
        found = {name: self.admits(name, namespace) for name in self.targets() if name != self.name}
        return {name: value for name, value in found.items() if value is not None}

    def admits(self, target: str, namespace: str) -> str | None:
        """Whom ``namespace`` of a target lets in; None: it takes no delegates."""
        if self.state is None:
            return None
        return self.state.objects.get(target, NAMESPACES.name, namespace, namespace)

    def targets(self) -> tuple[str, ...]:
        """All clusters of the federation that run pods of others, sorted."""
        members = self.state.membership.members if self.state else {}
        return tuple(
            name
            for name in sorted(members)
            if TARGET in members[name].roles and not members[name].removed
        )
