"""`mcs status` fits on one screen, and `-o wide` shows the rest."""

import json
import math

import pytest
import yaml
from msgspec.structs import replace

from mcs.events.observations import Phase
from tests.commands.gpu_log import GPU, GPU_LOG
from tests.log_builder import World, delegate, node, proxy
from tests.stored_log import exported
from tests.support import command_line
from tests.support.status_output import lost

run, default_address = command_line.run, command_line.default_address


@pytest.fixture
def on_terminal(run, monkeypatch):
    """Return a function that runs a command in a terminal of 80 columns, and returns its lines."""

    def call(*arguments):
        with monkeypatch.context() as patch:
            for name, value in {"TTY_COMPATIBLE": "1", "COLUMNS": "80", "TERM": "dumb"}.items():
                patch.setenv(name, value)
            patch.setenv("LINES", "24")
            code, text, errors = run(*arguments)
        assert (code, errors) == (0, "")
        return text.splitlines()

    return call


def count_screen_lines(lines):
    return sum(max(1, math.ceil(len(line) / 80)) for line in lines)


def normalize(lines):
    return [" ".join(line.split()) for line in lines]


def name_cluster(number):
    return f"production-europe-west-accelerated-{number:03}"


@pytest.fixture(scope="module")
def large_log(tmp_path_factory):
    """A hundred clusters with long names and 12 accelerator types, and 2,000 Pending pods.

    The last ten clusters are lost, and each of them has a stuck pod.
    """
    world, source = World(), name_cluster(0)
    for number in range(100):
        devices = {f"example.com/accelerator-{number % 12}": 8, f"{number}.kubernetes.io/pin": 1}
        world.join(name_cluster(number), node("n1", more=devices))
    for number in range(90, 100):
        world.proxies(source, proxy(f"stuck{number}", requests={f"{number}.kubernetes.io/pin": 1}))
        world.cycle()
        running = delegate(f"stuck{number}.1", node="n1", phase=Phase.RUNNING)
        world.delegates(name_cluster(number), source, running)
    for _ in range(12):
        world.tick(1, times=5)
        for number in range(90):
            world.heartbeat(name_cluster(number))
    world.cycle()
    name = "nightly-training-of-the-large-model-with-a-very-long-name-7f9c4d8b6d"
    pods = (proxy(f"u{i}", name=f"{name}-{i}", gates=(f"gate-{i % 30}",)) for i in range(2000))
    world.proxies(source, *pods)
    return exported(world, tmp_path_factory.mktemp("log") / "log")


def test_the_status_of_the_gpu_log_fits_on_one_screen(on_terminal):
    lines = on_terminal("status", "--log", GPU_LOG)

    assert len(lines) < 24
    assert max(map(len, lines)) <= 80
    for line in (
        "gpu-a100 Ready 6/6 52 251/576 4.79Ti/6Ti 10/48",
        "gke-europe-west4 Lost 0/10 0 0/160 0/640Gi -",
        "TOTAL 54/64 124 1016/1984 9.12Ti/11.5Ti 22/80",
        f"44 Pending for up to 58m: no node has enough free {GPU} in gpu-a100",
    ):
        assert line in normalize(lines), "\n".join(lines)


def test_piped_status_output_names_every_pending_pod_without_wrapping(run, monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    status = json.loads(run("status", "--json", "--log", GPU_LOG)[1])
    short = run("status", "--log", GPU_LOG)[1]
    wide = run("status", "-o", "wide", "--log", GPU_LOG)[1]

    assert len(short.splitlines()) < 24
    assert len(status["waiting"]) == 45
    for pod in status["waiting"]:
        name = f"{pod['namespace']}/{pod['name']}"
        assert name in short
        assert f"\n{name} " in wide
        assert all(f"{cluster}: {text}\n" in wide for cluster, text in pod["reasons"].items())
    assert f"Checkpoint {status['checkpoint']}\n" in wide
    assert status["digest"][:16] in wide
    assert status["resources"][0] | {"used": 0} == {
        "name": GPU,
        "allocatable": 80,
        "used": 0,
        "free": 22,
        "pending": 352,
        "idle_reserved": 0,
    }
    assert [each["row"]["free"].get(GPU) for each in status["clusters"][2:4]] == [10, 12]


def test_the_status_of_a_large_federation_fits_on_one_screen_and_says_what_it_omits(
    on_terminal, large_log
):
    lines = on_terminal("status", "--log", large_log)

    text = " ".join(normalize(lines))
    assert count_screen_lines(lines) < 24, "\n".join(lines)
    assert any(line.startswith(f"{name_cluster(9)[:-3]}09") and "Lost" in line for line in lines)
    for part in (
        "`mcs get clusters` shows",
        "more accelerator types",
        "wait for other reasons",
        "Stuck:",
    ):
        assert part in text, "\n".join(lines)


def test_the_changes_of_a_large_federation_fit_on_one_screen(on_terminal, run, large_log):
    lines = on_terminal("status", "--since", "obs:1", "--log", large_log)
    wide = run("status", "--since", "obs:1", "-o", "wide", "--log", large_log)[1]

    assert count_screen_lines(lines) < 24
    assert all(f"{name_cluster(number)} nodes: 1" in wide for number in range(100))


def test_the_status_can_be_limited_to_a_namespace_or_a_cluster(run, tmp_path):
    world = lost()
    world.proxies("c1", replace(proxy("u3"), namespace="ml"))
    log = exported(world, tmp_path / "log")

    def summarize(*options):
        status = yaml.safe_load(run("status", "-o", "yaml", "--log", log, *options)[1])
        counts = [len(status[key]) for key in ("clusters", "waiting", "running", "stuck")]
        return counts, status["statuses"]

    assert summarize() == ([2, 2, 1, 1], {"Pending": 2, "Terminating": 1})
    assert summarize("-n", "ml") == ([2, 1, 0, 0], {"Pending": 1})
    assert summarize("--cluster", "c1") == ([1, 2, 0, 0], {"Pending": 2})
    assert run("status", "--cluster", "c3", "--log", log)[0] == 5


def test_replay_prints_the_same_as_status_at_a_past_time(run, tmp_path, monkeypatch):
    log = exported(lost(), tmp_path / "log")

    past = run("status", "--at", "50s", "--log", log)

    assert past == run("replay", "--at", "50s", "--log", log)
    assert "Lost" not in past[1]
    monkeypatch.setenv("MCS_AT", "50s")
    assert "Lost" in run("status", "--log", log)[1]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--since 1h -n ml", "leave out --namespace"),
        ("--forecasts --at 1h", "leave out --at"),
        ("--watch --at 1h", "--watch and --at cannot be combined"),
        ("--watch", "is an exported log"),
    ],
)
def test_options_that_contradict_each_other_are_refused(run, options, message):
    code, _, error = run("status", *options.split(), "--log", GPU_LOG)

    assert code == 2
    assert message in error
