"""Forecasts for a federation in which a pod group runs only in part."""

import pytest

from mcs.events.forecasts import Forecast, NoForecastCause
from mcs.planning.forecast import forecast
from tests.log_builder import node, proxy
from tests.support.partial_groups import JOB, RAY, REPLICAS, lose_node, wait_for_evictions

# A deadline makes the end of a pod predictable without any earlier runs.
ENDS = {"deadline_s": 900}


@pytest.mark.parametrize("kind", [JOB, RAY, REPLICAS], ids=["gang", "inferred", "replicas"])
def test_a_member_that_needs_the_nodes_of_its_own_group_gets_no_start_time(kind):
    world = lose_node({**kind, **ENDS}, room=0)
    world.proxies("c1", proxy("other"))

    forecasts = forecast(world.state, ["b3", "other"])

    assert forecasts["b3"] == Forecast(cause=NoForecastCause.WAITS_FOR_GROUP)
    assert forecasts["other"].likely_s


def test_a_member_that_waits_for_another_workload_gets_a_start_time():
    world = lose_node(JOB, room=0)
    world.capacity("c2", node(cpu=800))
    world.proxies("c1", proxy("other", priority=9, **ENDS))
    assert world.place() == {"other": "c2"}
    world.report("other")

    assert forecast(world.state, ["b3"])["b3"].likely_s


def test_a_pod_of_a_working_job_gets_a_start_time_until_it_names_a_command():
    world = lose_node({**JOB, **ENDS, "size": 1})
    assert forecast(world.state, ["b3"])["b3"].likely_s

    wait_for_evictions(world, 61)

    assert forecast(world.state, ["b3"])["b3"].likely_s is None
