"""Limits a pod's targets according to the permissions that its source cluster gives them.

A source reports its `to.` labels (see `mcs.kubernetes.consent`) as objects of the kind `Consent`.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import Final, NamedTuple

from mcs.decisions.constraints.constraint import Constraint, Hint
from mcs.decisions.constraints.hints import CLUSTER_STATUS
from mcs.events.decisions import Excluded, Exclusion
from mcs.kubernetes.consent import allows_placement, includes_target, suggest_label_value
from mcs.kubernetes.objects.dependencies import SINGLE_SERVICES, find_account_name
from mcs.names import TARGET_LABELS
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from mcs.projections.membership import ClusterMember
from mcs.projections.objects import ReferencedObjects
from mcs.projections.proxy import Proxy
from mcs.projections.state import State


class SourceAccess(NamedTuple):
    """Whether a delegate uses the Services and the ServiceAccount of its source."""

    services: bool = False
    identity: bool = False


NO_ACCESS: Final = SourceAccess()


class ConsentConstraint(Constraint):
    """The rule that a remote pod must keep the Services and the identity that its source lends."""

    def find_exclusion(self, pods: EquivalenceClass, target: ClusterMember) -> Excluded | None:
        """Exclude a target that the namespace does not allow, or that lacks a needed relay."""
        access = get_source_access(self.state.objects, pods.key, target)
        return check_consent(self.state, pods.key, target, access)

    def get_exclusion_key(self, pods: EquivalenceKey) -> Hashable:
        """Return the properties that determine which consent applies."""
        return pods.source, pods.namespace, pods.needs, pods.uses_target_identity

    def list_hints(self, pods: EquivalenceClass) -> Iterable[Hint]:
        """Return the cluster status hint, which changes when a cluster gains or loses its relay."""
        return (CLUSTER_STATUS,)


def get_source_access(
    objects: ReferencedObjects, pods: EquivalenceKey | Proxy, target: ClusterMember
) -> SourceAccess:
    """Return whether the pods may use their source's Services and ServiceAccount from `target`."""
    if target.name == pods.source:
        return NO_ACCESS
    namespace = objects.get_consent(pods.source, pods.namespace)
    account = objects.get_consent(pods.source, f"{pods.namespace}/{find_account_name(pods.needs)}")
    # A label that opens a single Service applies to pods in all namespaces, and most pods do not
    # need that Service. Ignore such labels if the target has no relay, because they would keep all
    # pods out of that target.
    single = objects.get_consent(pods.source, SINGLE_SERVICES) if target.heartbeat.relay else None
    return SourceAccess(
        services=includes_target(namespace.services, target.name)
        or (single is not None and includes_target(single.services, target.name)),
        identity=not pods.uses_target_identity
        and includes_target(namespace.identity + account.identity, target.name),
    )


def check_consent(
    state: State, pods: EquivalenceKey, target: ClusterMember, access: SourceAccess
) -> Excluded | None:
    """Return an exclusion if `target` is not allowed, or if `access` needs a relay there."""
    if target.name == pods.source:
        return None
    namespace = state.objects.get_consent(pods.source, pods.namespace)
    allowed = namespace.services + (namespace.pods if state.features.placement_consent else ())
    if not allows_placement(allowed, target.name):
        value = suggest_label_value(namespace.services, namespace.identity)
        label = f"{TARGET_LABELS}{target.name}={value}"
        # The detail is stored in decisions, so its format must not change.
        command = f"kubectl label namespace {pods.namespace} {label}"
        return Excluded(reason=Exclusion.TARGET_NOT_ALLOWED, detail=command)
    if access != NO_ACCESS and not target.heartbeat.relay:
        return Excluded(reason=Exclusion.NO_RELAY)
    return None
