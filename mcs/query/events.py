"""Lists the events of the log, for `mcs log` and `mcs trace`."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.events import Decision, Observation
from mcs.events.decisions import SchedulerHeartbeat
from mcs.events.observations import ClusterHeartbeat, Ticked
from mcs.log.backward import find_position_before, read_newest_first
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.log.positions import StreamPositions
from mcs.log.reader import read_chronologically
from mcs.ports import StoredMessage, Stream
from mcs.query.event_position import (
    EventPosition,
    compute_log_id,
    compute_message_id,
    find_resume_start,
    parse_event_position,
)
from mcs.query.name_finder import PodNameFinder
from mcs.query.pods.event_filter import EventFilter, build_event_filter, to_name_argument
from mcs.query.pods.excerpt import PodExcerpt, read_excerpt_by_name
from mcs.query.pods.name_search import start_pod_search
from mcs.query.pods.references import NameArgument
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine, encode_cloud_event
from mcs.text.styled_text import to_plain_text

_MESSAGES_PER_REPORT: Final = 1000
_HEARTBEAT_TAGS: Final = tuple(
    f'"type":"{each.__struct_config__.tag}"'.encode()
    for each in (ClusterHeartbeat, SchedulerHeartbeat, Ticked)
)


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


class _EventLister:
    """A converter from messages to the entries that match a filter."""

    def __init__(
        self, reader: StateReader, wanted: EventFilter, identities: Mapping[Stream, str]
    ) -> None:
        self.formatter = LogFormatter()
        self.wanted = wanted
        self._reader = reader
        self._identities = identities
        self._log_id = compute_log_id(identities)

    def list_entries(self, stored: StoredMessage, ends: StreamPositions) -> list[LogEntry]:
        """Return the matching events of a message, with which the output reaches `ends`."""
        lines = enumerate(self.formatter.format_message(stored))
        matching = {index: line for index, line in lines if self.wanted.matches(line)}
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

    def list_excerpt(self, excerpt: PodExcerpt, ends: StreamPositions) -> list[LogEntry]:
        """Return the entries of the pods in an excerpt of a log that ends at `ends`."""
        self.formatter = excerpt.create_formatter()
        self.wanted = msgspec.structs.replace(self.wanted, pod=excerpt.pods[0].key)
        # In the other stream, a position is just before the next message of the excerpt. Resuming
        # then does not read the messages in between, which may have been trimmed meanwhile.
        positions = []
        for stored in reversed(excerpt.messages):
            stream = Stream.of(stored.subject)
            positions.append(ends.move_to(stream, stored.sequence))
            ends = ends.move_to(stream, stored.sequence - 1)
        uids = {"", *(pod.uid for pod in excerpt.pods)}
        pairs = zip(excerpt.messages, reversed(positions), strict=True)
        entries = (entry for pair in pairs for entry in self.list_entries(*pair))
        return [entry for entry in entries if entry.line.uid in uids]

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
                position = position.move_to(Stream.of(stored.subject), stored.sequence)
                for entry in await self._read_entries(stored, position, finder):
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
                entries += reversed(await self._read_entries(stored, position, finder))
                done = ends.total_messages - position.total_messages + 1
                if done % _MESSAGES_PER_REPORT == 0:
                    self._reader.on_progress(QueryProgress("reading", done, total))
        return entries[:count][::-1]

    async def _read_entries(
        self, stored: StoredMessage, ends: StreamPositions, finder: PodNameFinder
    ) -> list[LogEntry]:
        # An idle federation writes only heartbeats, so they are skipped without being decoded.
        if not self.wanted.routine and _is_heartbeat(stored):
            return []
        await finder.find_names(stored)
        return self.list_entries(stored, ends)


def _is_heartbeat(stored: StoredMessage) -> bool:
    """Return whether the only event of a message is a heartbeat or a clock tick."""
    return stored.data.count(b'"type"') == 1 and any(tag in stored.data for tag in _HEARTBEAT_TAGS)


class EventQuery(msgspec.Struct, frozen=True, kw_only=True):
    """The arguments of `History.events`."""

    cluster: str
    namespace: str
    pod: str | NameArgument
    since: str
    after: str
    until: str
    tail: int | None
    routine: bool
    follow: bool
    whole_log: bool

    def validate(self) -> None:
        """Raise `BadSettings` if the arguments contradict each other."""
        if self.until and self.follow:
            raise BadSettings("--until cannot be combined with --follow or --watch: leave out one")
        if self.after and (self.since or self.tail is not None):
            raise BadSettings(
                "--after cannot be combined with --since or --tail, because they would skip "
                "events: leave out one"
            )


async def read_events(reader: StateReader, query: EventQuery) -> AsyncGenerator[LogEntry, None]:
    """Yield the matching events of both streams, oldest first. See `History.events`."""
    query.validate()
    resumed = parse_event_position(query.after) if query.after else None
    log = reader.log
    # DECISIONS comes first for the same reason as in `StreamPositions.from_log`.
    infos = {stream: await log.info(stream) for stream in (Stream.DECISIONS, Stream.OBSERVATIONS)}
    ends = StreamPositions(*(info.last for info in infos.values()))
    wanted = await build_event_filter(
        reader,
        ends,
        cluster=query.cluster,
        namespace=query.namespace,
        pod=to_name_argument(query.pod) if query.pod else None,
        since=query.since,
        routine=query.routine,
        follow=query.follow,
    )
    if resumed is not None:
        start = await find_resume_start(log, resumed, infos)
    else:
        start = wanted.since or await find_position_before(log, ends, wanted.since_ns)
    if query.until:
        ends = (await reader.locate_period(query.since, query.until))[1].ends
    lister = _EventLister(reader, wanted, {stream: info.identity for stream, info in infos.items()})
    older = await _read_from_end(reader, lister, query, start, ends)
    for entry in older or ():
        yield entry
    start = start if older is None else ends
    messages = read_chronologically(log, ends, start=start, follow=query.follow)
    async with aclosing(lister.read_forward(messages, start, ends)) as entries:
        async for entry in entries:
            line = entry.line
            if resumed is None or not resumed.includes(line.stream, line.sequence, entry.index):
                yield entry


async def _read_from_end(
    reader: StateReader,
    lister: _EventLister,
    query: EventQuery,
    start: StreamPositions,
    ends: StreamPositions,
) -> list[LogEntry] | None:
    """Return the stored events of a pod or of the tail, or None if they must be read forward.

    If the name of the pod is ambiguous, this also sets the lister's filter to the pod that exists.
    """
    if query.pod:
        name = to_name_argument(query.pod)
        moment = ResolvedPointInTime(ends=ends, time_ns=0, decided_ns=0)
        if not (query.since or query.after):
            excerpt = await read_excerpt_by_name(
                reader, name, moment, whole_log=query.whole_log, follow=query.follow
            )
            entries = lister.list_excerpt(excerpt, ends) if excerpt else []
            return entries if query.tail is None else entries[max(0, len(entries) - query.tail) :]
        search = await start_pod_search(reader, name, cluster="", at=moment, whole_log=False)
        if pods := await search.find_pods_for_filter(name, follow=query.follow):
            lister.wanted = msgspec.structs.replace(lister.wanted, pod=pods[0].key)
    return None if query.tail is None else await lister.read_tail(query.tail, start, ends)
