"""Describes mistakes on the command line, and suggests what the user may have meant."""

from __future__ import annotations

import difflib
from collections.abc import Iterable
from typing import Final

import click

_KUBECONFIG_COMMANDS: Final = "`mcs get pods`, `mcs why` and `mcs ask`"
"""The commands that work without NATS credentials."""

_COMMAND_HINTS: Final = {
    ("describe", "explain"): "to see where a pod runs or why it is Pending, use `mcs why NAME`",
    ("logs",): "for the output of a pod, use `kubectl logs`, and for the event log, use `mcs log`",
    ("events",): "to print the event log, use `mcs log`",
    ("top",): "for free capacity, use `mcs get nodes`, and for usage by team, use `mcs usage`",
    ("po", "pod", "pods", "list", "ls", "ps"): "to list pods, use `mcs get pods`",
    ("no", "node", "nodes"): "to list nodes, use `mcs get nodes`",
    ("clusters", "cluster-info"): "to list clusters, use `mcs get clusters`",
    ("cordon", "drain"): "to stop placing pods in a cluster, use `mcs cluster cordon NAME`",
    ("uncordon",): "to resume placing pods in a cluster, use `mcs cluster uncordon NAME`",
    ("off", "disable", "pause", "stop"): "to switch mcs off, use `mcs cluster off CONTEXT`",
    ("on", "enable", "resume"): "to switch mcs on again, use `mcs cluster on CONTEXT`",
    ("dashboard",): "to open the web UI, use `mcs ui`",
    ("upgrade",): "to upgrade an installation, run `mcs install` again",
    ("apply", "create", "run"): "create pods with kubectl, or try them with `mcs ask -f FILE`",
    ("attach", "cp", "delete", "edit", "exec", "port-forward", "scale"): (
        "use kubectl, which also works for pods that run in another cluster"
    ),
}
"""The hint to print if a user types a command that kubectl or a similar tool has, but mcs lacks."""

_KUBECONFIG_OPTIONS: Final = {"--context", "--kubeconfig", "--as", "--as-group"}
_NAMESPACE_OPTIONS: Final = {"-n", "--namespace", "-A", "--all-namespaces"}


def describe_usage_error(error: click.UsageError) -> str:
    """Return the message for a usage error, which ends with the command that shows the help."""
    context = error.ctx
    if context is None:
        return error.format_message()
    if isinstance(error, click.NoSuchCommand):
        name = error.command_name
        problem = _join(f"unknown command {name!r}", _suggest_command(context, name))
    elif isinstance(error, click.NoSuchOption):
        name = error.option_name
        problem = _join(f"unknown option {name!r}", _suggest_option(context, name))
    else:
        problem = _reword_click_message(error.format_message())
    return f"{problem}\nRun `{context.command_path} --help` for usage."


def _join(cause: str, remedy: str) -> str:
    return f"{cause}: {remedy}" if remedy else cause


def _reword_click_message(message: str) -> str:
    """Reformat an error message from click like those of mcs: in lowercase and on one line."""
    if message.startswith(("Argument ", "Got ", "Invalid ", "Missing ", "Option ")):
        return message[0].lower() + message[1:].replace("\n\t", " ")
    return message


def _suggest_command(context: click.Context, name: str) -> str:
    assert isinstance(context.command, click.Group)
    if context.parent is None:
        for names, hint in _COMMAND_HINTS.items():
            if name in names:
                return hint
    known = context.command.list_commands(context)
    if similar := _find_similar(name, known):
        return _format_did_you_mean(f"{context.command_path} {each}" for each in similar)
    return f"use one of {', '.join(known)}" if context.parent else ""


def _suggest_option(context: click.Context, name: str) -> str:
    known = [
        flag
        for option in context.command.get_params(context)
        if isinstance(option, click.Option) and not option.hidden
        for flag in (*option.opts, *option.secondary_opts)
    ]
    command = f"`{context.command_path}`"
    if isinstance(context.command, click.Group) and not _find_similar(name, known):
        return "write options after the whole command"
    if name in _KUBECONFIG_OPTIONS and "--nats-dir" in known and "--kubeconfig" not in known:
        return (
            f"{command} uses NATS credentials instead of a kubeconfig. Select them with "
            f"--nats-dir. With only a kubeconfig, you can use {_KUBECONFIG_COMMANDS}."
        )
    if name in _NAMESPACE_OPTIONS:
        if "--namespace" in known:
            return f"{command} works in one namespace, which you select with -n"
        return f"{command} does not select by namespace, so leave out {name}"
    if name in {"-w", "--watch"}:
        return "to watch for changes, use `mcs get pods --watch` or `mcs log --watch`"
    if name in {"-l", "--selector", "--field-selector"}:
        return (
            "only `mcs get nodes` and `mcs get clusters` have label selectors, but "
            "`mcs get pods --help` lists other filters"
        )
    if name == "--at" and "--until" in known:
        return "select a period with --since and --until"
    similar = _find_similar(name, [flag for flag in known if flag.startswith("--")])
    return _format_did_you_mean(similar) if similar and name.startswith("--") else ""


def _find_similar(typed: str, known: Iterable[str]) -> list[str]:
    """Return the names that start with the typed word, or else the most similar name."""
    # Compare the names without their leading dashes. The shared `--` would make any two short
    # option names look similar.
    names = {name.lstrip("-"): name for name in known}
    word = typed.lstrip("-").lower()
    completed = [name for name in names if len(word) > 1 and name.startswith(word)]
    similar = completed or difflib.get_close_matches(word, names, n=1, cutoff=0.65)
    return [names[name] for name in similar]


def _format_did_you_mean(candidates: Iterable[str]) -> str:
    return f"did you mean {' or '.join(f'`{each}`' for each in candidates)}?"
