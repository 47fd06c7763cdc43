"""Changes of proxies become updates of their delegates."""

import pytest

from mcs.events.decisions import DelegateUpdated, PodPlaced
from mcs.events.observations import DelegateGone, End, Phase
from tests.log_builder import World, delegate, node, proxy


def running():
    world = World()
    world.join("c1")
    world.join("c2", node())
    world.proxies("c1", proxy())
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.cycle()
    return world


def updates(events):
    assert all(isinstance(event, DelegateUpdated) for event in events)
    return [(event.placement, event.digest) for event in events]


def test_a_delegate_is_updated_once_for_each_change_of_its_proxy():
    world = running()
    world.proxies("c1", proxy(digest="d2"))

    assert updates(world.cycle()) == [("u1.1", "d2")]
    assert world.cycle() == ()

    world.proxies("c1", proxy(digest="d3"), proxy(digest="d4"))
    assert updates(world.cycle()) == [("u1.1", "d4")]


def test_a_waiting_proxy_is_placed_with_its_latest_changes():
    world = World()
    world.join("c1")
    world.proxies("c1", proxy())
    world.cycle()
    world.proxies("c1", proxy(digest="d2"))
    assert world.cycle() == ()

    world.join("c2", node())
    (event,) = [event for event in world.cycle() if isinstance(event, PodPlaced)]
    assert event.digest == "d2"
    assert world.cycle() == ()


def test_a_delegate_that_is_gone_gets_no_changes():
    world = running()
    gone = DelegateGone(placement="u1.1", namespace="default", name="d", end=End.FAILED)
    world.delegates("c2", "c1", gone)
    world.cycle()
    world.proxies("c1", proxy(digest="d2"))

    assert world.cycle() == ()


@pytest.mark.parametrize("changed", [{"ended": True}, {"problem": "unreadable manifest"}])
def test_a_delegate_is_not_updated_if_its_proxy_is_reported_without_a_digest(changed):
    world = running()
    world.proxies("c1", proxy(digest="", **changed))

    assert world.cycle() == ()
