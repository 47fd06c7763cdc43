"""Builds the reports that agents write about claims and storage."""

import msgspec

from mcs.events import volumes
from mcs.events.constraints import Dependency, NodeSelectorTerm, Requirement
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.volumes import ClaimState, GuestState
from tests.log_builder import GIB
from tests.support.observed_objects import rule


def mounts(*names):
    return tuple(Dependency(kind="PersistentVolumeClaim", name=name) for name in names)


def only_on(key, *values):
    return (NodeSelectorTerm(labels=(Requirement(key=key, operator="In", values=values),)),)


def claim(
    name="data", state=ClaimState.NEW, cluster="", *, source="c1", namespace="default", **fields
):
    if cluster:
        fields = {"guest": f"mcs-{source}-{name}", "guest_uid": f"uid-{name}", **fields}
    value = volumes.ReportedClaim(state=state, cluster=cluster, **{"size": GIB, **fields})
    return report(volumes.SOURCE_CLAIM, name, value, namespace)


def guest(name="data", state=GuestState.USED, *, source="c1", namespace="default", **fields):
    fields = {"uid": f"uid-{name}", "size": GIB, "storage_class": "standard", **fields}
    value = volumes.ReportedGuestClaim(source=source, state=state, **{"claim": name, **fields})
    return report(volumes.GUEST_CLAIM, f"mcs-{source}-{name}", value, namespace)


def consent(*targets, namespace="default"):
    return report(volumes.STORAGE_CONSENT, namespace, volumes.StorageConsent(targets=targets))


def profile(name="standard", **fields):
    value = volumes.StorageProfile(is_default=name == "standard", **fields)
    return report(volumes.STORAGE_PROFILE, name, value)


def offer(classes=("*",), limit=None, **fields):
    return rule("ALL", storage_classes=classes, storage_limit=limit, **fields)


def gone(event):
    return ObjectGone(kind=event.kind, name=event.name, namespace=event.namespace)


def report(kind, name, value, namespace=""):
    scope = namespace and volumes.format_claim_scope(namespace, name)
    text = msgspec.json.encode(value).decode()
    return ObjectObserved(kind=kind, name=name, namespace=scope, value=text)


def store(world, name, target="c2", *, source="c1", namespace="default", **fields):
    """Report a remote claim and its guest claim, which gets the `fields`."""
    world.capacity(source, claim(name, "remote", target, source=source, namespace=namespace))
    world.capacity(target, guest(name, source=source, namespace=namespace, **fields))


def offer_storage(world, target, **fields):
    world.capacity(target, rule(storage_classes=("*",), **fields), profile())


def lose(world, cluster):
    for _ in range(60):
        world.tick()
        for other in sorted(world.state.membership.members.keys() - {cluster}):
            world.heartbeat(other)
    world.cycle()
