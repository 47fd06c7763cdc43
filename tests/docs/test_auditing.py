"""The recipes in the guide on auditing work as written, with the real clients."""

import asyncio
import contextlib
import datetime as dt
import json
import os
import signal
import sys
from pathlib import Path

import pytest

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.testing.nats_server import embedded_server
from tests.attacks.federation import ADMIN, MEMBERS, SCHEDULER, Federation
from tests.docs.pages import sections
from tests.docs.walkthrough import FILE, parse_blocks
from tests.log_builder import World, node, proxy
from tools.installation import parts
from tools.polling import eventually
from tools.process.free_ports import reserve_port

pytestmark = pytest.mark.live

SECTIONS = sections("observability/auditing.md", level=2)


class Auditor:
    """A person's terminal, and a federation in which pods can be placed."""

    def __init__(self, home, federation, tools):
        self.home = home
        self.federation = federation
        self._world = World()
        self._world.join("prod-a", node(cpu=0))
        self._world.join("prod-b", node(cpu=100_000))
        self._stored = 0
        folders = [Path(sys.executable).parent]
        folders += [path.parent for tool in tools for path in parts.locate(tool).values()]
        self._environment = {
            "HOME": str(home),
            "PATH": os.pathsep.join([*map(str, folders), os.defpath]),
            "PYTHONPATH": os.environ.get("PYTHONPATH", ""),
        }
        self._add_member, *self._exports = self.open_section("Create credentials")

    def open_section(self, title):
        """Save the files of a section, and return its commands."""
        blocks = parse_blocks(SECTIONS[title])
        for block in blocks:
            if block.note.startswith(FILE):
                (self.home / block.note.removeprefix(FILE)).write_text(block.text)
        return [command for block in blocks for command in block.commands]

    async def create_credentials(self):
        await self.run(self._add_member, has_credentials=False)

    async def run(self, command, **options):
        async with self.running(command, **options) as child:
            assert await child.wait() == 0, self.read("errors")

    @contextlib.asynccontextmanager
    async def running(self, command, *, has_credentials=True, stop_with=signal.SIGTERM):
        """Run a command that appends its output to the files `output` and `errors`."""
        lines = [*(self._exports if has_credentials else ()), f"exec {command} >>output 2>>errors"]
        child = await asyncio.create_subprocess_exec(
            *("bash", "-ec", "\n".join(lines)),
            cwd=self.home,
            env=self._environment,
            stdin=asyncio.subprocess.DEVNULL,
        )
        try:
            yield child
        finally:
            if child.returncode is None:
                child.send_signal(stop_with)
            await child.wait()

    def read(self, name):
        file = self.home / name
        return file.read_text() if file.exists() else ""

    async def wait_for(self, text, name="output"):
        await eventually(
            lambda: (self.read(name), self.read("errors")),
            accept=lambda found: text in found[0],
            timeout_s=90,
        )

    async def place(self, name):
        """Store the real scheduler's decision about a new pod of the user ann."""
        self._world.proxies("prod-a", proxy(name, name=name, user="ann@example.com"))
        self._world.cycle()
        log = await self.federation.connect(SCHEDULER)
        for _, subject, data, _ in self._world.decisions[self._stored :]:
            self._stored = await log.append([(subject, data)])

    async def wait_for_acknowledgements(self, consumer):
        manager = (await self.federation.connect(ADMIN)).connection.client.jsm()
        await eventually(
            lambda: manager.consumer_info("DECISIONS", consumer),
            accept=lambda info: info.ack_floor.stream_seq == self._stored,
        )


@contextlib.asynccontextmanager
async def open_terminal(home, *tools):
    folder = CredentialsFolder(home / ".config/mcs/nats")
    port = reserve_port().port
    folder.update(dt.datetime.now(dt.UTC), add=MEMBERS, server_hosts=["127.0.0.1"], port=port)
    async with contextlib.AsyncExitStack() as stack:
        federation = Federation(folder, stack)
        federation.server = await stack.enter_async_context(
            embedded_server(folder.server, port=port, config=folder.server / "nats.conf")
        )
        await create_or_validate_streams(await federation.connect(ADMIN))
        auditor = Auditor(home, federation, tools)
        await auditor.create_credentials()
        (home / "output").unlink()
        yield auditor


@pytest.mark.needs("natscli")
async def test_the_nats_cli_prints_new_and_stored_decisions(tmp_path):
    async with open_terminal(tmp_path, "natscli") as auditor:
        subscribe, replay = auditor.open_section("Watch decisions with the NATS CLI")
        await auditor.place("early")
        async with auditor.running(subscribe):
            await eventually(
                lambda: "Subscribing" in auditor.read("output") + auditor.read("errors")
            )
            # The CLI prints that line before the server has its subscription.
            names = (f"late{number}" for number in range(1000))

            async def place_and_read():
                await auditor.place(next(names))
                return '"user":"ann@example.com"' in auditor.read("output")

            await eventually(place_and_read)
        assert '"name":"early"' not in auditor.read("output")
        async with auditor.running(replay):
            await auditor.wait_for('"name":"early"')


async def test_the_python_program_prints_each_placement_once_despite_restarts(tmp_path):
    async with open_terminal(tmp_path) as auditor:
        [command] = auditor.open_section("Resume without losing decisions")
        await auditor.place("first")
        async with auditor.running(command):
            await auditor.wait_for("first")
            await auditor.wait_for_acknowledgements("auditor-siem:placements")
        await auditor.place("second")
        async with auditor.running(command):
            await auditor.wait_for("second")
            await auditor.wait_for_acknowledgements("auditor-siem:placements")
            await auditor.federation.server.stop()
            await auditor.federation.server.start()
            await auditor.place("third")
            await auditor.wait_for("third")

        assert auditor.read("output").splitlines() == [
            f"ann@example.com prod-a/default/{name} -> prod-b"
            for name in ("first", "second", "third")
        ]


@pytest.mark.needs("natscli", "telegraf")
@pytest.mark.parametrize("stop_with", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
async def test_telegraf_resumes_without_losing_a_decision(tmp_path, stop_with):
    async with open_terminal(tmp_path, "natscli", "telegraf") as auditor:
        add_consumer, telegraf = auditor.open_section("Ship decisions with Telegraf")
        await auditor.run(add_consumer)
        await auditor.place("first")
        async with auditor.running(telegraf, stop_with=stop_with):
            await auditor.wait_for("first", "decisions.jsonl")
            await auditor.wait_for_acknowledgements("auditor-siem:telegraf")
            # Telegraf receives this decision, but usually stops before it has acknowledged it.
            await auditor.place("second")
        await auditor.federation.server.stop()
        await auditor.federation.server.start()
        await auditor.place("third")
        async with auditor.running(telegraf):
            await auditor.wait_for("second", "decisions.jsonl")
            await auditor.wait_for("third", "decisions.jsonl")

        frames = [json.loads(line) for line in auditor.read("decisions.jsonl").splitlines()]
        events = [event for frame in frames for event in frame["events"]]
        placed = [event["name"] for event in events if event["type"] == "pod.placed"]
        assert set(placed) == {"first", "second", "third"}
        assert placed.count("first") == 1
        cycles = sorted({frame["cycle"] for frame in frames})
        assert cycles == list(range(1, cycles[-1] + 1))
