"""Tests for the metrics of the event log, API writes, controllers and the scheduler's state."""

from typing import get_args

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.metrics import (
    instrument_api_client,
    instrument_event_log,
    register_controller_metrics,
    register_state_metrics,
)
from mcs.errors import NotFound, Uncertain
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.ports import Stream
from mcs.runtime.counters import CounterName
from mcs.runtime.workqueue import WorkQueue
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import AppendOutcome, MemoryBroker
from tests.log_builder import World, node, proxy


def metered():
    registry = CollectorRegistry()
    connection = MemoryBroker(SystemClock()).connect()
    return connection, instrument_event_log(connection, SystemClock(), registry), registry


def messages():
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    observations = [(subject, data) for _, subject, _, data in world.observations]
    return observations, [(subject, data) for _, subject, data, _ in world.decisions]


def value(registry, name, **labels):
    return registry.get_sample_value(name, labels)


async def test_the_event_metric_counts_events_after_they_are_stored_in_the_log():
    _, log, registry = metered()
    observations, decisions = messages()
    for message in observations:
        await log.append([message])
    await log.append(decisions)

    counted = "mcs_events_appended_total"
    assert value(registry, counted, stream="OBSERVATIONS", event="proxy.observed") == 1
    assert value(registry, counted, stream="OBSERVATIONS", event="resync.started") == 2
    assert value(registry, counted, stream="DECISIONS", event="pod.placed") == 1
    count = value(registry, "mcs_append_seconds_count", stream="OBSERVATIONS")
    assert count == len(observations)


async def test_events_of_an_unacknowledged_append_are_not_counted():
    connection, log, registry = metered()
    connection.fate = lambda _: AppendOutcome.LOST
    (message, *_), _ = messages()

    with pytest.raises(Uncertain):
        await log.append([message])

    name = "mcs_events_appended_total"
    assert value(registry, name, stream="OBSERVATIONS", event="cluster.joined") is None


async def test_the_cycle_duration_metric_spans_from_reading_observations_to_storing_decisions():
    _, log, registry = metered()
    observations, decisions = messages()
    await log.append([observations[0]])
    reader = await log.read(Stream.OBSERVATIONS)
    await reader.next()

    await log.append(decisions)
    # No observations were read before this append, so it is not a cycle.
    await log.append([decisions[0]])

    assert value(registry, "mcs_cycle_seconds_count") == 1


async def test_a_heartbeat_of_an_idle_scheduler_does_not_count_as_a_cycle():
    _, log, registry = metered()
    observations, _ = messages()
    await log.append([observations[0]])
    await (await log.read(Stream.OBSERVATIONS)).next()

    world = World()
    world.mark()
    await log.append([(subject, data) for _, subject, data, _ in world.decisions[-1:]])

    assert value(registry, "mcs_cycle_seconds_count") == 0


async def test_api_writes_are_counted_by_result():
    registry = CollectorRegistry()
    cluster = instrument_api_client(MemoryCluster("c1", SystemClock()), registry)
    await cluster.create(NAMESPACES, {"metadata": {"name": "a"}})
    await cluster.patch(NAMESPACES, "a", {"metadata": {"labels": {"x": "y"}}})
    await cluster.get(NAMESPACES, "a")
    with pytest.raises(NotFound):
        await cluster.delete(PODS, "nothing", namespace="default")

    name = "mcs_api_writes_total"
    assert value(registry, name, verb="create", kind="namespaces", result="ok") == 1
    assert value(registry, name, verb="patch", kind="namespaces", result="ok") == 1
    assert value(registry, name, verb="delete", kind="pods", result="NotFound") == 1


def test_every_controller_counter_is_exported():
    registry = CollectorRegistry()
    counters = {(name, "x"): number for number, name in enumerate(get_args(CounterName), start=1)}
    register_controller_metrics(counters, {}, registry)

    samples = [sample for metric in registry.collect() for sample in metric.samples]
    assert {sample.name: sample.value for sample in samples} == {
        "mcs_workqueue_retries_total": 1,
        "mcs_append_retries_total": 2,
        "mcs_objects_skipped_total": 6,
        "mcs_frames_skipped_total": 3,
        "mcs_frames_missing_total": 4,
        "mcs_kubernetes_events_dropped_total": 5,
        "mcs_gateway_bytes_total": 7,
        "mcs_service_connections_refused_total": 8,
        "mcs_tunnel_sent_bytes_total": 9,
        "mcs_tunnel_received_bytes_total": 10,
        "mcs_tunnel_connections": 11,
        "mcs_tunnel_resets_total": 12,
        "mcs_tunnel_refusals_total": 13,
        "mcs_tunnel_limit_refusals_total": 14,
        "mcs_tunnel_lost_connections_total": 15,
        "mcs_dns_queries_total": 16,
    }


def test_the_depth_of_each_running_work_queue_is_exported():
    registry, queues = CollectorRegistry(), {}
    register_controller_metrics({}, queues, registry)
    queue = WorkQueue(None, SystemClock(), name="executor", workers=1)
    queue.add("a")
    assert value(registry, "mcs_workqueue_depth", queue="executor") is None

    queues["executor"] = queue

    assert value(registry, "mcs_workqueue_depth", queue="executor") == 1


def test_scheduler_gauges_reflect_the_current_state():
    registry = CollectorRegistry()
    world = World()
    world.join("c1", node("n1", cpu=100))
    world.proxies("c1", proxy("u1"))
    world.store("mcs.obs.c1.proxy", b"garbage")
    world.tick(1, 3)

    class Clock:
        def now(self):
            return world.now_ns / 1e9 + 2

    register_state_metrics(lambda: world.state, Clock(), registry)

    assert value(registry, "mcs_pods_waiting") == 1
    assert value(registry, "mcs_fold_lag_seconds") == pytest.approx(2, abs=0.01)
    assert value(registry, "mcs_cluster_observation_age_seconds", cluster="c1") == pytest.approx(
        5, abs=0.1
    )
    assert value(registry, "mcs_frames_skipped_total", reason="unreadable frame", writer="c1") == 1
    assert b"# HELP mcs_pods_waiting" in generate_latest(registry)
