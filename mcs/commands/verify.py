"""``mcs verify``: checks the log, and derives each decision again."""

from __future__ import annotations

import sys
from typing import Any, Final

import click

from mcs.commands.cli_support.options import (
    epilog,
    json_option,
    log_source,
    option,
    reading_options,
)

INCOMPLETE: Final = 4
"""The exit code for a log that lacks messages, here because its export was interrupted."""


@click.command(
    epilog=epilog(
        ("mcs verify", ""),
        ("mcs verify --log /backup/mcs", "an exported log"),
        ("mcs verify --expect 412:3f0c…:10233:9be1…", "a checkpoint that you kept"),
        notes="Exit codes: 7 the log was changed; 8 no difference, but some cycles could not be "
        "derived again (rules of another version, or trimmed observations).",
    )
)
@reading_options
@option(
    "--expect CHECKPOINT",
    help="Check that the log contains this checkpoint, as printed by `mcs status` or `mcs export`.",
)
@json_option
def verify(*, expect: str, as_json: bool, **options: Any) -> None:
    """Check that the log is complete and unchanged, and derive each decision again.

    Prints the first difference with the expected and the found frame, and the events before it.
    """
    from mcs.commands.cli_support.output import Output, echo_json
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.commands.cli_support.queries import run_query
    from mcs.events.checkpoints import Checkpoint
    from mcs.query.audit.report import EXIT_CODES, report, verdict_of, verdict_view

    source = log_source(options)
    if expect:
        Checkpoint.parse(expect)
    progress = QueryProgressDisplay(delay_s=0.0)
    result = run_query(source, lambda history: history.verify(expect), progress=progress)
    findings, events = result.findings, result.preceding_events
    # To print "clean" would be wrong. A warning has already said what is missing.
    if not result.is_complete and not findings.differences:
        sys.exit(INCOMPLETE)
    if as_json:
        echo_json(report(findings, events, seconds=result.seconds, exported=result.is_export))
    else:
        view = verdict_view(findings, events, seconds=result.seconds, exported=result.is_export)
        Output(highlight=False).print(view)
    sys.exit(EXIT_CODES[verdict_of(findings)])
