"""Tests of how a target reports RuntimeClasses, and how a pod leaves the source's class behind."""

import msgspec
import pytest

from mcs.events.constraints import Toleration
from mcs.events.object_values import ReportedRuntimeClass, parse_runtime_class
from mcs.kubernetes.kinds import RUNTIME_CLASSES, RuntimeClass
from mcs.kubernetes.objects.referenced_objects import observe_referenced_object
from mcs.kubernetes.observations import observe_proxy
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read


def report(**fields):
    item = msgspec.convert({"metadata": {"name": "sandbox"}, **fields}, RuntimeClass)
    return observe_referenced_object(RUNTIME_CLASSES, item).value


def test_a_class_is_reported_with_its_selector_tolerations_and_overhead():
    toleration = {"key": "sandbox", "value": "yes", "tolerationSeconds": 5}
    scheduling = {"nodeSelector": {"pool": "a"}, "tolerations": [toleration]}

    value = report(scheduling=scheduling, overhead={"podFixed": {"cpu": "250m", "memory": "0"}})

    assert parse_runtime_class(value) == ReportedRuntimeClass(
        selector={"pool": "a"},
        tolerations=(Toleration(key="sandbox", value="yes"),),
        overhead={"cpu": 250},
    )


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"overhead": {"podFixed": {"cpu": "1e99"}}},
        {"scheduling": {"nodeSelector": {f"label-{n}": "value" for n in range(1000)}}},
    ],
)
def test_a_class_without_usable_settings_is_reported_with_an_empty_value(fields):
    assert report(**fields) == ""


@pytest.mark.parametrize("value", ["", "[]", '{"overhead":{"cpu":-1}}'])
def test_a_malformed_value_gives_a_class_that_adds_nothing(value):
    assert parse_runtime_class(value) == ReportedRuntimeClass()


def test_a_proxy_is_observed_without_the_labels_of_its_class_and_with_its_overhead():
    annotations = {**ELECTED, KEYS.runtime_class_labels_annotation: "pool,zone"}
    spec = {
        "containers": [{"name": "main", "resources": {"requests": {"cpu": "1"}}}],
        "runtimeClassName": "sandbox",
        "nodeSelector": {"pool": "a", "disk": "ssd"},
        "overhead": {"cpu": "250m"},
    }
    pod = {"metadata": {"name": "a", "namespace": "n", "annotations": annotations}, "spec": spec}

    observed = observe_proxy(as_read(admitted(pod)), KEYS)

    assert observed.constraints.selector == {"disk": "ssd"}
    assert (observed.requests, observed.constraints.overhead) == ({"cpu": 1250}, {"cpu": 250})
