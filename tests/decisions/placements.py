"""Builds the events of a single placement for tests."""

import msgspec

from mcs.events.decisions import (
    DelegateUpdated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.observations import DelegateGone, DelegateObserved, DelegateRejected, End, Phase

UID = "proxy-uid"
ID = f"{UID}.1"
DELEGATE = "c1-default-a"
_NAMES = {"namespace": "default", "name": "a"}


def placed(attempt=1, target="c2"):
    return PodPlaced(
        placement=f"{UID}.{attempt}",
        uid=UID,
        source="c1",
        target=target,
        delegate=DELEGATE,
        digest="d1",
        node="n1",
        **_NAMES,
    )


def updated(digest):
    """Return the decision to update the delegate after its proxy changed."""
    return DelegateUpdated(
        placement=ID, uid=UID, source="c1", target="c2", delegate=DELEGATE, digest=digest, **_NAMES
    )


def withdrawn(
    attempt=1,
    target="c2",
    unstarted_only=False,
    grace_s=None,
    reason=TerminationCause.PROXY_DELETED,
):
    return PlacementWithdrawn(
        placement=f"{UID}.{attempt}",
        uid=UID,
        source="c1",
        target=target,
        delegate=DELEGATE,
        reason=reason,
        unstarted_only=unstarted_only,
        grace_s=grace_s,
        **_NAMES,
    )


def released(attempt=1, reason=TerminationCause.PROXY_DELETED):
    placement = f"{UID}.{attempt}" if attempt else ""
    return ProxyReleased(uid=UID, source="c1", placement=placement, reason=reason, **_NAMES)


def deferred(*, group=None, **reasons):
    return PodDeferred(uid=UID, source="c1", reasons=reasons, group=group, **_NAMES)


def observed(
    attempt=1,
    problem="",
    started=None,
    phase=Phase.PENDING,
    node="",
    deleting=False,
    status=None,
    annotations=None,
):
    return DelegateObserved(
        placement=f"{UID}.{attempt}",
        namespace="default",
        name=DELEGATE,
        uid="u-delegate",
        phase=phase,
        node=node,
        deleting=deleting,
        problem=problem,
        started=phase is not Phase.PENDING if started is None else started,
        annotations=annotations or {},
        status=msgspec.Raw(msgspec.json.encode(status or {"phase": phase})),
    )


def rejected(attempt=1, reason="QuotaExceeded", message="exceeded quota"):
    return DelegateRejected(
        placement=f"{UID}.{attempt}",
        namespace="default",
        name=DELEGATE,
        reason=reason,
        message=message,
    )


def gone(end, attempt=1):
    assert isinstance(end, End)
    return DelegateGone(placement=f"{UID}.{attempt}", namespace="default", name=DELEGATE, end=end)
