"""Node pools that can scale up, from `--pool` options."""

import re

import msgspec
import pytest

from mcs.errors import BadSettings
from mcs.events.constraints import Taint
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.nodes.node_pools import (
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
        name="a100",
        nodes=0,
        limit=8,
        allocatable={"cpu": 96_000, "memory": 1 << 40, GPU: 8},
        min_priority=-10,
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
        ("a100=8cpu,max=0", "max=0 is invalid: use a number from 1 to 999999"),
        ("a100=8cpu,max=many", "max=many is invalid"),
        ("a100=8cpu,max=1,x:Never", "'x:Never' is not an amount, label or taint"),
    ],
)
def test_an_invalid_pool_option_is_refused_with_an_example(text, words):
    with pytest.raises(BadSettings) as caught:
        parse_node_pool_option(text)

    assert words in str(caught.value)
    assert str(caught.value).endswith("Example: a100=8xnvidia.com/gpu,96cpu,1Ti,max=8")


def test_the_documented_pool_example_makes_a_gpu_pod_wait_for_a_new_node():
    (pool,) = re.findall(
        r"nodePools\.(\w+)=\{(\S+)\}", read_page("administration/change-settings.md")
    )
    text = "=".join(pool)
    page = read_page("administration/autoscaling.md")
    world = World()
    world.join("onprem", node(cpu=1000))
    world.join("prod-b", msgspec.structs.replace(parse_node_pool_option(text), nodes=2))
    world.proxies("onprem", proxy("train-7", requests={GPU: 8}))
    world.cycle()
    world.delegates("prod-b", "onprem", delegate("train-7.1", problem="no node has a GPU"))
    world.tick(times=40)

    sentence = to_plain_text(describe_pod_state(world.state, "train-7"))
    assert f"\n{sentence[0].upper()}{sentence[1:]}.\n" in page


def test_a_pool_that_fits_any_pod_cannot_have_a_node_limit():
    with pytest.raises(BadSettings, match="Remove max=3"):
        parse_node_pool_option("auto=any,max=3")


def test_only_limited_resources_count_as_scale_up_capacity():
    a100 = msgspec.structs.replace(parse_node_pool_option(f"a100=8x{GPU},96cpu,max=3"), nodes=1)
    full = msgspec.structs.replace(parse_node_pool_option("old=4cpu,max=1"), nodes=2)
    limited = sum_scale_up_capacity([parse_node_pool_option("auto=any,16cpu")])

    assert sum_scale_up_capacity([a100, full]) == {"cpu": 192_000, GPU: 16}
    assert (limited["cpu"], GPU in limited) == (16_000, False)
    assert sum_scale_up_capacity([parse_node_pool_option("auto=any,1Gi")]) == {}
