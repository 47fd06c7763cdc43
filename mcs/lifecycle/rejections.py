"""Builds the `DelegateRejected` events that explain why a target rejects a delegate.

The reason is one CamelCase word, as in Kubernetes conditions. Where possible, the message is the
API server's own, because that helps the user most. Reasons and messages are stored in the log.
"""

from __future__ import annotations

from typing import Final

from mcs.errors import BadManifest, ClusterError, Forbidden, Invalid, NotFound, Unreachable
from mcs.events.object_values import AllowedSources
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.kinds import NAMESPACES, Namespace, Object
from mcs.kubernetes.objects.referenced_objects import (
    format_grant_access_command,
    list_allowed_sources,
)
from mcs.lifecycle.user_messages import MAX_MESSAGE, RECREATE_POD
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL
from mcs.projections.placement import Placement

NAMESPACE_MISSING: Final = "NamespaceMissing"
NAMESPACE_NOT_OPTED_IN: Final = "NamespaceNotOptedIn"
SOURCE_NOT_ACCEPTED: Final = "SourceNotAccepted"
NAMESPACE_TERMINATING: Final = "NamespaceTerminating"
QUOTA_EXCEEDED: Final = "QuotaExceeded"
FORBIDDEN: Final = "Forbidden"
INVALID: Final = "Invalid"
NAME_TAKEN: Final = "NameTaken"
SERVICE_NAME_CONFLICT: Final = "ServiceNameConflict"
DEPENDENCY_MISSING: Final = "DependencyMissing"
NOT_SENT: Final = "NotSent"
ONLY_ELSEWHERE: Final = "OnlyElsewhere"

# The API server returns 403 Forbidden both for an exceeded quota and for a terminating namespace,
# so only the message distinguishes them (see its plugins resourcequota and namespace/lifecycle). No
# decision depends on the distinction.
_FORBIDDEN_REASONS: Final = (
    ("exceeded quota", QUOTA_EXCEEDED),
    ("because it is being terminated", NAMESPACE_TERMINATING),
)


def check_namespace(placement: Placement, namespace: Namespace | None) -> DelegateRejected | None:
    """Return a rejection unless the target's namespace exists and accepts pods from the source."""
    if namespace is None:
        return _build_rejection(
            placement, NAMESPACE_MISSING, f'namespaces "{placement.namespace}" not found'
        )
    if not accepts_delegates(namespace):
        text = f'namespace "{placement.namespace}" is not labelled'
        return _build_rejection(
            placement, NAMESPACE_NOT_OPTED_IN, f"{text} {NAMESPACE_LABEL}={NAMESPACE_ENABLED}"
        )
    return check_object_access(placement, NAMESPACES.name, placement.namespace, namespace)


def check_object_access(
    placement: Placement, kind: str, name: str, item: Object | None
) -> DelegateRejected | None:
    """Return a rejection if a remote pod needs an object that is missing or that it may not use."""
    if placement.source == placement.target or is_labeled_for_source(item, placement.source):
        return None
    return reject_disallowed_source(placement, kind, name)


def is_labeled_for_source(item: Object | None, source: str) -> bool:
    """Return whether an object exists, and has a label that lets the pods of `source` use it."""
    labels = item.metadata.labels or {} if item is not None else {}
    return AllowedSources(frozenset(list_allowed_sources(labels))).is_open_to(source)


def reject_disallowed_source(placement: Placement, kind: str, name: str) -> DelegateRejected:
    """Return the rejection of a delegate whose source may not use an object of the target."""
    return _build_rejection(
        placement,
        SOURCE_NOT_ACCEPTED,
        f"{kind} {name} is not open to pods of cluster {placement.source}: "
        f"{format_grant_access_command(kind, name, placement.namespace, placement.source)}",
    )


def reject_by_tenancy_policy(placement: Placement, message: str) -> DelegateRejected:
    """Return the rejection of a delegate that the target's TenancyPolicy does not allow."""
    return _build_rejection(placement, SOURCE_NOT_ACCEPTED, message)


