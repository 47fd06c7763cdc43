"""All commands report errors in one format, suggest corrections, and explain how to set up mcs."""

import subprocess
import sys
from pathlib import Path

import pytest

from mcs import cli
from mcs.app import log_source
from tests.docs.cli_reference import list_options, walk
from tests.support import command_line

run, default_address = command_line.run, command_line.default_address
served = command_line.served

COMMANDS = {" ".join(path[1:]): command for path, command in walk(cli.mcs_group)}
ARGUMENTS = {
    "ask": "-f {folder}/pod.yaml",
    "cluster cordon": "c1",
    "cluster remove": "c1 --confirm-dead",
    "cluster uncordon": "c1",
    "erase": "--confirm",
    "export": "{folder}/export",
    "get": "pods",
    "history": "a",
    "manifests kueue": "--queue a",
    "release": "c1/default/a",
    "why": "default/a",
}
POD = "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}"
# These commands do not report a missing installation as an error. They either wait for NATS to
# start, or print a useful result without NATS.
WITHOUT_INSTALLATION = {"agent", "relay", "scheduler", "query-server", "streams apply"}
WITHOUT_INSTALLATION |= {"check", "version"}
USING_THE_LOG = [
    name
    for name, command in COMMANDS.items()
    if any(option.name == "tls_key" for option in list_options(command))
    and name not in WITHOUT_INSTALLATION
]


def build_command_line(name, folder):
    """Return the words of a command with its required arguments."""
    (folder / "pod.yaml").write_text(POD)
    return f"{name} {ARGUMENTS.get(name, '')}".format(folder=folder).split()


def test_every_command_reports_an_unknown_option_in_the_same_format(run):
    for name in COMMANDS:
        code, text, errors = run(*name.split(), "--zzz")

        first, last = errors.splitlines()
        assert (code, text) == (2, ""), name
        assert first.startswith("mcs: unknown option '--zzz'")
        assert last == f"Run `{' '.join(['mcs', *name.split()])} --help` for usage."


def test_every_command_prints_setup_instructions_if_mcs_is_not_installed(run, tmp_path):
    assert len(USING_THE_LOG) > 12
    for name in USING_THE_LOG:
        code, text, errors = run(*build_command_line(name, tmp_path))

        assert (code, text) == (3, ""), name
        assert errors.startswith("mcs: no installation found: "), name
        for hint in ("mcs demo", "mcs install", "--log", "--demo-dir", "kubectl mcs get pods"):
            assert hint in errors


@pytest.mark.parametrize("line", ["status", "get nodes", "get clusters", "cluster list", "usage"])
def test_commands_that_need_the_event_log_fail_with_a_hint_if_there_is_only_a_kubeconfig(
    run, tmp_path, line
):
    (tmp_path / "kubeconfig").write_text("current-context: a")

    code, _, errors = run(*line.split())

    assert code == 3
    assert "these commands need only your kubeconfig" in errors


def test_every_command_reports_missing_credentials_in_one_line(run, tmp_path):
    for name in USING_THE_LOG:
        code, _, errors = run(
            *build_command_line(name, tmp_path), "--nats-dir", tmp_path / "missing"
        )

        assert code == 2, name
        assert errors.startswith("mcs: "), name
        assert errors.count("\n") == 1, name


def test_only_the_modules_for_messages_and_progress_print_on_standard_error():
    folder = Path(cli.__file__).parent / "commands"
    printing = {file.name for file in folder.rglob("*.py") if "err=True" in file.read_text()}

    assert printing == {"messages.py", "progress.py"}


@pytest.mark.live
def test_commands_use_a_nats_server_on_the_default_address_without_any_option(
    run, served, monkeypatch
):
    monkeypatch.setattr(log_source, "DEFAULT_URL", served)

    assert run("log") == run("log", "--nats", served)
    assert run("history", "pod-u1")[0] == 0


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("stauts", "did you mean `mcs status`?"),
        ("whatif", "did you mean `mcs what-if`?"),
        ("-n ml histroy a", "did you mean `mcs history`?"),
        ("cluster cordn c1", "did you mean `mcs cluster cordon`?"),
        ("help nats int", "did you mean `mcs nats init`?"),
        ("streams delete", "use one of apply"),
        ("describe pod a", "`mcs why NAME`"),
        ("logs a", "`kubectl logs`"),
        ("top nodes", "`mcs get nodes`"),
        ("pods", "`mcs get pods`"),
        ("usage --sinc 1d", "did you mean `--since`?"),
        ("usage --at 10m", "--since and --until"),
        ("status --context c1", "With only a kubeconfig, you can use `mcs get pods`"),
        ("--context c1 log", "`mcs log` uses NATS credentials"),
        ("verify -n ml", "does not select by namespace"),
        ("history a -A", "works in one namespace"),
        ("history", "missing argument '[KIND/]NAME'"),
        ("completion", "Choose from: bash, zsh, fish"),
        ("verify -o wide", "is not one of 'table', 'json', 'yaml'"),
        ("log a -A", "use -n NAMESPACE"),
        ("usage --sort-by size", "use gpu, cpu, memory, pods, name"),
    ],
)
def test_a_usage_error_suggests_a_correction_on_its_first_line(run, line, hint):
    code, _, errors = run(*line.split())

    assert code == 2
    assert errors.startswith("mcs: ")
    assert hint in errors.splitlines()[0]


def test_a_hidden_option_is_never_suggested(run):
    for name, command in COMMANDS.items():
        for flag in (option.opts[0] for option in list_options(command) if option.hidden):
            assert f"`{flag}`" not in run(*name.split(), flag + "x")[2]


def test_error_messages_do_not_echo_control_characters_from_arguments(run):
    assert "\x07" not in run("log", "--tail", "1", "--", "a/b/\x07")[2] + run("verify", "\x07")[2]


def test_a_logged_warning_is_printed_with_the_prefix_mcs_warning():
    # This test needs its own process, because pytest and other tests add logging handlers.
    program = (
        "import atexit, logging; from mcs import cli; "
        "atexit.register(logging.getLogger('mcs.example').warning, 'the export is incomplete'); "
        "cli.main(['--version'])"
    )

    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )

    assert done.stderr == "mcs: warning: the export is incomplete\n"


def test_the_kubectl_plugin_shows_its_own_name_in_hints_and_examples():
    def run_plugin(*arguments):
        program = Path(sys.executable).parent / "kubectl-mcs"
        return subprocess.run([program, *arguments], capture_output=True, text=True, check=False)

    assert run_plugin("describe").stderr.count("`kubectl mcs ") == 2
    assert "    kubectl mcs history step-3" in run_plugin("help", "history").stdout
    assert "    kubectl mcs get pods" in run_plugin("--help").stdout


def test_mcs_help_prints_the_same_as_the_help_option(run):
    for name in COMMANDS:
        assert run("help", *name.split()) == run(*name.split(), "--help")
