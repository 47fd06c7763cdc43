"""The commands that read the event log accept kubectl's options, and keep names on one line."""

import asyncio
import json
import re

import click
import pytest
import yaml
from msgspec.structs import replace

from mcs import cli
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events.observations import Phase
from mcs.testing.nats_server import embedded_server
from tests.docs.cli_reference import list_options, walk
from tests.log_builder import World, delegate, namespace, node, proxy
from tests.stored_log import exported
from tests.support import command_line

run, default_address = command_line.run, command_line.default_address
served = command_line.served

# All long names start with `long-` and end with `-end`, so that tests can detect a name that was
# truncated or split across lines.
SOURCE, TARGET, TEAM, NODE, RUNNING, PENDING = (
    f"long-{kind}-{'ab-' * count}end"
    for kind, count in {"s": 12, "t": 16, "team": 16, "n": 20, "r": 30, "p": 40}.items()
)
NAME = re.compile(r"long-[a-z-]*")
MANIFEST = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": PENDING, "annotations": {"multicluster.admiralty.io/elect": ""}},
    "spec": {"containers": [{"name": "a", "image": "a", "resources": {"requests": {"cpu": "1"}}}]},
}
READING = {
    "ask": [f"-f MANIFEST -n {TEAM} --cluster {SOURCE}"],
    "get": ["pods -A", "pods -A -o wide", "nodes -o wide", "clusters -o wide"],
    "history": [f"{RUNNING} -n {TEAM}"],
    "log": ["--all"],
    "replay": [""],
    "status": ["", "-o wide", "--since 2h", "--forecasts"],
    "usage": ["", "--by source,namespace,target"],
    "verify": [""],
    "version": [""],
    "what-if": [f"--without {TARGET}"],
    "why": [f"{TEAM}/{RUNNING}", f"{TEAM}/{PENDING}", f"{TEAM}/{PENDING} --compare obs:8"],
}
LINES = [f"{command} {options}" for command, each in READING.items() for options in each]
# These commands read the event log but print no table or report, so the output tests skip them.
WITHOUT_REPORT = {"export", "manifests kueue", "trace", "ui"}


def format_test_id(line):
    return NAME.sub("NAME", line).strip()


@pytest.fixture(scope="module")
def long_names(tmp_path_factory):
    """A log in which everything has a long name, and a manifest for `mcs ask`."""
    folder, world = tmp_path_factory.mktemp("names"), World()
    requests = {"cpu": 800, "nvidia.com/gpu": 1}
    world.join(SOURCE)
    world.join(TARGET, node(NODE, more={"nvidia.com/gpu": 2}))
    for cluster in (SOURCE, TARGET):
        world.capacity(cluster, namespace(TEAM))
    for uid, name in (("u1", RUNNING), ("u2", PENDING)):
        world.proxies(SOURCE, replace(proxy(uid, name=name, requests=requests), namespace=TEAM))
    world.cycle()
    running = delegate("u1.1", node=NODE, phase=Phase.RUNNING, requests=requests)
    world.delegates(TARGET, SOURCE, replace(running, namespace=TEAM))
    world.tick(20)
    world.cycle()
    (folder / "pod.json").write_text(json.dumps(MANIFEST))
    return exported(world, folder / "log"), str(folder / "pod.json")


@pytest.fixture
def read(run, long_names):
    """Return a function that runs a command line on the log, and returns its plain output."""
    log, manifest = long_names

    def call(line):
        code, text, errors = run(*line.replace("MANIFEST", manifest).split(), "--log", log)
        assert code in {0, 10}, errors
        return click.unstyle(text)

    return call


def remove_durations(text):
    """Remove the throughput from the output of `mcs verify`, because it differs between runs."""
    return re.sub(r"[\d,]+ messages/s in .*", "", text)


def test_this_module_covers_every_command_that_reads_the_log():
    reading = {
        " ".join(path[1:])
        for path, command in walk(cli.mcs_group)
        if any(option.name == "folder" for option in list_options(command))
    }

    assert reading == READING.keys() | WITHOUT_REPORT