def reject_over_limit(placement: Placement, message: str) -> DelegateRejected:
    """Return the rejection of a delegate whose source has reached its limit in the target."""
    return _build_rejection(placement, QUOTA_EXCEEDED, message)


def accepts_delegates(namespace: Namespace) -> bool:
    """Return whether a namespace has the label that allows mcs to create delegates in it."""
    return (namespace.metadata.labels or {}).get(NAMESPACE_LABEL) == NAMESPACE_ENABLED


def reject_for_error(placement: Placement, error: ClusterError) -> DelegateRejected | None:
    """Return the rejection for a failed create request, or None if a retry may succeed."""
    match error:
        case NotFound():
            # If creating a pod fails with NotFound, the missing object is the pod's namespace.
            return _build_rejection(placement, NAMESPACE_MISSING, error.message)
        case Forbidden():
            reasons = (reason for text, reason in _FORBIDDEN_REASONS if text in error.message)
            return _build_rejection(placement, next(reasons, FORBIDDEN), error.message)
        case Invalid():
            return _build_rejection(placement, INVALID, error.message)
        case _:
            return None


def format_creation_error(error: ClusterError) -> str:
    """Describe why a delegate cannot be created yet, with the API server's message if any."""
    if isinstance(error, Unreachable) and not error.code:
        return f"its API server does not answer: {error.message}"
    return error.message


def is_definite_create_failure(error: ClusterError) -> bool:
    """Return whether a failed create request certainly stored nothing.

    That is not certain if the response is missing or unreadable, or for most 5xx responses. For
    example, etcd reports that it is full after the write that filled it (`quotaApplierV3`). A
    failed webhook call is certain, because the API server calls webhooks before it stores anything.
    """
    if type(error) in {Unreachable, ClusterError}:
        return error.code == 500 and "failed calling webhook" in error.message
    return True


def reject_bad_manifest(placement: Placement, error: BadManifest) -> DelegateRejected:
    """Return the rejection for a manifest from the source that is not a valid pod."""
    return _build_rejection(placement, INVALID, str(error))


def reject_missing_manifest(placement: Placement, message: str) -> DelegateRejected:
    """Return the rejection for a delegate whose source did not send the pod's manifest."""
    return _build_rejection(placement, NOT_SENT, message)


def reject_while_switched_off(placement: Placement) -> DelegateRejected:
    """Return the rejection for a placement that arrives while mcs is switched off in its target."""
    return _build_rejection(placement, NOT_SENT, f"mcs is switched off in {placement.target}")


def reject_name_taken(placement: Placement) -> DelegateRejected:
    """Return the rejection for a delegate whose name is used by a pod that mcs did not create."""
    text = f'pods "{placement.delegate}" already exists, and is not a delegate of mcs'
    return _build_rejection(placement, NAME_TAKEN, text)


def reject_service_name_conflict(placement: Placement, message: str) -> DelegateRejected:
    """Return the rejection for a delegate that could reach the wrong cluster's Service."""
    return _build_rejection(placement, SERVICE_NAME_CONFLICT, message)


def reject_missing_dependency(placement: Placement, message: str) -> DelegateRejected:
    """Return the rejection for a delegate that lacks a required ConfigMap or Secret."""
    return _build_rejection(placement, DEPENDENCY_MISSING, message)


def reject_ungated_local_pod(placement: Placement) -> DelegateRejected:
    """Return the rejection for a pod that can no longer run locally.

    Its scheduling gate was removed for a remote placement, and Kubernetes does not allow adding a
    gate again.
    """
    text = f"the pod was already prepared for another cluster. {RECREATE_POD} {placement.source}"
    return _build_rejection(placement, ONLY_ELSEWHERE, text)


def _build_rejection(placement: Placement, reason: str, message: str) -> DelegateRejected:
    return DelegateRejected(
        placement=placement.id,
        namespace=placement.namespace,
        name=placement.delegate,
        reason=reason,
        # Truncate the message, because it can quote whole fields of the pod and is written to the
        # event log for every attempt.
        message=message[:MAX_MESSAGE],
    )
