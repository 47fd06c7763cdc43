"""Lists the events of the log, for `mcs log` and `mcs trace`."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.errors import BadName, BadSettings
from mcs.events import Decision, Observation
from mcs.log.backward import find_position_before, read_newest_first
from mcs.log.points_in_time import PointInTimeKind, parse_point_in_time
from mcs.log.reader import (
    StreamPositions,
    read_chronologically,
)
from mcs.names import PodKey
from mcs.ports import StoredMessage, Stream
from mcs.query.event_position import (
    EventPosition,
    compute_log_id,
    compute_message_id,
    find_resume_start,
    parse_event_position,
)
from mcs.query.name_finder import PodNameFinder
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine, encode_cloud_event
from mcs.text.styled_text import to_plain_text

_MESSAGES_PER_REPORT: Final = 1000


class LogEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One event of the log.

    Attributes:
        line: The event with its stream, its sequence, its clusters and its pod.
        index: The position of the event in its message.
        stream_identities: The identities of both streams, which distinguish federations.
        position: The value of `after` with which a later call resumes after this event.
    """

    line: LogLine
    index: int
    stream_identities: Mapping[Stream, str]
    position: str = ""

    @property
    def event(self) -> Observation | Decision | None:
        """The event, or None if this version of mcs cannot read it."""
        return self.line.event

    @property
    def time_ns(self) -> int:
        """The Unix time at which NATS stored the event."""
        return self.line.time_ns

    @property
    def text(self) -> str:
        """The sentence that `mcs log` prints for the event."""
        return to_plain_text(self.line.words)

    def to_cloud_event(self) -> bytes:
        """Encode the event as a CloudEvent in JSON. The `event` attribute must not be None."""
        return encode_cloud_event(self.line, self.index, self.stream_identities, self.position)


class EventFilter(msgspec.Struct, frozen=True, kw_only=True):
    """The conditions that an event must meet. Empty fields match every event.

    Attributes:
        since: The position that `--since` names. It is None if the option names a time.
        routine: Whether heartbeats and other routine events match.
    """

    cluster: str = ""
    namespace: str = ""
    pod: PodKey | None = None
    since_ns: int = 0
    since: StreamPositions | None = None
    routine: bool = True

    def matches(self, line: LogLine) -> bool:
        """Return whether an event meets all conditions."""
        if self.since is None and line.time_ns < self.since_ns:
            return False
        if line.quiet and not self.routine:
            return False
        if self.cluster and self.cluster not in line.clusters:
            return False
        return self.matches_pod(line)

    def matches_pod(self, line: LogLine) -> bool:
        """Return whether an event concerns the selected pod and namespace, if any are selected."""
        proxy = line.proxy
        if proxy is None:
            return self.pod is None and not self.namespace
        is_selected_pod = self.pod in {None, PodKey(proxy.namespace, proxy.name)}
        return is_selected_pod and self.namespace in {"", proxy.namespace}


def parse_namespaced_pod_name(text: str) -> PodKey:
    """Parse `NAMESPACE/NAME`.

    Raises:
        BadName: The text has another form.
    """
    namespace, slash, name = text.partition("/")
    if not slash or not namespace or not name or "/" in name:
        raise BadName(f"{text!r} is not a pod name: use NAMESPACE/NAME, such as default/step-3")
    return PodKey(namespace, name)


async def build_event_filter(
    reader: StateReader,
    stream_ends: StreamPositions,
    *,
    cluster: str = "",
    namespace: str = "",
    pod: str,
    since: str,
    routine: bool = True,
    follow: bool,
) -> EventFilter:
    """Build an event filter from the options of `mcs log` or `mcs trace`.

    In an exported log, a duration in `since` counts back from the last message.

    Raises:
        BadName: `pod` is not `NAMESPACE/NAME`.
        BadSettings: `since` is not a point in time, or `follow` is set for an exported log.
        NoSuchMoment: `since` is a position that the log does not contain.
    """
    if reader.export and follow:
        raise BadSettings(
            f"{reader.export.folder} is an exported log, which gets no new events: "
            "leave out --follow or --watch"
        )
    wanted = EventFilter(
        cluster=cluster,
        namespace=namespace,
        pod=parse_namespaced_pod_name(pod) if pod else None,
        routine=routine,
    )
    if not since:
        return wanted
    now_s = await reader.now_s(stream_ends)
    query = parse_point_in_time(since, now_s)
    if query is None or query.by is PointInTimeKind.TIME:
        return msgspec.structs.replace(wanted, since_ns=query.number if query else int(now_s * 1e9))
    moment = await reader.locate_point_in_time(since)
    return msgspec.structs.replace(wanted, since_ns=moment.time_ns, since=moment.ends)


