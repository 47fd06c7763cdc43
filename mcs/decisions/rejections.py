"""Why a target rejects a delegate: an API server's answer as a ``DelegateRejected``.

The reason is one CamelCase word, as in Kubernetes conditions; the message is the API server's own,
which helps its user most.
"""

from __future__ import annotations

from typing import Final

from mcs.decisions.user_messages import MAX_MESSAGE
from mcs.errors import BadManifest, ClusterError, Forbidden, Invalid, NotFound, Unreachable
from mcs.events.object_values import AllowedSources
from mcs.events.observations import DelegateRejected
from mcs.kubernetes.kinds import NAMESPACES, Namespace, Object
from mcs.kubernetes.objects.referenced_objects import opening, sources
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
DEPENDENCY_MISSING: Final = "DependencyMissing"
NOT_SENT: Final = "NotSent"
ONLY_ELSEWHERE: Final = "OnlyElsewhere"

# The API server answers 403 with reason Forbidden for all of them; only the text differs
# (apiserver plugin/resourcequota and plugin/namespace/lifecycle). No decision depends on it.
_FORBIDDEN_REASONS: Final = (
    ("exceeded quota", QUOTA_EXCEEDED),
    ("because it is being terminated", NAMESPACE_TERMINATING),
)


def of_namespace(placement: Placement, namespace: Namespace | None) -> DelegateRejected | None:
    """The rejection by a namespace (None: it does not exist); None if it takes it."""
    if namespace is None:
        return _rejected(
            placement, NAMESPACE_MISSING, f'namespaces "{placement.namespace}" not found'
        )
    if not takes_delegates(namespace):
        text = f'namespace "{placement.namespace}" is not labelled'
        return _rejected(
            placement, NAMESPACE_NOT_OPTED_IN, f"{text} {NAMESPACE_LABEL}={NAMESPACE_ENABLED}"
        )
    return of_closed(placement, NAMESPACES.name, placement.namespace, namespace)


def of_closed(
    placement: Placement, kind: str, name: str, item: Object | None
) -> DelegateRejected | None:
    """The rejection by an object of the target that is missing, or not open to the pod's cluster;
    None if its pods may use it.
    """
    labels = item.metadata.labels or {} if item is not None else {}
    allowed = AllowedSources(frozenset(sources(labels)))
    if placement.source == placement.target or allowed.is_open_to(placement.source):
        return None
    return reject_source(placement, kind, name)


def reject_source(placement: Placement, kind: str, name: str) -> DelegateRejected:
    """Return the rejection of a delegate whose source may not use an object of the target."""
    return _rejected(
        placement,
        SOURCE_NOT_ACCEPTED,
        f"{kind} {name} is not open to pods of cluster {placement.source}: "
        f"{opening(kind, name, placement.namespace, placement.source)}",
    )


def takes_delegates(namespace: Namespace) -> bool:
    """Whether the namespace is labelled for mcs."""
    return (namespace.metadata.labels or {}).get(NAMESPACE_LABEL) == NAMESPACE_ENABLED


def of_error(placement: Placement, error: ClusterError) -> DelegateRejected | None:
    """The rejection by an error of a create request; None if a retry may succeed."""
    match error:
        case NotFound():  # of a create: its namespace
            return _rejected(placement, NAMESPACE_MISSING, error.message)
        case Forbidden():
            reasons = (reason for text, reason in _FORBIDDEN_REASONS if text in error.message)
            return _rejected(placement, next(reasons, FORBIDDEN), error.message)
        case Invalid():
            return _rejected(placement, INVALID, error.message)
        case _:
            return None


def delay_text(error: ClusterError) -> str:
    """Why a delegate cannot be created yet: the API server's words, if it has any."""
    if isinstance(error, Unreachable) and not error.code:
        return f"its API server does not answer: {error.message}"
    return error.message


def is_refusal(error: ClusterError) -> bool:
    """Whether a create that failed certainly stored nothing. Not so without an answer, or with one
    that cannot be read, and not with all of 5xx: etcd reports that it is full after the write that
    filled it (``quotaApplierV3``). But an API server calls webhooks before it stores anything.
    """
    if type(error) in {Unreachable, ClusterError}:
        return error.code == 500 and "failed calling webhook" in error.message
    return True


def bad_manifest(placement: Placement, error: BadManifest) -> DelegateRejected:
    """The rejection of what a source sent, if that is no pod."""
    return _rejected(placement, INVALID, str(error))


def not_sent(placement: Placement, why: str) -> DelegateRejected:
    """The rejection of a delegate whose source does not send the pod."""
    return _rejected(placement, NOT_SENT, why)


def name_taken(placement: Placement) -> DelegateRejected:
    """The rejection of a delegate whose name a pod has that mcs did not create."""
    text = f'pods "{placement.delegate}" already exists, and is not a delegate of mcs'
    return _rejected(placement, NAME_TAKEN, text)


def of_dependency(placement: Placement, problem: str) -> DelegateRejected:
    """The rejection of a delegate without a ConfigMap or Secret that it needs."""
    return _rejected(placement, DEPENDENCY_MISSING, problem)


def only_elsewhere(placement: Placement) -> DelegateRejected:
    """The rejection of a pod that cannot run in its own cluster any more: its gate was opened for
    another one, and a gate cannot be added again.
    """
    text = f"it was to run elsewhere already; create it again to run it in {placement.source}"
    return _rejected(placement, ONLY_ELSEWHERE, text)


def _rejected(placement: Placement, reason: str, message: str) -> DelegateRejected:
    return DelegateRejected(
        placement=placement.id,
        namespace=placement.namespace,
        name=placement.delegate,
        reason=reason,
        message=message[:MAX_MESSAGE],  # it may quote whole fields of a pod, at each attempt
    )
