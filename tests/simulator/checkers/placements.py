"""Builds placement decisions for tests of the checkers."""

from mcs.events.decisions import PodPlaced


def placed(uid, target, attempt=1):
    return PodPlaced(
        placement=f"{uid}.{attempt}",
        uid=uid,
        source="c1",
        target=target,
        namespace="default",
        name=f"pod-{uid}",
        delegate=f"d-{uid}",
        digest="d1",
        node="n1",
        requests={"cpu": 100},
    )
