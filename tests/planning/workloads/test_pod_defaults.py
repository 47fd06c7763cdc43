"""The effect of LimitRanges, classes and other defaults on a pod."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import (
    build_object,
    build_pod,
    list_dependencies,
    observe_pods,
)


def build_limit_range(metadata=None, **item):
    return build_object("LimitRange", "x", metadata, limits=[{"type": "Container", **item}])


@pytest.mark.parametrize(
    ("item", "resources", "cpu"),
    [
        ({"defaultRequest": {"cpu": 2}, "default": {"cpu": 3}}, {}, 2000),
        ({"default": {"cpu": 3}, "max": {"cpu": 4}}, {}, 3000),
        ({"max": {"cpu": 4}, "min": {"cpu": 1}}, {}, 4000),
        ({"min": {"cpu": 1}}, {}, 1000),
        ({"defaultRequest": {"cpu": 2}}, {"limits": {"cpu": 5}}, 5000),
    ],
)
def test_a_limit_range_fills_in_missing_requests(item, resources, cpu):
    assert observe_pods(build_pod(resources), build_limit_range(**item))[0].requests == {"cpu": cpu}


def test_a_limit_range_applies_only_to_its_namespace():
    limit_range = build_limit_range({"namespace": "other"}, default={"cpu": 3})

    assert observe_pods(build_pod(), limit_range)[0].requests == {}


@pytest.mark.parametrize(
    ("item", "message"),
    [
        ({"max": {"cpu": 1}}, "is 2, but the limit is 1"),
        ({"min": {"cpu": 3}}, "violates LimitRange/x: set a request of at least 3 cpu"),
        ({"type": "Pod", "max": {"cpu": 3}}, "violates LimitRange/x: set a limit of at most 3 cpu"),
    ],
)
def test_a_pod_that_violates_a_limit_range_is_refused(item, message):
    with pytest.raises(BadManifest, match=message):
        find_workloads([build_pod({"requests": {"cpu": 2}}), build_limit_range(**item)])


def test_a_runtime_class_in_the_manifest_adds_its_overhead():
    runtime = build_object("RuntimeClass", "kata") | {"overhead": {"podFixed": {"cpu": "250m"}}}

    [pod] = observe_pods(runtime, build_pod({"limits": {"cpu": 1}}, runtimeClassName="kata"))

    assert (pod.requests, pod.constraints.overhead) == ({"cpu": 1250}, {"cpu": 250})


@pytest.mark.parametrize(("name", "priority"), [("high", 10), (None, -5), ("unknown", 0)])
def test_a_priority_class_in_the_manifest_gives_the_priority(name, priority):
    high = build_object("PriorityClass", "high") | {"value": 10}
    low = build_object("PriorityClass", "low") | {"value": -5, "globalDefault": True}

    assert observe_pods(high, low, build_pod(priorityClassName=name))[0].priority == priority


@pytest.mark.parametrize(("host_network", "host_port"), [(True, 80), (False, None)])
def test_the_ports_of_a_pod_on_the_host_network_are_host_ports(host_network, host_port):
    container = {"name": "main", "ports": [{"containerPort": 80}]}

    [template] = find_workloads([build_pod(containers=[container], hostNetwork=host_network)])[0]

    assert template.spec["containers"][0]["ports"][0].get("hostPort") == host_port


def test_the_deprecated_field_for_the_service_account_is_read():
    assert list_dependencies(*observe_pods(build_pod(serviceAccount="a"))) == ["ServiceAccount/a"]
