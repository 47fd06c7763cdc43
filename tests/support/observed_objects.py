"""Observations of TenancyPolicies, PriorityClasses and RuntimeClasses."""

import msgspec

from mcs.events.constraints import Dependency
from mcs.events.object_values import ReportedRuntimeClass
from mcs.events.observations import ObjectObserved
from mcs.events.tenancy import ReportedSourceRule

SANDBOX = Dependency(kind="RuntimeClass", name="sandbox")


def rule(source="c1", **fields):
    value = msgspec.json.encode(ReportedSourceRule(**fields)).decode()
    return ObjectObserved(kind="TenancyPolicy", name=source, value=value)


def priority_class(name, value="10"):
    return ObjectObserved(kind="PriorityClass", name=name, value=value)


def runtime_class(**settings):
    value = msgspec.json.encode(ReportedRuntimeClass(**settings)).decode() if settings else ""
    return ObjectObserved(kind="RuntimeClass", name="sandbox", value=value)
