"""Log lines about a pod have the same fields in its source, its target and the scheduler."""

import pytest

from mcs.events.decisions import ClusterLost
from mcs.kubernetes.kinds import Metadata, Pod
from mcs.runtime.log_fields import (
    get_decision_log_fields,
    get_placement_log_fields,
    get_proxy_log_fields,
)
from tests.log_builder import World, node, proxy


@pytest.fixture
def world():
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1"))
    return world


def test_structured_logs_use_the_same_pod_fields_for_a_proxy_its_placement_and_its_decision(world):
    (placed,) = world.cycle()
    metadata = Metadata(name="pod-u1", namespace="default", uid="u1")

    of_proxy = get_proxy_log_fields(Pod(metadata=metadata))

    assert of_proxy == {"pod": "default/pod-u1", "uid": "u1"}
    assert get_decision_log_fields(placed) == {**of_proxy, "placement": "u1.1"}
    assert get_placement_log_fields(
        world.state.ledger.placements["u1.1"]
    ) == get_decision_log_fields(placed)


def test_a_decision_about_a_cluster_adds_no_pod_fields_to_structured_logs():
    assert get_decision_log_fields(ClusterLost(cluster="c1")) == {}
