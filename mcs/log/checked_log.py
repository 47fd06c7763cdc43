"""A wrapper of the event log that detects when NATS has lost messages that were seen before.

A NATS server that does not sync every write can restart with fewer messages than it acknowledged.
A different log can also appear at the same address. To an agent, both cases look like decisions to
delete the pods in its cluster. A scheduler would decide everything again.

So schedulers and agents remember the last message of each stream that they have read or appended,
and check that the stream still contains it. They check at startup, every few seconds, and before
the first append after a disconnect or after an append without a response (decision 0019). An agent
saves these positions in its Lease for its successor.

An agent may read only the messages about its own cluster, so it detects only their loss.
Schedulers detect the rest.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec

from mcs.errors import REMEDY, LogLost, Unavailable, Uncertain
from mcs.events.frames import digest
from mcs.log.cross_checks import check_decision_has_its_observations
from mcs.ports import Clock, EventLog, Reader, StoredMessage, Stream, StreamInfo

# The shortest time in which a NATS server can restart.
RESTART_S: Final = 0.5
# The delay before a failed check for lost messages is repeated. The first failure may be a false
# alarm from a newly elected JetStream leader that is still catching up.
RECHECK_DELAY_S: Final = 0.5
# The check for lost messages reads the end of DECISIONS before the end of OBSERVATIONS. A decision
# is always written after the observations that it refers to. With this order, a missing observation
# must have been lost, and cannot be one that was written between the two reads.
_CHECK_ORDER: Final = (Stream.DECISIONS, Stream.OBSERVATIONS)
_logger = logging.getLogger(__name__)


class StreamFingerprint(msgspec.Struct, frozen=True):
    """A stream's id and a fingerprint of the last message that this process saw in the stream.

    Attributes:
        identity: The random id of the stream.
        position: The sequence of the message.
        digest: The digest of the message, or an empty string if it is unknown.
        time_ns: The timestamp of the message, or 0 if it is unknown.
        subject: The subject of the message.
    """

    identity: str
    position: int = 0
    digest: str = ""
    time_ns: int = 0
    subject: str = ""

    def matches(self, message: StoredMessage | None) -> bool:
        """Return whether a message read from the log is the message that was fingerprinted.

        `message` must have been read at the position of this fingerprint.
        """
        if message is None:
            return not self.digest
        same = self.digest in {"", digest(message.subject, message.data)}
        return same and self.time_ns in {0, message.time_ns}


class IntegrityCheckedLog:
    """An `EventLog` wrapper that refuses to append to a log that has lost messages.

    Args:
        log: The log to wrap.
        clock: The clock for delays and intervals.
        reset: The instruction for an operator who wants this process to accept a different log.
        partial: Whether this process is permitted to read only some subjects.
        known: The last message seen in each stream. The dictionary is updated in place.
        cross_check: An additional test that runs with each check and may raise `LogLost`.
    """

    def __init__(
        self,
        log: EventLog,
        clock: Clock,
        *,
        reset: str,
        partial: bool = False,
        known: dict[Stream, StreamFingerprint] | None = None,
        cross_check: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self.known: dict[Stream, StreamFingerprint] = {} if known is None else known
        self._log = log
        self._clock = clock
        self._reset = f"if this log is the right one, {reset}"
        self._partial = partial
        self._cross_check = cross_check
        # For each stream, two values from the moment at which its newest message was seen: the
        # number of NATS disconnects so far, and the monotonic time.
        self._recorded_at: dict[Stream, tuple[int, float]] = {}
        # Messages that were seen before a possible NATS restart. The next check must confirm that
        # the log still contains them.
        self._unverified: dict[Stream, list[StreamFingerprint]] = {stream: [] for stream in Stream}
        self._checking = asyncio.Lock()
        # The number of NATS disconnects at the last successful check for lost messages. None forces
        # a check before the next append.
        self._checked: int | None = None

    @property
    def disconnects(self) -> int:
        """The number of times that the connection to the wrapped log has broken."""
        return self._log.disconnects

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """Append messages. If NATS may have restarted, first check that it lost no messages.

        This method raises the exceptions of both `EventLog.append` and `check`.
        """
        while self._checked != self._log.disconnects:
            await self.check_integrity()
        try:
            last = await self._log.append(messages, expected_last=expected_last)
        except (Uncertain, Unavailable):
            self._checked = None
            raise
        self._record(last, *messages[-1])
        _logger.debug("appended %d messages to %s, up to %d", len(messages), messages[-1][0], last)
        return last

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> Reader:
        """Open a reader, and remember its newest message so that its loss can be detected."""
        reader = await self._log.read(stream, after=after, subject=subject)
        return _RecordingReader(reader, self._record_stored)

    async def info(self, stream: Stream) -> StreamInfo:
        """Return a stream's sequence range and id, and check that the stream was not replaced.

        Raises:
            LogLost: The stream does not exist, or was replaced.
            Unavailable: The log did not respond.
        """
        info = await self._log.info(stream)
        if stream in self.known:
            self._check_identity(stream, info, self.known[stream])
        return info

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> StoredMessage | None:
        """Return the message at `sequence` or None, and remember the message to detect its loss."""
        stored = await self._log.get(stream, sequence, subject)
        if stored is not None:
            self._record_stored(stored)
        return stored

    async def last(self, stream: Stream, subject: str) -> StoredMessage | None:
        """Return the last message on `subject`, or None."""
        return await self._log.last(stream, subject)

    async def list_subjects(self, stream: Stream, pattern: str) -> list[str]:
        """Return the sorted subjects that match a pattern and have a stored message."""
        return await self._log.list_subjects(stream, pattern)

    async def check_integrity(self) -> Mapping[Stream, StreamInfo]:
        """Check that neither stream has lost messages, and return each stream's `StreamInfo`.

        Raises:
            LogLost: Two consecutive checks found that acknowledged messages are missing, or that a
                stream was replaced.
            Unavailable: The log did not respond.
        """
        async with self._checking:
            try:
                return await self._check_once()
            except LogLost as error:
                _logger.warning("%s; repeating the check to confirm", error)
                await self._clock.sleep(RECHECK_DELAY_S)
                return await self._check_once()

    async def try_check_integrity(self) -> bool:
        """Run `check`, but return False instead of raising if the log does not respond."""
        try:
            await self.check_integrity()
        except Unavailable as error:
            _logger.warning("cannot check the log for lost messages: %s", error)
            return False
        return True

    async def check_integrity_periodically(self, every_s: float) -> None:
        """Check the log for lost messages now and every `every_s` seconds, until cancelled.

        Raises:
            LogLost: The log lost messages or was replaced.
        """
        while True:
            await self.try_check_integrity()
            await self._clock.sleep(every_s)

    def _record_stored(self, stored: StoredMessage) -> None:
        known = self.known.get(Stream.of(stored.subject))
        if known is not None and stored.sequence >= known.position:
            self._record(stored.sequence, stored.subject, stored.data, stored.time_ns)

    def _record(self, sequence: int, subject: str, data: bytes, time_ns: int = 0) -> None:
        """Remember a message as the newest one seen in its stream, unless a newer one is known.

        If a server may have restarted since the previous message, that message is kept for one more
        check. The log could have lost it before it stored the newer message.
        """
        stream = Stream.of(subject)
        known = self.known.get(stream)
        if known is None or (sequence, time_ns) <= (known.position, known.time_ns):
            return
        disconnects, now_s = self._log.disconnects, self._clock.monotonic()
        disconnects_then, recorded_s = self._recorded_at.get(stream, (-1, 0.0))
        if disconnects != disconnects_then or now_s - recorded_s > RESTART_S:
            self._unverified[stream].append(known)
        self._recorded_at[stream] = disconnects, now_s
        message_digest = digest(subject, data)
        self.known[stream] = StreamFingerprint(
            known.identity, sequence, message_digest, time_ns, subject
        )

    async def _check_once(self) -> Mapping[Stream, StreamInfo]:
        disconnects = self._log.disconnects
        # Other tasks can record fingerprints of newer messages while this check is waiting for
        # NATS. Those messages would be missing from the stream info that is read below, and would
        # be reported as lost. To avoid that, check a copy of the fingerprints from before the first
        # await.
        known, unverified = (
            dict(self.known),
            {each: list(self._unverified[each]) for each in Stream},
        )
        streams = {stream: await self._log.info(stream) for stream in _CHECK_ORDER}
        ends: dict[Stream, StoredMessage | None] = {}
        for stream, info in streams.items():
            for older in unverified[stream]:
                await self._verify_message(stream, info, older)
                # Remove each fingerprint as soon as it is verified, so that the next check need not
                # repeat it if the log becomes unavailable during this loop.
                self._unverified[stream].remove(older)
            ends[stream] = await self._verify_message(
                stream, info, known.get(stream, StreamFingerprint(info.identity))
            )
            if not self._partial:
                ends[stream] = await self._log.get(stream, info.last)
        observed = streams[Stream.OBSERVATIONS].last
        await check_decision_has_its_observations(self._log, ends[Stream.DECISIONS], observed)
        if self._cross_check is not None:
            await self._cross_check()
        # Update the fingerprints only after both streams have passed all checks. If one stream is
        # damaged, new messages in the other stream must not be trusted.
        for stream, info in streams.items():
            self.known.setdefault(stream, StreamFingerprint(info.identity))
            if (end := ends[stream]) is not None:
                self._replace_known(stream, end)
        self._checked = disconnects
        return streams

    def _replace_known(self, stream: Stream, end: StoredMessage) -> None:
        """Remember `end` as the newest message seen in a stream, after a successful loss check.

        Unlike `_record`, this does not keep the previous message for another check.
        """
        known = self.known[stream]
        if end.sequence >= known.position:
            message_digest = digest(end.subject, end.data)
            self.known[stream] = StreamFingerprint(
                known.identity, end.sequence, message_digest, end.time_ns, end.subject
            )

    async def _verify_message(
        self, stream: Stream, info: StreamInfo, known: StreamFingerprint
    ) -> StoredMessage | None:
        """Check that the log still contains a message that was seen earlier.

        Return the message, or None if it was trimmed.
        """
        self._check_identity(stream, info, known)
        if info.last < known.position:
            raise LogLost(
                f"{stream} ends at message {info.last}, but message {known.position} was seen "
                f"earlier: the log lost acknowledged {stream.lower()}; {REMEDY}"
            )
        if known.position < max(info.first, 1):
            return None
        subject = known.subject if self._partial else ""
        stored = await self._log.get(stream, known.position, subject)
        if not known.matches(stored):
            raise LogLost(
                f"the message at {stream} {known.position} differs from the message that was seen "
                f"at this sequence earlier: the log lost acknowledged {stream.lower()} and reused "
                f"their sequences; {REMEDY}"
            )
        return stored

    def _check_identity(self, stream: Stream, info: StreamInfo, known: StreamFingerprint) -> None:
        if info.identity != known.identity:
            raise LogLost(
                f"{stream} was replaced by a different stream (identity {info.identity}, "
                f"expected {known.identity}); {self._reset}"
            )


class _RecordingReader:
    """A `Reader` wrapper that passes the last message of each batch to a callback."""

    def __init__(self, reader: Reader, record: Callable[[StoredMessage], None]) -> None:
        self._reader = reader
        self._record = record

    @property
    def position(self) -> int:
        """The sequence up to which `next` has returned every matching message."""
        return self._reader.position

    async def next(
        self, *, limit: int = 1000, timeout_s: float | None = None
    ) -> list[StoredMessage]:
        """Return the next batch of messages, and pass the last message to the callback."""
        messages = await self._reader.next(limit=limit, timeout_s=timeout_s)
        if messages:
            self._record(messages[-1])
        return messages

    async def close(self) -> None:
        """Close the wrapped reader."""
        await self._reader.close()
