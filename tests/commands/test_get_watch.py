"""`mcs get --watch` and `mcs status --watch` follow a real NATS server."""

import asyncio
import contextlib
import json
import signal
import sys
from asyncio.subprocess import PIPE

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.commands.cli_support.listing_output import ListingPrinter
from mcs.events.observations import NodeGone, Phase, ProxyGone
from mcs.ports import Stream
from mcs.query.get.pods import list_requested_pods
from mcs.query.get.request import ListingRequest
from mcs.testing.nats_server import embedded_server
from tests.log_builder import World, delegate, node, proxy

pytestmark = pytest.mark.live


def start_world():
    world = World()
    world.join("c1", node("n1", cpu=300), proxies=[proxy("u1"), proxy("u2")])
    return world


async def publish(world, url):
    """Append the simulated federation's new messages to the event log on the NATS server."""
    log = await connect(url)
    await create_or_validate_streams(log)
    for _, subject, _, data in world.observations[(await log.info(Stream.OBSERVATIONS)).last :]:
        await log.append([(subject, data)])
    for _, subject, data, _ in world.decisions[(await log.info(Stream.DECISIONS)).last :]:
        await log.append([(subject, data)])
    await log.close()


@contextlib.asynccontextmanager
async def start_process(*command):
    process = await asyncio.create_subprocess_exec(
        *command,
        stdout=PIPE,
        stderr=PIPE,
        # If pytest runs as a background job, its children inherit an ignored SIGINT. Restore the
        # default handler, so that tests can interrupt the command.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    )
    try:
        async with asyncio.timeout(120):
            yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate()


def watch(url, *arguments):
    return start_process(sys.executable, "-m", "mcs", *arguments, "--watch", "--nats", url)


async def read_words(stream, count=3):
    return (await stream.readline()).decode().split()[:count]


async def test_a_watch_prints_changed_rows_until_it_is_interrupted():
    world = start_world()
    world.cycle()
    async with embedded_server() as server:
        await publish(world, server.url)
        async with watch(
            server.url, "get", "pods", "-n", "default", "--state=pending,starting"
        ) as mcs:
            assert [await read_words(mcs.stdout) for _ in range(3)] == [
                ["NAME", "READY", "STATUS"],
                ["pod-u1", "-", "Starting"],
                ["pod-u2", "-", "Pending"],
            ]

            # pod-u1 becomes Running and no longer matches `--state`, so the watch prints it one
            # last time. The unchanged pod-u2 is not printed again.
            world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
            await publish(world, server.url)
            assert await read_words(mcs.stdout, 6) == ["pod-u1", "-", "Running", "-", "c1", "n1"]
            world.proxies("c1", ProxyGone(uid="u2", namespace="default", name="pod-u2"))
            await publish(world, server.url)
            assert await read_words(mcs.stdout) == ["pod-u2", "-", "Deleted"]

            mcs.send_signal(signal.SIGINT)
            output, errors = await mcs.communicate()

    assert (mcs.returncode, output, errors.strip()) == (130, b"", b"")


def test_watching_the_pods_of_a_node_continues_after_the_node_is_deleted(capsys):
    world = start_world()
    request = ListingRequest(node="n1")
    printer = ListingPrinter("pod", request, "name", has_headers=True)
    printer.print_changes(list_requested_pods(world.state, world.now_ns, request))

    world.capacity("c1", NodeGone(name="n1"))
    printer.print_changes(list_requested_pods(world.state, world.now_ns, request))
    world.capacity("c1", node("n1", cpu=300))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    printer.print_changes(list_requested_pods(world.state, world.now_ns, request))

    assert capsys.readouterr().out == "pod/pod-u1\n"


async def test_a_watch_reports_an_outage_of_nats_and_resumes():
    world = start_world()
    async with embedded_server() as server:
        await publish(world, server.url)
        async with watch(server.url, "get", "nodes", "-o", "json") as mcs:
            assert json.loads(await mcs.stdout.readline())["name"] == "n1"

            await server.kill()
            assert b"mcs: warning: the watch is interrupted" in await mcs.stderr.readline()
            await server.start()
            world.capacity("c1", node("n2"))
            await publish(world, server.url)

            assert await mcs.stderr.readline() == b"The watch has resumed.\n"
            assert json.loads(await mcs.stdout.readline())["name"] == "n2"


@pytest.mark.soak
async def test_a_watch_piped_into_head_exits_even_if_no_row_changes():
    async with embedded_server() as server:
        await publish(start_world(), server.url)
        script = 'set -o pipefail; timeout 100 "$0" -m mcs get clusters -w --nats "$1" | head -n 1'
        async with start_process("bash", "-c", script, sys.executable, server.url) as shell:
            output, errors = await shell.communicate()

    assert (shell.returncode, output.split()[0], errors) == (0, b"NAME", b"")


@pytest.mark.soak
async def test_status_with_watch_prints_the_status_again_after_a_change():
    world = start_world()
    async with embedded_server() as server:
        await publish(world, server.url)
        async with watch(server.url, "status") as mcs:
            await mcs.stdout.readuntil(b"Pods: 2 Pending\n")
            world.cycle()
            await publish(world, server.url)

            await mcs.stdout.readuntil(b"Pods: 1 Pending, 1 Starting\n")