@pytest.mark.parametrize("line", LINES, ids=format_test_id)
def test_names_are_never_split_across_lines_and_piped_output_is_never_wrapped(
    read, monkeypatch, line
):
    monkeypatch.setenv("COLUMNS", "80")
    piped = read(line)
    monkeypatch.setenv("TTY_COMPATIBLE", "1")
    narrow = read(line)
    monkeypatch.setenv("COLUMNS", "5000")
    unwrapped = read(line)

    assert remove_durations(piped) == remove_durations(unwrapped)
    for text in (piped, narrow):
        assert [name for name in NAME.findall(text) if not name.endswith("-end")] == []
        assert not re.search(r" $", text, re.MULTILINE)
    assert set(NAME.findall(narrow)) == set(NAME.findall(piped))


@pytest.mark.parametrize(
    "line", [f"{name} {each[0]}" for name, each in READING.items()], ids=format_test_id
)
def test_json_and_yaml_contain_the_same_data(read, monkeypatch, line):
    def drop_speed(documents):
        speed = dict.fromkeys(("seconds", "messages_rate", "decisions_rate"))
        return [each | speed if line.startswith("verify") else each for each in documents]

    text = read(f"{line} -o=json")
    expected = drop_speed(map(json.loads, text.splitlines()))

    assert drop_speed(yaml.safe_load_all(read(f"-o yaml {line}"))) == expected
    monkeypatch.setenv("MCS_JSON", "true")
    assert drop_speed(map(json.loads, read(line).splitlines())) == expected


@pytest.mark.parametrize("command", ["history", "log", "log --pod"])
def test_a_pod_can_be_named_as_in_kubectl(read, command, tmp_path, monkeypatch):
    expected = read(f"{command} {TEAM}/{RUNNING}")

    assert RUNNING in expected
    assert PENDING not in expected
    assert read(f"{command} {RUNNING} -n {TEAM}") == expected
    assert read(f"-n={TEAM} {command} pod/{RUNNING}") == expected
    context = {"name": "a", "context": {"namespace": TEAM}}
    (tmp_path / "kubeconfig").write_text(
        json.dumps({"current-context": "a", "contexts": [context]})
    )
    monkeypatch.setenv("MCS_NAMESPACE", "mcs-system")
    assert read(f"{command} {RUNNING}") == read(f"{command} pod/{RUNNING}") == expected


def test_cluster_list_is_the_same_as_get_clusters(read):
    for options in ("", "-o wide", "--json --at obs:8", "--resource gpu --no-headers"):
        assert read(f"cluster list {options}") == read(f"get clusters {options}")


def test_the_kubectl_plugin_shows_its_own_name_in_the_hints_of_a_report(read, monkeypatch):
    expected = read("status").replace("`mcs ", "`kubectl mcs ")
    monkeypatch.setattr("sys.argv", ["/usr/bin/kubectl-mcs"])

    assert "`kubectl mcs " in expected
    assert read("status") == expected


def test_the_examples_in_mcs_help_are_valid_commands(run, long_names):
    examples = re.findall(r"^    mcs ((?:get|why|usage) .*?)  ", run("--help")[1], re.MULTILINE)

    assert len(examples) == 5
    for example in examples:
        # Exit code 5 means not found. It is acceptable here, because the test's event log does not
        # contain the names and times that the examples use.
        assert run(*example.split(), "--log", long_names[0])[0] in {0, 5}


def test_mcs_log_shows_all_namespaces_unless_a_namespace_is_selected(read):
    selected = read(f"log -n {TEAM}").splitlines()

    assert selected == [line for line in read("log").splitlines() if f"{TEAM}/" in line]
    assert read("log -n other") == ""
    assert read("log -n other -A") == read("log")


@pytest.mark.live
def test_mcs_release_finds_the_source_cluster_of_a_pod(run, served):
    for words in (["pod-u1"], ["pod/pod-u1", "-n", "default"], ["pod-u1", "--cluster", "c1"]):
        assert "the pod in cluster c1" in run("release", *words, "--nats", served)[1]
    assert run("release", "pod-u1", "--cluster", "c2", "--nats", served)[0] == 5
    assert run("release", "c1/default/pod-u1", "-n", "other", "--nats", served)[0] == 2


@pytest.mark.live
async def test_release_refuses_a_pod_name_that_exists_in_several_clusters(run, tmp_path):
    world = World()
    world.join("c1", proxies=[proxy("u1", name="a")])
    world.join("c2", proxies=[proxy("u2", name="a")])
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        for _, subject, _, data in world.observations:
            await log.append([(subject, data)])
        await log.close()

        code, _, error = await asyncio.to_thread(run, "release", "a", "--nats", server.url)

    assert code == 2
    assert "use c1/default/a or c2/default/a" in error
