"""Formatting of the log with one line per event.

Routine events, such as heartbeats, ticks, resyncs and compactions, are marked as quiet. `mcs log`
hides them unless `--all` is given. `--json` and `--cloudevents` print complete events.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from mcs.errors import BadFrame, BadName, BadSubject
from mcs.events import codec, subjects
from mcs.events.decisions import (
    CompactionCompleted,
    CompactionStarted,
    Decision,
    NodesReserved,
    PlacementRestated,
    PodDeferred,
    PodPlaced,
    SchedulerHeartbeat,
)
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import (
    ClusterHeartbeat,
    Observation,
    PodGone,
    ResyncCompleted,
    ResyncStarted,
    Ticked,
)
from mcs.names import CLOCK, DEFAULT_DOMAIN, OPERATOR, parse_cluster_name
from mcs.ports import StoredMessage, Stream
from mcs.text.amounts import format_clock_time, format_iso_time
from mcs.text.decision_text import describe_decision
from mcs.text.observation_text import describe_observation
from mcs.text.pod_names import PodNameIndex, ProxyName
from mcs.text.styled_text import (
    StyledText,
    bad,
    build_text,
    cluster,
    join_texts,
    quiet,
    replace_control_characters,
    to_plain_text,
)

_QUIET: Final = (
    ClusterHeartbeat,
    Ticked,
    SchedulerHeartbeat,
    ResyncStarted,
    ResyncCompleted,
    CompactionStarted,
    PlacementRestated,
    CompactionCompleted,
)
_POSITION_WIDTH: Final = 10
_CLUSTER_WIDTH: Final = 21
# CloudEvents types consist of this reverse-DNS prefix and the event's tag.
_CLOUD_EVENT_TYPE_PREFIX: Final = ".".join(reversed(DEFAULT_DOMAIN.split(".")))
_encoder = msgspec.json.Encoder()


class LogLine(msgspec.Struct, frozen=True, kw_only=True):
    """One event of the log, formatted for display.

    Attributes:
        clusters: The clusters that the event is about.
        words: The description of the event.
        uid: The uid of the proxy that the event is about, if any.
        proxy: The cluster, namespace and name of that proxy, if they are known.
        quiet: Whether the event is routine and hidden by default.
        event: The event itself, or None if it could not be decoded.
        cycle: The scheduling cycle of a decision, or 0 for an observation.
    """

    time_ns: int
    stream: Stream
    sequence: int
    subject: str
    clusters: tuple[str, ...]
    words: StyledText
    uid: str = ""
    proxy: ProxyName | None = None
    quiet: bool = False
    event: Observation | Decision | None = None
    cycle: int = 0


class LogFormatter:
    """A formatter that turns stored messages into `LogLine` objects.

    It collects pod names from the messages that it formats, so it should read the log from the
    start.
    """

    def __init__(self) -> None:
        self.names = PodNameIndex()

    def format_message(self, stored: StoredMessage) -> list[LogLine]:
        """Return one line for each event in a message of either stream."""
        try:
            if Stream.of(stored.subject) is Stream.DECISIONS:
                frame, unknown = codec.decode_decision(stored.subject, stored.data)
                lines = list(self._format_decisions(stored, frame))
            else:
                observations, unknown = codec.decode_observation(stored.subject, stored.data)
                lines = list(self._format_observations(stored, observations))
        except BadFrame as error:
            lines = []
            problems = [build_text(bad("unreadable: "), str(error))]
        else:
            problems = [
                build_text(bad("unknown event "), event.tag or "without a tag") for event in unknown
            ]
        return lines + [
            self._build_line(stored, _parse_clusters(stored.subject), words) for words in problems
        ]

    def _format_observations(
        self, stored: StoredMessage, frame: ObservationFrame
    ) -> Iterator[LogLine]:
        for event in frame.events:
            self.names.record_event(event, frame.cluster)
            words = describe_observation(event, frame.cluster, frame.channel, self.names)
            cluster_involved = (
                getattr(event, "cluster", "") if frame.cluster == OPERATOR else frame.cluster
            )
            delegate_source = subjects.delegate_source(frame.channel) or ""
            clusters = tuple(
                name for name in (cluster_involved, delegate_source) if name and name != CLOCK
            )
            yield self._build_line(stored, clusters, words, event)
            if isinstance(event, PodGone):
                self.names.forget_pod(frame.cluster, event.uid)

    def _format_decisions(self, stored: StoredMessage, frame: DecisionFrame) -> Iterator[LogLine]:
        for event in frame.events:
            self.names.record_event(event)
            words = describe_decision(event)
            if isinstance(event, SchedulerHeartbeat):
                words = build_text(words, quiet(f" up to observation {frame.based_on}"))
            if isinstance(event, PodPlaced) and event.victims:
                victims = join_texts(self.names.format_victims(event))
                words = build_text(words, ", preempting ", victims)
            clusters = [getattr(event, field, "") for field in ("source", "target", "cluster")]
            if isinstance(event, NodesReserved):
                clusters += sorted({each.cluster for each in event.nodes})
            yield self._build_line(
                stored, tuple(name for name in clusters if name), words, event, frame.cycle
            )

    def _build_line(
        self,
        stored: StoredMessage,
        clusters: tuple[str, ...],
        words: StyledText,
        event: Observation | Decision | None = None,
        cycle: int = 0,
    ) -> LogLine:
        uid, proxy = "", None
        if event is not None:
            with suppress(BadName):
                uid, proxy = self.names.find_proxy(event)
        return LogLine(
            time_ns=stored.time_ns,
            stream=Stream.of(stored.subject),
            sequence=stored.sequence,
            subject=stored.subject,
            clusters=clusters,
            words=words,
            uid=uid,
            proxy=proxy,
            quiet=_is_routine(event),
            event=event,
            cycle=cycle,
        )


def _is_routine(event: Observation | Decision | None) -> bool:
    return isinstance(event, _QUIET) or (isinstance(event, PodDeferred) and event.is_restated)


def format_log_columns(
    line: LogLine, *, date: bool = False
) -> tuple[StyledText, StyledText, StyledText, StyledText]:
    """Format the columns of a log line: time, position, clusters and description."""
    decision = line.stream is Stream.DECISIONS
    position = f"{'dec' if decision else 'obs'} {line.sequence}"
    time = build_text(quiet(format_clock_time(line.time_ns, date=date)))
    return time, build_text(position), _format_clusters(line, arrow=decision), line.words


def format_log_line(line: LogLine, *, date: bool = False) -> StyledText:
    """Format a complete log line with aligned columns."""
    time, position, cluster_column, words = format_log_columns(line, date=date)
    return build_text(
        time, "  ", _pad(position, _POSITION_WIDTH), _pad(cluster_column, _CLUSTER_WIDTH), words
    )


def log_line_to_dict(line: LogLine) -> dict[str, object]:
    """Convert a log line to a dictionary for JSON output, without the event's own fields."""
    return {
        "time": format_iso_time(line.time_ns),
        "stream": line.stream,
        "sequence": line.sequence,
        "clusters": line.clusters,
        "text": to_plain_text(line.words),
    }


