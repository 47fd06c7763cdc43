"""Reports of claims and of the consent to store them, for the tests of the commands and the UI."""

import msgspec

from mcs.events import volumes
from mcs.events.constraints import Dependency, NodeSelectorTerm, Requirement
from mcs.events.observations import ObjectObserved
from tests.log_builder import GIB
from tests.support.observed_objects import rule


def report(kind, name, value, namespace=""):
    scope = namespace and volumes.format_claim_scope(namespace, name)
    encoded = msgspec.json.encode(value).decode()
    return ObjectObserved(kind=kind, name=name, namespace=scope, value=encoded)


def claim(name, state="new", cluster="", *, source="c1", namespace="default", **fields):
    if cluster:
        fields = {"guest": f"mcs-{source}-{name}", "guest_uid": f"uid-{name}", **fields}
    value = volumes.ReportedClaim(state=state, cluster=cluster, **{"size": GIB, **fields})
    return report(volumes.SOURCE_CLAIM, name, value, namespace)


def guest(name, state="used", *, source="c1", namespace="default", **fields):
    fields = {"uid": f"uid-{name}", "size": GIB, "storage_class": "fast", "claim": name, **fields}
    value = volumes.ReportedGuestClaim(source=source, state=state, **fields)
    return report(volumes.GUEST_CLAIM, f"mcs-{source}-{name}", value, namespace)


def store(world, name, target="c2", *, source="c1", namespace="default", **fields):
    """Report a remote claim and its guest claim, which gets the `fields`."""
    world.capacity(source, claim(name, "remote", target, source=source, namespace=namespace))
    world.capacity(target, guest(name, source=source, namespace=namespace, **fields))


def storage_class(name="fast", **fields):
    return report(volumes.STORAGE_PROFILE, name, volumes.StorageProfile(**fields))


def consent(*targets, namespace="default"):
    return report(volumes.STORAGE_CONSENT, namespace, volumes.StorageConsent(targets=targets))


def offer_storage(world, target, **fields):
    offer = rule(storage_classes=("*",), **fields)
    world.capacity(target, offer, storage_class(is_default=True))


def only_on(key, *values):
    return (NodeSelectorTerm(labels=(Requirement(key=key, operator="In", values=values),)),)


def mounts(*names):
    return tuple(Dependency(kind="PersistentVolumeClaim", name=name) for name in names)


def lose(world, cluster):
    for _ in range(60):
        world.tick()
        for other in sorted(world.state.membership.members.keys() - {cluster}):
            world.heartbeat(other)
    world.cycle()
