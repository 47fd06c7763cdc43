"""Nothing new reaches events, snapshots or state digests while an older schema is held.

The code of the release reads what the current agents and schedulers have written. If a test fails,
put the new behavior behind a switch in `mcs/events/features.py`, or add a step to `DOWNGRADES`.
"""

import json
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from mcs.events import SCHEMA
from mcs.events.downgrades import DOWNGRADES
from mcs.events.event import ADDED_IN_SCHEMA
from mcs.events.held_schemas import HOLDABLE_SCHEMAS
from mcs.testing.event_log import MemoryBroker
from mcs.testing.snapshots import MemorySnapshots
from mcs.testing.virtual_time import VirtualClock, run_virtually
from simulator import clusters
from simulator.campaign import suppress_logging
from simulator.plan import EnableFairSharing, Upgrade
from simulator.plan_generator import generate_plan
from simulator.runner import run
from tests.promises import RELEASES
from tests.rollback.observation_fields import list_fields
from tests.rollback.release_reader import list_problems_of_release
from tests.support.aged_log import age_log
from tests.support.releases import HELD_SCHEMAS, RELEASE_BY_SCHEMA, extract_release, run_python
from tools.aging.history import LogAge

pytestmark = pytest.mark.needs("git")

# The seeds cover plain pods, reservations, topology rules, groups, volumes and fair sharing.
SEEDS = (9, 30_000_003, 40_000_001, 50_000_002, 70_000_001, 80_000_001)
SOAK_SEEDS = [family * 10_000_000 + each for family in (0, *range(2, 10)) for each in range(11, 17)]


@pytest.fixture(params=HELD_SCHEMAS, scope="module")
def held(request):
    return request.param


@pytest.fixture(scope="module")
def release(held, tmp_path_factory):
    return extract_release(RELEASE_BY_SCHEMA[held], tmp_path_factory)


@pytest.fixture(autouse=True)
def _name_the_creator_of_simulated_pods(monkeypatch):
    monkeypatch.setattr(
        clusters, "build_proxy_mutator", partial(clusters.build_proxy_mutator, user="ann")
    )


def simulate(seed, schema):
    """Return the log of real agents and schedulers that run a workload with an event schema."""
    plan = generate_plan(seed)
    workload = tuple(each for each in plan.workload if not isinstance(each, Upgrade))
    plan = plan.replace(schema=schema, workload=workload, faults=(), trims=False)
    if schema == 10:
        # The scheduler refuses these options, and it holds this schema only in an existing log.
        older = tuple(replace(each, schema=schema) for each in plan.clusters)
        workload = tuple(each for each in workload if not isinstance(each, EnableFairSharing))
        plan = plan.replace(
            workload=workload, fair_sharing=False, weights={}, restart_after_s=45, clusters=older
        )
    # The run may end early, because some invariants hold only with the features of later schemas.
    with suppress_logging():
        result = run(plan, keep_trace=True)
    assert result.invariant != "crash", result.failure
    return result.log


def write_aged_log(schema):
    """Return a log that is long enough for compactions and other periodic work."""

    async def write():
        broker = MemoryBroker(VirtualClock())
        age = LogAge(hours=26, heartbeat_s=30, pods_per_hour=20, long_running_pods=5, schema=schema)
        await age_log(broker, MemorySnapshots(), age=age)
        return [each for stream in broker.streams.values() for each in stream.messages]

    return run_virtually(write())


def test_every_holdable_schema_has_a_release_and_the_previous_release_can_be_held():
    assert {*RELEASE_BY_SCHEMA, SCHEMA} == set(HOLDABLE_SCHEMAS)
    assert RELEASES[-1] in RELEASE_BY_SCHEMA.values()


@pytest.mark.parametrize(
    "seed", [*SEEDS, *(pytest.param(seed, marks=pytest.mark.soak) for seed in SOAK_SEEDS)]
)
def test_the_release_understands_and_recomputes_a_simulated_log(seed, held, release, tmp_path):
    assert list_problems_of_release(release, simulate(seed, held), tmp_path) == []


def test_the_release_understands_and_recomputes_a_log_with_a_compaction(held, release, tmp_path):
    messages = write_aged_log(held)

    assert any(b'"placement.restated"' in each.data for each in messages)
    assert list_problems_of_release(release, messages, tmp_path) == []


def test_the_release_reports_a_log_of_the_newest_schema(release, tmp_path):
    problems = "\n".join(list_problems_of_release(release, simulate(SEEDS[0], SCHEMA), tmp_path))

    assert "unknown field pod.placed.user" in problems
    assert "written by a newer mcs" in problems
    assert "mcs verify exits with code" in problems


def test_agents_remove_every_field_that_the_release_does_not_know(held, release):
    """This also covers the fields that no simulated workload sets."""
    done = run_python(release, Path(__file__).with_name("observation_fields.py"))
    known = set(json.loads(done.stdout))
    marks = [
        ADDED_IN_SCHEMA[each] for each in ADDED_IN_SCHEMA if each > held and each in DOWNGRADES
    ]
    fields = dict(list_fields())
    removed = tuple(
        f"{path}/"
        for path, annotation in fields.items()
        if any(mark in getattr(annotation, "__metadata__", ()) for mark in marks)
    )

    assert "proxy.observed/uid" in known
    assert [path for path in fields.keys() - known if not f"{path}/".startswith(removed)] == []
