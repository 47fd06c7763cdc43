"""A pod matches a Karpenter NodePool unless the NodePool rules the pod out."""

import msgspec
import pytest

from mcs.decisions.capacity.node_fit import fits_empty_node
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement, Taint, Toleration
from mcs.kubernetes.nodes.karpenter_pools import KarpenterPool, build_karpenter_pool_observation
from mcs.projections.prospective_nodes import build_prospective_node

GPU = "nvidia.com/gpu"
ARCH, OS = "kubernetes.io/arch", "kubernetes.io/os"
CAPACITY_TYPE = "karpenter.sh/capacity-type"
GENERATION = "karpenter.k8s.aws/instance-generation"
INSTANCE_TYPE = "node.kubernetes.io/instance-type"


def requirement(text):
    """Parse a requirement such as `zone In a b`."""
    key, operator, *values = text.split()
    return Requirement(key=key, operator=operator, values=tuple(values))


def observe(*requirements, taints=(), spec=None, status=None, initialized=None, **metadata):
    """Return the observation of a NodePool in the form that Karpenter 1.14 writes."""
    template = {
        "metadata": {"labels": {"pool": "burst"}},
        "spec": {
            "requirements": [msgspec.to_builtins(requirement(each)) for each in requirements],
            "taints": [{"key": key, "effect": "NoSchedule"} for key in taints],
        },
    }
    manifest = {
        "metadata": {"name": "burst", **metadata},
        "spec": {"template": template, **(spec or {})},
        "status": status or {},
    }
    pool = msgspec.convert(manifest, KarpenterPool)
    return build_karpenter_pool_observation(pool, initialized or {})


def fits(pool, *affinity, requests=None, selector=None):
    constraints = Constraints(
        selector=selector or {},
        affinity=(NodeSelectorTerm(labels=tuple(map(requirement, affinity))),)
        if affinity
        else None,
        tolerations=(Toleration(operator="Exists"),),
    )
    return fits_empty_node(requests or {}, constraints, build_prospective_node("c2", pool, "n"))


def test_a_new_node_has_the_labels_and_taints_that_its_pool_fixes():
    found = observe(f"{ARCH} In amd64", "zone In a b", taints=["gpu"])

    assert (found.name, found.limit) == ("burst", 0)
    assert found.taints == (Taint(key="gpu", effect="NoSchedule"),)
    assert found.labels == {"karpenter.sh/nodepool": "burst", ARCH: "amd64", "pool": "burst"}


@pytest.mark.parametrize(
    ("of_pool", "selected", "matches"),
    [
        ([f"{CAPACITY_TYPE} In spot on-demand"], f"{CAPACITY_TYPE}=spot", True),
        ([f"{CAPACITY_TYPE} In spot on-demand"], f"{CAPACITY_TYPE}=reserved", False),
        ([f"{ARCH} In amd64"], f"{ARCH}=arm64", False),
        ([f"{ARCH} NotIn arm64"], f"{ARCH}=amd64", True),
        ([f"{ARCH} NotIn arm64"], f"{ARCH}=arm64", False),
        ([f"{OS} In linux windows"], f"{OS}=windows", True),
        (["team Exists"], "team=red", True),
        (["team DoesNotExist"], "team=red", False),
        ([f"{GENERATION} Gt 2"], f"{GENERATION}=3", True),
        ([f"{GENERATION} Gt 2"], f"{GENERATION}=2", False),
        ([f"{GENERATION} Gt 2"], f"{GENERATION}=new", False),
        ([f"{GENERATION} Gte 2", f"{GENERATION} Lte 2"], f"{GENERATION}=2", True),
        ([f"{GENERATION} Gte 2", f"{GENERATION} Lt 5"], f"{GENERATION}=5", False),
        ([], f"{ARCH}=arm64", True),
        ([], "topology.kubernetes.io/zone=us-west-2a", True),
        ([], "eks.amazonaws.com/compute-type=auto", True),
        ([], "karpenter.k8s.aws/instance-gpu-name=a10g", True),
        ([], "karpenter.sh/nodepool=other", False),
        ([], "kubernetes.io/hostname=n1", False),
        ([], "team=red", False),
    ],
)
def test_a_node_selector_matches_every_value_that_the_pool_allows(of_pool, selected, matches):
    key, value = selected.split("=")

    assert fits(observe(*of_pool), selector={key: value}) == matches


