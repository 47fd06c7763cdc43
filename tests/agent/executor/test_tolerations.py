"""The executor adds an implied toleration only where a taint requires it."""

from types import SimpleNamespace

import msgspec
import pytest

from mcs.agent.executor.tolerations import find_missing_tolerations
from mcs.events.constraints import Taint
from mcs.kubernetes.kinds import PodSpec, TolerationSpec
from tests.log_builder import node

GPU = "nvidia.com/gpu"
GPU_TAINT = Taint(key=GPU, value="present", effect="NoSchedule")
GPU_TOLERATION = {"key": GPU, "operator": "Exists", "effect": "NoSchedule"}


def find_missing(*, on_node=(), in_pool=(), stated=(), admitted=()):
    context = SimpleNamespace(
        nodes=SimpleNamespace(real={"n1": node(taints=on_node)}),
        observer=SimpleNamespace(capacity=SimpleNamespace(list_pool_taints=lambda: in_pool)),
    )
    spec = {"containers": [{"resources": {"requests": {GPU: "1"}}}], "tolerations": stated}
    return find_missing_tolerations(context, msgspec.convert(spec, PodSpec), admitted)


@pytest.mark.parametrize("where", ["on_node", "in_pool"])
def test_a_gpu_pod_gets_the_toleration_for_a_tainted_node_or_pool(where):
    assert find_missing(**{where: (GPU_TAINT,)}) == [GPU_TOLERATION]


def test_a_delegate_gets_only_the_tolerations_that_match_a_taint_in_the_target():
    admitted = [TolerationSpec(key=key, operator="Exists") for key in ("sandbox", "spot")]

    missing = find_missing(on_node=(Taint(key="spot", effect="NoSchedule"),), admitted=admitted)

    assert missing == [{"key": "spot", "operator": "Exists"}]


def test_no_toleration_is_added_for_a_taint_that_the_pod_already_tolerates():
    assert find_missing(on_node=(GPU_TAINT,), stated=[{"operator": "Exists"}]) == []
