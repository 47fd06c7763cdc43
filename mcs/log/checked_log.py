"""Loss detection: an event log that is compared with what this process knows of it.

Servers that do not sync each write may come back with less than they had acknowledged, and another
log may answer under the same address. To an agent, either looks like decisions to delete what runs
in its cluster; a scheduler would decide everything anew. So both compare both streams with the last
message that they know of each: when they start, every few seconds, and before the first append
after the connection broke or an append got no answer (ADR 0019). Known is what this process has
read or was acknowledged; an agent keeps it in its Lease for the next one. An agent may read only
what concerns its cluster, and detects the loss of such messages only; schedulers see the rest.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

import msgspec

from mcs.errors import REMEDY, LogLost, Unavailable, Uncertain
from mcs.events.frames import digest
from mcs.log.cross_checks import check_based_on
from mcs.ports import Clock, EventLog, Reader, Stored, Stream, StreamInfo

RESTART_S: Final = 0.5  # no server ends and is there again in less
SECOND_LOOK_S: Final = 0.5  # a server that has just begun to lead may not know all
_IN_ORDER: Final = (Stream.DECISIONS, Stream.OBSERVATIONS)  # decisions name observations
_logger = logging.getLogger(__name__)


class KnownLog(msgspec.Struct, frozen=True):
    """A stream's identity, and the last message known in it: its sequence, digest, time and
    subject. An empty digest and a time of 0 are not known.
    """

    identity: str
    position: int = 0
    digest: str = ""
    time_ns: int = 0
    subject: str = ""

    def fits(self, stored: Stored | None) -> bool:
        """Whether ``stored``, found at this position, is the message that is known."""
        if stored is None:
            return not self.digest
        same = self.digest in {"", digest(stored.subject, stored.data)}
        return same and self.time_ns in {0, stored.time_ns}


class CheckedLog:
    """An ``EventLog`` over ``log`` that appends nothing to a log which lost messages.

    ``partial``: this process may read some subjects only. ``known`` is updated in place.
    ``cross_check`` is awaited with each comparison and may raise ``LogLost``, too. ``reset`` is the
    instruction for an operator who wants this process to accept another log.
    """

    def __init__(
        self,
        log: EventLog,
        clock: Clock,
        *,
        reset: str,
        partial: bool = False,
        known: dict[Stream, KnownLog] | None = None,
        cross_check: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self.known: dict[Stream, KnownLog] = {} if known is None else known
        self._log = log
        self._clock = clock
        self._reset = f"if this log is the right one, {reset}"
        self._partial = partial
        self._cross_check = cross_check
        self._noted: dict[Stream, tuple[int, float]] = {}  # ``disconnects`` then, and when
        self._doubted: dict[Stream, list[KnownLog]] = {stream: [] for stream in Stream}
        self._checking = asyncio.Lock()
        self._checked: int | None = None  # ``disconnects`` at the last comparison

    @property
    def disconnects(self) -> int:
        """See ``EventLog.disconnects``."""
        return self._log.disconnects

    async def append(
        self, messages: Sequence[tuple[str, bytes]], *, expected_last: int | None = None
    ) -> int:
        """See ``EventLog.append``; the logs are compared first if a server may have restarted.

        Raises: as ``EventLog.append``, and as ``check``.
        """
        while self._checked != self._log.disconnects:
            await self.check()
        try:
            last = await self._log.append(messages, expected_last=expected_last)
        except (Uncertain, Unavailable):
            self._checked = None
            raise
        self._note(last, *messages[-1])
        _logger.debug("appended %d to %s, up to %d", len(messages), messages[-1][0], last)
        return last

    async def read(self, stream: Stream, *, after: int = 0, subject: str = "") -> Reader:
        """See ``EventLog.read``."""
        reader = await self._log.read(stream, after=after, subject=subject)
        return _NotingReader(reader, self._note_stored)

    async def info(self, stream: Stream) -> StreamInfo:
        """See ``EventLog.info``. Raises LogLost, too, if it is another stream than before."""
        info = await self._log.info(stream)
        if stream in self.known:
            self._check_identity(stream, info, self.known[stream])
        return info

    async def get(self, stream: Stream, sequence: int, subject: str = "") -> Stored | None:
        """See ``EventLog.get``."""
        stored = await self._log.get(stream, sequence, subject)
        if stored is not None:
            self._note_stored(stored)
        return stored

    async def last(self, stream: Stream, subject: str) -> Stored | None:
        """See ``EventLog.last``."""
        return await self._log.last(stream, subject)

    async def check(self) -> Mapping[Stream, StreamInfo]:
        """Compare both streams with what is known of them; returns what they hold.

        Raises:
            LogLost: two comparisons found that acknowledged messages are missing, or that a stream
                is another one.
            Unavailable: the log does not answer.
        """
        async with self._checking:
            try:
                return await self._compare()
            except LogLost as error:
                _logger.warning("%s; comparing once more", error)
                await self._clock.sleep(SECOND_LOOK_S)
                return await self._compare()

    async def try_check(self) -> bool:
        """``check``, but for a log that does not answer: False then."""
        try:
            await self.check()
        except Unavailable as error:
            _logger.warning("the logs cannot be compared now: %s", error)
            return False
        return True

    async def watch(self, every_s: float) -> None:
        """Compare now and every ``every_s`` seconds, until cancelled. Raises LogLost."""
        while True:
            await self.try_check()
            await self._clock.sleep(every_s)

    def _note_stored(self, stored: Stored) -> None:
        known = self.known.get(Stream.of(stored.subject))
        if known is not None and stored.sequence >= known.position:
            self._note(stored.sequence, stored.subject, stored.data, stored.time_ns)

    def _note(self, sequence: int, subject: str, data: bytes, time_ns: int = 0) -> None:
        """Record a newer message as known. If a server may have restarted in between, the older one
        is still compared once: the log may have lost it before the newer message was stored.
        """
        stream = Stream.of(subject)
        known = self.known.get(stream)
        if known is None or (sequence, time_ns) <= (known.position, known.time_ns):
            return
        disconnects, now_s = self._log.disconnects, self._clock.monotonic()
        disconnects_then, noted_s = self._noted.get(stream, (-1, 0.0))
        if disconnects != disconnects_then or now_s - noted_s > RESTART_S:
            self._doubted[stream].append(known)
        self._noted[stream] = disconnects, now_s
        mark = digest(subject, data)
        self.known[stream] = KnownLog(known.identity, sequence, mark, time_ns, subject)

    async def _compare(self) -> Mapping[Stream, StreamInfo]:
        disconnects = self._log.disconnects
        # Copied first: what is noted from here on may be newer than what is compared.
        known, doubted = dict(self.known), {each: list(self._doubted[each]) for each in Stream}
        streams = {stream: await self._log.info(stream) for stream in _IN_ORDER}
        ends: dict[Stream, Stored | None] = {}
        for stream, info in streams.items():
            for each in doubted[stream]:
                await self._check(stream, info, each)
                self._doubted[stream].remove(each)  # at once: the log may falter before the last
            ends[stream] = await self._check(
                stream, info, known.get(stream, KnownLog(info.identity))
            )
            if not self._partial:
                ends[stream] = await self._log.get(stream, info.last)
        observed = streams[Stream.OBSERVATIONS].last
        await check_based_on(self._log, ends[Stream.DECISIONS], observed)
        if self._cross_check is not None:
            await self._cross_check()
        # Only now: where one stream is damaged, what the other one grew by is not kept.
        for stream, info in streams.items():
            self.known.setdefault(stream, KnownLog(info.identity))
            if (end := ends[stream]) is not None:
                self._replace_known(stream, end)
        self._checked = disconnects
        return streams

    def _replace_known(self, stream: Stream, end: Stored) -> None:
        """Record what was compared; the older message need not be compared again."""
        known = self.known[stream]
        if end.sequence >= known.position:
            mark = digest(end.subject, end.data)
            self.known[stream] = KnownLog(
                known.identity, end.sequence, mark, end.time_ns, end.subject
            )

    async def _check(self, stream: Stream, info: StreamInfo, known: KnownLog) -> Stored | None:
        """Check that a known message is there, and return it; None if it was trimmed."""
        self._check_identity(stream, info, known)
        if info.last < known.position:
            raise LogLost(
                f"{stream} ends at {info.last}, but {known.position} was known: the log lost "
                f"acknowledged {stream.lower()}; {REMEDY}"
            )
        if known.position < max(info.first, 1):
            return None
        subject = known.subject if self._partial else ""
        found = await self._log.get(stream, known.position, subject)
        if not known.fits(found):
            raise LogLost(
                f"{stream} {known.position} is not the message that was known there: the log "
                f"lost acknowledged {stream.lower()} and grew again; {REMEDY}"
            )
        return found

    def _check_identity(self, stream: Stream, info: StreamInfo, known: KnownLog) -> None:
        if info.identity != known.identity:
            raise LogLost(
                f"{stream} is another stream ({info.identity}) than before ({known.identity}); "
                f"{self._reset}"
            )


class _NotingReader:
    """A reader of which each newest message is noted."""

    def __init__(self, reader: Reader, note: Callable[[Stored], None]) -> None:
        self._reader = reader
        self._note = note

    @property
    def position(self) -> int:
        """See ``mcs.ports.Reader.position``."""
        return self._reader.position

    async def next(self, *, limit: int = 1000, timeout_s: float | None = None) -> list[Stored]:
        """See ``Reader.next``."""
        found = await self._reader.next(limit=limit, timeout_s=timeout_s)
        if found:
            self._note(found[-1])
        return found

    async def close(self) -> None:
        """See ``Reader.close``."""
        await self._reader.close()
