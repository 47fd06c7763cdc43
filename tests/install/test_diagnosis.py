"""Tests of `mcs check` on a real nats-server. Each test causes exactly one check to fail."""

import contextlib
import datetime as dt
import json

import pytest

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.app.log_source import DEFAULT_OPERATOR, LogSource
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.events import subjects
from mcs.install.checks.check import CheckSeverity
from mcs.install.diagnosis import run_all_checks
from mcs.testing.nats_server import embedded_server, free_port
from tests.log_builder import World, node

pytestmark = pytest.mark.live

ADMIN, SCHEDULER = NatsMember(NatsRole.ADMIN, "default"), NatsMember(NatsRole.SCHEDULER, "default")
AGENTS = [NatsMember(NatsRole.CLUSTER, name) for name in ("c1", "c2")]


class Served:
    """A nats-server, and the folder of `mcs nats init`."""

    def __init__(self, folder, url):
        self.folder, self.url = folder, url
        self.source = LogSource(url=url, nats_dir=str(folder.path))

    @contextlib.asynccontextmanager
    async def connected(self, member=ADMIN):
        log = await connect(self.url, credentials=self.folder.get_login(member).credentials)
        try:
            yield log
        finally:
            await log.close()

    async def problems(self, **options):
        return await problems(self.source, **options)


async def problems(source, **options):
    """Level, text and remedy of the first problem of each check."""
    options.setdefault("kubeconfig", "/there/is/none")
    results = await run_all_checks(source, **options)
    return {
        each.check: (each.level, each.problems[0].text, each.problems[0].remedy)
        for each in results
        if each.level is not CheckSeverity.OK
    }


@contextlib.asynccontextmanager
async def served(path, *, days=0, world=None, **jetstream):
    """A server whose certificates were issued so many ``days`` ago, with the log of ``world``."""
    folder = CredentialsFolder(path / "nats")
    now = dt.datetime.now(dt.UTC) - dt.timedelta(days=days)
    folder.update(now, add=[DEFAULT_OPERATOR, ADMIN, SCHEDULER, *AGENTS])
    file = folder.server / "nats.conf"
    settings = json.loads(file.read_text())
    settings["jetstream"] |= jetstream
    file.write_text(json.dumps(settings))
    async with embedded_server(folder.server, config=file) as server:
        found = Served(folder, server.url)
        if world is not None:
            async with found.connected() as log:
                await create_or_validate_streams(log)
            await fill(found, world)
        yield found


async def fill(found, world):
    """Append the messages of a log with the credentials of their real writers."""
    for message in world.observations:
        writer = next(
            (each for each in AGENTS if message[1].startswith(f"mcs.obs.{each.name}.")), SCHEDULER
        )
        async with found.connected(writer) as log:
            await log.append([(message[1], message[3])])
    async with found.connected(SCHEDULER) as log:
        for _, subject, data, _ in world.decisions:
            await log.append([(subject, data)])


def federation():
    world = World()
    world.join("c1", node())
    world.join("c2", node())
    world.mark()
    return world


async def test_the_diagnosis_warns_about_a_cluster_that_has_no_kubeconfig_context(tmp_path):
    async with served(tmp_path, world=federation()) as found:
        (name, (level, text, _)), *others = (await found.problems()).items()

        assert (name, level, others) == ("context", CheckSeverity.WARNING, [])
        assert text == "no kubeconfig context points to c2, so its API server was not checked"


async def test_if_nats_is_unreachable_the_diagnosis_reports_no_other_problem(tmp_path):
    async with served(tmp_path) as found:
        away = LogSource(url=f"tls://127.0.0.1:{free_port()}", nats_dir=found.source.nats_dir)

        assert list(await problems(away)) == ["nats-server"]


async def test_credentials_of_another_federation_are_refused(tmp_path):
    other = CredentialsFolder(tmp_path / "other")
    other.update(dt.datetime.now(dt.UTC), add=[DEFAULT_OPERATOR])
    async with served(tmp_path) as found:
        refused = await problems(LogSource(url=found.url, nats_dir=str(other.path)))

        assert list(refused) == ["nats-login"]
        assert "use the --nats-dir of the federation" in refused["nats-login"][2]


async def test_certificates_that_expire_soon_are_reported(tmp_path):
    async with served(tmp_path, days=355, world=federation()) as found:
        level, text, remedy = (await found.problems())["nats-certificates"]

        assert (level, remedy) == (CheckSeverity.WARNING, "mcs nats renew")
        assert text.endswith("expires in 10 days")


async def test_missing_streams_are_reported_with_the_command_that_creates_them(tmp_path):
    async with served(tmp_path) as found:
        missing = await found.problems()

        assert list(missing) == ["streams"]
        assert missing["streams"][2] == "mcs streams apply"


async def test_changed_settings_of_a_stream_are_reported(tmp_path):
    async with served(tmp_path, world=federation()) as found:
        async with found.connected() as log:
            manager = log.connection.client.jsm()
            config = (await manager.stream_info("OBSERVATIONS")).config
            await manager.update_stream(config.evolve(max_age=3600))
        _, text, remedy = (await found.problems())["stream-settings"]

        assert text.startswith("OBSERVATIONS: max_age is 3600")
        assert remedy == "mcs streams apply --change"


async def test_a_disk_that_is_nearly_full_is_reported(tmp_path):
    async with served(tmp_path, world=federation(), max_file_store=1_000_000) as found:
        async with found.connected(SCHEDULER) as log:
            await log.append([(subjects.TICKS, b"x" * 900_000)])
        level, text, _ = (await found.problems())["nats-space"]

        assert level is CheckSeverity.WARNING
        assert "9" in text.partition("%")[0]


async def test_a_federation_without_any_scheduler_is_reported(tmp_path):
    world = World()
    world.decisions.clear()
    async with served(tmp_path, world=world) as found:
        assert list(await found.problems()) == ["scheduler"]


async def test_a_log_that_lost_messages_is_reported(tmp_path):
    async with served(tmp_path, world=federation()) as found:
        async with found.connected() as log:
            # There is no snapshot that covers the trimmed messages.
            await log.trim("DECISIONS", 2)
        lost = await found.problems()

        assert list(lost) == ["log"]
        assert lost["log"][0] is CheckSeverity.ERROR


async def test_suggested_commands_include_the_given_kubeconfig():
    found = await problems(
        LogSource(url=f"tls://127.0.0.1:{free_port()}"), kubeconfig="/there is/none"
    )

    assert found["nats-server"][2].startswith(
        "kubectl --kubeconfig '/there is/none' --context CONTEXT-OF-NATS --namespace mcs-nats"
    )
