"""``mcs check``: finds what is wrong with an installation."""

from __future__ import annotations

import asyncio
from typing import Any, Final

import click

from mcs.commands.cli_support.options import epilog, json_option, log_source, nats_options, option

BROKEN: Final = 9


@click.command(
    epilog=epilog(
        ("mcs check", "NATS, the log, and each cluster that your kubeconfig reaches"),
        ("mcs check --context kind-c1", "only this API server"),
        ("mcs check --json | jq '.[] | select(.level != \"ok\")'", ""),
        notes="Exit code 9: a check failed. Warnings do not count.",
    )
)
@nats_options
@option("--kubeconfig FILE", help="Kubeconfig file. Default: as kubectl.")
@option(
    "--context NAME",
    "contexts",
    multiple=True,
    help="Context of a cluster (repeatable). Default: all in the kubeconfig.",
)
@option("--namespace NAME", default="mcs-system", help="Namespace of mcs.")
@json_option
def check(*, as_json: bool, **options: Any) -> None:
    """Find what is wrong with an installation, and print the command that resolves each problem.

    Nothing is changed: pods are created by dry runs only.
    """
    from mcs.commands.cli_support.output import Output, echo_json
    from mcs.install.checks.check import Level
    from mcs.install.checks.report import check_json, check_report
    from mcs.install.diagnosis import check as run
    from mcs.text.rich_text import to_rich_text

    source = log_source(options)  # takes its own ones out
    results = asyncio.run(run(source, **options))
    if as_json:
        echo_json(check_json(results))
    else:
        console = Output(highlight=False)
        for line in check_report(results):
            console.print(
                to_rich_text(line), soft_wrap=True
            )  # commands longer than the line stay whole
    if any(each.level is Level.ERROR for each in results):
        raise click.exceptions.Exit(BROKEN)
