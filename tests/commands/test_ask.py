"""`mcs ask` from the command line, on an exported log."""

import asyncio
import io
import json
import sys

import msgspec
import pytest
import yaml

from mcs import cli
from mcs.adapters.archive.writer import open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.commands.cli_support import context_cluster
from mcs.events.decisions import Policy
from mcs.events.observations import Phase
from mcs.query.audit.export import copy_log_to_archive
from mcs.runtime.timestamps import format_metav1_time
from tests.docs.pages import blocks
from tests.log_builder import World, delegate, node, proxy
from tests.query.scoped.tenants import RecordingClient
from tests.stored_log import StoredLog

PAGE = "workloads/check-capacity.md"
JOB = """\
apiVersion: batch/v1
kind: Job
metadata:
  name: größer
spec:
  parallelism: {pods}
  template:
    metadata:
      annotations: {{multicluster.admiralty.io/elect: ""}}
    spec:
      containers:
      - name: main
        resources: {{requests: {{cpu: {cpu}}}}}
"""


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    """The log of two clusters with 3 and 5 cores."""
    return exported(two_clusters(), tmp_path_factory)


@pytest.fixture(scope="module")
def busy(tmp_path_factory):
    """A log in which earlier pods ran for ten minutes each, one pod runs and one is waiting."""
    world = two_clusters()
    for number in range(21):
        now = format_metav1_time(world.now_ns / 1e9)
        asked = proxy(f"{number}", name=f"train-{number}", cpu=5000, created=now)
        world.proxies("c1", asked)
        (placed,) = world.cycle()
        status = msgspec.Raw(msgspec.json.encode({"startTime": now}))
        seen = {"status": status, "node": "n1", "requests": {"cpu": 5000}}
        world.delegates("c2", "c1", delegate(placed.placement, phase=Phase.RUNNING, **seen))
        if number < 20:
            world.tick(600)
            ended = delegate(placed.placement, phase=Phase.SUCCEEDED, **seen)
            world.delegates("c2", "c1", ended)
    world.proxies("c1", proxy("late", name="train-21", cpu=5000, created=now))
    world.tick()
    world.cycle()
    return exported(world, tmp_path_factory)


def two_clusters(small="c1", large="c2"):
    world = World(Policy(lost_after_s=10**6))
    world.join(small, node("n1", cpu=3000))
    world.join(large, node("n1", cpu=5000))
    world.cycle()
    return world


def exported(world, tmp_path_factory):
    world.mark()
    folder = tmp_path_factory.mktemp("log") / "log"
    with open_archive(folder, SystemClock()) as archive:
        asyncio.run(copy_log_to_archive(StoredLog.of(world), archive))
    return str(folder)


