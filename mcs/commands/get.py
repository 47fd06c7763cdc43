"""`mcs get`: lists pods, claims, nodes or clusters, like `kubectl get`."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

import click

from mcs.commands.cli_support import get_arguments, name_completion
from mcs.commands.cli_support.cluster_access import (
    kubeconfig_options,
    pop_cluster_access,
    refuse_options_that_need_the_log,
)
from mcs.commands.cli_support.namespaces import namespace_options, resolve_namespace
from mcs.commands.cli_support.options import (
    at_option,
    format_help_epilog,
    is_on_command_line,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import output_option

if TYPE_CHECKING:
    from mcs.app.log_source import LogSource
    from mcs.commands.cli_support.cluster_access import ClusterAccess
    from mcs.commands.cli_support.listing_output import ListingPrinter
    from mcs.projections.state import State
    from mcs.query.get.request import Listing, ListingRequest
    from mcs.query.history import History

_LIMITED_OPTIONS: Final = {
    "source": ("--source", ("pod", "claim"), "pods and claims"),
    "node": ("--node", ("pod",), "pods"),
    "since": ("--since", ("pod",), "pods"),
    "workload": ("--for", ("pod",), "pods"),
    "resource": ("--resource", ("pod", "node", "cluster"), "pods, nodes and clusters"),
}
"""The options that apply only to some types, with those types and their description."""


@click.command(
    epilog=format_help_epilog(
        ("mcs get pods -n ml", "show where the pods of a namespace run"),
        ("mcs get pods -A --state Pending -o wide", "show why pods are Pending"),
        ("mcs get pods --for job/train --watch", "watch the pods of a Job"),
        ("mcs get pods --node gpu-04 --at 10m", "what ran there ten minutes ago"),
        ("mcs get pods --for job/eval --since 1d", "include deleted pods"),
        ("mcs get claims -A --cluster c2", "show the volumes that c2 stores"),
        ("mcs get clusters", "show the free capacity"),
        ("mcs get nodes --resource a100", "show which nodes have free A100s"),
        notes="A kubeconfig is enough to list pods and claims. You see the namespaces in which you "
        "may run `kubectl get pods`. To list nodes or clusters, you need NATS credentials.",
    )
)
@click.argument(
    "words",
    metavar="pods|claims|nodes|clusters [NAME...]",
    nargs=-1,
    shell_complete=get_arguments.complete_argument,
)
@namespace_options
@output_option("table", "wide", "json", "yaml", "name")
@option_with_env_var("--watch", "-w", is_flag=True, help="Keep printing the rows that change.")
@at_option
@option_with_env_var(
    "--since TIME",
    envvar=None,
    help="Also list the pods that were deleted since this time, such as 12h or yesterday.",
)
@option_with_env_var(
    "--cluster NAME",
    # Ignore MCS_CLUSTER. For other commands, that variable names the source cluster of pods,
    # whereas this option selects the cluster in which pods run.
    envvar=None,
    help="List only the pods that run in this cluster, the claims that it stores, or its nodes.",
    shell_complete=name_completion.clusters,
)
@option_with_env_var(
    "--source NAME",
    help="List only the pods or claims that were created in this cluster.",
    shell_complete=name_completion.clusters,
)
@option_with_env_var(
    "--node NAME",
    help="List only the pods on this node, including pods that are not elected. "
    "Without -n, the list covers all namespaces.",
    shell_complete=get_arguments.complete_node,
)
@option_with_env_var(
    "--for KIND/NAME",
    "workload",
    help="List only the pods of this workload, such as job/train or deploy/web.",
    shell_complete=get_arguments.complete_workload,
)
@option_with_env_var(
    "--state STATUS",
    "--status",
    "statuses",
    multiple=True,
    help="List only the rows with one of these statuses, such as Pending,CrashLoopBackOff.",
    shell_complete=get_arguments.complete_status,
)
@option_with_env_var(
    "--resource NAME",
    help="List only the pods that request this resource, or the nodes or clusters that have it. "
    "`gpu` matches the GPUs of any vendor, and a word such as `a100` matches a model.",
    shell_complete=get_arguments.complete_resource,
)
@option_with_env_var(
    "--selector SELECTOR",
    "-l",
    envvar=None,
    help="List only the nodes or clusters that match this label selector, as in kubectl. A label "
    "counts for a cluster only if all of its nodes have that label.",
)
@option_with_env_var(
    "--label-columns KEYS",
    "-L",
    envvar=None,
    multiple=True,
    help="Show these labels of nodes or clusters as columns, separated by commas.",
)
@option_with_env_var(
    "--show-labels", envvar=None, is_flag=True, help="Show all labels of nodes or clusters."
)
@option_with_env_var(
    "--sort-by COLUMN",
    help="Sort by a column such as age, or by a resource such as gpu. To reverse the order, put a "
    "minus sign before the name.",
    shell_complete=get_arguments.complete_sort_key,
)
@option_with_env_var("--no-headers", is_flag=True, help="Omit the headings and the total.")
@kubeconfig_options
@reading_options
def get(
    *, words: tuple[str, ...], output: str, watch: bool, no_headers: bool, **options: Any
) -> None:
    """List elected pods, claims, nodes or clusters, now or at a past point in time.

    A pod is shown with the cluster and the real node on which it runs. A PersistentVolumeClaim is
    shown with the cluster that stores its data. Nodes and clusters are shown with their free and
    their total CPU, memory and accelerators. Capacity that is reserved for a Pending pod does not
    count as free.

    As in kubectl, you can write `po` for pods, `pvc` for claims, `no` for nodes, and `pod/NAME` for
    `pods NAME`. To name a pod or claim in another namespace, write NAMESPACE/NAME. To name a node
    in a specific cluster, write CLUSTER/NAME.
    """
    from mcs.commands.cli_support.listing_output import ListingPrinter
    from mcs.commands.cli_support.listings_through_cluster import print_through_cluster
    from mcs.commands.cli_support.watching import refuse_watch_of_the_past

    kind, names = get_arguments.parse_get_arguments(words)
    access = pop_cluster_access(options, by_default=kind in get_arguments.NAMESPACED_KINDS)
    source = pop_log_source(options)
    request = _build_request(kind, names, access, options)
    if watch:
        refuse_watch_of_the_past(request.at)
        if request.since:
            raise click.UsageError("--watch and --since cannot be combined: leave out one of them")
    printer = ListingPrinter(kind, request, output, has_headers=not no_headers)
    if access is None:
        _print_from_log(source, kind, request, printer, watch=watch)
    else:
        if kind not in get_arguments.NAMESPACED_KINDS:
            raise click.UsageError(
                f"`mcs get {kind}s` needs NATS credentials instead of a kubeconfig: leave out "
                "--context, --kubeconfig and --as, and select the credentials with --nats-dir"
            )
        refuse_options_that_need_the_log({"--source": request.source, "--since": request.since})
        print_through_cluster(access, kind, request, printer, watch=watch)


def _build_request(
    kind: str, names: tuple[str, ...], access: ClusterAccess | None, options: dict[str, Any]
) -> ListingRequest:
    """Build the request from the filter options, and reject invalid values before connecting."""
    from mcs.commands.cli_support.queries import validate_point_in_time_options
    from mcs.query.get.claims import parse_claim_names
    from mcs.query.get.pods import parse_pod_names
    from mcs.query.get.request import ListingRequest, parse_pod_statuses, parse_statuses

    for name, (flag, kinds, description) in _LIMITED_OPTIONS.items():
        if kind not in kinds and is_on_command_line(name):
            raise click.UsageError(
                f"{flag} applies only to {description}: leave it out, or list pods"
            )
    if names and kind == "pod" and options["workload"]:
        raise click.UsageError("--for cannot be combined with names: leave out one of them")
    validate_point_in_time_options(options["at"], options["since"])
    if kind == "pod":
        parse_pod_statuses(options["statuses"])
    else:
        parse_statuses(options["statuses"], get_arguments.get_status_type(kind))
    _check_label_options(kind, options)
    keys = (key.strip() for text in options["label_columns"] for key in text.split(","))
    options["label_columns"] = tuple(filter(None, keys))

    namespace = options["namespace"]
    is_whole_node = options["node"] and not namespace and access is None
    if options.pop("all_namespaces") or is_whole_node or kind not in get_arguments.NAMESPACED_KINDS:
        namespace = ""
    elif not namespace:
        namespace = resolve_namespace("") if access is None else access.namespace
    request = ListingRequest(names=names, default_namespace=namespace, **options)
    if kind == "pod":
        parse_pod_names(request)
    elif kind == "claim":
        parse_claim_names(request)
    return request


def _check_label_options(kind: str, options: dict[str, Any]) -> None:
    from mcs.kubernetes.label_selectors import parse_selector

    uses_labels = options["selector"] or options["label_columns"] or options["show_labels"]
    if uses_labels and kind in get_arguments.NAMESPACED_KINDS:
        remedy = "select a workload with --for KIND/NAME, or " if kind == "pod" else ""
        raise click.UsageError(
            f"the event log has no labels of {kind}s, so mcs does not support selectors or label "
            f"columns for them: {remedy}use kubectl"
        )
    parse_selector(options["selector"])


def _print_from_log(
    source: LogSource, kind: str, request: ListingRequest, printer: ListingPrinter, *, watch: bool
) -> None:
    from mcs.commands.cli_support.queries import run_query
    from mcs.commands.cli_support.watching import watch_log
    from mcs.query.get.claims import list_requested_claims
    from mcs.query.get.nodes_and_clusters import list_requested_clusters, list_requested_nodes
    from mcs.query.get.pods import list_requested_pods, read_requested_pods

    listers: dict[str, Callable[[State, int, ListingRequest], Listing]] = {
        "pod": list_requested_pods,
        "claim": list_requested_claims,
        "node": list_requested_nodes,
        "cluster": list_requested_clusters,
    }
    list_rows = listers[kind]

    async def read(history: History) -> Listing:
        if kind == "pod":
            return await read_requested_pods(history.reader, request)
        moment = await history.locate(request.at)
        return list_rows(await history.at(moment), moment.time_ns, request)

    if watch:
        watch_log(
            source, lambda state, now: printer.print_changes(list_rows(state, now.time_ns, request))
        )
    else:
        printer.print_listing(run_query(source, read))
