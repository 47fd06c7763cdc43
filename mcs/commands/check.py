"""`mcs check`: diagnoses problems with an installation."""

from __future__ import annotations

import asyncio
from typing import Any, Final

import click

from mcs.commands.cli_support.options import (
    format_help_epilog,
    nats_options,
    option_with_env_var,
    pop_log_source,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option

EXIT_CHECK_FAILED: Final = 9


@click.command(
    epilog=format_help_epilog(
        ("mcs check", "check NATS, the event log and all clusters in your kubeconfig"),
        ("mcs check --context kind-c1", "check NATS, the event log and only this cluster"),
        ("mcs check -o json | jq '.[] | select(.level != \"ok\")'", ""),
        notes="The exit code is 9 if a check fails. Warnings do not affect the exit code.",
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
    "--namespace NAME", default="mcs-system", help="Namespace in which mcs is installed."
)
@output_option()
def check(*, output: str, **options: Any) -> None:
    """Diagnose an installation, and print the command that fixes each problem.

    This command changes nothing. It creates test pods only as dry runs.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.install.checks.check import CheckSeverity
    from mcs.install.checks.report import check_results_to_json, format_check_report
    from mcs.install.diagnosis import run_all_checks as run_checks
    from mcs.text.rich_text import to_rich_text

    # `pop_log_source` removes the NATS options from `options`, so that the remaining options can be
    # passed to the checks.
    source = pop_log_source(options)
    results = asyncio.run(run_checks(source, **options))
    if output in DATA_FORMATS:
        echo_data(check_results_to_json(results), output)
    else:
        console = create_console()
        for line in format_check_report(results):
            # Do not break long lines, because users copy the suggested commands.
            console.print(to_rich_text(line), soft_wrap=True)
    if any(each.level is CheckSeverity.ERROR for each in results):
        raise click.exceptions.Exit(EXIT_CHECK_FAILED)
