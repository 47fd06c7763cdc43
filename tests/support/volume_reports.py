"""Builds the reports that agents write about claims and storage."""

import msgspec

from mcs.events import volumes
from mcs.events.constraints import Dependency, NodeSelectorTerm, Requirement
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.events.tenancy import TENANCY_POLICY, ReportedSourceRule
from mcs.events.volumes import ClaimState, GuestState
from tests.log_builder import GIB


def mounts(names):
    return tuple(Dependency(kind="PersistentVolumeClaim", name=name) for name in names.split())


def only_on(key, *values):
    """Return a node affinity with one term for each value of a label."""
    rules = (Requirement(key=key, operator="In", values=(value,)) for value in values)
    return tuple(NodeSelectorTerm(labels=(rule,)) for rule in rules)


def claim(name="data", state=ClaimState.NEW, cluster="", *, namespace="default", **fields):
    if cluster:
        fields |= {"cluster": cluster, "guest": f"mcs-{name}", "guest_uid": "g1"}
    value = volumes.ReportedClaim(state=state, size=GIB, **fields)
    return _report(volumes.SOURCE_CLAIM, name, value, f"{namespace}/{name}")


def guest(name="data", state=GuestState.USED, *, namespace="default", **fields):
    fields = {"source": "c1", "uid": "g1", "storage_class": "standard", **fields}
    value = volumes.ReportedGuestClaim(claim=name, state=state, size=GIB, **fields)
    return _report(volumes.GUEST_CLAIM, f"mcs-{name}", value, f"{namespace}/mcs-{name}")


def consent(*targets, namespace="default"):
    return _report(volumes.STORAGE_CONSENT, namespace, volumes.StorageConsent(targets=targets))


def profile(name="standard", **fields):
    value = volumes.StorageProfile(is_default=name == "standard", **fields)
    return _report(volumes.STORAGE_PROFILE, name, value)


def offer(classes=("*",), limit=None, **fields):
    rule = ReportedSourceRule(storage_classes=classes, storage_limit=limit, **fields)
    return _report(TENANCY_POLICY, "ALL", rule)


def gone(report):
    return ObjectGone(kind=report.kind, name=report.name, namespace=report.namespace)


def _report(kind, name, value, scope=""):
    text = msgspec.json.encode(value).decode()
    return ObjectObserved(kind=kind, name=name, namespace=scope, value=text)
