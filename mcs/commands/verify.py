"""`mcs verify`: checks the integrity of the log, and recomputes every decision."""

from __future__ import annotations

import sys
from typing import Any, Final

import click

from mcs.commands.cli_support.options import (
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option

EXIT_INCOMPLETE: Final = 4
"""The exit code for a log with missing messages, such as an interrupted export."""


@click.command(
    epilog=format_help_epilog(
        ("mcs verify", ""),
        ("mcs verify --log /backup/mcs", "an exported event log"),
        ("mcs verify --expect 412:3f0c…:10233:9be1…", "compare with a saved checkpoint"),
        notes="The exit code is 7 if the event log was changed. The exit code is 8 if all checks "
        "passed, but some decisions were skipped. The command skips decisions that another version "
        "of mcs made. It also skips decisions that depend on deleted events.",
    )
)
@reading_options
@option_with_env_var(
    "--expect CHECKPOINT",
    help="Check that the event log contains this checkpoint from `mcs status -o wide` or "
    "`mcs export`.",
)
@output_option()
def verify(*, expect: str, output: str, **options: Any) -> None:
    """Check that the event log is complete and unchanged, and recompute every decision.

    If a recomputed decision differs from the recorded decision, the command prints both.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.commands.cli_support.queries import run_query
    from mcs.events.checkpoints import Checkpoint
    from mcs.query.audit.report import (
        EXIT_CODES,
        build_verification_report,
        format_verification,
        get_verification_verdict,
    )

    source = pop_log_source(options)
    if expect:
        Checkpoint.parse(expect)
    progress = QueryProgressDisplay(delay_s=0.0)
    result = run_query(source, lambda history: history.verify(expect), progress=progress)
    findings, events = result.findings, result.preceding_events
    # If messages are missing from the log, finding no differences does not prove that the log is
    # correct. Exit with an error status instead of reporting a clean log. The warning about the
    # missing messages has already been printed.
    if not result.is_complete and not findings.differences:
        sys.exit(EXIT_INCOMPLETE)
    if output in DATA_FORMATS:
        report = build_verification_report(
            findings, events, seconds=result.seconds, exported=result.is_export
        )
        echo_data(report, output)
    else:
        view = format_verification(
            findings, events, seconds=result.seconds, exported=result.is_export
        )
        create_console().print(view)
    sys.exit(EXIT_CODES[get_verification_verdict(findings)])
