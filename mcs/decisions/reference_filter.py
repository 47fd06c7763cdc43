"""Reference filter: a target must have what a pod refers to, and mean the same by it.

Namespaces, ServiceAccounts and classes mean the same where they have the same name. Everything else
that is not copied, such as a claim, stays in the pod's own cluster, and so does the pod.

A target's namespaces, ServiceAccounts and claims are open to its own pods, and to those of the
clusters that their labels name. A target can also close a PriorityClass to other clusters.
"""

from __future__ import annotations

from typing import Final

from mcs.events.constraints import Dependency
from mcs.events.decisions import Excluded, Exclusion
from mcs.events.object_values import AllowedSources, ReportedPriorityClass
from mcs.kubernetes.kinds import ROLES
from mcs.kubernetes.objects.dependencies import CLAIM, CLASSES, PRIORITY_CLASS, SERVICE_ACCOUNT
from mcs.kubernetes.objects.referenced_objects import opening
from mcs.projections.equivalence import EquivalenceKey
from mcs.projections.objects import NAMESPACE, Objects


def unmet_reference(objects: Objects, pods: EquivalenceKey, target: str) -> Excluded | None:
    """Why a target cannot give pods of a class what they refer to; None: it can."""
    namespace = objects.get_allowed_sources(target, NAMESPACE, pods.namespace, pods.namespace)
    if namespace is None:
        return Excluded(reason=Exclusion.NAMESPACE_NOT_ENABLED, detail=pods.namespace)
    at_home = target == pods.source
    if not at_home and not namespace.is_open_to(pods.source):
        return _closed(NAMESPACE, pods.namespace, pods)
    for lacked in pods.missing:
        if at_home or lacked.kind != CLAIM:  # another cluster may share its claim
            return _excluded(Exclusion.MISSING_AT_HOME, lacked, pods)
    for needed in pods.needs:
        if reason := _unmet(objects, needed, pods, target, at_home=at_home):
            if reason is Exclusion.SOURCE_NOT_ACCEPTED:
                return _closed(needed.kind, needed.name, pods)
            return _excluded(reason, needed, pods)
    return None


def check_default_class(
    pods: EquivalenceKey, name: str, default: ReportedPriorityClass
) -> Excluded | None:
    """Exclude a remote target whose default PriorityClass the pods would get but may not use.

    Args:
        pods: The pods to place.
        name: The name of the default class in the target.
        default: That class, as the target reported it.
    """
    if any(needed.kind == PRIORITY_CLASS for needed in pods.needs):
        return None
    return None if default.is_open_to(pods.source) else _closed(PRIORITY_CLASS, name, pods)


def is_bound_to_home(pods: EquivalenceKey) -> bool:
    """Whether pods of a class refer to something of their own cluster."""
    return any(not _means_the_same(needed) for needed in pods.needs)


def _unmet(
    objects: Objects, needed: Dependency, pods: EquivalenceKey, target: str, *, at_home: bool
) -> Exclusion | None:
    if needed.kind == ROLES.name:  # at home, a workflow engine writes its results itself
        role = objects.get(target, needed.kind, needed.name, pods.namespace)
        return Exclusion.NO_RESULTS if role is None and not at_home else None
    if _means_the_same(needed):
        return _check_portable_object(objects, needed, pods, target)
    if at_home:
        return None
    if needed.kind != CLAIM:
        return Exclusion.OBJECT_ELSEWHERE
    shared = objects.get_allowed_sources(target, CLAIM, needed.name, pods.namespace)
    if shared is not None and shared.is_open_to(pods.source):
        return None
    return Exclusion.CLAIM_ELSEWHERE


def _check_portable_object(
    objects: Objects, needed: Dependency, pods: EquivalenceKey, target: str
) -> Exclusion | None:
    """Return why the pods cannot use a ServiceAccount or a class in the target, or None."""
    if needed.kind == PRIORITY_CLASS:
        access: ReportedPriorityClass | AllowedSources | None
        access = objects.get_priority_class(target, needed.name)
    elif needed.kind == SERVICE_ACCOUNT:
        access = objects.get_allowed_sources(target, needed.kind, needed.name, pods.namespace)
    else:
        # Every other class is open to all sources.
        exists = objects.get(target, needed.kind, needed.name) is not None
        return None if exists else Exclusion.MISSING_OBJECT
    if access is None:
        return Exclusion.MISSING_OBJECT
    is_open = target == pods.source or access.is_open_to(pods.source)
    return None if is_open else Exclusion.SOURCE_NOT_ACCEPTED


def _means_the_same(needed: Dependency) -> bool:
    return needed.kind in {SERVICE_ACCOUNT, ROLES.name} or needed.kind in CLASSES


def _closed(kind: str, name: str, pods: EquivalenceKey) -> Excluded:
    command = opening(kind, name, pods.namespace, pods.source)
    return Excluded(reason=Exclusion.SOURCE_NOT_ACCEPTED, detail=command)


def _excluded(reason: Exclusion, named: Dependency, pods: EquivalenceKey) -> Excluded:
    """The exclusion, with the object's kind, namespace (if any) and name."""
    if reason is Exclusion.NO_RESULTS:
        return Excluded(reason=reason, detail=pods.namespace)
    place = "" if named.kind in CLASSES else f"{pods.namespace}/"
    home = f" of {pods.source}" if reason in _HOME else ""
    return Excluded(reason=reason, detail=f"{named.kind} {place}{named.name}{home}")


_HOME: Final = (Exclusion.CLAIM_ELSEWHERE, Exclusion.OBJECT_ELSEWHERE, Exclusion.MISSING_AT_HOME)
