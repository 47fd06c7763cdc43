"""Events that change several projections."""

from typing import get_args

import msgspec
import pytest

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events import subjects
from mcs.events.observations import (
    DelegateGone,
    End,
    Observation,
    OperatorAction,
    ProxyDeleting,
    ProxyGone,
)
from mcs.projections.observation_folds import OBSERVATION_FOLDS
from tests.log_builder import World, delegate, node, pod, pods, proxy

SCHEMA_WITH_LOCAL_PODS = 3


def test_no_eviction_is_decided_if_both_the_delegate_and_its_proxy_are_already_gone():
    """Otherwise every later cycle would look up a placement that no longer exists."""
    world = World()
    world.join("c1", node(), proxies=[proxy("u1")])
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1"))
    named = {"namespace": "default", "name": "pod-u1"}
    world.delegates("c1", "c1", DelegateGone(placement="u1.1", **named, end=End.DELETED))
    world.proxies("c1", ProxyGone(uid="u1", **named))

    assert compute_cycle_decisions(world.state) == ()
    assert world.state.ledger.attention == {}


def test_a_release_frees_the_reservation_of_a_delegate_that_was_never_observed():
    """It may never be created, and then its end is never observed (simulator seed 71)."""
    world = World()
    world.join("c1", proxies=[proxy("u1")])
    world.join("c2", node())
    world.cycle()
    assert world.state.inventory.get_used("c2", "n1") != {}
    named = {"namespace": "default", "name": "pod-u1"}
    world.proxies("c1", ProxyDeleting(uid="u1", **named))
    world.command(id="1", verb=OperatorAction.RELEASE, cluster="c1", **named)
    world.cycle()

    assert world.state.inventory.get_used("c2", "n1") == {}


def test_a_bound_delegate_uses_capacity_until_it_is_gone_even_if_its_proxy_was_released():
    world = World()
    world.join("c1", proxies=[proxy("u1")])
    world.join("c2", node())
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1"))
    named = {"namespace": "default", "name": "pod-u1"}
    world.proxies("c1", ProxyDeleting(uid="u1", **named))
    world.command(id="1", verb=OperatorAction.RELEASE, cluster="c1", **named)
    world.cycle()
    assert world.state.inventory.get_used("c2", "n1") != {}

    world.delegates("c2", "c1", DelegateGone(placement="u1.1", **named, end=End.DELETED))
    assert world.state.inventory.get_used("c2", "n1") == {}


def test_a_resync_by_an_older_agent_version_keeps_the_proxies_that_it_cannot_report():
    """An older agent lists no pods that could run locally, but a newer agent may return."""
    world = World()
    world.join("c2", node())
    world.join("c1", proxies=[proxy("u1", may_stay=True), proxy("u2")])
    assert len(world.cycle()) == 2
    world.proxies("c1", proxy("u3", may_stay=True, cpu=5000))
    world.cycle()

    world.resync("c1", subjects.PROXY, schema=SCHEMA_WITH_LOCAL_PODS - 1)
    assert [event.uid for event in compute_cycle_decisions(world.state)] == ["u2"]
    assert world.state.backlog.proxies["u3"].is_awaiting_placement

    world.resync("c1", subjects.PROXY)
    assert [event.uid for event in compute_cycle_decisions(world.state)] == ["u1", "u2"]
    assert "u3" not in world.state.backlog.proxies


def test_a_local_pod_is_not_placed_again_after_an_older_agent_version_reports_it_as_gone():
    """That agent reports the pod as vanished."""
    world, here = World(), proxy("u1", may_stay=True)
    world.join("c1", node(), proxies=[here])
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", name=here.name, node="n1"))
    world.resync("c1", subjects.PROXY, schema=SCHEMA_WITH_LOCAL_PODS - 1)
    world.cycle()
    named = {"namespace": "default", "name": here.name}
    world.delegates("c1", "c1", DelegateGone(placement="u1.1", **named, end=End.UNKNOWN))

    world.resync("c1", subjects.PROXY, proxy("u1", digest=""))

    assert compute_cycle_decisions(world.state) == ()


def test_one_event_with_many_pods_gives_the_same_state_as_one_event_per_pod():
    one, many = World(), World()
    for world in (one, many):
        world.join("c1", node("n1"), node("n2"))
    each = (("p1", "n1", 100), ("p2", "n2", 50), ("p3", "n1", 100), ("p1", "n2", 50))
    one.capacity("c1", *[pod(*fields) for fields in each])
    many.capacity("c1", pods(*each))

    for name, used in (("n1", {"cpu": 100, "pods": 1}), ("n2", {"cpu": 100, "pods": 2})):
        assert one.state.inventory.get_used("c1", name) == used
        assert many.state.inventory.get_used("c1", name) == used
    assert one.state.inventory.digest() == many.state.inventory.digest()


@pytest.mark.parametrize("wrong", [{"node": (0, 1, 2)}, {"request": (0, 0)}, {"namespaces": ()}])
def test_an_event_with_many_pods_is_skipped_if_its_field_lists_differ_in_length(wrong):
    world = World()
    world.join("c1", node("n1"), node("n2"))
    event = pods(("p1", "n1", 100), ("p2", "n2", 50), ("p3", "n1", 100))
    world.capacity("c1", msgspec.structs.replace(event, **wrong))

    assert world.state.skipped["columns of different lengths"].count == 1
    assert world.state.inventory.get_used("c1", "n1") == {}


def test_every_observation_type_has_a_function_that_folds_it():
    assert set(OBSERVATION_FOLDS) == set(get_args(Observation))
