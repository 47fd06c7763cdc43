"""Real shells, and a real kubectl, complete command lines of mcs."""

import asyncio
import functools
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from mcs.testing.nats_server import free_port
from tests.support import command_line
from tools.installation import parts
from tools.polling import eventually

PROGRAMS = Path(sys.executable).parent
BASH = """
. <(mcs completion bash)
COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
_mcs_completion mcs
printf '%s\\n' "${COMPREPLY[@]}"
"""

STATUS = "status\tShow the capacity of clusters and why pods are Pending."

served = command_line.served


def run_program(*command, **variables):
    """Run a program, check that it prints no traceback, and return its output lines."""
    path = f"{PROGRAMS}{os.pathsep}{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, **variables}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert "Traceback" not in done.stderr
    return done.stdout.splitlines()


def bash(*words, **variables):
    """Return the completions that bash offers for these words."""
    return run_program("bash", "--norc", "-c", BASH, "bash", "mcs", *words, **variables)


def test_bash_completes_commands_and_options():
    assert bash("st") == ["status", "streams"]
    assert bash("man") == bash("log", "--cloud") == [""]
    assert "--nats-dir" in bash("status", "--nats")
    assert bash("scheduler", "--log-format", "") == ["plain", "json"]


@pytest.mark.live
def test_bash_completes_clusters_and_pods_of_the_log(served):
    for words, names in (
        (("cluster", "cordon", ""), ["c1", "c2"]),
        (("why", "default/pod-u"), ["default/pod-u1", "default/pod-u2"]),
        (("log", "--cluster", "c1", "--pod", "default/pod-u2"), ["default/pod-u2"]),
    ):
        # Completion gives up after a short time, which a busy machine may exceed.
        complete = functools.partial(bash, *words, MCS_NATS=served)
        asyncio.run(eventually(complete, accept=lambda found, names=names: found == names))


@pytest.mark.live
def test_completion_silently_offers_nothing_if_nats_is_unreachable():
    assert bash("why", "", MCS_NATS=f"nats://127.0.0.1:{free_port()}") == [""]


def test_an_unresponsive_nats_server_does_not_hang_shell_completion():
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert bash("why", "", MCS_NATS=f"nats://127.0.0.1:{server.getsockname()[1]}") == [""]


@pytest.mark.needs("fish")
def test_fish_completes_commands():
    script = "mcs completion fish | source; complete --do-complete 'mcs stat'"

    assert run_program("fish", "--no-config", "-c", script) == [STATUS]


@pytest.mark.needs("zsh")
def test_zsh_loads_the_completion_script():
    script = "autoload -U compinit; compinit -D; . <(mcs completion zsh); print $_comps[mcs]"

    assert run_program("zsh", "--no-rcs", "-c", script) == ["_mcs_completion"]


@pytest.mark.needs("kubernetes")
def test_kubectl_runs_and_completes_the_plug_in():
    kubectl = str(parts.locate("kubernetes")["kubectl"])

    usage = run_program(kubectl, "mcs", "status", "--help")[0]
    commands = run_program(kubectl, "__complete", "mcs", "stat")
    assert usage == "Usage: kubectl mcs status [OPTIONS]"
    assert commands == [STATUS, ":4"]
