"""Tests for the checks of the scheduler and of rejected or stuck pods."""

from mcs.events.observations import DelegateRejected, Phase
from mcs.install.checks.check import CheckSeverity, run_checks
from mcs.install.checks.federation import FEDERATION_CHECKS, EventLogHealthData
from mcs.query.schema_status import SchemaStatus
from tests.log_builder import World, delegate, node, proxy


def problems(world, **facts):
    found = EventLogHealthData(**{"state": world.state, "last_decision_age_s": 1.0, **facts})
    results = run_checks(FEDERATION_CHECKS, found, "federation")
    return {each.check: each.problems[0] for each in results if each.level is not CheckSeverity.OK}


def placed():
    """A pod of c1 that was placed in c2."""
    world = World()
    world.join("c1", node("n1", cpu=100))
    world.join("c2", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    return world


def test_a_working_federation_has_no_problem():
    assert problems(placed()) == {}


def test_a_scheduler_with_an_older_event_schema_is_reported():
    found = problems(placed(), schema=99)

    assert list(found) == ["scheduler-version"]
    assert found["scheduler-version"].remedy.startswith("mcs install CONTEXT-OF-SCHEDULER --image")


def test_a_held_schema_is_a_warning_that_does_not_ask_for_an_upgrade():
    found = problems(placed(), schema=99, schemas=SchemaStatus(active=20, supported=21))

    assert found["scheduler-version"].warning
    assert "holds event schema 20" in found["scheduler-version"].text
    assert "--set scheduler.options.holdSchema=null" in found["scheduler-version"].remedy


def test_a_rejected_pod_is_reported_with_the_api_servers_message():
    world = placed()
    refusal = DelegateRejected(
        placement="u1.1", namespace="default", name="d", reason="Forbidden", message="no quota"
    )
    world.delegates("c2", "c1", refusal)
    found = problems(world)

    assert list(found) == ["refused-pods"]
    assert found["refused-pods"].text == "c2 rejected pod default/pod-u1 from c1: no quota"


def test_a_pod_stuck_in_a_lost_cluster_is_reported_with_a_remedy():
    world = placed()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    for _ in range(60):
        world.tick(1)
        world.heartbeat("c1")
    world.cycle()
    found = problems(world)

    assert list(found) == ["stuck-pods"]
    assert "repair c2, its network or its agent" in found["stuck-pods"].remedy