@pytest.mark.parametrize(
    ("of_pool", "of_pod", "matches"),
    [
        ("zone In a b", ["zone In b c"], True),
        ("zone In a b", ["zone NotIn a"], True),
        ("zone In a b", ["zone NotIn a", "zone NotIn b"], False),
        ("zone In a b", ["zone Exists"], True),
        ("zone In a b", ["zone DoesNotExist"], False),
        ("zone In a b", ["team NotIn red"], True),
        ("zone In a b", ["team Exists"], False),
        ("zone NotIn a", ["zone DoesNotExist"], True),
        ("zone Exists", ["zone NotIn a"], True),
        ("cpus In 4 8", ["cpus Gt 4"], True),
        ("cpus In 4 8", ["cpus Gt 8"], False),
        ("cpus Gt 2", ["cpus Lt 4"], True),
        ("cpus Gt 2", ["cpus Lt 4", "cpus NotIn 3"], False),
        ("cpus Gt 2", ["cpus Lt many"], False),
        ("cpus Gt 2", ["cpus Resembles 3"], False),
    ],
)
def test_node_affinity_matches_if_one_value_satisfies_the_pool_and_the_pod(
    of_pool, of_pod, matches
):
    assert fits(observe(of_pool), *of_pod) == matches


def test_a_selector_and_an_affinity_must_agree_on_a_value():
    assert not fits(observe("zone In a b"), "zone In b", selector={"zone": "a"})


@pytest.mark.parametrize(
    ("pool", "resource", "matches"),
    [
        (observe(f"{INSTANCE_TYPE} In p3.8xlarge p3.16xlarge", taints=[GPU]), GPU, True),
        (observe(), GPU, True),
        (observe(spec={"limits": {"cpu": "100"}}), "amd.com/gpu", True),
        (observe("karpenter.k8s.aws/instance-family In m5 trn1"), "aws.amazon.com/neuron", True),
        (observe("karpenter.azure.com/sku-family In N"), GPU, True),
        (observe(taints=["example.com/fpga"]), "example.com/fpga", True),
        (observe(status={"resources": {"example.com/fpga": "1"}}), "example.com/fpga", True),
        (observe(), "example.com/fpga", False),
        (observe(spec={"limits": {GPU: 0}}, taints=[GPU]), GPU, False),
        (observe("karpenter.k8s.aws/instance-category In c m r"), GPU, False),
        (observe(f"{INSTANCE_TYPE} In m5.large t3.small"), GPU, False),
        (observe("karpenter.azure.com/sku-family In D"), GPU, False),
    ],
)
def test_a_pool_offers_devices_unless_it_rules_them_out(pool, resource, matches):
    assert fits(pool, requests={resource: 1}) == matches


@pytest.mark.parametrize(
    ("launched", "initialized", "remaining"),
    [
        pytest.param((1, 8), (0, 0), 16, id="the first machine boots"),
        pytest.param((2, 16), (1, 7), 9, id="the second machine boots"),
        pytest.param((1, 8), (1, 7), 8, id="the limit applies to the capacity"),
        pytest.param((0, 0), (1, 7), 9, id="the status is out of date"),
        pytest.param((3, 24), (3, 21), 0, id="the limit is exceeded"),
    ],
)
def test_only_initialized_nodes_count_against_the_limits(launched, initialized, remaining):
    found = observe(
        spec={"limits": {"cpu": "16"}},
        status={"resources": {"nodes": launched[0], "cpu": launched[1]}},
        initialized={"nodes": initialized[0], "cpu": initialized[1] * 1000},
    )

    assert found.allocatable["cpu"] == remaining * 1000


def test_a_pool_whose_last_machine_boots_still_takes_pods():
    assert observe(spec={"limits": {"nodes": "1"}}, status={"resources": {"nodes": "1"}})


@pytest.mark.parametrize(
    "fields",
    [
        {"status": {"conditions": [{"type": "Ready", "status": "False"}]}},
        {"deletionTimestamp": "2026-01-01T00:00:00Z"},
        {"spec": {"limits": {"nodes": "2"}}, "initialized": {"nodes": 2}},
        {"spec": {"limits": {"cpu": "many"}}},
        {"spec": {"replicas": 10}},
        {"spec": {"replicas": 0}},
    ],
)
def test_a_pool_that_cannot_scale_up_is_not_reported(fields):
    assert observe(**fields) is None
