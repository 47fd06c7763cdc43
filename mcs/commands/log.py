"""`mcs log`: prints the events of the log."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.messages import print_note, print_warning
from mcs.commands.cli_support.options import (
    SINCE_HELP,
    format_help_epilog,
    is_on_command_line,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.commands.cli_support.pod_selection import (
    parse_pod_filter,
    pod_filter_options,
)
from mcs.durations import DAY_NS

if TYPE_CHECKING:
    from mcs.query.events import LogEntry
    from mcs.query.history import History


@click.command(
    epilog=format_help_epilog(
        ("mcs log --tail 20 --follow", "the newest events, and then new ones"),
        ("mcs log step-3 -n default", "the events of one pod"),
        ("mcs log --cluster c2 --since 10m", "the last ten minutes of one cluster"),
        ("mcs log -o json | jq .event", "complete events"),
        ("mcs log -o cloudevents --follow", "stream CloudEvents to other tools"),
        ("mcs log -o json --follow --after POSITION", "resume after an event"),
    )
)
@pod_filter_options
@option_with_env_var(
    "--cluster NAME",
    help="Print only the events of this cluster.",
    shell_complete=name_completion.clusters,
)
@option_with_env_var("--since TIME", help=f"{SINCE_HELP} A position such as dec:45 also works.")
@option_with_env_var(
    "--after POSITION",
    help="Resume after an event. Use the event's `position` from JSON or CloudEvents, or the first "
    "column of -o wide. To resume after all events of a message, use dec:45 or obs:678.",
)
@option_with_env_var(
    "--until MOMENT",
    "--at",
    envvar=None,
    help="End time, in the same format as --since. Default: now.",
)
@option_with_env_var(
    "--tail N",
    type=click.IntRange(-1),
    default=-1,
    help="Number of the newest events to print. -1 prints all events.",
)
@option_with_env_var(
    "--follow", "-f", "--watch", "-w", is_flag=True, help="Keep printing new events."
)
@option_with_env_var(
    "--all",
    "everything",
    is_flag=True,
    help="Include heartbeats and other routine events. JSON and YAML always include them.",
)
@output_option("text", "wide", *DATA_FORMATS, "cloudevents")
@option_with_env_var("--cloudevents", is_flag=True, hidden=True, help="Same as -o cloudevents.")
@reading_options
def log(
    *, cluster: str, since: str, until: str, tail: int, follow: bool, output: str, **options: Any
) -> None:
    """Print the event log, starting with the oldest event.

    To print only the events of one elected pod, give POD as NAME, pod/NAME or NAMESPACE/NAME.

    Each line shows an event's time in UTC, stream, sequence number, cluster and description. The
    reports of agents are marked `obs`, and the decisions of the scheduler are marked `dec`. A
    decision shows its clusters as source → target.
    """
    from mcs.commands.cli_support import queries
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.query.errors import NotInLog
    from mcs.query.event_position import parse_event_position
    from mcs.query.get.not_found import require_cluster

    source, (argument, namespace) = pop_log_source(options), parse_pod_filter(options)
    queries.validate_point_in_time_options(since, until)
    if options["after"]:
        parse_event_position(options["after"])
    routine = options["everything"] or output in DATA_FORMATS
    # Together with `--json`, this flag prints CloudEvents that include the routine events.
    if options["cloudevents"] and not is_on_command_line("output"):
        output = "cloudevents"
    progress = QueryProgressDisplay()

    async def run(history: History) -> int:
        entries = history.events(
            cluster=cluster,
            namespace=namespace,
            pod=argument or "",
            since=since,
            after=options["after"],
            until=until,
            tail=None if tail < 0 else tail,
            routine=routine,
            follow=follow,
            whole_log=options["whole_log"],
        )
        count = await print_events(entries, output, before_output=progress.close)
        if cluster and not count:
            try:
                require_cluster(await history.at(), cluster)
            except NotInLog as error:
                print_warning(str(error))
        return count

    if not queries.run_query(source, run, progress=progress):
        print_note("no matching events" + ("" if routine else "; --all includes routine events"))


async def print_events(
    entries: AsyncGenerator[LogEntry, None],
    output: str = "text",
    *,
    before_output: Callable[[], None] = lambda: None,
) -> int:
    """Print events as they arrive, and return their number.

    `before_output` is called before each event is printed, so that it can end a progress bar.
    """
    from mcs.commands.cli_support.output import SanitizingConsole, echo_data, echo_json
    from mcs.text import log_lines
    from mcs.text.rich_text import to_rich_text
    from mcs.text.styled_text import build_text, quiet

    console, count = SanitizingConsole(highlight=False), 0
    async with aclosing(entries):
        async for entry in entries:
            before_output()
            count += 1
            if output == "cloudevents":
                if entry.event is not None:
                    echo_json(entry.to_cloud_event())
            elif output in DATA_FORMATS:
                echo_data(
                    log_lines.encode_log_line(entry.line, entry.position), output, stream=True
                )
            else:
                is_old = time.time_ns() - entry.time_ns > DAY_NS
                line = log_lines.format_log_line(entry.line, date=is_old)
                if output == "wide":
                    line = build_text(quiet(entry.position), "  ", line)
                # A line is never wrapped, because each line is one event.
                console.print(to_rich_text(line), soft_wrap=True)
    return count
