"""Node pools that can scale up, from `--pool` options and from Karpenter NodePools."""

import re

import msgspec
import pytest

from mcs.errors import BadSettings
from mcs.events.constraints import Taint
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.nodes.node_pools import (
    KarpenterPool,
    build_karpenter_pool_observation,
    parse_node_pool_option,
    sum_scale_up_capacity,
)
from mcs.quantities import MAX_AMOUNT
from mcs.query.why.explanation import describe_pod_state
from mcs.text.styled_text import to_plain_text
from tests.docs.pages import read_page
from tests.log_builder import World, delegate, node, proxy

GPU = "nvidia.com/gpu"


def test_the_node_pool_option_is_parsed_into_node_resources_and_a_maximum_node_count():
    assert parse_node_pool_option("a100=8xnvidia.com/gpu,96cpu,1Ti,max=8") == NodePoolObserved(
        name="a100", nodes=0, limit=8, allocatable={"cpu": 96_000, "memory": 1 << 40, GPU: 8}
    )


def test_a_pool_option_can_have_node_labels_and_taints():
    found = parse_node_pool_option(
        "spot=500mcpu,max=1,cloud.google.com/gke-spot=true,gpu=yes:NoSchedule,old:NoExecute"
    )

    assert found.allocatable == {"cpu": 500}
    assert found.labels == {"cloud.google.com/gke-spot": "true"}
    assert found.taints == (
        Taint(key="gpu", value="yes", effect="NoSchedule"),
        Taint(key="old", effect="NoExecute"),
    )


def test_a_huge_cpu_amount_in_the_node_pool_option_is_capped_at_the_largest_supported_value():
    assert parse_node_pool_option(f"a100={'9' * 30}cpu,max=1").allocatable == {"cpu": MAX_AMOUNT}


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "does not begin with a pool name"),
        ("a100", "does not begin with a pool name"),
        ("=8cpu,max=1", "does not begin with a pool name"),
        ("a b=8cpu,max=1", "does not begin with a pool name"),
        ("a100=", "'' is not an amount"),
        ("a100=8gpu,max=1", "'8gpu' is not an amount"),
        ("a100=-1cpu,max=1", "'-1cpu' is not an amount"),
        ("a100=8cpu,1Zi,max=1", "'1Zi' is not an amount"),
        ("a100=8cpu,1ki,max=1", "'1ki' is not an amount"),
        ("a100=8cpu", "lacks max=NUMBER"),
        ("a100=max=3", "lacks the resources of a new node"),
        ("a100=8cpu,max=0", "lacks max=NUMBER"),
        ("a100=8cpu,max=many", "lacks max=NUMBER"),
        ("a100=8cpu,max=1,x:Never", "'x:Never' is not an amount, label or taint"),
    ],
)
def test_an_invalid_pool_option_is_refused_with_an_example(text, words):
    with pytest.raises(BadSettings) as caught:
        parse_node_pool_option(text)

    assert words in str(caught.value)
    assert str(caught.value).endswith("Example: a100=8xnvidia.com/gpu,96cpu,1Ti,max=8")


def test_the_documented_pool_example_makes_a_gpu_pod_wait_for_a_new_node():
    (text,) = re.findall(r"MCS_POOL='(\S+)'", read_page("administration/change-settings.md"))
    page = read_page("administration/autoscaling.md")
    world = World()
    world.join("onprem", node(cpu=1000))
    world.join("prod-b", msgspec.structs.replace(parse_node_pool_option(text), nodes=2))
    world.proxies("onprem", proxy("train-7", requests={GPU: 8}))
    world.cycle()
    world.delegates("prod-b", "onprem", delegate("train-7.1", problem="no node has a GPU"))
    world.tick(times=40)

    assert f"\nNow {to_plain_text(describe_pod_state(world.state, 'train-7'))}.\n" in page


def karpenter(spec=None, status=None, **metadata):
    """Return the observation of a NodePool in the form that Karpenter 1.14 writes."""
    template = {
        "metadata": {"labels": {"pool": "burst"}},
        "spec": {
            "requirements": [
                {"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]},
                {"key": "zone", "operator": "In", "values": ["a", "b"]},
            ],
            "taints": [{"key": "gpu", "effect": "NoSchedule"}],
        },
    }
    manifest = {
        "metadata": {"name": "burst", **metadata},
        "spec": {"template": template, **(spec or {})},
        "status": status or {},
    }
    return build_karpenter_pool_observation(msgspec.convert(manifest, KarpenterPool))


def test_the_scale_up_capacity_of_a_karpenter_pool_is_its_limits_minus_its_current_resources():
    found = karpenter(
        {"limits": {"cpu": "16", GPU: 4}}, {"resources": {"cpu": "1500m", GPU: "1", "nodes": "1"}}
    )

    assert (found.name, found.limit) == ("burst", 0)
    assert (found.allocatable["cpu"], found.allocatable[GPU]) == (14_500, 3)
    assert found.allocatable["memory"] == 1 << 50
    assert found.taints == (Taint(key="gpu", effect="NoSchedule"),)
    assert found.labels == {
        "karpenter.sh/nodepool": "burst",
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
        "pool": "burst",
    }


def test_a_karpenter_pool_that_exceeds_its_limits_has_no_scale_up_capacity():
    assert karpenter({"limits": {"cpu": "1"}}, {"resources": {"cpu": "4"}}).allocatable["cpu"] == 0


@pytest.mark.parametrize(
    "fields",
    [
        {"status": {"conditions": [{"type": "Ready", "status": "False"}]}},
        {"deletionTimestamp": "2026-01-01T00:00:00Z"},
        {"spec": {"limits": {"nodes": "2"}}, "status": {"resources": {"nodes": "2"}}},
        {"spec": {"limits": {"cpu": "many"}}},
    ],
)
def test_a_karpenter_pool_that_cannot_scale_up_is_not_reported(fields):
    assert karpenter(**fields) is None


def test_only_pools_with_a_cpu_limit_count_as_scale_up_capacity():
    def karpenter(**limits):
        stated = {"metadata": {"name": "any"}, "spec": {"limits": limits}}
        return build_karpenter_pool_observation(msgspec.convert(stated, KarpenterPool))

    a100 = msgspec.structs.replace(parse_node_pool_option(f"a100=8x{GPU},96cpu,max=3"), nodes=1)
    full = msgspec.structs.replace(parse_node_pool_option("old=4cpu,max=1"), nodes=2)

    assert sum_scale_up_capacity([a100, full]) == {"cpu": 192_000, GPU: 16}
    assert sum_scale_up_capacity([karpenter(cpu="16")])["cpu"] == 16_000
    assert sum_scale_up_capacity([karpenter(), karpenter(memory="1Gi")]) == {}
