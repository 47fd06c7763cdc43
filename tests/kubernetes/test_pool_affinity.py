"""The node affinity of a delegate rules out the new nodes of closed pools, whatever it selects."""

import msgspec
import pytest

from mcs.decisions.capacity.node_fit import find_node_exclusion
from mcs.events.node_pools import NodePoolObserved
from mcs.kubernetes.kinds import PodSpec
from mcs.kubernetes.pods.constraints import extract_scheduling_constraints
from mcs.kubernetes.pool_affinity import (
    MAX_HOSTS,
    add_node_requirements,
    build_closed_pools_requirements,
    build_existing_nodes_requirements,
)
from mcs.names import Keys
from mcs.projections.nodes import NodeState
from tests.log_builder import node

HOST, KARPENTER = "kubernetes.io/hostname", "karpenter.sh/nodepool"
EXISTS = {"matchExpressions": [{"key": "zone", "operator": "Exists"}]}
BY_NAME = {"matchFields": [{"key": "metadata.name", "operator": "NotIn", "values": ["x"]}]}


def requiring(*terms):
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [*terms]}}
    return {"affinity": {"nodeAffinity": required}}


def may_run(spec, labels):
    constraints = extract_scheduling_constraints(msgspec.convert(spec, PodSpec))
    state = NodeState.from_observation("c2", node(labels={"zone": "a", **labels}), 0)
    return find_node_exclusion(constraints, state) is None


@pytest.mark.parametrize("spec", [{}, requiring(EXISTS), requiring({}, BY_NAME, EXISTS)])
def test_no_term_of_the_pod_admits_a_closed_pool(spec):
    pools = [
        NodePoolObserved(name="declared", nodes=0),
        *(NodePoolObserved(name=name, nodes=0, labels={KARPENTER: name}) for name in ("k", "open")),
    ]
    nodes = [node(pool="undeclared", labels={"agentpool": "undeclared"})]

    requirements = build_closed_pools_requirements(nodes, pools, ["open"], Keys())
    restricted = add_node_requirements(spec, requirements)

    assert may_run(restricted, {KARPENTER: "open"})
    assert not may_run(restricted, {KARPENTER: "k"})
    assert not may_run(restricted, {"cloud.google.com/gke-nodepool": "declared"})
    assert not may_run(restricted, {"agentpool": "undeclared"})


def test_a_pod_that_matched_no_node_still_matches_none():
    assert not may_run(add_node_requirements(requiring({}), EXISTS["matchExpressions"]), {})


def test_a_pod_for_an_existing_node_is_limited_to_existing_nodes_starting_with_its_pool():
    nodes = {
        f"n{each}": node(f"n{each}", pool=str(each % 2), labels={HOST: f"h{each}"})
        for each in range(300)
    }

    (requirement,) = build_existing_nodes_requirements(nodes, "n99")

    assert (requirement["values"][0], len(requirement["values"])) == ("h99", MAX_HOSTS)
    assert all(int(host[1:]) % 2 for host in requirement["values"])
    assert not may_run(add_node_requirements({}, [requirement]), {HOST: "new"})