@pytest.fixture
def ask(capsys, monkeypatch, log, tmp_path):
    """Return a function that runs `mcs ask` on a text and returns exit code, stdout and stderr."""
    monkeypatch.setenv("COLUMNS", "120")

    def call(text, *arguments):
        file = tmp_path / "job.yaml"
        file.write_bytes(text if isinstance(text, bytes) else text.encode())
        with pytest.raises(SystemExit) as end:
            cli.main(["ask", "-f", str(file), "--log", log, *arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out, captured.err

    return call


def test_ask_reports_where_pods_would_start(ask):
    code, text, _ = ask(JOB.format(pods=3, cpu=2))
    assert code == 0
    assert "would start now: 1 in c1, 2 in c2" in text


def test_the_documented_example_matches_the_real_output(ask, tmp_path_factory):
    (manifest,) = blocks(PAGE, "yaml")
    example = blocks(PAGE, "console")[0].removeprefix("$ mcs ask -f train.yaml")
    log = exported(two_clusters("kind-c1", "kind-c2"), tmp_path_factory)
    _, text, _ = ask(manifest, "--log", log)
    assert text.split() == example.split()


def test_ask_suggests_smaller_requests_for_a_pod_that_fits_nowhere(ask):
    code, text, _ = ask(JOB.format(pods=1, cpu=8))
    assert code == 11
    assert "no cluster could ever run it" in text
    assert "requests 8 cpu, the only eligible node (n1) has 5 in total" in text
    assert "all would start now with 5 cpu" in text


def test_ask_forecasts_the_start_time_from_earlier_runs(ask, busy):
    code, text, _ = ask(JOB.format(pods=1, cpu=4), "--log", busy)
    assert code == 10
    assert "starts in about 20 min, within 20 min in nine of ten cases" in text
    (documented,) = blocks(PAGE, "text")
    assert documented.strip() in text
    _, text, _ = ask(JOB.format(pods=1, cpu=4), "--log", busy, "--json")
    assert json.loads(text)[0]["forecast"] == {"likely_s": 1199, "within_s": 1199}


def test_mcs_status_and_mcs_why_forecast_when_a_waiting_pod_starts(capsys, monkeypatch, busy):
    monkeypatch.setenv("COLUMNS", "160")
    for command in (["status"], ["why", "default/train-21"]):
        with pytest.raises(SystemExit):
            cli.main([*command, "--log", busy, *(["-o", "wide"] if command == ["status"] else [])])
        assert "starts in about 10 min, within 10 min in nine of ten" in capsys.readouterr().out
        with pytest.raises(SystemExit):
            cli.main([*command, "--log", busy, "--json"])
        found = json.loads(capsys.readouterr().out)
        (row,) = found["waiting"] if isinstance(found, dict) else found
        assert row["forecast"] == {"likely_s": 599, "within_s": 599}


def test_ask_prints_its_result_as_json(ask):
    code, text, _ = ask(JOB.format(pods=4, cpu=2), "--json")
    (answer,) = json.loads(text)
    assert code == 10
    assert (answer["answer"], answer["starts"], answer["waiting"]) == (
        "waits",
        {"c1": 1, "c2": 2},
        1,
    )
    assert answer["smaller"] == {"cpu": "1600m"}
    assert answer["text"].startswith("would start now: 1 in c1, 2 in c2; 1 would wait\n")


def test_yaml_output_has_the_same_data_as_json_output(ask):
    manifest = JOB.format(pods=4, cpu=2)
    code, text, _ = ask(manifest, "-o", "yaml")
    assert text.startswith("- name: ")
    assert (code, yaml.safe_load(text)) == (10, json.loads(ask(manifest, "-o", "json")[1]))


def test_ask_can_use_the_free_capacity_of_a_past_time(ask, busy):
    manifest = JOB.format(pods=1, cpu=4)
    assert ask(manifest, "--log", busy)[0] == 10
    assert ask(manifest, "--log", busy, "--at", "obs:10")[0] == 0


def test_the_default_namespace_is_that_of_the_kubeconfig_context(ask, monkeypatch, tmp_path):
    contexts = [{"name": "dev", "context": {"cluster": "c1", "namespace": "ml"}}]
    kubeconfig = tmp_path / "kubeconfig"
    kubeconfig.write_text(json.dumps({"current-context": "dev", "contexts": contexts}))
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))

    def find_namespace(*arguments):
        _, text, _ = ask(JOB.format(pods=1, cpu=1), "-o", "json", *arguments)
        return json.loads(text)[0]["namespace"]

    assert (find_namespace(), find_namespace("-n", "web")) == ("ml", "web")


@pytest.mark.parametrize("output", ["table", "json"])
def test_a_kubeconfig_gives_the_same_output_and_exit_code_as_the_log(
    ask, capsys, monkeypatch, tmp_path, output
):
    expected = ask(JOB.format(pods=4, cpu=2), "-o", output)
    client = RecordingClient(two_clusters())
    monkeypatch.setattr(
        "mcs.commands.ask.run_cluster_query", lambda _, query: asyncio.run(query(client))
    )

    with pytest.raises(SystemExit) as end:
        cli.main(["ask", "-f", str(tmp_path / "job.yaml"), "--context", "dev", "-o", output])

    assert (end.value.code, *capsys.readouterr()) == expected
    assert [each.namespace for each in client.requests] == ["default"]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-8"])
def test_ask_reads_utf_8_and_utf_16_files_with_windows_line_endings(ask, encoding):
    text = JOB.format(pods=1, cpu=1).replace("\n", "\r\n")
    code, shown, error = ask(text.encode(encoding))
    assert (code, error) == (0, "")
    assert "Job/größer" in shown


