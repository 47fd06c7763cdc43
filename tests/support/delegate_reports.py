"""Observations of delegates that a target rejected or that no longer exist."""

from mcs.events.observations import DelegateGone, DelegateRejected, End


def send(world, uids, event_type, **fields):
    for uid in uids.split():
        latest = world.state.ledger.get_latest_placement(uid)
        event = event_type(placement=latest.id, namespace="default", name="d", **fields)
        world.delegates(latest.target, "c1", event)


def reject(world, uids):
    send(world, uids, DelegateRejected, reason="QuotaExceeded", message="exceeded quota")


def gone(placement, end=End.DELETED):
    return DelegateGone(placement=placement, namespace="default", name="d", end=end)


def rejected(placement):
    return DelegateRejected(
        placement=placement, namespace="default", name="d", reason="QuotaExceeded", message="no"
    )
