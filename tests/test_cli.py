"""The command line has fast help with examples, and errors with a remedy and an exit code."""

import ast
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

import mcs
from mcs import cli
from mcs.errors import BadSettings, LogLost, NotFound, Unavailable
from mcs.names import Keys
from mcs.testing.nats_server import embedded_server, free_port
from tests.support import command_line

HEAVY = {"nats", "aiohttp", "kubernetes_asyncio", "cryptography", "prometheus_client", "rich"}


run, default_address = command_line.run, command_line.default_address
served = command_line.served


def test_mcs_help_imports_no_slow_loading_library():
    code = (
        "import sys, mcs.cli\n"
        "try: mcs.cli.main(['--help'])\n"
        "except SystemExit: pass\n"
        "print(sorted({name.split('.')[0] for name in sys.modules}), file=sys.stderr)"
    )
    done = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True)

    assert not HEAVY & set(re.findall(r"'(\w+)'", done.stderr))
    assert "Exit codes" in done.stdout


def test_mcs_help_names_the_annotation_and_the_manual(run):
    _, text, _ = run("--help")

    assert Keys().elect_annotation in text
    assert "docs/README.md" in text


def test_mcs_help_leads_with_the_everyday_commands_and_lists_the_others_briefly(run):
    text = run("--help")[1]
    everyday, others = re.findall(r"commands:\n(.*?)\n\n", text, re.DOTALL)
    names = [line.split()[0] for line in everyday.splitlines()]

    assert len(names) <= 11
    assert len(others.splitlines()) <= 5
    for name in "replay", "log":
        assert name in names
        assert f"  mcs {name} --" in text
    assert "manifests" not in text


def test_the_agent_does_not_import_numpy():
    folder = Path(mcs.__file__).parent / "app"
    others = {"mcs.demo.folder", "mcs.adapters.archive.reader", "mcs.adapters.nats.object_store"}
    wanted = {
        each.module
        for part in ("agent", "webhook", "process", "log_source")
        for each in ast.walk(ast.parse((folder / f"{part}.py").read_text()))
        if isinstance(each, ast.ImportFrom) and each.module not in others
    }
    assert {
        "mcs.agent.agent",
        "mcs.adapters.kubernetes.cluster",
        "mcs.adapters.nats.event_log",
    } <= wanted
    code = f"import sys, {', '.join(sorted(wanted))}\nprint('numpy' in sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True)

    assert done.stdout == "False\n"


def test_the_agents_help_fits_in_100_columns(run):
    _, text, _ = run("agent", "--help")

    assert max(len(line) for line in text.splitlines()) <= 100


def test_a_closed_output_pipe_is_not_an_error():
    command = [sys.executable, "-m", "mcs", "manifests", "scheduler", "--image", "i"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdout=pipe, stderr=pipe, text=True) as process:
        process.stdout.close()
        assert process.stderr.read() == ""

    assert process.returncode == 0


@pytest.mark.parametrize(
    "command",
    [
        ["demo"],
        ["scheduler"],
        ["agent"],
        ["streams", "apply"],
        ["manifests", "agent"],
        ["manifests", "scheduler"],
        ["status"],
        ["log"],
        ["why"],
        ["replay"],
        ["history"],
        ["export"],
        ["verify"],
        ["cluster", "cordon"],
        ["cluster", "uncordon"],
        ["cluster", "remove"],
        ["cluster", "off"],
        ["cluster", "on"],
        ["release"],
    ],
)
def test_the_help_of_every_command_has_examples_and_mentions_environment_variables(run, command):
    code, text, _ = run(*command, "--help")

    assert code == 0
    assert "Examples:" in text
    assert f"mcs {' '.join(command)}" in text
    assert "MCS_" in text


def test_the_version_is_printed(run):
    assert run("--version") == (0, f"mcs, version {mcs.__version__}\n", "")


