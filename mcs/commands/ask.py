"""`mcs ask`: checks whether and where pods would start now, without creating them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import click

from mcs.commands.cli_support.cluster_access import (
    kubeconfig_options,
    pop_cluster_access,
    refuse_options_that_need_the_log,
    run_cluster_query,
)
from mcs.commands.cli_support.name_completion import source_option
from mcs.commands.cli_support.namespaces import resolve_namespace
from mcs.commands.cli_support.options import (
    at_option,
    format_help_epilog,
    is_on_command_line,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.errors import BadSettings

if TYPE_CHECKING:
    from collections.abc import Sequence

    from mcs.app.log_source import LogSource
    from mcs.planning.ask.report import AskReport
    from mcs.query.history import History

EXIT_WOULD_WAIT: Final = 10
EXIT_CANNOT_RUN: Final = 11
EXIT_CANNOT_TELL: Final = 12
_EXIT_CODES: Final = {
    "waits": EXIT_WOULD_WAIT,
    "never": EXIT_CANNOT_RUN,
    "unknown": EXIT_CANNOT_TELL,
}


def _refuse_kustomization(
    _context: click.Context, _parameter: click.Parameter, folder: str | None
) -> None:
    """Explain what to use instead of kubectl's option `--kustomize`."""
    if folder:
        from mcs.planning.workloads.manifest_reader import describe_kustomization

        raise BadSettings(describe_kustomization(folder))


@click.command(
    epilog=format_help_epilog(
        ("mcs ask -f job.yaml", ""),
        ("mcs ask -R -f manifests/ -n ml", ""),
        ("mcs ask -f job.yaml --at 2h", "would it have started two hours ago?"),
        ("helm template ./chart | mcs ask -f -", ""),
        ("kubectl create job … --dry-run=client -o yaml | mcs ask -f -", ""),
        (
            "mcs ask -f job.yaml && kubectl apply -f job.yaml",
            "apply only if all start",
        ),
        notes="Exit codes: 0 if all pods would start now, 10 if some would wait, 11 if some could "
        "not run in any cluster, 12 if mcs cannot tell. If the pods have different results, the "
        "order of precedence is 11, 12, 10.",
    )
)
@option_with_env_var(
    "--filename",
    "-f",
    "files",
    metavar="FILE",
    multiple=True,
    required=True,
    help="Manifest in YAML or JSON, a folder of manifests, or - for standard input. May be "
    "repeated.",
)
@option_with_env_var(
    "--recursive", "-R", is_flag=True, help="Also read the subfolders of each folder."
)
@option_with_env_var(
    "--kustomize",
    "-k",
    metavar="FOLDER",
    hidden=True,
    is_eager=True,
    expose_value=False,
    callback=_refuse_kustomization,
)
@option_with_env_var(
    "--namespace",
    "-n",
    metavar="NAME",
    help="Namespace for objects that do not specify one. Default: that of your kubeconfig context, "
    "or else `default`.",
)
@option_with_env_var(
    "--assume-elected",
    is_flag=True,
    help="Treat pods without the elect annotation as elected.",
)
@option_with_env_var(
    "--assume-no-pods",
    "podless_kinds",
    metavar="KIND",
    multiple=True,
    help="Assume that objects of this unknown kind create no pods. May be repeated.",
)
@source_option
@at_option
@output_option()
@kubeconfig_options
@reading_options
def ask(
    *,
    files: tuple[str, ...],
    recursive: bool,
    namespace: str,
    assume_elected: bool,
    podless_kinds: tuple[str, ...],
    cluster: str,
    at: str,
    output: str,
    **options: Any,
) -> None:
    """Check whether and where pods would start now.

    The input can be anything that `kubectl apply --filename` reads from files. If a pod would not
    start, the output gives the reason for each cluster. The command creates no pods.

    Your kubeconfig context determines the source cluster of the pods.

    Without NATS credentials, the command uses your kubeconfig. You then need permission to list the
    pods in the namespace of the manifest.
    """
    from mcs.commands.cli_support.manifest_files import read_manifest_files
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.queries import validate_point_in_time_options
    from mcs.planning.ask.report import render_ask_report

    access = pop_cluster_access(options)
    validate_point_in_time_options(at)
    arguments: dict[str, Any] = {
        "at": at,
        "assume_elected": assume_elected,
        "podless_kinds": podless_kinds,
    }
    if access is None:
        source = pop_log_source(options)
        documents = read_manifest_files(files, recursive=recursive)
        namespace = resolve_namespace(namespace)
        report = _simulate_on_log(source, documents, namespace, cluster, **arguments)
    else:
        # The variable MCS_CLUSTER may be set for other commands, so it is ignored here.
        refuse_options_that_need_the_log({"--cluster": is_on_command_line("cluster")})
        documents = read_manifest_files(files, recursive=recursive)
        namespace = namespace or access.namespace
        report = run_cluster_query(
            access, lambda client: client.ask(documents, namespace=namespace, **arguments)
        )
    if output in DATA_FORMATS:
        echo_data(report.data, output)
    else:
        create_console().print(render_ask_report(report))
    if code := _EXIT_CODES.get(report.answer):
        raise click.exceptions.Exit(code)


def _simulate_on_log(
    source: LogSource,
    documents: Sequence[object],
    namespace: str,
    cluster: str,
    *,
    at: str,
    assume_elected: bool,
    podless_kinds: Sequence[str],
) -> AskReport:
    """Read the event log, and run the dry run in this process."""
    from mcs.commands.cli_support.context_cluster import find_context_source
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.commands.cli_support.queries import run_query
    from mcs.planning.ask.report import build_ask_report
    from mcs.query.ask import discover_pods, simulate_pods

    with QueryProgressDisplay() as progress:
        # An invalid manifest is rejected before the command connects to the log.
        contents = discover_pods(documents, namespace, podless_kinds, progress)

        async def simulate(history: History) -> AskReport:
            state, is_live = await history.at(at), not (source.folder or source.demo_dir)
            result = simulate_pods(
                state,
                contents,
                cluster=cluster or await find_context_source(state, may_connect=is_live),
                assume_elected=assume_elected,
                on_progress=progress,
            )
            return build_ask_report(result)

        return run_query(source, simulate, progress=progress)
