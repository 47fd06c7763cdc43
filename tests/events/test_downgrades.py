"""Observations reach schedulers that know only an older schema."""

import pytest

from mcs.events import SCHEMA, downgrades
from mcs.events.constraints import Constraints, NodeSelectorTerm, Preference, Requirement
from mcs.events.downgrades import downgrade
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import DelegateDelayed, ObjectObserved, PodsObserved
from tests.log_builder import delegate, namespace, pod, pods, proxy

MANY = pods(("a", "n1", 1), ("b", "n2", 1))


@pytest.fixture
def newer(monkeypatch):
    """A version whose newest schema added ``pods.observed``; the one before it changed nothing."""
    monkeypatch.setattr(downgrades, "SCHEMA", SCHEMA + 2)

    def one_by_one(event):
        return tuple(event.each()) if isinstance(event, PodsObserved) else (event,)

    monkeypatch.setitem(downgrades.DOWNGRADES, SCHEMA + 2, one_by_one)


def test_downgrading_events_to_the_current_schema_leaves_them_unchanged():
    assert downgrade(MANY, SCHEMA) == (MANY,)


@pytest.mark.parametrize("schema", [SCHEMA, SCHEMA + 1])
def test_a_new_event_type_is_downgraded_to_events_that_older_schedulers_know(newer, schema):
    assert downgrade(MANY, schema) == tuple(MANY.each())
    assert downgrade(proxy(), schema) == (proxy(),)


def test_downgrading_leaves_events_unchanged_if_the_requested_schema_is_newer(newer):
    assert downgrade(MANY, SCHEMA + 2) == (MANY,)


def test_downgrading_to_schema_2_removes_the_flag_for_local_pods():
    assert downgrade(proxy(may_stay=True), 2) == (proxy(),)
    assert downgrade(proxy(may_stay=True), 3) == (proxy(may_stay=True),)


def test_downgrading_to_schema_3_removes_prospective_nodes():
    pool = NodePoolObserved(name="a100", nodes=1, limit=8, allocatable={"cpu": 1})
    assert downgrade(pool, 3) == (NodePoolObserved(name="a100", nodes=1),)
    assert downgrade(delegate("u.1", refused=True), 3) == (delegate("u.1"),)
    assert downgrade(pool, 4) == (pool,)


def test_downgrading_to_schema_1_drops_delegate_delayed_events():
    delayed = DelegateDelayed(placement="u.1", namespace="default", name="d", message="no webhook")
    assert downgrade(delayed, 1) == ()
    assert downgrade(delayed, 2) == (delayed,)


def test_downgrading_to_schema_3_removes_preferred_node_affinity():
    term = NodeSelectorTerm(labels=(Requirement(key="zone", operator="Exists"),))
    choosy = Constraints(selector={"a": "b"}, preferred=(Preference(weight=1, term=term),))
    plain = proxy(constraints=Constraints(selector={"a": "b"}))
    assert downgrade(proxy(constraints=choosy), 3) == (plain,)
    assert downgrade(proxy(constraints=choosy), 4) == (proxy(constraints=choosy),)


def test_downgrading_to_schema_4_removes_the_priorities_of_running_pods():
    high = ObjectObserved(kind="PriorityClass", name="high", value="1000")
    for now, before in (
        (high, ObjectObserved(kind="PriorityClass", name="high")),
        (namespace(), namespace()),
        (pod("a", "n1", 1, priority=5), pod("a", "n1", 1)),
        (pods(("a", "n1", 1, 5)), pods(("a", "n1", 1))),
    ):
        assert downgrade(now, 4) == (before,)
        assert downgrade(now, 5) == (now,)


@pytest.mark.parametrize("sources", [";only=", ";only=c1,c3", ";except=c1"])
def test_downgrading_to_schema_5_removes_the_allowed_sources_of_priority_classes(sources):
    plain = ObjectObserved(kind="PriorityClass", name="high", value="1000;default")
    closed = ObjectObserved(kind="PriorityClass", name="high", value=plain.value + sources)

    assert downgrade(closed, 5) == (plain,)
    assert downgrade(closed, 6) == (closed,)
