"""`mcs export` and `--log`: options, output and errors."""

import asyncio
import contextlib
import json
import subprocess
import sys

import pytest

from mcs import cli
from mcs.adapters.archive.reader import open_exported_log
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server
from tests.log_builder import World, node, proxy
from tools.polling import eventually

pytestmark = pytest.mark.live
READING = [
    ["status"],
    ["log"],
    ["why", "default/pod-u2"],
    ["history", "default/pod-u2"],
    ["replay"],
    ["verify"],
]
UNREACHABLE = "nats://127.0.0.1:1"


@pytest.fixture
def run(capsys):
    """Return a function that runs a command line and returns its exit code, stdout and stderr."""

    def call(*arguments):
        with pytest.raises(SystemExit) as end:
            cli.main([str(each) for each in arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out, captured.err

    return call


@pytest.fixture(scope="module")
def loop():
    loop = asyncio.new_event_loop()
    yield loop
    loop.close()


@pytest.fixture(scope="module")
def url(tmp_path_factory, loop):
    """A server with a small log."""
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.join("c2", node("n1", cpu=100))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    world.heartbeat("c1")
    messages = [(subject, data) for _, subject, _, data in world.observations]
    messages += [(subject, data) for _, subject, data, _ in world.decisions]
    with serving(tmp_path_factory.mktemp("nats"), loop) as url:
        loop.run_until_complete(append(url, *messages))
        yield url


@contextlib.contextmanager
def serving(store, loop):
    """Start a separate NATS server, and yield its URL."""
    server = embedded_server(store)
    yield loop.run_until_complete(server.__aenter__()).url
    loop.run_until_complete(server.__aexit__(None, None, None))


async def append(url, *messages):
    log = await connect(url)
    await create_or_validate_streams(log)
    for each in messages:
        await log.append([each])
    await log.close()


@pytest.fixture
def folder(run, url, tmp_path):
    """An export of the server's log."""
    code, _, error = run("export", tmp_path / "log", "--nats", url)
    assert (code, error) == (0, "")
    return tmp_path / "log"


def test_an_export_prints_its_content_and_its_checkpoint(run, url, folder):
    manifest = json.loads((folder / "manifest.json").read_text())
    code, text, _ = run("export", folder, "--nats", url)

    assert code == 0
    first, last = (manifest["streams"]["OBSERVATIONS"][word] for word in ("first", "last"))
    assert f"OBSERVATIONS  {first} to {last}, 0 new" in text
    assert "in 2 segments" in text
    assert f"Checkpoint {manifest['checkpoint']}" in text
    assert manifest["checkpoint"] in run("status", "-o", "wide", "--nats", url)[1]


def test_a_later_export_adds_only_new_messages(run, url, loop, folder):
    last = json.loads((folder / "manifest.json").read_text())["streams"][Stream.OBSERVATIONS][
        "last"
    ]
    loop.run_until_complete(append(url, ("mcs.obs._clock", b"{}")))
    code, text, _ = run("export", folder, "--nats", url)

    assert code == 0
    assert f"OBSERVATIONS  1 to {last + 1}, 1 new" in text


@pytest.mark.parametrize(
    "command",
    [
        ["log", "--all"],
        ["log", "--json"],
        ["log", "--pod", "default/pod-u2"],
        ["why", "default/pod-u2", "--at", "dec:2"],
        ["replay", "--at", "obs:5"],
        ["replay", "--at", "dec:2", "--json"],
    ],
)
def test_commands_give_the_same_output_for_an_export_as_for_nats(run, url, folder, command):
    assert run(*command, "--log", folder) == run(*command, "--nats", url)


def test_the_export_folder_can_be_set_by_an_environment_variable(run, folder, monkeypatch):
    expected = run("log", "--log", folder)
    monkeypatch.setenv("MCS_LOG", str(folder))

    assert run("log") == expected


def test_options_take_precedence_over_environment_variables(
    run, url, folder, tmp_path, monkeypatch
):
    monkeypatch.setenv("MCS_LOG", str(tmp_path / "nothing"))
    monkeypatch.setenv("MCS_NATS", UNREACHABLE)

    assert run("log", "--nats", url)[0] == 0
    assert run("log", "--log", folder)[0] == 0
    monkeypatch.setenv("MCS_LOG", str(folder))
    assert run("log")[0] == 0


def test_status_uses_the_time_of_an_exports_newest_message_as_the_present(run, folder):
    streams = json.loads((folder / "manifest.json").read_text())["streams"]
    newest_ns = max(each["segments"][-1]["last_time_ns"] for each in streams.values())
    code, text, _ = run("status", "--log", folder)
    view = json.loads(run("status", "--json", "--log", folder)[1])

    assert code == 0
    assert "Exported log" in text and "its newest message" in text
    assert view["scheduler"]["silent_s"] == pytest.approx(
        (newest_ns - streams["DECISIONS"]["segments"][-1]["last_time_ns"]) / 1e9, abs=1e-3
    )
    assert run("status", "--log", folder)[1] == text


def test_a_relative_since_option_counts_back_from_the_end_of_an_export(run, folder):
    assert run("log", "--all", "--since", "1d", "--log", folder) == run(
        "log", "--all", "--log", folder
    )
    streams = json.loads((folder / "manifest.json").read_text())["streams"].values()
    last, first = (
        choose(each["segments"][0][f"{word}_time_ns"] for each in streams)
        for choose, word in ((max, "last"), (min, "first"))
    )
    _, text, _ = run("log", "--json", "--since", f"{(last - first) / 2e9:.9f}s", "--log", folder)
    lines = [json.loads(line) for line in text.splitlines()]
    assert 0 < len(lines) < len(run("log", "--json", "--log", folder)[1].splitlines())


def test_mcs_log_rejects_the_follow_option_for_an_exported_log(run, folder):
    code, _, error = run("log", "--follow", "--log", folder)

    assert code == 2
    assert "--follow" in error and "no new events" in error


def test_exporting_an_exported_log_again_preserves_all_events(run, folder, tmp_path):
    assert run("export", tmp_path / "copy", "--log", folder)[0] == 0
    assert run("log", "--all", "--log", tmp_path / "copy") == run("log", "--all", "--log", folder)


@pytest.mark.e2e
def test_an_export_killed_and_restarted_several_times_is_complete(run, loop, tmp_path):
    """Each export process is killed after it has written one more file than the previous one."""
    messages = [(f"mcs.dec.c{number % 9}.s", b"%5d" % number * 200) for number in range(15_000)]
    folder, killed = tmp_path / "log", 0

    async def fill():
        await append(url)
        log = await connect(url)
        for at in range(0, len(messages), 500):
            await log.append(messages[at : at + 500])
        await log.close()

    async def decisions():
        log, found = open_exported_log(folder), []
        reader = await log.read(Stream.DECISIONS)
        while len(found) < len(messages):
            found += await reader.next()
        return found

    with serving(tmp_path / "nats", loop) as url:
        loop.run_until_complete(fill())
        for files in range(2, 6):
            command = [sys.executable, "-m", "mcs", "export", str(folder), "--nats", url]
            with subprocess.Popen(command, stdout=subprocess.DEVNULL) as child:

                def has_written(child=child, files=files):
                    return child.poll() is not None or len(list(folder.glob("*"))) >= files

                loop.run_until_complete(eventually(has_written, interval_s=0.001))
                killed += child.poll() is None
                child.kill()
        assert killed > 1
        assert run("export", folder, "--nats", url)[0] == 0
    found = loop.run_until_complete(decisions())
    assert [(each.subject, each.data) for each in found] == messages
    assert [each.sequence for each in found] == list(range(1, len(messages) + 1))


@pytest.mark.parametrize("command", READING)
def test_a_folder_without_an_export_is_rejected(run, tmp_path, command):
    code, _, error = run(*command, "--log", tmp_path)

    assert code == 2
    assert f"mcs export {tmp_path}" in error


@pytest.mark.parametrize("command", READING)
def test_the_error_about_a_damaged_export_names_the_file(run, folder, command):
    segment = next(folder.glob("decisions-*"))
    segment.write_bytes(segment.read_bytes()[:-20])
    code, _, error = run(*command, "--log", folder)

    assert code == 4
    assert str(segment) in error and "damaged" in error


def test_each_cause_of_a_failed_export_has_its_own_exit_code(run, url, folder, tmp_path):
    (tmp_path / "thesis.txt").write_text("")

    assert run("export", tmp_path, "--nats", url)[0] == 2
    assert run("export", tmp_path / "new", "--nats", UNREACHABLE)[0] == 3
    manifest = json.loads((folder / "manifest.json").read_text())
    manifest["streams"]["DECISIONS"]["identity"] = "another"
    (folder / "manifest.json").write_text(json.dumps(manifest))
    code, _, error = run("export", folder, "--nats", url)
    assert code == 4
    assert "another log" in error
