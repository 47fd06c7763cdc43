"""The status of clusters follows from the decisions in their order."""

import contextlib

import msgspec
import pytest

from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    Policy,
    PolicyActivated,
    SchedulerHeartbeat,
)
from mcs.log.cluster_status import ClusterRemoval, ClusterStatus
from tests.support.members import Log, running
from tools.polling import eventually


@contextlib.asynccontextmanager
async def read(log, set_schema=lambda _: None):
    cluster_status = ClusterStatus(log.broker.connect())
    async with running(cluster_status):
        await eventually(cluster_status.caught_up.is_set)
        cluster_status.subscribe_to_schema_version(set_schema)
        yield cluster_status


async def test_a_lost_cluster_leaves_the_set_of_lost_clusters_when_it_recovers():
    log = Log()
    log.decide(ClusterLost(cluster="c2"), ClusterLost(cluster="c3"))
    log.decide(ClusterRecovered(cluster="c2"))
    async with read(log) as cluster_status:
        assert cluster_status.lost == {"c3"}


async def test_removing_a_cluster_clears_its_lost_status_and_records_the_log_position():
    log = Log()
    log.decide(ClusterLost(cluster="c2"))
    sequence = log.decide(ClusterRemoved(cluster="c2"), based_on=17)
    async with read(log) as cluster_status:
        assert cluster_status.lost == set()
        assert cluster_status.removed == {"c2": ClusterRemoval(sequence=sequence, based_on=17)}


async def test_cluster_status_subscribers_are_notified_only_of_events_about_a_cluster():
    log, calls = Log(), []
    async with read(log) as cluster_status:
        cluster_status.subscribe(calls.append)
        log.decide(SchedulerHeartbeat())
        log.decide(ClusterLost(cluster="c2"))

        await eventually(lambda: calls)
    assert calls == ["c2"]


@pytest.mark.parametrize("when", ["before", "after"])
async def test_an_agent_warns_if_the_scheduler_supports_only_an_older_schema(
    when, caplog, monkeypatch
):
    monkeypatch.setattr("mcs.log.cluster_status.SCHEMA", 2)
    log = Log()
    caplog.set_level("INFO")
    activated = PolicyActivated(rules=1, schema=1, version="old", policy=Policy())
    if when == "before":
        log.decide(activated)
    async with read(log) as cluster_status:
        if when == "after":
            log.decide(activated)
        await eventually(lambda: "this agent supports schema 2" in caplog.text)
        caplog.clear()
        log.decide(msgspec.structs.replace(activated, schema=2))
        await eventually(lambda: cluster_status.schema == 2)
    assert "omits newer events" not in caplog.text


async def test_the_schema_version_is_passed_to_a_callback_at_startup_and_whenever_it_changes(
    monkeypatch,
):
    monkeypatch.setattr("mcs.log.cluster_status.SCHEMA", 2)
    log, schemas = Log(), []
    activated = PolicyActivated(rules=1, schema=1, version="old", policy=Policy())
    log.decide(msgspec.structs.replace(activated, schema=2))
    log.decide(activated)
    async with read(log, set_schema=schemas.append):
        log.decide(msgspec.structs.replace(activated, schema=9))
        await eventually(lambda: len(schemas) == 2)

    assert schemas == [1, 2]


async def test_the_schema_version_callback_is_not_called_before_a_policy_activated_event():
    log, schemas = Log(), []
    async with read(log, set_schema=schemas.append):
        log.decide(SchedulerHeartbeat())
        log.decide(ClusterLost(cluster="c2"))

    assert schemas == []
