"""Tests that `/debug/placements` shows wait reasons but no pod content."""

import asyncio

from mcs.agent.observer.missing_objects import WORKERS, MissingObjectTracker
from mcs.agent.wait_reasons import describe_wait_reasons
from mcs.events.constraints import Dependency
from mcs.events.subjects import decision
from mcs.kubernetes.kinds import SECRETS
from mcs.settings import TARGET
from tests.support.agent_federation import Federation
from tests.support.members import Log, Member, running
from tools.polling import eventually


def test_a_standby_reports_that_it_waits_for_the_lease():
    assert (
        describe_wait_reasons(None)["waits_for"]
        == "the Lease: this replica is a standby, so query the leader instead"
    )
    assert describe_wait_reasons(None, "no NATS")["waits_for"] == "no NATS"


async def test_a_starting_agent_reports_that_it_waits_for_the_log_and_then_for_the_api_server():
    world, pods, log = Federation(), asyncio.Event(), asyncio.Event()
    agent = world.agent(world.target, TARGET)

    async def says(text):
        async def said():
            return agent.context and describe_wait_reasons(agent.context)["waits_for"] == text

        await eventually(said)

    async def listed(request):
        if request.verb == "list":
            await pods.wait()

    world.target.before = listed
    (connection,) = world.broker.connections
    read = connection.read

    async def later(stream, *, subject="", **options):
        if subject == decision("c2", "*"):
            await log.wait()
        return await read(stream, subject=subject, **options)

    connection.read = later
    working = asyncio.create_task(agent.run())
    try:
        await says("the initial read of the event log")
        log.set()
        await says("the initial list of pods from the API server")
        pods.set()
        await says("")
    finally:
        working.cancel()
        await asyncio.gather(working, return_exceptions=True)


async def test_the_debug_endpoint_does_not_reveal_secret_names():
    member, answers = Member(Log(), "c1"), asyncio.Event()

    async def hang(_request):
        await answers.wait()

    member.cluster.before = hang
    missing = MissingObjectTracker(member.cluster, member.clock, str)
    async with running(missing):
        secrets = [Dependency(kind=SECRETS.name, name=f"db-{n}") for n in range(WORKERS + 1)]
        missing.get_missing("uid", "default", secrets)

        async def queued():
            shown = describe_wait_reasons(None)["queues"].get("references")
            return shown and shown["depth"] == 1 and shown

        assert (await eventually(queued))["oldest"] == "a Secret in default"
