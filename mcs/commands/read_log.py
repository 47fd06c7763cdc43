"""The work of ``mcs status``, ``mcs replay`` and ``mcs log``: read the log, fold it, print."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import aclosing
from functools import partial
from typing import TypeVar

import click
import msgspec
from rich.text import Text

from mcs.adapters.nats.event_log import JetStream
from mcs.app.log_source import Log, LogSource, open_log
from mcs.commands.output import Output, echo_json
from mcs.commands.progress import ProgressDisplay
from mcs.errors import BadName, BadSettings, BeforeLog
from mcs.log.moments import Moment, find, parse_moment
from mcs.log.reader import Ends, chronicle, fold, newest_ns, stored_at
from mcs.log.starting_state import starting_state
from mcs.names import PodKey
from mcs.planning.forecast import quick_forecasts
from mcs.ports import EventLog, Stream
from mcs.projections.state import State
from mcs.quantities import Resources, add
from mcs.query.status.overview import overview
from mcs.query.status.status_table import MAX_WAITING, checkpoint_line, exported_view, status_view
from mcs.settings import TARGET
from mcs.text.amounts import clock_time, since_ns
from mcs.text.log_lines import LogFormatter, LogLine, as_cloud_event, as_json, sentence
from mcs.text.phrases import phrase, quiet
from mcs.text.styles import paint

S = TypeVar("S", bound=State)

PROGRESS_DELAY_S = 1.0
"""Reading that ends sooner shows no progress."""
_FORECAST_DAYS = 0.04  # an hour: the rate of less would say little
_DAY_NS = 86_400_000_000_000


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """Which events ``mcs log`` shows, and how."""

    follow: bool = False
    cluster: str = ""
    pod: PodKey | None = None
    since: str = ""
    since_ns: int = 0
    everything: bool = False
    as_json: bool = False
    cloudevents: bool = False

    @classmethod
    def of(cls, *, pod: str, since: str, **rest: object) -> Selection:
        """From a command's options. Raises BadName, BadSettings."""
        return msgspec.convert(
            {
                "pod": pod_key(pod) if pod else None,
                "since": since,
                "since_ns": since_ns(since, time.time()) if since else 0,
                **rest,
            },
            cls,
        )

    def shows(self, line: LogLine) -> bool:
        """Whether a line matches, routine or not."""
        if line.time_ns < self.since_ns:
            return False
        if self.cluster and self.cluster not in line.clusters:
            return False
        return self.has_pod(line)

    def has_pod(self, line: LogLine) -> bool:
        """Whether a line concerns the selected pod, or any if none is selected."""
        if self.pod is None:
            return True
        named = line.proxy
        return named is not None and (named.namespace, named.name) == (
            self.pod.namespace,
            self.pod.name,
        )


async def status(source: LogSource, *, as_json: bool, at: str = "") -> None:
    """Print the state at a moment, by default at the log's end."""
    parse_moment(at, 0.0)  # reject a wrong --at before connecting
    async with open_log(source, name="mcs status") as log:
        moment = await moment_of(source, log, at)
        state = await starting_state(log, log.snapshots, moment.ends, State, whole=False)
        await fold_shown(log, state, moment.ends)
        space = None
        if isinstance(log, JetStream) and not (at or as_json):
            space = await _space(log)
    first = [uid for _, _, uid in state.backlog.queue.waiting[:MAX_WAITING]]
    view = overview(
        state,
        now_s=moment.time_ns / 1e9,
        decided_ns=moment.decided_ns,
        forecasts=quick_forecasts(state, first),
    )
    if as_json:
        echo_json(view)
        return
    console = Output()
    if at:
        console.print(
            paint(phrase("As it was at ", f"{clock_time(moment.time_ns, date=True)} UTC"))
        )
    elif source.folder:
        console.print(exported_view(source.folder, moment.time_ns))
    console.print(status_view(view), crop=False)  # commands longer than the line stay whole
    if space is not None:
        console.print(space)
    console.print(checkpoint_line(view), soft_wrap=True)


async def capacity(source: LogSource) -> Resources:
    """What the nodes of all targets that are not lost have, and may still get, by their last
    heartbeats.
    """
    async with open_log(source, name="mcs manifests") as log:
        ends = await Ends.of(log)
        state = await starting_state(log, log.snapshots, ends, State, whole=False)
        await fold_shown(log, state, ends)
    total: Resources = {}
    for member in state.membership.members.values():
        if TARGET in member.roles and not (member.lost or member.removed):
            total = add(total, add(member.heartbeat.allocatable, member.heartbeat.growth))
    return total