def check_event_options(
    *, since: str, after: str, until: str, tail: int | None, follow: bool
) -> None:
    """Raise `BadSettings` if the options of `mcs log` contradict each other."""
    if until and follow:
        raise BadSettings("--until cannot be combined with --follow or --watch: leave out one")
    if after and (since or tail is not None):
        raise BadSettings(
            "--after cannot be combined with --since or --tail, because they would skip events: "
            "leave out one"
        )


class _EventLister:
    """A converter from messages to the entries that match a filter."""

    def __init__(
        self, reader: StateReader, wanted: EventFilter, identities: Mapping[Stream, str]
    ) -> None:
        self.formatter = LogFormatter()
        self._reader = reader
        self._wanted = wanted
        self._identities = identities
        self._log_id = compute_log_id(identities)

    def list_entries(self, stored: StoredMessage, ends: StreamPositions) -> list[LogEntry]:
        """Return the matching events of a message, with which the output reaches `ends`."""
        lines = enumerate(self.formatter.format_message(stored))
        matching = {index: line for index, line in lines if self._wanted.matches(line)}
        message_id = compute_message_id(stored) if matching else ""
        entries = []
        for index, line in matching.items():
            position = EventPosition(
                ends=ends,
                stream=line.stream,
                index=index,
                log_id=self._log_id,
                message_id=message_id,
            )
            entry = LogEntry(
                line=line, index=index, stream_identities=self._identities, position=str(position)
            )
            entries.append(entry)
        return entries

    async def read_forward(
        self,
        messages: AsyncGenerator[StoredMessage, None],
        start: StreamPositions,
        ends: StreamPositions,
    ) -> AsyncGenerator[LogEntry, None]:
        """Yield the entries of all messages after `start`, in a log that now ends at `ends`."""
        finder = PodNameFinder(self._reader, self.formatter.names, start, ends)
        position = start
        async with aclosing(messages), aclosing(finder):
            async for stored in messages:
                await finder.find_names(stored)
                position = position.move_to(Stream.of(stored.subject), stored.sequence)
                for entry in self.list_entries(stored, position):
                    yield entry

    async def read_tail(
        self, count: int, start: StreamPositions, ends: StreamPositions
    ) -> list[LogEntry]:
        """Return the newest `count` entries between two positions, oldest first."""
        entries: list[LogEntry] = []
        messages = read_newest_first(self._reader.log, after=start, upto=ends)
        finder = PodNameFinder(self._reader, self.formatter.names, ends, ends)
        total = ends.total_messages - start.total_messages
        async with aclosing(messages), aclosing(finder):
            while len(entries) < count and (item := await anext(messages, None)):
                stored, position = item
                await finder.find_names(stored)
                entries += reversed(self.list_entries(stored, position))
                done = ends.total_messages - position.total_messages + 1
                if done % _MESSAGES_PER_REPORT == 0:
                    self._reader.on_progress(QueryProgress("reading", done, total))
        return entries[:count][::-1]


async def read_events(
    reader: StateReader,
    *,
    cluster: str,
    namespace: str = "",
    pod: str,
    since: str,
    after: str = "",
    until: str = "",
    tail: int | None = None,
    routine: bool = True,
    follow: bool,
) -> AsyncGenerator[LogEntry, None]:
    """Yield the matching events of both streams, oldest first. See `History.events`."""
    check_event_options(since=since, after=after, until=until, tail=tail, follow=follow)
    resumed = parse_event_position(after) if after else None
    log = reader.log
    # DECISIONS comes first for the same reason as in `StreamPositions.from_log`.
    infos = {stream: await log.info(stream) for stream in (Stream.DECISIONS, Stream.OBSERVATIONS)}
    ends = StreamPositions(*(info.last for info in infos.values()))
    wanted = await build_event_filter(
        reader,
        ends,
        cluster=cluster,
        namespace=namespace,
        pod=pod,
        since=since,
        routine=routine,
        follow=follow,
    )
    if resumed is not None:
        start = await find_resume_start(log, resumed, infos)
    else:
        start = wanted.since or await find_position_before(log, ends, wanted.since_ns)
    if until:
        ends = (await reader.locate_period(since, until))[1].ends
    lister = _EventLister(reader, wanted, {stream: info.identity for stream, info in infos.items()})
    if tail is not None:
        for entry in await lister.read_tail(tail, start, ends):
            yield entry
        start = ends
    messages = read_chronologically(log, ends, start=start, follow=follow)
    async with aclosing(lister.read_forward(messages, start, ends)) as entries:
        async for entry in entries:
            line = entry.line
            if resumed is None or not resumed.includes(line.stream, line.sequence, entry.index):
                yield entry
