"""The scheduler: any number of standbys, and one active process, chosen by optimistic concurrency.

A standby folds the log, and claims the next term when a decision is missing. The active one
repeats:

    1. wait for observations, at most until the next mark is due
    2. fold them, a slice at a time
    3. ``decide(state)``: pure, within the cycle's budget
    4. append, expecting the last sequence that it knows; settle an append without an answer
    5. fold what was appended

An append is rejected unless its writer has read every earlier decision. A rejected scheduler drops
its state and is a standby again, so safety needs no Lease. It starts from the newest snapshot that
fits the log, or from the log's head, and saves snapshots while it is active.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping

import mcs
from mcs.decisions.cycle import decide, prepare
from mcs.decisions.cycle_frames import Cycle, frame_cycle
from mcs.errors import (
    REMEDY,
    AppendRejected,
    LeadershipLost,
    LogFull,
    LogLost,
    Unavailable,
    Uncertain,
)
from mcs.events import codec, subjects
from mcs.events.decisions import (
    CompactionStarted,
    Decision,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.frames import SCHEMA, ObservationFrame
from mcs.events.observations import Ticked
from mcs.log.checked_log import CheckedLog
from mcs.log.cross_checks import check_ticks
from mcs.log.merged_streams import MergedStreams
from mcs.log.snapshots import Snapshotter, newest
from mcs.names import CLOCK
from mcs.ports import Clock, EventLog, Fork, Requests, Snapshots, Storage, Stream
from mcs.projections.state import RULES, State
from mcs.runtime.control.resyncs import ask_for_resync
from mcs.runtime.log_fields import decision_fields
from mcs.scheduler.forecaster import Forecaster, Make
from mcs.scheduler.retention import Retention
from mcs.settings import SchedulerSettings

_logger = logging.getLogger(__name__)
_EARLY_S = 0.001  # timers may fire a little early
_REST_S = 60.0  # with heartbeats only, before the active scheduler appends less often


class Scheduler:
    """One scheduler process. Others in this process may read ``state``, but not change it."""

    def __init__(
        self,
        log: EventLog,
        requests: Requests,
        clock: Clock,
        settings: SchedulerSettings,
        *,
        draw_id: Callable[[], str],
        snapshots: Snapshots | None = None,
        fork: Fork | None = None,
        storage: Storage | None = None,
        on_active: Callable[[], None] = lambda: None,
        schema: int = SCHEMA,
        forecasts: Make | None = None,
    ) -> None:
        """``snapshots`` are loaded at a start, and saved if there is a ``fork`` to encode them in.
        With ``storage``, it also trims the log. ``on_active`` is called when it is ready to decide.
        ``schema`` is the newest that agents may write: an older one in tests of upgrades.
        ``forecasts``: makes those that sources show on waiting pods.
        """
        self.state = State()
        self.active = False
        self._log = CheckedLog(
            log, clock, reset="restart the scheduler", cross_check=lambda: check_ticks(log)
        )
        self._requests = requests
        self._clock = clock
        self._settings = settings
        self._draw_id = draw_id
        self._schema = schema
        self._snapshots = snapshots
        self._on_active = on_active
        self._snapshotter = Snapshotter(snapshots, fork, clock, settings)
        self._retention = Retention(
            log, clock, settings, storage=storage, snapshots=snapshots, fork=fork
        )
        self._forecaster = Forecaster(requests, fork, clock, forecasts)
        self._streams = MergedStreams(self._log, self.state, strict=True)
        self._marked_s = 0.0
        self._ticked_s = 0.0
        self._checked_s = 0.0
        self._cut = False  # the last cycle's budget ended before there was nothing to decide
        self._asked: dict[tuple[str, str], float] = {}
        self._asking: set[asyncio.Task[None]] = set()

    @property
    def log_bytes(self) -> Mapping[Stream, int]:
        """What each stream takes on disk; known to the active scheduler only."""
        return self._retention.used if self.active else {}

    async def run(self) -> None:
        """Be a standby or active, until cancelled.

        Raises:
            LogLost: the log is another one, or lost messages.
        """
        try:
            while True:
                await self._term()
        finally:
            await self._snapshotter.close()
            await self._retention.close()
            await self._forecaster.close()

    async def _term(self) -> None:
        """Start from a snapshot or the log's head, claim a term, and decide until it is over."""
        self.state = State()
        self._streams = MergedStreams(self._log, self.state, strict=True)
        try:
            await self._begin()
            await self._stand_by()
            await self._streams.lead()
            # If a decision was lost that a scheduler had appended, our claim took its place.
            await check_ticks(self._log)
            self._on_active()
            self.active = True
            _logger.info("active: term %d", self.state.term)
            while True:
                await self.step()
        except (LeadershipLost, AppendRejected) as error:
            _logger.warning("leadership lost: %s; standby again", error)
        except Unavailable as error:
            _logger.warning("the log cannot be reached: %s; standby again", error)
            await self._clock.sleep(self._settings.retry_s)
        finally:
            self.active = False
            self.state.inventory.cache = None  # a cycle of references, while GC is frozen
            await self._streams.close()

    async def step(self) -> None:
        """One cycle of the active scheduler."""
        settings = self._settings
        wait_s = self._marked_s + self._interval_s() - self._clock.monotonic()
        wait_s = 0.0 if self._cut else max(0.0, wait_s)
        folded = await self._streams.observe(timeout_s=wait_s, limit=settings.slice_messages)
        if self._clock.monotonic() - self._checked_s >= settings.compare_s:
            self._checked_s = self._clock.monotonic()
            await self._log.try_check()
        idle = not folded and not self._cut
        if idle or self._clock.monotonic() - self._ticked_s >= self._interval_s():
            await self._tick()
        self._retention.consider(self.state.compaction)
        self._forecaster.consider(self.state)
        self._ask_for_resyncs()
        events, whole = decide(self.state)
        self._cut = bool(events) and not whole
        due_s = self._marked_s + self._interval_s() - _EARLY_S
        if events or self._clock.monotonic() >= due_s:
            await self._append(events or (SchedulerHeartbeat(),))

    def _interval_s(self) -> float:
        """The longest time between two appends."""
        settings = self._settings
        if self._streams.quiet_s < _REST_S:
            return settings.mark_s
        return max(settings.mark_s, min(settings.rest_s, self.state.policy.max_gap_s))

    async def _begin(self) -> None:
        """Restore the newest snapshot, and fold what the log holds beyond it."""
        streams = await self._log.check()
        start = await newest(self._snapshots, self._log, self._clock, streams)
        _logger.info(start.origin)
        self.state = start.state
        self._streams = MergedStreams(self._log, self.state, strict=True)
        self._snapshotter.begin(self.state, streams)
        await self._streams.open()
        began_s, before = self._clock.monotonic(), self.state.position
        while self.state.decided.sequence < streams[Stream.DECISIONS].last:
            await self._streams.follow(timeout_s=self._settings.silence_s)
        took_s, count = self._clock.monotonic() - began_s, self.state.position - before
        rate = f" ({count / took_s:,.0f}/s)" if took_s else ""
        _logger.info("folded %s messages in %.1f s%s", f"{count:,}", took_s, rate)

    async def _stand_by(self) -> None:
        """Fold history until a decision is missing, then claim.

        The active scheduler appends every second after news, which is all but heartbeats, and less
        often after a minute without any.
        """
        settings = self._settings
        waited_s, answer_due = 0.0, False
        while True:
            prepare(self.state)
            if await self._streams.follow(timeout_s=settings.silence_s):
                waited_s, answer_due = 0.0, False
                continue
            waited_s += settings.silence_s
            # Half the time, since the active scheduler has read more than it has decided on.
            rests = self.state.decided.sequence > 0 and self._streams.quiet_s > _REST_S / 2
            if rests and not answer_due and waited_s <= settings.rest_s:
                answer_due = await self._streams.has_news()
                continue
            if self._streams.unknown:
                # The active scheduler must understand every earlier decision.
                tags = ", ".join(sorted(set(self._streams.unknown)))
                _logger.warning(
                    "not claiming: unknown decisions (%s); upgrade this scheduler", tags
                )
                continue
            # A claim would take the place of a lost decision.
            if not await self._log.try_check():
                await self._clock.sleep(settings.retry_s)
                continue
            claim = SchedulerClaimed(
                term=self.state.term + 1, id=self._draw_id(), version=mcs.__version__
            )
            try:
                await self._append((claim, *self._activation()))
            except AppendRejected:
                continue  # another scheduler decided meanwhile
            return

    def _activation(self) -> tuple[PolicyActivated, ...]:
        policy, schema = self._settings.policy, self._schema
        state = self.state
        if (state.rules, state.schema, state.policy) == (RULES, schema, policy):
            return ()
        event = PolicyActivated(rules=RULES, schema=schema, version=mcs.__version__, policy=policy)
        return (event,)

    async def _append(self, events: tuple[Decision, ...]) -> None:
        term = self.state.term + isinstance(events[0], SchedulerClaimed)
        cycle = frame_cycle(self.state, term, events, schema=self._schema)
        await self._settle(cycle)
        if self.active:
            compacts = any(isinstance(event, CompactionStarted) for event in events)
            self._snapshotter.consider(self.state, base=compacts)
        for index, (frame, (subject, data)) in enumerate(
            zip(cycle.frames, cycle.messages, strict=True)
        ):
            self.state.decide(cycle.after + index + 1, subject, data, frame)
        for event in events if _logger.isEnabledFor(logging.DEBUG) else ():
            _logger.debug("decided: %s", _describe(event), extra=decision_fields(event))
        self._marked_s = self._clock.monotonic()

    async def _settle(self, cycle: Cycle) -> None:
        """Append until the answer is definite: stored, or another's frame is there.

        Raises:
            AppendRejected: another scheduler appended first.
            LogLost: the log ends before what was acknowledged.
        """
        uncertain = False
        while True:
            try:
                await self._log.append(cycle.messages, expected_last=cycle.after)
                return
            except (Uncertain, Unavailable) as error:
                uncertain = uncertain or isinstance(error, Uncertain)
                if isinstance(error, LogFull):
                    self._retention.consider(self.state.compaction, full=True)
                _logger.warning("append after %d, trying again: %s", cycle.after, error)
                await self._clock.sleep(self._settings.retry_s)
            except AppendRejected as error:
                if error.actual is not None and error.actual < cycle.after:
                    raise LogLost(
                        f"DECISIONS ends at {error.actual}, but {cycle.after} was confirmed: "
                        f"the log lost acknowledged decisions; {REMEDY}"
                    ) from error
                if uncertain and await self._stored(cycle):
                    return
                raise

    async def _stored(self, cycle: Cycle) -> bool:
        """Whether our own first frame is the message after the last one that we knew."""
        stored = await self._log.get(Stream.DECISIONS, cycle.after + 1)
        return stored is not None and (stored.subject, stored.data) == cycle.messages[0]

    async def _tick(self) -> None:
        """Append an observation, so that log time passes while nothing happens, and the next
        scheduler can know of the last decision.
        """
        self._ticked_s = self._clock.monotonic()
        event = Ticked(decision=self.state.decided)
        frame = ObservationFrame(cluster=CLOCK, channel="", events=(event,))
        message = subjects.TICKS, codec.encode(frame)
        try:
            await self._log.append([message])
        except (Uncertain, Unavailable) as error:
            _logger.warning("tick: %s", error)  # not tried again: the next one does as well

    def _ask_for_resyncs(self) -> None:
        """Ask the agents of channels with a gap for a full resync, each at most so often."""
        now_s = self._clock.monotonic()
        for cluster, channel in self.state.membership.broken():
            if now_s - self._asked.get((cluster, channel), -1e9) < self._settings.resync_ask_s:
                continue
            self._asked[cluster, channel] = now_s
            task = asyncio.create_task(ask_for_resync(self._requests, cluster, channel))
            self._asking.add(task)
            task.add_done_callback(self._asking.discard)


def _describe(event: Decision) -> str:
    """An event's tag, pod and clusters, for a log line."""
    fields = ("source", "namespace", "name", "target", "cluster")
    known = [f"{field}={value}" for field in fields if (value := getattr(event, field, ""))]
    return " ".join([str(event.__struct_config__.tag), *known])
