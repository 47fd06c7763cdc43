"""The arguments and options with which `log`, `trace`, `history` and `release` select pods."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.namespaces import (
    all_namespaces_option,
    namespace_option,
    resolve_namespace,
)
from mcs.commands.cli_support.options import (
    F,
    combine_options,
    is_on_command_line,
    option_with_env_var,
)

if TYPE_CHECKING:
    from mcs.query.pods.references import NameArgument

whole_log_option = option_with_env_var(
    "--whole-log",
    is_flag=True,
    help="Search the whole event log for the pod's events and for earlier pods with its name, "
    "which can take minutes. Without this option, a warning says what was left out.",
)

pod_filter_options: Callable[[F], F] = combine_options(
    click.argument("words", metavar="[POD]", nargs=-1, shell_complete=name_completion.pods),
    option_with_env_var(
        "--pod POD",
        hidden=True,
        help="Same as the argument POD.",
        shell_complete=name_completion.pods,
    ),
    namespace_option(
        "Namespace of POD. Without POD, select all elected pods of this namespace. Default: your "
        "kubeconfig's namespace if you name a pod, and otherwise all namespaces."
    ),
    all_namespaces_option,
    whole_log_option,
)


def parse_pod(words: Sequence[str], namespace: str) -> NameArgument:
    """Parse `NAME`, `pod/NAME`, `pod NAME` or `NAMESPACE/NAME`, given the value of `-n`.

    Raises:
        BadName: The words do not name a pod.
    """
    from mcs.query.pods.references import parse_pod_argument

    return parse_pod_argument(words, namespace, default_namespace=resolve_namespace(namespace))


def parse_pod_filter(options: dict[str, Any]) -> tuple[NameArgument | None, str]:
    """Return the pod and the namespace that the user selected with `pod_filter_options`.

    At most one of the two is set. The pod is None if the user named no pod, and the namespace is ""
    unless the user selected a whole namespace.

    Raises:
        BadName: The name of the pod is invalid.
        click.UsageError: The options contradict each other.
    """
    words, pod, namespace = options["words"], options["pod"], options["namespace"]
    if words and is_on_command_line("pod"):
        raise click.UsageError("the pod is given both as an argument and with --pod: give only one")
    if not words and not pod:
        return None, "" if options["all_namespaces"] else namespace
    if options["all_namespaces"]:
        raise click.UsageError("-A cannot be combined with the name of a pod: use -n NAMESPACE")
    return parse_pod(words or [pod], namespace), ""
