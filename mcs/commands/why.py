"""`mcs why`: explains where a pod or a workload runs, or why it is Pending."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.cluster_access import (
    kubeconfig_options,
    pop_cluster_access,
    refuse_options_that_need_the_log,
    run_cluster_query,
)
from mcs.commands.cli_support.name_completion import source_option
from mcs.commands.cli_support.namespaces import namespace_option, resolve_namespace
from mcs.commands.cli_support.options import (
    at_option,
    format_help_epilog,
    is_on_command_line,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.commands.cli_support.pod_selection import whole_log_option

if TYPE_CHECKING:
    from mcs.query.why.answer import WhyAnswer
    from mcs.query.why.explainer import PodExplanation


@click.command(
    epilog=format_help_epilog(
        ("mcs why step-3 -n ml", "a pod"),
        ("mcs why job/train -n ml", "the pods of a Job"),
        ("mcs why ml/step-3 -o wide", "with all clusters, events and evidence"),
        ("mcs why ml/step-3 --at 10m", "ten minutes ago"),
        ("mcs why ml/step-3 --at dec:45", "just after decision 45"),
        ("mcs why ml/step-3 --compare 7d", "show what changed in the last week"),
    )
)
@namespace_option()
@output_option("table", "wide", "json", "yaml")
@source_option
@at_option
@whole_log_option
@option_with_env_var(
    "--compare MOMENT",
    help="Also show what has changed for the pod since this point in time, in the same format as "
    "--at.",
)
@kubeconfig_options
@reading_options
@click.argument(
    "words",
    metavar="[KIND/]NAME",
    nargs=-1,
    required=True,
    shell_complete=name_completion.pods_and_workloads,
)
def why(
    *,
    words: tuple[str, ...],
    namespace: str,
    output: str,
    cluster: str,
    at: str,
    compare: str,
    **options: Any,
) -> None:
    """Explain where a pod or a workload runs, or why it is Pending.

    Name a pod as NAME, pod/NAME or NAMESPACE/NAME. Name a workload as in kubectl, such as job/NAME
    or deploy/NAME.

    The output starts with a summary and a suggested fix. The output then shows whether the pod fits
    in each cluster, followed by the pod's history and the related events.

    To see the history and the events, you need NATS credentials or an export. The options
    --cluster, --compare and --whole-log have the same requirement.
    """
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options
    from mcs.query.explain_by_name import explain_by_name
    from mcs.query.explain_through_cluster import explain_through_cluster
    from mcs.query.pods.references import parse_name_argument

    access = pop_cluster_access(options)
    default_namespace = namespace or (access.namespace if access else resolve_namespace(""))
    name = parse_name_argument(words, namespace, default_namespace=default_namespace)
    validate_point_in_time_options(at, compare)
    result: list[PodExplanation] | WhyAnswer
    if access is not None:
        # The variable MCS_CLUSTER may be set for other commands, so it is ignored here.
        refuse_options_that_need_the_log(
            {
                "--cluster": is_on_command_line("cluster"),
                "--compare": compare,
                "--whole-log": is_on_command_line("whole_log"),
            }
        )
        result = run_cluster_query(access, lambda client: explain_through_cluster(client, name, at))
    else:
        result = run_query(
            pop_log_source(options),
            lambda log: explain_by_name(
                log.reader,
                name,
                cluster=cluster,
                at=at,
                whole_log=options["whole_log"],
                compare=compare,
            ),
        )
    _print_result(result, output, past=bool(at))


def _print_result(result: list[PodExplanation] | WhyAnswer, output: str, *, past: bool) -> None:
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.query.why.answer_text import format_answer
    from mcs.query.why.why_table import format_explanations

    if output in DATA_FORMATS:
        items = result if isinstance(result, list) else [result]
        echo_data([each.to_json() for each in items], output)
    elif isinstance(result, list):
        create_console().print(format_explanations(result, wide=output == "wide"))
    else:
        create_console().print(format_answer(result, wide=output == "wide", past=past))