def test_mcs_runs_with_python_dash_m():
    done = subprocess.run(
        [sys.executable, "-m", "mcs", "--version"], check=True, capture_output=True, text=True
    )

    assert mcs.__version__ in done.stdout


@pytest.mark.parametrize(
    ("error", "code"),
    [(BadSettings("x"), 2), (Unavailable("x"), 3), (LogLost("x"), 4), (NotFound("x"), 1)],
)
def test_each_kind_of_error_has_its_exit_code(error, code):
    assert cli.get_exit_code(error) == code


@pytest.mark.parametrize(
    ("arguments", "code", "remedy"),
    [
        (["nothing"], 2, "mcs --help"),
        (["log", "--since", "soon"], 2, "10m"),
        (["log", "--pod", "a/b/c"], 2, "default/step-3"),
        (["why", "a/b/c"], 2, "NAMESPACE/NAME"),
        (["replay", "--at", "then"], 2, "dec:45"),
        (["replay", "--follow", "--speed", "0"], 2, "--speed"),
        (["replay", "--follow", "--since", "then"], 2, "dec:45"),
        (["replay", "--follow", "--json"], 2, "--follow and --json cannot be combined"),
        (["replay", "--since", "10m"], 2, "--follow"),
        (["replay", "--speed", "3"], 2, "add it, or leave out --speed"),
        (["replay", "--plain"], 2, "add it, or leave out --plain"),
        (["status", "--log", "a", "--nats", "nats://b"], 2, "--nats and --log cannot be combined"),
        (
            ["why", "a/b", "--log", "a", "--demo-dir", "b"],
            2,
            "--demo-dir and --log cannot be combined",
        ),
        (["release", "c1//step-3"], 2, "CLUSTER/NAMESPACE/NAME"),
        (["cluster", "remove", "c1", "--nats-dir", "/nonexistent"], 2, "--confirm-dead"),
        (["install", "c1", "--share-storage"], 2, "--share-storage needs a namespace"),
        (["agent"], 2, "--cluster"),
        (["agent", "--cluster", "C_1"], 2, "lower-case"),
        (["manifests", "agent", "--cluster", "C_1"], 2, "lower-case"),
        (["status", "--demo-dir", "/nonexistent"], 2, "mcs demo --dir /nonexistent"),
        (["scheduler", "--lost-after", "soon"], 2, "--lost-after"),
        (["scheduler", "--score", "spread+best"], 2, "no policy 'best': use one of auto, binpack"),
        (["status", "--nats-creds", "/nonexistent"], 2, "/nonexistent"),
    ],
)
def test_a_usage_error_says_what_to_do(run, arguments, code, remedy):
    found, _, errors = run(*arguments)

    assert found == code
    assert remedy in errors


@pytest.mark.live
def test_the_error_for_an_unreachable_server_has_its_url_and_a_remedy(run):
    url = f"nats://127.0.0.1:{free_port()}"

    code, _, errors = run("status", "--nats", url)

    assert code == 3
    assert url in errors
    assert "check that the server is running" in errors
    assert errors.startswith("mcs: cannot connect")
    assert errors.count("\n") == 1


@pytest.mark.live
def test_missing_streams_are_reported_with_the_command_that_creates_them(run, tmp_path):
    import asyncio

    async def ask():
        async with embedded_server(tmp_path) as server:
            return await asyncio.to_thread(run, "status", "--nats", server.url)

    code, _, errors = asyncio.run(ask())

    assert code == 4
    assert "mcs streams apply" in errors


@pytest.mark.live
def test_mcs_streams_apply_reports_each_stream_as_created_correct_or_misconfigured(run, tmp_path):
    import asyncio

    async def ask():
        async with embedded_server(tmp_path) as server:
            apply = ("streams", "apply", "--nats", server.url)
            first = await asyncio.to_thread(run, *apply)
            second = await asyncio.to_thread(run, *apply)
            third = await asyncio.to_thread(run, *apply, "--replicas", "3")
            return first, second, third

    first, second, third = asyncio.run(ask())

    assert first[0] == second[0] == 0
    assert first[1].count("created") == 3
    assert second[1].count("correct") == 3
    assert third[0] == 6
    assert "num_replicas: expected 3, found 1" in third[1]


