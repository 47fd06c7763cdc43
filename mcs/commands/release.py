"""`mcs release`: finishes the deletion of a pod whose target is unreachable."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.namespaces import namespace_option
from mcs.commands.cli_support.options import (
    by_option,
    format_help_epilog,
    is_on_command_line,
    nats_options,
    pop_log_source,
)
from mcs.commands.cli_support.pod_selection import parse_pod
from mcs.errors import BadName
from mcs.query.errors import NotInLog

if TYPE_CHECKING:
    from mcs.app.log_source import LogSource
    from mcs.query.pods.references import NameArgument


@click.command(
    epilog=format_help_epilog(
        ("mcs release step-3 -n default", ""),
        ("mcs release c1/default/step-3", "the pod that was created in cluster c1"),
        notes="To find the pods that are stuck in Terminating, run `mcs status`.",
    )
)
@namespace_option()
@name_completion.source_option
@by_option
@nats_options
@click.argument(
    "pod", metavar="POD", nargs=-1, required=True, shell_complete=name_completion.deleted_pods
)
def release(*, pod: tuple[str, ...], namespace: str, cluster: str, by: str, **options: Any) -> None:
    """Finish deleting a remote pod, even though its containers might still be running.

    Use this command if a pod is stuck in Terminating because its target cluster is unreachable.
    When the target comes back, its agent deletes the delegate.

    POD is NAME, pod/NAME, NAMESPACE/NAME or CLUSTER/NAMESPACE/NAME, where CLUSTER is the cluster in
    which the pod was created.
    """
    from mcs.app.operator_commands import send_operator_command

    source = pop_log_source(options)
    if len(pod) == 1 and pod[0].count("/") > 1:
        typed_cluster = cluster if is_on_command_line("cluster") else ""
        cluster, namespace, name = _parse_full_name(pod[0], typed_cluster, namespace)
    else:
        cluster, namespace, name = _find_pod(source, parse_pod(pod, namespace), cluster)
    sending = send_operator_command(
        source, "release", cluster, namespace=namespace, name=name, by=by
    )
    click.echo(asyncio.run(sending))


def _parse_full_name(text: str, cluster: str, namespace: str) -> list[str]:
    """Split `CLUSTER/NAMESPACE/NAME`, which must agree with the options that are given."""
    parts = text.split("/")
    if len(parts) != 3 or not all(parts):
        raise BadName(
            f"{text!r} is not a pod: use CLUSTER/NAMESPACE/NAME, such as c1/default/step-3"
        )
    if cluster not in {"", parts[0]} or namespace not in {"", parts[1]}:
        raise click.UsageError(f"{text} contradicts --cluster or -n: leave out these options")
    return parts


def _find_pod(source: LogSource, pod: NameArgument, cluster: str) -> list[str]:
    """Return the source cluster, namespace and name of the only existing pod that matches."""
    from mcs.commands.cli_support.queries import run_query
    from mcs.query.pods.lookup import describe_missing_pod
    from mcs.text.pod_names import ProxyName

    state = run_query(source, lambda history: history.at())
    known = {
        ProxyName(each.source, each.namespace, each.name) for each in state.backlog.proxies.values()
    }
    wanted = {(key.namespace, key.name) for key in pod.pods}
    found = sorted(each for each in known if each[1:] in wanted and cluster in {"", each.cluster})
    if not found:
        raise NotInLog(describe_missing_pod(known, pod.likeliest.key, cluster, ""))
    # A release cannot be undone, so the command never guesses.
    if len(found) > 1:
        names = " or ".join("/".join(each) for each in found)
        raise BadName(f"several pods have the name {pod.likeliest.name}: use {names}")
    return list(found[0])
