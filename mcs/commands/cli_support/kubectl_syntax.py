"""Rewrites the forms of a command line that kubectl accepts, but click does not."""

from __future__ import annotations

import itertools
from typing import Final

import click

_OPTIONS_WITH_VALUE: Final = frozenset(
    {"-n", "--namespace", "-o", "--output", "--context", "--kubeconfig", "--as", "--as-group"}
    | {"--nats", "--nats-dir", "--log", "--demo-dir", "--at"}
)
_FLAGS: Final = frozenset({"-A", "--all-namespaces", "-w", "--watch"})
_ALIASES: Final[dict[tuple[str, ...], list[str]]] = {("cluster", "list"): ["get", "clusters"]}


def normalize_arguments(context: click.Context, arguments: list[str]) -> list[str]:
    """Move options such as `-n` after the subcommand, and split `-o=json` into two arguments.

    For example, `-n ml get pods -o=json` becomes `get pods -n ml -o json`. An alias such as
    `cluster list` is replaced by the command that it stands for. If the arguments do not name a
    valid command, click reports the error later.
    """
    command: click.Command | None = context.command
    path: list[str] = []
    moved: list[str] = []
    rest = list(arguments)
    while isinstance(command, click.Group) and rest:
        word = rest.pop(0)
        if word in _OPTIONS_WITH_VALUE and rest:
            moved += [word, rest.pop(0)]
        elif word in _FLAGS or word.partition("=")[0] in _OPTIONS_WITH_VALUE:
            moved.append(word)
        elif alias := _ALIASES.get((*path, word)):
            command, path, rest = context.command, [], [*alias, *rest]
        else:
            path.append(word)
            command = command.get_command(context, word)
    if isinstance(command, click.Group):
        return arguments
    if command is None:
        return [*path, *moved, *rest]
    return [*path, *_split_short_options(command, [*moved, *rest])]


def _split_short_options(command: click.Command, arguments: list[str]) -> list[str]:
    """Split each argument such as `-n=ml`, whose value click would read as `=ml`."""
    takes_value = {
        flag
        for option in command.params
        if isinstance(option, click.Option) and not option.is_flag
        for flag in option.opts
    }
    result: list[str] = []
    words = iter(arguments)
    for word in words:
        flag, equals, value = word.partition("=")
        if word == "--":
            result += [word, *words]
        elif word in takes_value:
            result += [word, *itertools.islice(words, 1)]
        elif equals and flag in takes_value and not flag.startswith("--"):
            result += [flag, value]
        else:
            result.append(word)
    return result