@pytest.mark.live
def test_status_prints_json_with_the_json_option(run, served):
    code, text, _ = run("status", "--nats", served, "--json")

    found = json.loads(text)
    assert code == 0
    assert [row["name"] for row in found["clusters"]] == ["c1", "c2"]
    assert [row["name"] for row in found["waiting"]] == ["pod-u2"]


@pytest.mark.live
def test_status_prints_tables_by_default(run, served):
    code, text, _ = run("status", "--nats", served)

    assert code == 0
    assert "Pods: 1 Pending" in text


@pytest.mark.live
def test_the_log_can_be_filtered_by_pod_cluster_or_time(run, served):
    _, whole, _ = run("log", "--nats", served)
    _, pod, _ = run("log", "--nats", served, "--pod", "default/pod-u1")
    _, c2, _ = run("log", "--nats", served, "--cluster", "c2")
    _, later, said = run("log", "--nats", served, "--since", "2100-01-01")
    _, everything, _ = run("log", "--nats", served, "--all")

    assert "proxy default/pod-u2 requests" in whole
    assert [("pod-u1" in line) for line in pod.splitlines()] == [True, True]
    assert "joined" in c2
    assert "pod-u1" not in c2
    assert later == ""
    assert "no matching events" in said
    assert "heartbeat: " in everything
    assert "heartbeat: " not in whole


@pytest.mark.live
def test_the_log_as_json_is_one_object_a_line(run, served):
    _, text, _ = run("log", "--nats", served, "--json")

    found = [json.loads(line) for line in text.splitlines()]
    assert {each["stream"] for each in found} == {"OBSERVATIONS", "DECISIONS"}
    assert any(each["event"]["type"] == "cluster.heartbeat" for each in found)
    times = [each["time"] for each in found]
    assert times == sorted(times)


@pytest.mark.live
def test_mcs_why_prints_the_requested_and_the_free_capacity(run, served):
    code, text, _ = run("why", "--nats", served, "default/pod-u2")

    assert code == 0
    assert "requests 200m cpu, the only eligible node (n1) has 100m free" in " ".join(text.split())


@pytest.mark.live
def test_mcs_replay_shows_the_state_at_a_past_position_of_the_log(run, served):
    _, before, _ = run("replay", "--nats", served, "--at", "obs:11", "--json")
    _, after, _ = run("replay", "--nats", served, "--at", "dec:3", "--json")
    _, now, _ = run("replay", "--nats", served, "--json")
    code, text, _ = run("replay", "--nats", served, "--at", "cycle:2")

    waiting = [[row["name"] for row in json.loads(each)["waiting"]] for each in (before, after)]
    assert waiting == [["pod-u1", "pod-u2"], ["pod-u2"]]
    assert (
        json.loads(now)["digest"]
        == json.loads(run("status", "--nats", served, "--json")[1])["digest"]
    )
    assert code == 0
    assert "As it was at" in text
    assert "Pods: 1 Pending" in text


@pytest.mark.live
def test_replay_prints_plain_lines_without_a_terminal(run, served):
    code, text, errors = run("replay", "--nats", served, "--follow", "--speed", "1000")
    _, log, _ = run("log", "--nats", served)
    _, part, _ = run("replay", "--nats", served, "-f", "--since", "obs:11", "--at", "dec:3")

    assert code == 0
    assert text.splitlines() == log.splitlines()
    assert "to decision 3, observation 12." in errors
    assert 0 < len(part.splitlines()) < len(text.splitlines())