def test_ask_reads_a_manifest_from_standard_input(ask, monkeypatch):
    stdin = io.TextIOWrapper(io.BytesIO(JOB.format(pods=1, cpu=1).encode()))
    monkeypatch.setattr(sys, "stdin", stdin)
    assert ask("", "-f", "-")[0] == 0


@pytest.mark.parametrize(
    ("text", "arguments", "words"),
    [
        ("a: [", (), "is not valid YAML"),
        ("{apiVersion: v1, kind: Service}", (), "no pod"),
        (JOB.format(pods=1, cpu="lots"), (), "'lots' is not a valid quantity"),
        (
            JOB.format(pods=1, cpu=1),
            ("--cluster", "c3"),
            "'c3' is not a source cluster: use one of c1, c2",
        ),
        (JOB.format(pods=1, cpu=1), ("-f", "missing.yaml"), "missing.yaml cannot be read"),
    ],
)
def test_invalid_input_is_rejected_with_a_one_line_error(ask, text, arguments, words):
    code, shown, error = ask(text, *arguments)
    assert (code, shown) == (2, "")
    assert words in error
    assert len(error.splitlines()) == 1


NOT_ELECTED = JOB.replace("multicluster.admiralty.io/elect", "team")


def use_context(monkeypatch, tmp_path, name, cluster):
    contexts = [{"name": name, "context": {"cluster": cluster}}]
    (tmp_path / "config").write_text(json.dumps({"current-context": name, "contexts": contexts}))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))


@pytest.mark.parametrize(
    ("context", "cluster"),
    [
        ("c2", "kubernetes"),
        ("admin", "c2"),
        ("arn:aws:eks:eu-west-1:1:cluster/c2", ""),
        ("renamed", "gke_c1_europe-west4_c2"),
        ("ann@c2.eu-west-1.eksctl.io", "c2.eu-west-1.eksctl.io"),
    ],
)
def test_the_source_is_the_cluster_of_the_context(ask, monkeypatch, tmp_path, context, cluster):
    use_context(monkeypatch, tmp_path, context, cluster)

    assert ask(NOT_ELECTED.format(pods=1, cpu=4))[0] == 0
    assert ask(NOT_ELECTED.format(pods=1, cpu=4), "--cluster", "c1")[0] == 11


@pytest.mark.parametrize(("reached", "source"), [("c2", "c2"), ("stranger", ""), ("", "c1")])
async def test_the_uid_of_a_cluster_outweighs_a_similar_name(
    monkeypatch, tmp_path, reached, source
):
    state = two_clusters().state
    uid = state.membership.members[reached].uid if reached == "c2" else reached
    use_context(monkeypatch, tmp_path, "gke_project_zone_c1", "")
    monkeypatch.setattr(context_cluster, "_fetch_uid", lambda _: asyncio.sleep(0, uid))

    assert await context_cluster.find_context_source(state, may_connect=True) == source


def test_an_unknown_source_is_required_only_if_the_answer_depends_on_it(ask):
    code, _, error = ask(NOT_ELECTED.format(pods=1, cpu=4))
    assert code == 2
    assert "could never start if created in c1, but would start if created in c2" in error

    code, text, _ = ask(NOT_ELECTED.format(pods=1, cpu=1))
    assert code == 0
    assert "the details apply only to c1" in text


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ("  parallelism", "\tparallelism", "line 6 has a tab"),
        ("      containers", "    \tcontainers", "line 11 has a tab"),
        ("  parallelism", "\xa0\xa0parallelism", "line 6 has a non-breaking space"),
        ("kind: ", "kind:\xa0", "line 2 has a non-breaking space"),
        (" ", "\xa0", "line 1 has a non-breaking space"),
        ("  ", "\xa0 ", "line 4 has a non-breaking space"),
        ("  name", "\xa0\xa0name", "line 4 has a non-breaking space"),
        ("kind", "\u200bkind", "line 2 has an invisible character (U+200B)"),
    ],
)
def test_an_error_names_the_invisible_character_that_caused_it(ask, old, new, cause):
    code, _, error = ask(JOB.format(pods=1, cpu=1).replace(old, new))

    assert code == 2
    assert cause in error
