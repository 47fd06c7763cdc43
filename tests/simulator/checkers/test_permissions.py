"""The checkers report forbidden subjects and leaked secrets (I9, I10)."""

import logging

import pytest

from mcs.events import subjects
from mcs.kubernetes.kinds import EVENTS, SECRETS
from mcs.ports import Stream
from simulator.checkers.permissions import includes_subject
from tests.simulator.checkers.checked_world import CheckedWorld

SECRET = "hunter2-hunter2"


@pytest.mark.parametrize(
    ("pattern", "subject", "inside"),
    [
        ("mcs.obs.>", "mcs.obs.c1.cluster", True),
        ("mcs.obs.>", "mcs.obs.>", True),
        ("mcs.obs.>", "mcs.obs", False),
        ("mcs.obs.*.cluster", "mcs.obs.*.cluster", True),
        ("mcs.obs.c1.*", "mcs.obs.*.cluster", False),
        ("mcs.obs.*.cluster", "mcs.obs.>", False),
        ("mcs.dec.*.c1", "mcs.dec.c2.c1", True),
        ("mcs.dec.*.c1", "mcs.dec.c2.c3", False),
        ("mcs.dec.*.c1", "mcs.dec.c2.c1.x", False),
    ],
)
def test_a_nats_subject_pattern_includes_another_only_if_it_matches_all_of_its_subjects(
    pattern, subject, inside
):
    assert includes_subject(pattern, subject) is inside


@pytest.mark.parametrize(
    ("process", "subject"),
    [
        ("agent-c1-1", "mcs.obs.>"),
        ("agent-c1-1", "mcs.obs.c2.capacity"),
        ("agent-c1-1", "mcs.dec.*.c2"),
        ("agent-c1-1", "mcs.ctl.c2.c2.resync"),
        ("scheduler-1", "mcs.ctl.c1.c2.resync"),
    ],
)
def test_i9_reading_a_forbidden_subject_is_a_violation(process, subject):
    world = CheckedWorld()
    world.checkers.read(process, subject)

    (text,) = world.found()
    assert text.startswith("I9: ") and process in text and subject in text


@pytest.mark.parametrize(
    ("process", "subject"),
    [
        ("agent-c1-1", "mcs.obs.*.cluster"),
        ("agent-c1-1", "mcs.obs.*.delegate.c1"),
        ("agent-c1-1", "mcs.dec.c1.*"),
        ("agent-a-b-1", "mcs.dec.*.a-b"),
        ("agent-c1-1", "mcs.ctl.c2.c1.dependency"),
        ("agent-c1-1", "mcs.ctl.c2.c1.manifests"),
        ("scheduler-1", "mcs.obs.>"),
        ("scheduler-1", "mcs.ctl.c1._scheduler.resync"),
    ],
)
def test_reading_a_permitted_subject_is_allowed(process, subject):
    world = CheckedWorld()
    world.checkers.read(process, subject)

    assert world.found() == []


def test_i9_reading_a_targets_decisions_is_a_violation_for_an_agent_that_is_only_a_source():
    world = CheckedWorld()
    world.join("c1", roles=("source",))
    world.checkers.read("agent-c1-1", "mcs.dec.c1.*")

    assert [text[:3] for text in world.found()] == ["I9:"]


def test_i9_writing_to_the_subject_of_another_cluster_is_a_violation():
    world = CheckedWorld()
    world.join("c1")
    at = world.broker.streams[Stream.OBSERVATIONS].last
    message = (world.observations[-1][1], world.observations[-1][3])
    world.checkers.acknowledged("agent-c1-1", Stream.OBSERVATIONS, at, [message])
    assert world.found() == []
    world.checkers.acknowledged("agent-c2-1", Stream.OBSERVATIONS, at, [message])

    (text,) = world.found()
    assert text.startswith("I9: ") and "agent-c2-1 wrote on mcs.obs.c1" in text


async def test_i10_leaking_a_secret_into_messages_logs_objects_or_output_is_a_violation():
    world = CheckedWorld("c1", secrets={SECRET: SECRETS.path()})
    cluster = world.clusters["c1"]
    await cluster.create(
        SECRETS,
        {"metadata": {"name": "s"}, "stringData": {"password": SECRET}},
        namespace="default",
    )
    logging.getLogger("mcs.agent.x").warning("nothing to see")
    world.checkers.check_output("agent-c1-1", "nothing to hear")
    assert world.found() == []
    world.store(subjects.TICKS, b'"%s"' % SECRET.encode())
    logging.getLogger("mcs.agent.x").warning("it is %s", SECRET)
    event = {"metadata": {"name": "e"}, "message": f"it is {SECRET}"}
    await cluster.create(EVENTS, event, namespace="default")
    world.checkers.check_output("agent-c1-1", f"it is {SECRET}")
    world.checkers.close()
    logging.getLogger("mcs.agent.x").warning("it is %s", SECRET)

    found = world.found()
    assert all(text.startswith("I10: ") for text in found)
    places = ("on mcs.obs._clock", "mcs.agent.x", "events default/e in c1", "output of agent-c1-1")
    assert len(found) == 4
    assert all(place in text for place, text in zip(places, found, strict=True))
    assert not any(SECRET in text for text in found)
