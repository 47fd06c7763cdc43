"""The defaults and the validation of requests and limits."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.sample_objects import GPU, MI, build_pod, list_notes, observe_pods


@pytest.mark.parametrize(
    ("container", "pod_level", "requests"),
    [
        ({"limits": {"cpu": 2, GPU: 1}, "requests": {"cpu": 1}}, None, {"cpu": 1000, GPU: 1}),
        ({}, {"limits": {"cpu": 200}}, {"cpu": 200_000}),
        (
            {"limits": {"cpu": 1}},
            {"limits": {"cpu": 200, "memory": "8Mi"}},
            {"cpu": 1000, "memory": 8 * MI},
        ),
        ({"requests": {"cpu": 0}}, {"limits": {"cpu": 200}}, {}),
        ({}, {"limits": {"cpu": 200}, "requests": {"cpu": 3}}, {"cpu": 3000}),
        (
            {"limits": {"cpu": 1, "hugepages-2Mi": "2Mi"}},
            {"limits": {"cpu": 1, "hugepages-2Mi": "8Mi"}},
            {"cpu": 1000, "hugepages-2Mi": 8 * MI},
        ),
    ],
)
def test_missing_requests_get_the_defaults_of_the_api_server(container, pod_level, requests):
    pod = build_pod(container)
    pod["spec"]["resources"] = pod_level

    assert observe_pods(pod)[0].requests == requests


@pytest.mark.parametrize(
    ("container", "pod_level", "message"),
    [
        ({"requests": {"cpu": 2}, "limits": {"cpu": 1}}, None, "is 2, but the limit is 1"),
        ({"requests": {GPU: 1}, "limits": {GPU: 2}}, None, "make them equal"),
        ({"requests": {"memory": "8GB"}}, None, "'8GB' is not a valid quantity"),
        ({"limits": {"cpu": "9" * 5000}}, None, "is not a valid quantity"),
        ({"limits": {"cpu": True}}, None, "is not a valid quantity"),
        ({"requests": {"cpu": -1}}, None, "use zero or more"),
        ({"limits": {GPU: 0.5}}, None, "use a whole number"),
        ({"limits": {"gpu": 1}}, None, "unknown resource 'gpu'"),
        ({}, {"limits": {GPU: 1}}, "move it to a container"),
        ({"requests": {"cpu": 2}}, {"requests": {"cpu": 1}}, "less than the 2"),
        (
            {"requests": {"cpu": 1}, "limits": {"cpu": 3}},
            {"limits": {"cpu": 2}},
            "limit of the pod",
        ),
    ],
)
def test_resources_that_the_api_server_refuses_are_refused(container, pod_level, message):
    pod = build_pod(container)
    pod["spec"]["resources"] = pod_level

    with pytest.raises(BadManifest, match=message):
        find_workloads([pod])


def test_a_gpu_request_without_a_limit_is_counted_with_a_note():
    pod = build_pod({"requests": {GPU: 1}})

    assert observe_pods(pod)[0].requests == {GPU: 1}
    assert f"refuses a request for {GPU} without an equal limit" in list_notes(pod)
