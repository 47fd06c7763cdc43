"""Tolerations that a pod has although its user did not declare them."""

import pytest

from mcs.decisions.capacity.taints import is_tolerated
from mcs.events.constraints import Taint
from mcs.kubernetes.observations import observe_proxy
from mcs.kubernetes.pods.user_pod import reconstruct_user_pod
from mcs.planning.workloads.discovery import find_workloads
from tests.kubernetes.proxies import ELECTED, KEYS, admitted, as_read

GPU = "nvidia.com/gpu"
MAIN = {"name": "main"}
WITH_GPU = {"name": "gpu", "resources": {"requests": {GPU: "1"}, "limits": {GPU: "1"}}}
SANDBOX = {"key": "sandbox", "operator": "Exists", "effect": "NoSchedule"}


def create_proxy(annotations=None, written=None, **spec):
    """Return a proxy whose client wrote only the containers."""
    metadata = {
        "name": "a",
        "annotations": ELECTED | (annotations or {}),
        "managedFields": [{"fieldsV1": {"f:spec": {"f:containers": written or {}}}}],
    }
    return as_read(admitted({"metadata": metadata, "spec": {"containers": [MAIN], **spec}}))


def tolerates(observed, key, effect="NoSchedule"):
    return is_tolerated(Taint(key=key, value="x", effect=effect), observed.constraints.tolerations)


@pytest.mark.parametrize("field", ["containers", "initContainers"])
def test_a_pod_tolerates_the_taint_of_an_extended_resource_that_it_requests(field):
    observed = observe_proxy(create_proxy(**{field: [WITH_GPU]}), KEYS)

    assert tolerates(observed, GPU)
    assert not tolerates(observed, GPU, "NoExecute")
    assert not tolerates(observed, "amd.com/gpu")


@pytest.mark.parametrize(
    ("name", "amount"),
    [("cpu", "1"), ("hugepages-2Mi", "2Mi"), ("a.kubernetes.io/b", "1"), (GPU, "0")],
)
def test_standard_resources_and_zero_gpus_imply_no_toleration(name, amount):
    container = MAIN | {"resources": {"requests": {name: amount}}}

    assert not observe_proxy(create_proxy(containers=[container]), KEYS).constraints.tolerations


def test_a_template_with_only_a_gpu_limit_tolerates_the_gpu_taint():
    container = MAIN | {"resources": {"limits": {GPU: 1}}}
    pod = {"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [container]}}
    (template,) = find_workloads([pod]).templates

    assert tolerates(template.observe_proxies(KEYS, numbers=[0], source="c1", created="")[0], GPU)


def test_a_gpu_limit_still_counts_as_a_request_in_a_namespace_with_a_limit_range():
    written = {'k:{"name":"gpu"}': {"f:resources": {"f:limits": {f"f:{GPU}": {}}}}}
    annotations = {"kubernetes.io/limit-ranger": "LimitRanger plugin set: cpu request"}

    observed = observe_proxy(create_proxy(annotations, written, containers=[WITH_GPU]), KEYS)

    assert observed.requests.keys() == {GPU}
    assert tolerates(observed, GPU)


def test_tolerations_added_by_admission_are_observed_but_omitted_from_the_restored_pod_spec():
    proxy = create_proxy(tolerations=[SANDBOX])

    assert tolerates(observe_proxy(proxy, KEYS), "sandbox")
    assert "tolerations" not in reconstruct_user_pod(proxy, KEYS).spec


def test_a_memory_pressure_toleration_added_by_admission_is_omitted_from_the_observation():
    pressure = SANDBOX | {"key": "node.kubernetes.io/memory-pressure"}

    observed = observe_proxy(create_proxy(tolerations=[pressure]), KEYS)

    assert observed == observe_proxy(create_proxy(), KEYS)
