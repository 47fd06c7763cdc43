"""Commands choose between the event log and the kubeconfig."""

import json
import socket

import click
import pytest
from click.testing import CliRunner

from mcs.app import log_source
from mcs.commands.ask import ask
from mcs.commands.cli_support import cluster_access
from mcs.commands.cli_support.cluster_access import kubeconfig_options, pop_cluster_access
from mcs.commands.cli_support.options import reading_options
from mcs.commands.why import why
from mcs.errors import BadSettings
from tests.planning.ask.manifests import job
from tests.support import command_line

default_address = command_line.default_address


@click.command()
@kubeconfig_options
@reading_options
def command(**options):
    access = pop_cluster_access(options)
    click.echo("log" if access is None else f"namespace {access.namespace}")


def run(*arguments, **environment):
    return CliRunner().invoke(command, arguments, env=environment).output.strip()


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch, default_address):
    """Create a home folder with a kubeconfig and without NATS credentials."""
    contexts = [
        {"name": "a", "context": {"namespace": "ml"}},
        {"name": "b", "context": {}},
    ]
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").write_text(
        json.dumps({"current-context": "a", "contexts": contexts})
    )
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBECONFIG")
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    return tmp_path


def test_without_nats_credentials_the_kubeconfig_and_its_namespace_are_used():
    assert run() == "namespace ml"
    assert run("--context", "b") == "namespace default"


def test_a_server_on_the_default_nats_address_is_preferred_to_the_kubeconfig(monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as server:
        monkeypatch.setattr(
            log_source, "DEFAULT_URL", f"nats://127.0.0.1:{server.getsockname()[1]}"
        )

        assert run() == "log"


def test_without_a_kubeconfig_the_log_is_used(home):
    (home / ".kube/config").unlink()

    assert run() == "log"


@pytest.mark.parametrize("flag", ["--nats", "--nats-dir", "--nats-creds", "--log", "--demo-dir"])
def test_a_nats_or_log_option_makes_a_command_read_the_log_instead_of_the_kubeconfig(flag):
    variable = {"MCS_" + flag[2:].upper().replace("-", "_"): "x"}

    assert run(flag, "x") == run(**variable) == "log"
    assert run("--context", "a", **variable) == "namespace ml"
    assert f"--context and {flag} cannot be combined" in run(flag, "x", "--context", "a")


def test_nats_credentials_are_preferred_unless_the_command_line_selects_the_kubeconfig(home):
    (home / ".config/mcs/nats").mkdir(parents=True)

    assert run() == run(MCS_CONTEXT="a") == "log"
    for arguments in (["--context", "a"], ["--kubeconfig", "~/.kube/config"], ["--as", "alice"]):
        assert run(*arguments) == "namespace ml"


def test_a_pod_without_a_kubeconfig_uses_the_namespace_of_its_service_account(home, monkeypatch):
    (home / "namespace").write_text("ci")
    monkeypatch.setattr(cluster_access, "_POD_NAMESPACE_FILE", home / "namespace")

    assert run(KUBERNETES_SERVICE_HOST="127.0.0.1") == "namespace ml"
    (home / ".kube/config").unlink()
    assert run(KUBERNETES_SERVICE_HOST="127.0.0.1") == "namespace ci"


def test_a_group_cannot_be_impersonated_without_a_user():
    assert "add --as USER" in run("--as-group", "developers")


@pytest.mark.parametrize(("tested", "arguments"), [(why, ["train"]), (ask, ["-f", "-"])])
def test_with_a_kubeconfig_the_cluster_option_is_refused_and_its_variable_is_ignored(
    tested, arguments
):
    def invoke(*more, **environment):
        return CliRunner().invoke(tested, [*arguments, *more], json.dumps(job()), environment)

    assert "--cluster needs the whole event log" in invoke("--cluster", "c1").output
    # MCS_CLUSTER causes no usage error. The command fails only later, when it tries to connect,
    # because the context in this test's kubeconfig names no cluster.
    assert isinstance(invoke(MCS_CLUSTER="c1").exception, BadSettings)
