"""The `mcs` command line, which `mcs.__main__` starts.

Each command is a module of `mcs.commands`. A module is imported only when its command runs, so that
`mcs --help` is fast. The top-level help lists the exit codes that all commands share, and the help
of a command lists its own.
"""

from __future__ import annotations

import importlib
import io
import os
import sys
from pathlib import Path
from typing import Any, Final

import click
from click.shell_completion import CompletionItem, ShellComplete

import mcs
from mcs.commands.completion import COMPLETION_VARIABLE
from mcs.errors import (
    BadManifest,
    BadName,
    BadQuantity,
    BadSettings,
    LogError,
    LogLost,
    McsError,
    NewerFormat,
    NoSuchMoment,
    Unavailable,
    Uncertain,
    flatten_errors,
)
from mcs.query.errors import NotInLog
from mcs.text.styled_text import replace_control_characters

CONTEXT: Final = {"help_option_names": ["-h", "--help"], "max_content_width": 100}

# The summary of each command, grouped by help section. The summaries are repeated here so that the
# top-level help does not have to import the commands.
_GROUPS: Final = {
    "Try": {
        "demo": "Run two simulated clusters on this machine.",
        "estimate": "Simulate a workload on a federation and on separate clusters.",
    },
    "Install": {
        "install": "Install mcs in clusters and join them into a federation.",
        "uninstall": "Remove mcs from clusters.",
        "nats": "Manage the accounts and certificates for nats-server.",
        "streams": "Create or check the streams in NATS.",
        "manifests": "Print Kubernetes manifests for `kubectl apply -f -`.",
        "completion": "Print the completion script for a shell.",
    },
    "Run": {
        "scheduler": "Run a scheduler, active or standby.",
        "agent": "Run the agent of one cluster.",
        "relay": "Carry connections between the pods of different clusters.",
        "query-server": "Answer the queries of users who have only a kubeconfig.",
        "cert-controller": "Manage the webhook certificate on behalf of the agents.",
    },
    "Inspect": {
        "ask": "Check whether and where pods would start now (dry run).",
        "check": "Diagnose problems with an installation.",
        "get": "List pods, nodes or clusters.",
        "status": "Show clusters, waiting pods and stuck pods.",
        "ui": "Serve the web UI, which shows current and past states.",
        "why": "Explain why a pod is waiting, or how it was placed.",
        "log": "Print the event log.",
        "history": "Show all events of one pod, with durations.",
        "replay": "Show the status at a past point in time.",
        "usage": "Report resource usage by cluster, namespace or user.",
        "what-if": "Simulate past pods with another policy, capacity or load.",
        "trace": "Send traces of pods to OpenTelemetry.",
    },
    "Operate": {
        "cluster": "Cordon, uncordon or remove a cluster.",
        "release": "Finish the deletion of a pod whose target is unreachable.",
    },
    "Audit": {
        "verify": "Check the event log's integrity and recompute every decision.",
        "export": "Copy the event log to a folder.",
        "erase": "Erase all past events from the event log.",
    },
}
_COMMANDS: Final = {name: each for group in _GROUPS.values() for name, each in group.items()}

_EPILOG: Final = """\b
Examples:
  mcs demo                       try mcs without a cluster or a NATS server
  mcs install kind-c1 kind-c2    install mcs in two contexts of your kubeconfig
  mcs status                     show the clusters and their pods
  mcs why default/step-3         explain the placement of a pod
  mcs check                      find out why something does not work

\b
You can also set options with environment variables, such as MCS_NATS_DIR for --nats-dir.
Exit codes: 0 success, 1 a cluster rejected a request, 2 invalid usage, 3 NATS is unavailable,
  4 event log missing or incomplete, 5 no such pod, cluster or point in time, 130 interrupted.
  For other exit codes, see the help of `streams apply`, `verify`, `check` and `ask`."""


class _UnknownName(click.ClickException):
    """The error for a pod or cluster name that is not in the log."""

    exit_code = 5