async def _space(log: JetStream) -> Text:
    """What the log takes in NATS, since when, and how much a day adds."""
    used = sum([await log.used(stream) for stream in Stream])
    begins_ns = await stored_at(log, Stream.DECISIONS, (await log.info(Stream.DECISIONS)).first)
    days = max(time.time_ns() - begins_ns, 1) / _DAY_NS
    since = f"{clock_time(begins_ns, date=True)} UTC" if begins_ns else "now"
    forecast = f", {used / days / 2**20:,.1f} MiB a day" if days > _FORECAST_DAYS else ""
    return paint(phrase(quiet(f"Log {used / 2**20:,.1f} MiB in NATS since {since}{forecast}")))


async def moment_of(source: LogSource, log: EventLog, at: str) -> Moment:
    """The moment of ``--at``; by default now, which for an exported log is its end.

    Raises:
        BadSettings, NoSuchMoment, LogLost, Unavailable.
    """
    ends = await Ends.of(log)
    now_s = await newest_ns(log, ends) / 1e9 if source.folder else time.time()
    return await find(log, parse_moment(at, now_s), ends, now_s)


async def begin_of(source: LogSource, log: EventLog, since: str) -> Moment:
    """The moment of ``--since``. If the log is younger, that is before its first message, and a
    line on standard error says so.

    Raises:
        BadSettings, NoSuchMoment, LogLost, Unavailable.
    """
    try:
        return await moment_of(source, log, since)
    except BeforeLog:
        first = (await log.info(Stream.OBSERVATIONS)).first
        begins_ns = await stored_at(log, Stream.OBSERVATIONS, first)
        begins_ns = begins_ns or (await moment_of(source, log, "")).time_ns  # it is empty
        is_trimmed = first > 1 and not source.folder
        more = "; `mcs export` keeps what NATS drops, for --log FOLDER" if is_trimmed else ""
        begins = f"the log begins at {clock_time(begins_ns, date=True)[:-4]} UTC"
        click.echo(f"{begins}, so this is not all since {since}{more}", err=True)
        return Moment(ends=Ends(0, 0), time_ns=begins_ns, decided_ns=0)


async def state_at(log: Log, moment: Moment, new: Callable[[], S]) -> S:
    """The state at a moment, from which the rest of the log can be folded."""
    is_first = not moment.ends.total
    state = await starting_state(log, log.snapshots, moment.ends, new, whole=is_first)
    if not is_first:
        await fold_shown(log, state, moment.ends)
    return state


async def fold_shown(log: EventLog, state: State, ends: Ends) -> None:
    """``fold``, with its progress on standard error."""
    with ProgressDisplay("messages", delay_s=PROGRESS_DELAY_S) as display:
        await fold(log, state, ends, progress=partial(display.show, "folding"))


async def log(source: LogSource, selection: Selection) -> None:
    """Print the selected events."""
    console = Output(highlight=False, soft_wrap=not sys.stdout.isatty())
    formatter, shown, hidden = LogFormatter(), 0, 0
    async with open_log(source, name="mcs log") as connection:
        ends = await Ends.of(connection)
        identities = {stream: (await connection.info(stream)).identity for stream in Stream}
        selection = await settled(source, connection, ends, selection)
        messages = chronicle(connection, ends, since_ns=selection.since_ns, follow=selection.follow)
        async with aclosing(messages):
            async for stored in messages:
                for item, line in enumerate(formatter.lines(stored)):
                    if not selection.shows(line):
                        continue
                    if line.quiet and not (selection.everything or selection.as_json):
                        hidden += 1
                        continue
                    shown += 1
                    if not selection.cloudevents:
                        _print(console, line, selection)
                    elif line.event is not None:
                        echo_json(as_cloud_event(line, item, identities))
    if not shown and not hidden:
        click.secho("no matching events", dim=True, err=True)
    if hidden and sys.stdout.isatty():
        click.secho(f"{hidden} routine events hidden (--all)", dim=True, err=True)


async def settled(source: LogSource, log: EventLog, ends: Ends, selection: Selection) -> Selection:
    """The selection for this log: in an exported one, ``--since 10m`` means ten minutes before its
    end. Raises BadSettings if new events are expected of it.
    """
    if source.folder and selection.follow:
        raise BadSettings(
            f"{source.folder} is an exported log, which gets no new events: leave out --follow"
        )
    if not source.folder or not selection.since:
        return selection
    end_s = await newest_ns(log, ends) / 1e9
    return msgspec.structs.replace(selection, since_ns=since_ns(selection.since, end_s))


def pod_key(text: str) -> PodKey:
    """``NS/NAME``. Raises BadName."""
    namespace, slash, name = text.partition("/")
    if not slash or not namespace or not name or "/" in name:
        raise BadName(f"{text!r} is not a pod: use NAMESPACE/NAME, such as default/step-3")
    return PodKey(namespace, name)


def _print(console: Output, line: LogLine, selection: Selection) -> None:
    if selection.as_json:
        echo_json(as_json(line))
    else:
        old = time.time_ns() - line.time_ns > _DAY_NS
        console.print(paint(sentence(line, date=old)), soft_wrap=True)
