"""The command line. Each command is a module of ``mcs.commands``, imported when it is used, so that
``mcs --help`` is fast.

The help lists the exit codes: that of ``mcs`` those of all commands, and each command its own.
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
from mcs.commands.completion import VARIABLE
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
)
from mcs.query.errors import NotInLog
from mcs.text.styled_text import replace_control_characters

CONTEXT: Final = {"help_option_names": ["-h", "--help"], "max_content_width": 100}

# The summary of each command, by its section in the help.
_GROUPS: Final = {
    "Try": {
        "demo": "Run two simulated clusters on this machine.",
        "estimate": "Compare a federation with separate clusters, for a workload.",
    },
    "Install": {
        "install": "Install mcs in clusters, and join them.",
        "uninstall": "Remove mcs from clusters.",
        "nats": "Make accounts and certificates for nats-server.",
        "streams": "Create or check the streams in NATS.",
        "manifests": "Print YAML for `kubectl apply -f -`.",
        "completion": "Print the completion script for a shell.",
    },
    "Run": {
        "scheduler": "Run a scheduler, active or standby.",
        "agent": "Run the agent of one cluster.",
        "cert-controller": "Keep the webhooks' certificate, for agents that may not.",
    },
    "Inspect": {
        "ask": "Say whether pods would start now, and where.",
        "check": "Find what is wrong with an installation.",
        "status": "Show clusters, waiting pods and stuck pods.",
        "ui": "Show the federation in a browser, now and in the past.",
        "why": "Explain why a pod waits, or runs where it runs.",
        "log": "Print the events of the log.",
        "history": "Show all events of one pod, with durations.",
        "replay": "Show the state at any past moment.",
        "usage": "Show who used what, where, over some time.",
        "what-if": "Decide again: another policy, other clusters, more pods.",
        "trace": "Send traces of pods to OpenTelemetry.",
    },
    "Operate": {
        "cluster": "Cordon, uncordon or remove a cluster.",
        "release": "Finish the deletion of a pod whose target is unreachable.",
    },
    "Audit": {
        "verify": "Check the log and derive each decision again.",
        "export": "Copy the log to a folder.",
        "erase": "Erase what the log has of the past.",
    },
}
_COMMANDS: Final = {name: each for group in _GROUPS.values() for name, each in group.items()}

_EPILOG: Final = """\b
Examples:
  mcs demo                                         needs no cluster and no NATS
  mcs install kind-c1 kind-c2                      two contexts of your kubeconfig
  mcs status
  mcs why default/step-3
  mcs check                                        when something does not work

\b
Environment variables set options, too: MCS_NATS_DIR sets --nats-dir.
Exit codes: 0 done, 1 a cluster refused a request, 2 wrong usage, 3 NATS does not answer,
  4 log missing or incomplete, 5 no such pod, cluster or moment, 130 interrupted;
  the help of `streams apply`, `verify`, `check` and `ask` has the others."""


class _UnknownName(click.ClickException):
    """The command line names a pod or a cluster that is not in the log."""

    exit_code = 5


class LazyGroup(click.Group):
    """A group that imports a command when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 (click's signature)
        """In the order of the table above."""
        return list(_COMMANDS)

    def get_command(
        self,
        ctx: click.Context,  # noqa: ARG002 (click's signature)
        cmd_name: str,
    ) -> click.Command | None:
        """Import one command."""
        if cmd_name not in _COMMANDS:
            return None
        name = cmd_name.replace("-", "_")
        found = getattr(importlib.import_module(f"mcs.commands.{name}"), name)
        assert isinstance(found, click.Command)
        return found

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem[str]]:
        """Commands with their summaries from the table above, else options."""
        found = [
            CompletionItem(name, help=summary)
            for name, summary in _COMMANDS.items()
            if name.startswith(incomplete)
        ]
        return found or super().shell_complete(ctx, incomplete)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command; a closed pipe (`mcs log | head`) is no error."""
        try:
            return super().invoke(ctx)
        except BrokenPipeError:  # caught before click does, which would exit with 1
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
            return 0
        except NotInLog as error:
            raise _UnknownName(replace_control_characters(str(error))) from error

    def format_commands(
        self,
        ctx: click.Context,  # noqa: ARG002 (click's signature)
        formatter: click.HelpFormatter,
    ) -> None:
        """Print the table by groups, aligned with each other; imports no command."""
        width = max(map(len, _COMMANDS))
        for title, group in _GROUPS.items():
            with formatter.section(title):
                rows = [(f"{name:<{width}}", summary) for name, summary in group.items()]
                formatter.write_dl(rows)


@click.command(cls=LazyGroup, context_settings=CONTEXT, epilog=_EPILOG)
@click.version_option(mcs.__version__, prog_name="mcs")
def mcs_group() -> None:
    """Multi-cluster scheduler for Kubernetes: runs annotated pods in the cluster that has room.

    All observations and decisions are events in a NATS JetStream log.
    """


def main(arguments: list[str] | None = None) -> None:
    """Run a command line; an expected error ends with one sentence and an exit code."""
    program = "kubectl mcs" if Path(sys.argv[0]).name == "kubectl-mcs" else "mcs"
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):  # a terminal may lack some letters
            stream.reconfigure(errors="replace")
    try:
        # With standalone_mode=False click returns the exit code in place of exiting.
        code = mcs_group.main(
            args=arguments, prog_name=program, complete_var=VARIABLE, standalone_mode=False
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
        expected, rest = group.split(McsError)
        if expected is None or rest is not None:
            raise
        _exit_with(_first(expected))


def complete_for_kubectl() -> None:
    """Print what may follow the words of `kubectl mcs …`, as kubectl asks `kubectl_complete-mcs`.

    The last line is a directive of cobra, the library behind kubectl's completion.
    """
    *words, typed = sys.argv[1:]
    items = ShellComplete(mcs_group, {}, "mcs", VARIABLE).get_completions(words, typed)
    kinds = {item.type for item in items}
    for item in items:
        if item.type == "plain":
            click.echo(f"{item.value}\t{item.help}" if item.help else item.value)
    click.echo(":0" if "file" in kinds else ":16" if "dir" in kinds else ":4")


def exit_code(error: McsError) -> int:
    """The exit code of an error, for scripts."""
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
    sys.exit(exit_code(error))


def _first(group: ExceptionGroup[McsError]) -> McsError:
    first: BaseException = group
    while isinstance(first, BaseExceptionGroup):
        first = first.exceptions[0]
    assert isinstance(first, McsError)
    return first