class LazyCommandGroup(click.Group):
    """A command group that imports each command only when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 (click's signature)
        """Return the command names in the order in which `mcs --help` lists them."""
        return list(_COMMANDS)

    def get_command(
        self,
        ctx: click.Context,  # noqa: ARG002 (click's signature)
        cmd_name: str,
    ) -> click.Command | None:
        """Import and return a command, or return None if the name is unknown."""
        if cmd_name not in _COMMANDS:
            return None
        name = cmd_name.replace("-", "_")
        command = getattr(importlib.import_module(f"mcs.commands.{name}"), name)
        assert isinstance(command, click.Command)
        return command

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem[str]]:
        """Return shell completions for command names and options, without importing commands."""
        commands = [
            CompletionItem(name, help=summary)
            for name, summary in _COMMANDS.items()
            if name.startswith(incomplete)
        ]
        return commands or super().shell_complete(ctx, incomplete)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command, and treat a closed pipe (`mcs log | head`) as success."""
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            # The reader of standard output has closed the pipe. Return 0 instead of click's default
            # exit code 1. Python flushes standard output at exit, which would raise the same error
            # again, so first redirect standard output to /dev/null.
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
            return 0
        except NotInLog as error:
            raise _UnknownName(replace_control_characters(str(error))) from error

    def format_commands(
        self,
        ctx: click.Context,  # noqa: ARG002 (click's signature)
        formatter: click.HelpFormatter,
    ) -> None:
        """Write the command summaries in aligned sections, without importing the commands."""
        width = max(map(len, _COMMANDS))
        for title, group in _GROUPS.items():
            with formatter.section(title):
                rows = [(f"{name:<{width}}", summary) for name, summary in group.items()]
                formatter.write_dl(rows)


@click.command(cls=LazyCommandGroup, context_settings=CONTEXT, epilog=_EPILOG)
@click.version_option(mcs.__version__, prog_name="mcs")
def mcs_group() -> None:
    """Multi-cluster scheduler for Kubernetes.

    mcs runs each pod that has the annotation multicluster.admiralty.io/elect in a cluster with free
    capacity. Such a pod is called an elected pod. mcs records the state of all clusters and its own
    decisions in an event log, which NATS JetStream stores.

    The manual starts at docs/README.md in the mcs repository.
    """


def main(arguments: list[str] | None = None) -> None:
    """Run a command line, and turn expected errors into a message and an exit code."""
    program = "kubectl mcs" if Path(sys.argv[0]).name == "kubectl-mcs" else "mcs"
    for stream in (sys.stdout, sys.stderr):
        # Replace characters that the terminal's encoding does not support, instead of failing.
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")
    try:
        # With standalone_mode=False, click returns the exit code instead of exiting.
        code = mcs_group.main(
            args=arguments,
            prog_name=program,
            complete_var=COMPLETION_VARIABLE,
            standalone_mode=False,
        )
        sys.exit(code)
    except click.ClickException as error:
        error.show()
        sys.exit(error.exit_code)
    except (click.Abort, KeyboardInterrupt):
        sys.exit(130)
    except McsError as error:
        _exit_with(error)
    except ExceptionGroup as group:
        expected, unexpected = group.split(McsError)
        if expected is None or unexpected is not None:
            raise
        _exit_with(_find_first_error(expected))


def complete_for_kubectl() -> None:
    """Print the completions for `kubectl mcs …`.

    kubectl runs this function as the program `kubectl_complete-mcs`. The last line of the output is
    a directive for cobra, the library that implements kubectl's completion.
    """
    *words, typed = sys.argv[1:]
    items = ShellComplete(mcs_group, {}, "mcs", COMPLETION_VARIABLE).get_completions(words, typed)
    kinds = {item.type for item in items}
    for item in items:
        if item.type == "plain":
            click.echo(f"{item.value}\t{item.help}" if item.help else item.value)
    # kubectl reads the last line as a cobra completion directive: `:0` also completes file names,
    # `:16` completes only directories, and `:4` completes no paths.
    click.echo(":0" if "file" in kinds else ":16" if "dir" in kinds else ":4")


def get_exit_code(error: McsError) -> int:
    """Return the process exit code for an error."""
    match error:
        case BadSettings() | BadName() | BadQuantity() | BadManifest() | NewerFormat():
            return 2
        case Unavailable() | Uncertain():
            return 3
        case LogLost() | LogError():
            return 4
        case NoSuchMoment():
            return 5
        case _:
            return 1


def _exit_with(error: McsError) -> None:
    click.secho("mcs: ", err=True, fg="red", bold=True, nl=False)
    click.echo(replace_control_characters(str(error)), err=True)
    sys.exit(get_exit_code(error))


def _find_first_error(group: ExceptionGroup[McsError]) -> McsError:
    first = flatten_errors(group)[0]
    assert isinstance(first, McsError)
    return first
