"""`mcs verify`: checks the integrity of the log, and recomputes every decision."""

from __future__ import annotations

import asyncio
import sys
from typing import TYPE_CHECKING, Any, Final

import click

from mcs.commands.cli_support.options import (
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option

if TYPE_CHECKING:
    from mcs.app.verification import VerifiedParts
    from mcs.query.audit.verification import VerificationResult

EXIT_INCOMPLETE: Final = 4
"""The exit code for a log with missing messages, such as an interrupted export."""


@click.command(
    epilog=format_help_epilog(
        ("mcs verify", ""),
        ("mcs verify --log /backup/mcs", "an exported event log"),
        ("mcs verify --expect 412:3f0c…:10233:9be1…", "compare with a saved checkpoint"),
        notes="The exit code is 7 if the event log was changed. The exit code is 8 if all checks "
        "passed, but some decisions were skipped. The command skips decisions that another version "
        "of mcs made. It also skips decisions that depend on deleted events. In an export with "
        "gaps, the command verifies every part, and the exit code is 8 if all checks passed.",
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
    from mcs.app.verification import verify_all_parts
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.events.checkpoints import Checkpoint
    from mcs.query.audit.report import EXIT_CODES

    source = pop_log_source(options)
    if expect:
        Checkpoint.parse(expect)
    with QueryProgressDisplay(delay_s=0.0) as progress:
        verified = asyncio.run(verify_all_parts(source, expect, progress))
    # If messages are missing from the log, finding no differences does not prove that the log is
    # correct. Exit with an error status instead of reporting a clean log. The warning about the
    # missing messages has already been printed.
    if not verified.newest.is_complete and not verified.has_differences:
        sys.exit(EXIT_INCOMPLETE)
    if output in DATA_FORMATS:
        _print_data(verified, output)
    else:
        _print_text(verified, source.folder)
    sys.exit(EXIT_CODES[verified.verdict])


def _print_data(verified: VerifiedParts, output: str) -> None:
    import msgspec

    from mcs.commands.cli_support.output import echo_data
    from mcs.query.audit.report import VerificationReport, build_verification_report

    def build_report(result: VerificationResult) -> VerificationReport:
        return build_verification_report(
            result.findings,
            result.preceding_events,
            seconds=result.seconds,
            exported=result.is_export,
        )

    report = msgspec.structs.replace(
        build_report(verified.newest),
        verdict=verified.verdict,
        earlier_parts={folder: build_report(each) for folder, each in verified.earlier.items()},
    )
    echo_data(report, output)


def _print_text(verified: VerifiedParts, folder: str) -> None:
    from mcs.commands.cli_support.output import create_console
    from mcs.query.audit.report import format_verification

    for part, result in (verified.earlier | {folder: verified.newest}).items():
        if verified.has_gaps:
            click.echo(f"Part {part}")
        view = format_verification(
            result.findings,
            result.preceding_events,
            seconds=result.seconds,
            exported=result.is_export,
        )
        create_console().print(view)
        if verified.has_gaps:
            click.echo()
    if verified.has_differences and verified.has_gaps:
        click.echo("Whole export: Differs. See the parts above.")
    elif verified.has_gaps:
        click.echo("Whole export: Partial. No part has a difference, but the export has gaps.")
