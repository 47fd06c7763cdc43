"""Lists the events of the log, for `mcs log` and `mcs trace`."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncGenerator, Iterator, Mapping
from contextlib import aclosing
from typing import Final

import msgspec

from mcs.errors import BadName, BadSettings
from mcs.events import Decision, Observation
from mcs.log.reader import StreamPositions, follow_chronologically, read_chronologically
from mcs.names import PodKey
from mcs.ports import StoredMessage, Stream
from mcs.query.progress import QueryProgress
from mcs.query.reader import StateReader
from mcs.text.log_lines import LogFormatter, LogLine, encode_cloud_event
from mcs.text.styled_text import to_plain_text
from mcs.text.times import parse_time_to_ns

_MESSAGES_PER_REPORT: Final = 1000


class LogEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One event of the log.

    Attributes:
        line: The event with its stream, its sequence, its clusters and its pod.
        index: The position of the event in its message.
        stream_identities: The identities of both streams, which distinguish federations.
    """

    line: LogLine
    index: int
    stream_identities: Mapping[Stream, str]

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
        return encode_cloud_event(self.line, self.index, self.stream_identities)


class EventFilter(msgspec.Struct, frozen=True, kw_only=True):
    """The conditions that an event must meet. Empty fields match every event."""

    cluster: str = ""
    namespace: str = ""
    pod: PodKey | None = None
    since_ns: int = 0

    def matches(self, line: LogLine) -> bool:
        """Return whether an event meets all conditions."""
        if line.time_ns < self.since_ns:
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
    follow: bool,
) -> EventFilter:
    """Build an event filter from the options of `mcs log` or `mcs trace`.

    In an exported log, a duration in `since` counts back from the last message.

    Raises:
        BadName: `pod` is not `NAMESPACE/NAME`.
        BadSettings: `since` is not a time, or `follow` is set for an exported log.
    """
    if reader.export and follow:
        raise BadSettings(
            f"{reader.export.folder} is an exported log, which gets no new events: "
            "leave out --follow or --watch"
        )
    return EventFilter(
        cluster=cluster,
        namespace=namespace,
        pod=parse_namespaced_pod_name(pod) if pod else None,
        since_ns=parse_time_to_ns(since, await reader.now_s(stream_ends)) if since else 0,
    )


async def read_events(
    reader: StateReader,
    *,
    cluster: str,
    namespace: str = "",
    pod: str,
    since: str,
    until: str = "",
    tail: int | None = None,
    routine: bool = True,
    follow: bool,
) -> AsyncGenerator[LogEntry, None]:
    """Yield the matching events of both streams, oldest first. See `History.events`."""
    if until and follow:
        raise BadSettings("--until cannot be combined with --follow or --watch: leave out one")
    log, formatter = reader.log, LogFormatter()
    ends = await StreamPositions.from_log(log)
    identities = {stream: (await log.info(stream)).identity for stream in Stream}
    wanted = await build_event_filter(
        reader, ends, cluster=cluster, namespace=namespace, pod=pod, since=since, follow=follow
    )
    if until:
        ends = (await reader.locate_period(since, until))[1].ends

    def list_entries(stored: StoredMessage) -> Iterator[LogEntry]:
        for index, line in enumerate(formatter.format_message(stored)):
            if wanted.matches(line) and (routine or not line.quiet):
                yield LogEntry(line=line, index=index, stream_identities=identities)

    newest: deque[LogEntry] = deque(maxlen=tail)
    done = 0
    async with aclosing(read_chronologically(log, ends, since_ns=wanted.since_ns)) as messages:
        async for stored in messages:
            newest.extend(list_entries(stored))
            while tail is None and newest:
                yield newest.popleft()
            done += 1
            if tail is not None and done % _MESSAGES_PER_REPORT == 0:
                reader.on_progress(QueryProgress("reading", done, ends.total_messages))
    for entry in newest:
        yield entry
    if follow:
        async with aclosing(follow_chronologically(log, ends)) as messages:
            async for stored in messages:
                for entry in list_entries(stored):
                    yield entry
