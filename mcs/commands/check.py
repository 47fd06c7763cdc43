"""`mcs check`: diagnoses problems with an installation, or shows a namespace's consent."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

import click

from mcs.commands.cli_support.messages import print_warning
from mcs.commands.cli_support.options import (
    format_help_epilog,
    is_on_command_line,
    nats_options,
    option_with_env_var,
    pop_log_source,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option

if TYPE_CHECKING:
    from mcs.text.styled_text import StyledText

EXIT_CHECK_FAILED: Final = 9
_MCS_NAMESPACE: Final = "mcs-system"


@click.command(
    epilog=format_help_epilog(
        ("mcs check", "check NATS, the event log and all clusters in your kubeconfig"),
        ("mcs check -n ml", "show what the pods of ml may do in other clusters"),
        ("mcs check --context kind-c1", "check NATS, the event log and only this cluster"),
        ("mcs check -o json | jq '.[] | select(.level != \"ok\")'", ""),
        notes="The exit code is 9 if a check fails. The check of a namespace (--namespace) fails "
        "if no other cluster accepts its pods. Warnings do not affect the exit code.",
    )
)
@nats_options
@option_with_env_var("--kubeconfig FILE", help="Kubeconfig file. Default: the same as for kubectl.")
@option_with_env_var(
    "--context NAME",
    "contexts",
    multiple=True,
    help="Kubeconfig context of a cluster to check. May be repeated. Default: all contexts.",
)
@option_with_env_var(
    "--namespace NAME",
    default=_MCS_NAMESPACE,
    help="Namespace to check. If mcs itself runs in this namespace, the command checks the "
    "installation. Use the variable MCS_NAMESPACE only for the namespace in which mcs runs.",
)
@output_option()
def check(*, output: str, **options: Any) -> None:
    """Diagnose an installation, and print the command that fixes each problem.

    To check a namespace of your workloads, pass -n NAMESPACE. The output then shows what each
    cluster allows the namespace's pods to do, and how to grant the missing permissions.

    This command changes nothing. It creates test pods only as dry runs.
    """
    from mcs.install.checks.check import CheckSeverity
    from mcs.install.checks.consent.abilities import can_run_remotely
    from mcs.install.checks.consent.report import consent_to_json, format_consent_report
    from mcs.install.checks.report import check_results_to_json, format_check_report
    from mcs.install.diagnosis import run_all_checks
    from mcs.install.namespace_diagnosis import diagnose_namespace
    from mcs.names import is_namespace_name

    # `pop_log_source` removes the NATS options from `options`, so that the remaining options can be
    # passed to the checks.
    source, namespace, consent = pop_log_source(options), options["namespace"], None
    if is_on_command_line("namespace") and namespace != _MCS_NAMESPACE:
        if not is_namespace_name(namespace):
            raise click.UsageError(f"{namespace!r} is not a valid name for a namespace")
        consent = asyncio.run(diagnose_namespace(source, **options))
    if consent is not None:
        for warning in consent.warnings:
            print_warning(warning)
        lines = format_consent_report(namespace, consent.results)
        _print_report(output, consent_to_json(consent.results), lines)
        has_failed = not can_run_remotely(consent.results)
    else:
        results = asyncio.run(run_all_checks(source, **options))
        _print_report(output, check_results_to_json(results), format_check_report(results))
        has_failed = any(each.level is CheckSeverity.ERROR for each in results)
    if has_failed:
        raise click.exceptions.Exit(EXIT_CHECK_FAILED)


def _print_report(output: str, data: object, lines: list[StyledText]) -> None:
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.text.rich_text import to_rich_text

    if output in DATA_FORMATS:
        echo_data(data, output)
        return
    console = create_console()
    for line in lines:
        # Do not break long lines, because users copy the suggested commands.
        console.print(to_rich_text(line), soft_wrap=True)