@pytest.mark.live
def test_replay_rejects_a_start_after_the_end(run, served):
    code, _, errors = run("replay", "--nats", served, "-f", "--since", "obs:12", "--at", "obs:1")

    assert code == 2
    assert "--since is later than --at" in errors


@pytest.mark.live
def test_mcs_replay_exits_with_code_5_for_a_position_beyond_the_end_of_the_log(run, served):
    code, _, errors = run("replay", "--nats", served, "--at", "dec:99")

    assert code == 5
    assert "the log has no decision 99: it has 1 to 3" in errors


@pytest.mark.live
def test_mcs_why_explains_a_past_verdict_and_lists_the_events_behind_it(run, served):
    code, text, _ = run("why", "--nats", served, "default/pod-u2", "--at", "obs:11", "--json")

    (found,) = json.loads(text)
    verdicts = {row["cluster"]: row for row in found["verdicts"]}
    assert code == 0
    assert (found["standing"], found["decided"]) == ("it waits to be placed, behind 1 other", None)
    assert "requests 200m cpu, the only eligible node (n1) has 100m free" in verdicts["c1"]["text"]
    assert [row["name"] for row in verdicts["c1"]["bookings"]] == ["pod-u1"]
    assert [(row["stream"], row["sequence"]) for row in verdicts["c1"]["behind"]] == [
        ("OBSERVATIONS", 3)
    ]


@pytest.mark.live
def test_mcs_history_prints_a_pods_timeline_and_the_duration_of_each_stage(run, served):
    code, text, _ = run("history", "--nats", served, "default/pod-u1")
    _, data, _ = run("history", "--nats", served, "default/pod-u1", "--at", "dec:3", "--json")

    (found,) = json.loads(data)
    assert code == 0
    assert " created" in text
    assert [step["stage"] for step in found["steps"]] == ["waiting", "waiting", "placing"]
    assert set(found["stages_s"]) == {"waiting", "placing"}


@pytest.mark.live
def test_commands_exit_with_code_5_and_suggest_known_names_for_an_unknown_pod_or_cluster(
    run, served
):
    for arguments, known in (
        (("why", "default/pod-u3"), "default/pod-u2"),
        (("history", "default/pod-u3"), "default/pod-u2"),
        (("why", "default/pod-u2", "--at", "obs:10"), "up to obs:10; the log has no elected pods"),
        (("why", "default/pod-u1", "--cluster", "c2"), "from cluster c2"),
        (("cluster", "cordon", "c9"), "c1, c2"),
        (("usage", "--cluster", "c9"), "no cluster c9"),
        (("release", "pod-u3"), "default/pod-u2"),
        (("release", "c1/default/nothing"), "no pod is being deleted"),
    ):
        code, _, errors = run(*arguments, "--nats", served)
        assert code == 5, arguments
        assert known in errors


@pytest.mark.live
def test_a_filter_of_mcs_log_with_an_unknown_name_succeeds_with_a_warning(run, served):
    for arguments, known in (
        (("--cluster", "c9"), "no cluster c9"),
        (("--pod", "default/pod-u3"), "default/pod-u2"),
    ):
        code, output, errors = run("log", *arguments, "--nats", served)
        assert (code, output) == (0, ""), arguments
        assert errors.startswith("mcs: warning: ")
        assert known in errors


@pytest.mark.live
def test_an_operator_command_is_recorded_in_the_log(run, served):
    code, text, _ = run("cluster", "cordon", "c2", "--by", "ada", "--nats", served)
    _, log, _ = run("log", "--nats", served)
    _, status, _ = run("status", "--nats", served)

    assert code == 0
    assert "the scheduler places no new pods in c2" in text
    assert "ada ran mcs cluster cordon c2" in log
    assert "cordoned" in status


@pytest.mark.live
def test_mcs_release_prints_when_the_release_will_take_effect(run, served):
    code, text, _ = run("release", "c1/default/pod-u1", "--nats", served)

    assert code == 0
    assert "when the pod in cluster c1 is deleted" in text
