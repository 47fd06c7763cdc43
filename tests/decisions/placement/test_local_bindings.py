"""A pod that its source has bound uses capacity before any placement or capacity report says so."""

import pytest

from mcs.events.observations import DelegateRejected
from tests.decisions.gang_world import GangWorld
from tests.log_builder import pod, proxy

BOUND = proxy("bound", may_stay=True, ungated=True, local_node="n1")
NEXT = proxy("next", pinned_to="c1")


def test_the_cycle_that_records_a_binding_does_not_book_its_capacity_again():
    world = GangWorld(1)
    world.proxies("c1", BOUND, NEXT)
    assert world.place() == {"bound": "c1"}


def test_a_bound_pod_uses_capacity_while_its_remote_placement_is_withdrawn():
    world = GangWorld(1, 9)
    world.proxies("c1", proxy("bound", may_stay=True))
    assert world.place() == {"bound": "c2"}
    world.proxies("c1", BOUND, NEXT)
    assert world.place() == {}

    world.remove("bound")
    assert world.place() == {"next": "c1"}


def test_a_bound_pod_uses_capacity_after_its_source_has_rejected_the_placement():
    world = GangWorld(1)
    world.proxies("c1", BOUND)
    world.place()
    rejected = DelegateRejected(placement="bound.1", namespace="default", name="d", reason="Denied")
    world.delegates("c1", "c1", rejected)
    world.proxies("c1", NEXT)
    assert world.place() == {}


@pytest.mark.parametrize("reports", [(), (pod("bound", "n1", 200),)])
def test_a_bound_pod_counts_only_once(reports):
    world = GangWorld(2)
    world.capacity("c1", *reports)
    world.proxies("c1", BOUND, NEXT)
    assert world.place() == {"bound": "c1", "next": "c1"}