def encode_log_line(line: LogLine, position: str = "") -> bytes:
    """Encode a log line as JSON, including the complete event and its position for `--after`."""
    fields = {"subject": line.subject, "position": position, "event": line.event}
    return _encoder.encode({**log_line_to_dict(line), **fields})


def encode_cloud_event(
    line: LogLine, event_index: int, stream_identities: Mapping[Stream, str], position: str
) -> bytes:
    """Encode a line's event as a JSON CloudEvent 1.0 (github.com/cloudevents/spec).

    Args:
        line: The line, which must have a decoded event.
        event_index: The index of the event within its message.
        stream_identities: The identity of each stream, which distinguishes federations.
        position: The event's position for `mcs log --after`, which is an extension attribute.
    """
    assert line.event is not None
    subject = replace_control_characters("/".join(line.proxy or line.clusters[:1]))
    fields = {
        "specversion": "1.0",
        "id": f"{line.sequence}.{event_index}",
        "source": f"mcs://{stream_identities[line.stream]}/{line.stream}",
        "type": f"{_CLOUD_EVENT_TYPE_PREFIX}.{line.event.__struct_config__.tag}",
        "time": format_iso_time(line.time_ns),
        **({"subject": subject} if subject else {}),
        "position": position,
        "datacontenttype": "application/json",
        "data": line.event,
    }
    return _encoder.encode(fields)


def _format_clusters(line: LogLine, *, arrow: bool) -> StyledText:
    """Format the cluster of an observation, or `source → target` for a decision."""
    if arrow:
        names = [build_text(cluster(name)) for name in line.clusters]
        # A gang that may span clusters can reserve nodes in several targets.
        if len(names) > 1:
            return build_text(names[0], " → ", join_texts(names[1:]))
        return names[0] if names else build_text("scheduler")
    if OPERATOR in line.subject.split("."):
        return build_text("operator")
    return build_text(cluster(line.clusters[0] if line.clusters else "clock"))


def _pad(words: StyledText, width: int) -> StyledText:
    """Pad text to `width`, adding at least two spaces."""
    return build_text(words, " " * max(2, width - len(to_plain_text(words))))


def _parse_clusters(subject: str) -> tuple[str, ...]:
    """Return the cluster names in a NATS subject, for a frame that cannot be decoded."""
    try:
        if Stream.of(subject) is Stream.DECISIONS:
            target, source = subjects.parse_decision(subject)
            return tuple(name for name in (source, target) if name)
        return (parse_cluster_name(subject.split(".")[2]),)
    except (BadName, BadSubject):
        # The NATS subject contains no cluster name. It is either an invalid subject, or one of the
        # subjects for clock ticks and operator commands.
        return ()
