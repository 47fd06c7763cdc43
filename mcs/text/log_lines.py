"""Formats the log: one line for each event.

Routine events (heartbeats, ticks, marks, start and end of a resync) are *quiet*: ``mcs log``
hides them without ``--all``. ``--json`` and ``--cloudevents`` print complete events.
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
    PlacementRestated,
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
from mcs.names import CLOCK, DEFAULT_DOMAIN, OPERATOR, cluster_name
from mcs.ports import Stored, Stream
from mcs.text.amounts import clock_time, iso_time
from mcs.text.decision_text import decided
from mcs.text.observation_text import observed
from mcs.text.phrases import Phrase, bad, cluster, listed, phrase, plain, printable, quiet
from mcs.text.pod_names import Names, Proxied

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
_PLACE_WIDTH: Final = 10
_CLUSTER_WIDTH: Final = 21
_TYPES: Final = ".".join(reversed(DEFAULT_DOMAIN.split(".")))  # before the tag, in CloudEvents
_raw = msgspec.json.Encoder()


class LogLine(msgspec.Struct, frozen=True, kw_only=True):
    """One event as text. ``clusters`` and ``proxy`` (with its ``uid``) are those it concerns.

    ``event`` is None if it could not be read.
    """

    time_ns: int
    stream: Stream
    sequence: int
    subject: str
    clusters: tuple[str, ...]
    words: Phrase
    uid: str = ""
    proxy: Proxied | None = None
    quiet: bool = False
    event: Observation | Decision | None = None


class LogFormatter:
    """Formats messages. It learns pod names from them, so it should read from the log's head."""

    def __init__(self) -> None:
        self.names = Names()

    def lines(self, stored: Stored) -> list[LogLine]:
        """The events of one message of either stream."""
        try:
            if Stream.of(stored.subject) is Stream.DECISIONS:
                frame, unknown = codec.decode_decision(stored.subject, stored.data)
                found = list(self._decided(stored, frame))
            else:
                facts, unknown = codec.decode_observation(stored.subject, stored.data)
                found = list(self._observed(stored, facts))
        except BadFrame as error:
            found = []
            odd = [phrase(bad("unreadable: "), str(error))]
        else:
            odd = [phrase(bad("unknown event "), event.tag or "without a tag") for event in unknown]
        return found + [self._line(stored, _whose(stored.subject), words) for words in odd]

    def _observed(self, stored: Stored, frame: ObservationFrame) -> Iterator[LogLine]:
        for event in frame.events:
            self.names.learn(event, frame.cluster)
            words = observed(event, frame.cluster, frame.channel, self.names)
            named = getattr(event, "cluster", "") if frame.cluster == OPERATOR else frame.cluster
            other = subjects.delegate_source(frame.channel) or ""
            clusters = tuple(name for name in (named, other) if name and name != CLOCK)
            yield self._line(stored, clusters, words, event)
            if isinstance(event, PodGone):
                self.names.forget_pod(frame.cluster, event.uid)

    def _decided(self, stored: Stored, frame: DecisionFrame) -> Iterator[LogLine]:
        for event in frame.events:
            self.names.learn(event)
            words = decided(event)
            if isinstance(event, SchedulerHeartbeat):
                words = phrase(words, quiet(f" up to observation {frame.based_on}"))
            if isinstance(event, PodPlaced) and event.victims:
                victims = listed(self.names.of_victims(event))
                words = phrase(words, "; to make room: ", victims)
            named = (getattr(event, word, "") for word in ("source", "target", "cluster"))
            yield self._line(stored, tuple(name for name in named if name), words, event)

    def _line(
        self,
        stored: Stored,
        clusters: tuple[str, ...],
        words: Phrase,
        event: Observation | Decision | None = None,
    ) -> LogLine:
        uid, proxy = "", None
        if event is not None:
            with suppress(BadName):
                uid, proxy = self.names.subject_of(event)
        return LogLine(
            time_ns=stored.time_ns,
            stream=Stream.of(stored.subject),
            sequence=stored.sequence,
            subject=stored.subject,
            clusters=clusters,
            words=words,
            uid=uid,
            proxy=proxy,
            quiet=isinstance(event, _QUIET),
            event=event,
        )


def columns(line: LogLine, *, date: bool = False) -> tuple[Phrase, Phrase, Phrase, Phrase]:
    """A line's time, position, clusters and text."""
    decision = line.stream is Stream.DECISIONS
    place = f"{'dec' if decision else 'obs'} {line.sequence}"
    time = phrase(quiet(clock_time(line.time_ns, date=date)))
    return time, phrase(place), _concerned(line, arrow=decision), line.words


def sentence(line: LogLine, *, date: bool = False) -> Phrase:
    """A whole line, with aligned columns."""
    time, place, concerned, words = columns(line, date=date)
    return phrase(time, "  ", _wide(place, _PLACE_WIDTH), _wide(concerned, _CLUSTER_WIDTH), words)


def line_data(line: LogLine) -> dict[str, object]:
    """A line as data, without its event's fields."""
    return {
        "time": iso_time(line.time_ns),
        "stream": line.stream,
        "sequence": line.sequence,
        "clusters": line.clusters,
        "text": plain(line.words),
    }


def as_json(line: LogLine) -> bytes:
    """A line as JSON, with the complete event."""
    return _raw.encode({**line_data(line), "subject": line.subject, "event": line.event})


def as_cloud_event(line: LogLine, item: int, identities: Mapping[Stream, str]) -> bytes:
    """A line's event as a CloudEvent 1.0 (github.com/cloudevents/spec) in JSON. ``item`` is its
    place in its message; the ``identities`` of the streams tell federations apart.
    """
    assert line.event is not None
    about = printable("/".join(line.proxy or line.clusters[:1]))
    fields = {
        "specversion": "1.0",
        "id": f"{line.sequence}.{item}",
        "source": f"mcs://{identities[line.stream]}/{line.stream}",
        "type": f"{_TYPES}.{line.event.__struct_config__.tag}",
        "time": iso_time(line.time_ns),
        **({"subject": about} if about else {}),
        "datacontenttype": "application/json",
        "data": line.event,
    }
    return _raw.encode(fields)


def _concerned(line: LogLine, *, arrow: bool) -> Phrase:
    """The cluster of an observation; source → target for a decision."""
    if arrow:
        names = [phrase(cluster(name)) for name in line.clusters]
        return listed(names, " → ") if names else phrase("scheduler")
    if OPERATOR in line.subject.split("."):
        return phrase("operator")
    return phrase(cluster(line.clusters[0] if line.clusters else "clock"))


def _wide(words: Phrase, width: int) -> Phrase:
    """Words, padded to a width with two spaces at least."""
    return phrase(words, " " * max(2, width - len(plain(words))))


def _whose(subject: str) -> tuple[str, ...]:
    """The clusters in a subject, for frames that cannot be read."""
    try:
        if Stream.of(subject) is Stream.DECISIONS:
            target, source = subjects.parse_decision(subject)
            return tuple(name for name in (source, target) if name)
        return (cluster_name(subject.split(".")[2]),)
    except (BadName, BadSubject):  # the clock's, an operator's, or invalid
        return ()
