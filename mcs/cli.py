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
from typing import Any, Final

import click
from click.shell_completion import CompletionItem, ShellComplete

import mcs
from mcs.commands.cli_support.kubectl_syntax import normalize_arguments
from mcs.commands.cli_support.messages import (
    get_program_name,
    print_error,
    print_log_records_as_warnings,
    use_program_name,
)
from mcs.commands.cli_support.usage_errors import describe_usage_error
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
    NotInstalled,
    Unavailable,
    Uncertain,
    flatten_errors,
)
from mcs.query.errors import NotInLog

CONTEXT: Final = {"help_option_names": ["-h", "--help"], "max_content_width": 100}

# The summaries are repeated here so that help and completion do not have to import the commands.
_EVERYDAY_COMMANDS: Final = {
    "demo": "Run two simulated clusters on this machine.",
    "install": "Install or upgrade mcs, and join clusters into a federation.",
    "check": "Diagnose an installation, or show what a namespace may do.",
    "status": "Show the capacity of clusters and why pods are Pending.",
    "get": "List pods, claims, nodes or clusters.",
    "why": "Explain where a pod runs, or why a pod or Job is Pending.",
    "ask": "Check whether and where pods would start now (dry run).",
    "usage": "Report GPU, CPU and memory hours by team or cluster.",
    "replay": "Replay the event log to show the status at a past time.",
    "log": "Print the event log, or subscribe to new events and decisions.",
    "ui": "Serve the web UI, which shows current and past states.",
}
# The help lists only the names of these commands. Shell completion also shows their summaries.
_OTHER_COMMANDS: Final = {
    "Analyze": {
        "history": "Show all events of one pod, with durations.",
        "trace": "Send traces of pods to OpenTelemetry.",
        "what-if": "Simulate past pods with another policy, capacity or load.",
        "estimate": "Compare a federation with separate clusters by simulation.",
    },
    "Administer": {
        "cluster": "Cordon or remove clusters, or switch mcs off and on.",
        "release": "Finish the deletion of a pod whose target is unreachable.",
        "nats": "Manage the accounts and certificates for nats-server.",
        "streams": "Create or check the streams in NATS.",
        "uninstall": "Remove mcs from clusters.",
    },
    "Event log": {
        "verify": "Check the event log and recompute every decision.",
        "export": "Copy the event log to a folder.",
        "erase": "Erase all past events from the event log.",
    },
    "Components": {
        "scheduler": "Run a scheduler, active or standby.",
        "agent": "Run the agent of one cluster.",
        "relay": "Carry connections between the pods of different clusters.",
        "query-server": "Answer the queries of users who have only a kubeconfig.",
        "cert-controller": "Manage the webhook certificate on behalf of the agents.",
    },
    "This tool": {
        "version": "Print the versions of the client, scheduler and agents.",
        "completion": "Print the completion script for a shell.",
        "help": "Print the help of a command.",
    },
}
_COMMANDS: Final = _EVERYDAY_COMMANDS | {
    name: summary for group in _OTHER_COMMANDS.values() for name, summary in group.items()
}
HIDDEN_COMMANDS: Final = ("manifests",)
"""The commands that help and completion omit. See docs/reference/older-forms.md."""

_EXAMPLES: Final = """\b
Examples:
  mcs get pods -n ml                   Where does my pod run?
  mcs why job/train -n ml              Why is this Job Pending?
  mcs get clusters                     How many GPUs are free, and where?
  mcs get pods --node n1 --at 10m      What ran on a node 10 minutes ago?
  mcs usage --since 7d                 Which team used the most GPU hours?
  mcs check -n ml                      What may ml do in other clusters?
  mcs replay --at 1h                   What was the status an hour ago?
  mcs log --follow -o json             Subscribe to events and decisions."""

_EPILOG: Final = """\b
Run `mcs help COMMAND` for the options of a command. Most options also have
an environment variable, such as MCS_NATS_DIR for --nats-dir.

\b
Exit codes: 0 success, 1 a cluster rejected a request, 2 invalid usage,
  3 NATS is unavailable, 4 event log missing or incomplete,
  5 no such pod, cluster or point in time, 130 interrupted. For other exit
  codes, see the help of `streams apply`, `verify`, `check` and `ask`."""

_HOW_TO_START: Final = """
To get started:
  mcs demo                  try mcs without a cluster
  mcs install CONTEXT...    install mcs in clusters of your kubeconfig

To read an existing event log, add one of these options:
  --nats-dir FOLDER    NATS credentials from your administrator
  --log FOLDER         a folder that `mcs export` wrote
  --demo-dir DIR       the folder of `mcs demo`, which is mcs-demo by default

If mcs runs in your cluster, these commands need only your kubeconfig:
  kubectl mcs get pods
  kubectl mcs why POD
  kubectl mcs ask -f FILE"""


class LazyCommandGroup(click.Group):
    """A command group that imports each command only when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 (click's signature)
        """Return the command names in the order of `mcs --help`, and then the hidden names."""
        return [*_COMMANDS, *HIDDEN_COMMANDS]

    def get_command(
        self,
        ctx: click.Context,  # noqa: ARG002 (click's signature)
        cmd_name: str,
    ) -> click.Command | None:
        """Import and return a command, or return None if the name is unknown."""
        if cmd_name not in _COMMANDS and cmd_name not in HIDDEN_COMMANDS:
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
        # Skip the method of `click.Group`, which would add the hidden commands.
        return commands or click.Command.shell_complete(self, ctx, incomplete)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, including the forms that only kubectl would otherwise accept."""
        return super().parse_args(ctx, normalize_arguments(ctx, args))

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

    def format_commands(
        self,
        ctx: click.Context,  # noqa: ARG002 (click's signature)
        formatter: click.HelpFormatter,
    ) -> None:
        """Write the everyday commands and the names of the others, without importing them."""
        with formatter.section("Everyday commands"):
            formatter.write_dl(list(_EVERYDAY_COMMANDS.items()))
        with formatter.section("Other commands"):
            formatter.write_dl(
                [(f"{title}:", ", ".join(group)) for title, group in _OTHER_COMMANDS.items()]
            )


@click.command(
    cls=LazyCommandGroup,
    context_settings=CONTEXT,
    epilog=use_program_name(f"{_EXAMPLES}\n\n{_EPILOG}"),
)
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
    print_log_records_as_warnings()
    for stream in (sys.stdout, sys.stderr):
        # Replace characters that the terminal's encoding does not support, instead of failing.
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")
    try:
        # With standalone_mode=False, click returns the exit code instead of exiting.
        code = mcs_group.main(
            args=arguments,
            prog_name=get_program_name(),
            complete_var=COMPLETION_VARIABLE,
            standalone_mode=False,
        )
        sys.exit(code)
    except click.exceptions.NoArgsIsHelpError as error:
        error.show()
        sys.exit(error.exit_code)
    except click.UsageError as error:
        print_error(describe_usage_error(error))
        sys.exit(error.exit_code)
    except click.ClickException as error:
        print_error(error.format_message())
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
        case NoSuchMoment() | NotInLog():
            return 5
        case _:
            return 1


def _exit_with(error: McsError) -> None:
    print_error(f"{error}\n{_HOW_TO_START}" if isinstance(error, NotInstalled) else str(error))
    sys.exit(get_exit_code(error))


def _find_first_error(group: ExceptionGroup[McsError]) -> McsError:
    first = flatten_errors(group)[0]
    assert isinstance(first, McsError)
    return first
