"""The scheduler process. One process is active at a time, and the others are standbys.

Optimistic concurrency selects the active process. A standby folds the log, and claims the next term
when neither an expected decision nor a busy signal arrives. The active scheduler repeats this
cycle:

    1. Wait for observations, at most until its next heartbeat is due.
    2. Fold a bounded number of them.
    3. Call the pure function `decide(state)`, which stays within the cycle's budget.
    4. Append the decisions, conditional on the last known sequence. If there is no response, retry
       until the outcome is known.
    5. Fold the appended decisions.

An append is rejected unless its writer has read every earlier decision. A scheduler whose append is
rejected drops its state and returns to standby, so safety does not depend on a Lease. A scheduler
starts from the newest snapshot that matches the log, or else from the start of the log. It saves
snapshots while it is active.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

import msgspec

from mcs.decisions.cycle import decide, warm_up_caches
from mcs.decisions.cycle_frames import FramedCycle, build_cycle_frames
from mcs.decisions.upkeep.compaction import needs_base_snapshot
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
    DEFAULT_POLICY,
    Decision,
    Policy,
    PolicyActivated,
    SchedulerClaimed,
    SchedulerHeartbeat,
)
from mcs.events.features import get_features
from mcs.events.frames import SCHEMA, ObservationFrame
from mcs.events.held_schemas import check_log_allows_hold, describe_held_schema
from mcs.events.observations import Ticked
from mcs.log.checked_log import IntegrityCheckedLog
from mcs.log.cross_checks import check_clock_tick_decision_is_stored
from mcs.log.merged_streams import MergedStreams
from mcs.log.snapshots import Snapshotter, load_newest_snapshot
from mcs.names import CLOCK
from mcs.ports import (
    ChildProcessRunner,
    Clock,
    EventLog,
    RequestReplyClient,
    Snapshots,
    Storage,
    Stream,
)
from mcs.projections.state import RULES, State
from mcs.runtime.control.resyncs import send_resync_request
from mcs.runtime.log_fields import get_decision_log_fields
from mcs.scheduler.busy_signal import BusySignalReceiver, BusySignalSender
from mcs.scheduler.forecaster import ForecastFunction, StartTimeForecaster
from mcs.scheduler.retention import LogTrimmer
from mcs.settings import SchedulerSettings

_logger = logging.getLogger(__name__)
# The tolerance for timers that fire slightly early.
_TIMER_SLACK_S = 0.001
# If the log receives only heartbeats for this many seconds, the active scheduler counts as idle. An
# idle scheduler appends to the log less often.
_IDLE_AFTER_S = 60.0


class Scheduler:
    """One scheduler process, which is either active or a standby.

    Args:
        log: The event log.
        requests: The transport for requests to agents and to other schedulers.
        clock: The process's clock.
        settings: The scheduler's settings.
        draw_id: Returns a random id for a claim.
        snapshots: The store from which a snapshot is loaded at startup. Snapshots are saved only if
            `fork` is also given.
        fork: Runs slow work, such as encoding a snapshot, in a forked process.
        storage: If given, the scheduler also trims the log.
        on_active: Called when the scheduler becomes active, before its first cycle.
        schema: The newest event schema that this scheduler supports. Upgrade tests pass an older
            one.
        forecasts: Computes the forecasts that source clusters show on waiting pods.
        run_busy_signal: Runs the sender of busy signals until it is cancelled. A real process does
            this in another thread, because a cycle blocks the event loop. By default, the sender
            runs in the scheduler's event loop, which keeps simulations deterministic.

    Attributes:
        state: The folded state. Other code in this process may read it, but must not modify it.
        active: Whether this process is the active scheduler.
    """

    def __init__(
        self,
        log: EventLog,
        requests: RequestReplyClient,
        clock: Clock,
        settings: SchedulerSettings,
        *,
        draw_id: Callable[[], str],
        snapshots: Snapshots | None = None,
        fork: ChildProcessRunner | None = None,
        storage: Storage | None = None,
        on_active: Callable[[], None] = lambda: None,
        schema: int = SCHEMA,
        forecasts: ForecastFunction | None = None,
        run_busy_signal: Callable[[BusySignalSender], Coroutine[Any, Any, None]] | None = None,
    ) -> None:
        self.state = State()
        self.active = False
        self._log = IntegrityCheckedLog(
            log,
            clock,
            reset="restart the scheduler",
            cross_check=lambda: check_clock_tick_decision_is_stored(log),
        )
        self._requests = requests
        self._clock = clock
        self._settings = settings
        self._draw_id = draw_id
        self._schema = settings.hold_schema or schema
        self._snapshots = snapshots
        self._on_active = on_active
        self._snapshotter = Snapshotter(snapshots, fork, clock, settings)
        self._retention = LogTrimmer(
            log, clock, settings, storage=storage, snapshots=snapshots, fork=fork
        )
        self._forecaster = StartTimeForecaster(requests, fork, clock, forecasts)
        self._busy_sender = BusySignalSender(clock, settings.silence_s)
        self._busy_receiver = BusySignalReceiver(clock)
        self._run_busy_signal = run_busy_signal or (
            lambda sender: sender.run_in_scheduler_loop(requests)
        )
        self._streams = MergedStreams(self._log, self.state, strict=True)
        self._appended_s = 0.0
        self._standbys_expect_idle = False
        self._ticked_s = 0.0
        self._checked_s = 0.0
        # This flag is true if the last cycle stopped at its size limit and left some decisions for
        # the next cycle.
        self._has_more_work = False
        self._resync_requested_s: dict[tuple[str, str], float] = {}
        self._resync_tasks: set[asyncio.Task[None]] = set()

    @property
    def log_bytes(self) -> Mapping[Stream, int]:
        """The size of each stream on disk, or an empty mapping if this scheduler is a standby."""
        return self._retention.used if self.active else {}

    async def run(self) -> None:
        """Run as a standby or as the active scheduler until cancelled.

        Raises:
            BadSettings: The log already uses a schema that is too new for `hold_schema`.
            LogLost: The log lost messages or was replaced.
        """
        busy_signal = asyncio.create_task(self._run_busy_signal(self._busy_sender))
        try:
            while True:
                await self._run_term()
        finally:
            busy_signal.cancel()
            await asyncio.wait([busy_signal])
            await self._snapshotter.close()
            await self._retention.close()
            await self._forecaster.close()

    async def _run_term(self) -> None:
        """Restore the state, wait as a standby, become active, and schedule until the term ends."""
        self.state = State()
        self._streams = MergedStreams(self._log, self.state, strict=True)
        try:
            await self._restore()
            async with self._busy_receiver.subscribe(self._requests):
                await self._stand_by()
            with self._busy_sender.pause():
                await self._streams.stop_reading_decisions()
                # NATS might have lost the previous scheduler's last decision. In that case, this
                # scheduler's takeover event was stored under the same sequence, which hides the
                # loss. The last clock tick in the log still refers to the lost decision, so check
                # that tick against the stored decisions.
                await check_clock_tick_decision_is_stored(self._log)
            self._on_active()
            self.active = True
            _logger.info("active: term %d", self.state.term)
            while True:
                await self.step()
        except (LeadershipLost, AppendRejected) as error:
            _logger.warning("leadership lost: %s; returning to standby", error)
        except Unavailable as error:
            _logger.warning("the log cannot be reached: %s; returning to standby", error)
            with self._busy_sender.pause():
                await self._clock.sleep(self._settings.retry_s)
        finally:
            self.active = False
            self._busy_sender.end_term()
            # Break the reference cycle between the inventory and its cache. After `gc.freeze()`,
            # the garbage collector would never free them.
            self.state.inventory.drop_caches()
            await self._streams.close()

    async def step(self) -> None:
        """Run one cycle of the active scheduler."""
        settings = self._settings
        wait_s = self._appended_s + self._interval_s() - self._clock.monotonic()
        wait_s = 0.0 if self._has_more_work else max(0.0, wait_s)
        with self._busy_sender.pause():
            await self._streams.wait_for_observations(timeout_s=wait_s)
        folded = self._streams.fold_pending_observations(limit=settings.slice_messages)
        if self._clock.monotonic() - self._checked_s >= settings.compare_s:
            self._checked_s = self._clock.monotonic()
            with self._busy_sender.pause():
                await self._log.try_check_integrity()
        idle = not folded and not self._has_more_work
        if idle or self._clock.monotonic() - self._ticked_s >= self._interval_s():
            with self._busy_sender.pause():
                await self._tick()
        # An erasure triggers only one trim, which needs the base snapshot that is being saved.
        if not self._snapshotter.is_saving_base:
            self._retention.trim_if_due(self.state.compaction)
        self._forecaster.start_if_due(self.state)
        self._request_resyncs()
        events, complete = decide(self.state)
        self._has_more_work = bool(events) and not complete
        due_s = self._appended_s + self._interval_s() - _TIMER_SLACK_S
        if events or self._clock.monotonic() >= due_s:
            await self._append(events or (SchedulerHeartbeat(),))

    def _interval_s(self) -> float:
        """Return the longest time that may currently pass between two appends of decisions."""
        settings = self._settings
        # After a slow cycle or an outage, this scheduler can fold a whole idle minute at once. The
        # standbys fold that minute only after the next append, so that append must not be delayed.
        is_idle = self._streams.seconds_since_last_activity >= _IDLE_AFTER_S
        if not (is_idle and self._standbys_expect_idle):
            return settings.mark_s
        return max(settings.mark_s, min(settings.rest_s, self.state.policy.max_gap_s))

    def _looks_idle_to_standbys(self) -> bool:
        """Return whether a standby with the current state tolerates the longer, idle interval.

        A standby folds observations later than the active scheduler, so it measures a shorter idle
        time. To compensate, a standby uses half of the threshold.
        """
        return (
            self.state.decided.sequence > 0
            and self._streams.seconds_since_last_activity > _IDLE_AFTER_S / 2
        )

    async def _restore(self) -> None:
        """Restore the newest snapshot, and fold the rest of the log."""
        streams = await self._log.check_integrity()
        start = await load_newest_snapshot(self._snapshots, self._log, self._clock, streams)
        _logger.info(start.origin)
        self.state = start.state
        self._streams = MergedStreams(self._log, self.state, strict=True)
        self._snapshotter.reset_snapshot_timer(self.state, streams)
        await self._streams.open()
        began_s, before = self._clock.monotonic(), self.state.position
        while self.state.decided.sequence < streams[Stream.DECISIONS].last:
            await self._streams.fold_next_decisions(timeout_s=self._settings.silence_s)
        took_s, count = self._clock.monotonic() - began_s, self.state.position - before
        rate = f" ({count / took_s:,.0f}/s)" if took_s else ""
        _logger.info("folded %s messages in %.1f s%s", f"{count:,}", took_s, rate)

    async def _stand_by(self) -> None:
        """Follow the log as a standby, and take over when the active scheduler stops writing.

        The active scheduler appends at least every second while there are observations other than
        heartbeats. After a minute without any, it appends less often, so a standby waits longer.
        During a slow cycle, the active scheduler sends busy signals instead.
        """
        settings = self._settings
        waited_s, decision_due = 0.0, False
        while True:
            # Check before every takeover, because another replica may activate a newer schema.
            if settings.hold_schema:
                check_log_allows_hold(settings.hold_schema, self.state.schema)
            warm_up_caches(self.state)
            if await self._wait_for_decisions():
                waited_s, decision_due = 0.0, False
                continue
            waited_s += settings.silence_s
            if self._looks_idle_to_standbys() and not decision_due and waited_s <= settings.rest_s:
                decision_due = await self._streams.has_new_activity()
                continue
            if self._streams.unknown:
                # The log contains decisions that this version of mcs cannot read. This scheduler's
                # state might be incomplete, so it must remain a standby.
                tags = ", ".join(sorted(set(self._streams.unknown)))
                _logger.warning(
                    "cannot become active: the log contains unknown decisions (%s); upgrade this "
                    "scheduler",
                    tags,
                )
                continue
            # Before taking over, check whether NATS has lost messages. The takeover event would be
            # stored under the sequence of a lost decision, which would hide the loss.
            if not await self._log.try_check_integrity():
                await self._clock.sleep(settings.retry_s)
                continue
            # If this process was stalled, its timeout can expire before it reads the signals that
            # have arrived. The requests of the check above have made it read those signals.
            if self._get_busy_timeout_s():
                continue
            claim = SchedulerClaimed(
                term=self.state.term + 1, id=self._draw_id(), version=settings.build
            )
            earlier_schema = self.state.schema
            try:
                await self._append((claim, *self._activation_events()))
            except AppendRejected:
                # Another scheduler appended first, so remain a standby.
                continue
            self._report_schema(earlier_schema)
            return

    def _report_schema(self, earlier_schema: int) -> None:
        """Log whether earlier releases can read what this scheduler writes."""
        if 0 < earlier_schema < self._schema:
            _logger.warning(
                "activated event schema %d instead of schema %d: once the log is trimmed to this "
                "point, earlier releases cannot read it; to keep a rollback possible, give all "
                "schedulers the same --hold-schema",
                self._schema,
                earlier_schema,
            )
        if self._settings.hold_schema and self._schema < SCHEMA:
            _logger.info(
                "%s; to end this, remove --hold-schema", describe_held_schema(self._schema)
            )

    async def _wait_for_decisions(self) -> bool:
        """Fold the next decisions, or return False after `silence_s` without any busy signal."""
        timeout_s = self._settings.silence_s
        while not await self._streams.fold_next_decisions(timeout_s=timeout_s):
            if not (timeout_s := self._get_busy_timeout_s()):
                return False
        return True

    def _get_busy_timeout_s(self) -> float:
        """Return the seconds for which the last busy signal still prevents a takeover, or 0."""
        left_s = self._settings.silence_s - self._busy_receiver.measure_silence_s(self.state.term)
        return left_s if left_s > _TIMER_SLACK_S else 0.0

    def _activation_events(self) -> tuple[PolicyActivated, ...]:
        """Return a `PolicyActivated` event if this scheduler's setup is not yet active in the log.

        The setup consists of the rules version, the schema version and the policy.
        """
        policy, schema = self._choose_policy(), self._schema
        state = self.state
        if (state.rules, state.schema, state.policy) == (RULES, schema, policy):
            return ()
        build = self._settings.build
        return (PolicyActivated(rules=RULES, schema=schema, version=build, policy=policy),)

    def _choose_policy(self) -> Policy:
        """Return the policy to activate. An upgrade alone never changes the order of the queue."""
        policy, state = self._settings.policy, self.state
        if policy is not None and not self._settings.inherits_fair_sharing:
            return policy
        is_new_log = not state.rules
        is_fair = is_new_log or state.policy.fair_sharing
        return msgspec.structs.replace(
            policy or DEFAULT_POLICY,
            fair_sharing=is_fair and get_features(self._schema).fair_sharing,
        )

    async def _append(self, events: tuple[Decision, ...]) -> None:
        # A `SchedulerClaimed` event, by which this scheduler takes over, starts the next term.
        term = self.state.term + isinstance(events[0], SchedulerClaimed)
        cycle = build_cycle_frames(self.state, term, events, schema=self._schema)
        with self._busy_sender.pause():
            await self._append_until_resolved(cycle)
        self._busy_sender.record_append(term)
        if self.active:
            self._snapshotter.save_if_due(self.state, base=any(map(needs_base_snapshot, events)))
        for index, (frame, (subject, data)) in enumerate(
            zip(cycle.frames, cycle.messages, strict=True)
        ):
            self.state.fold_decision_frame(cycle.after + index + 1, subject, data, frame)
        for event in events if _logger.isEnabledFor(logging.DEBUG) else ():
            _logger.debug("decided: %s", _describe(event), extra=get_decision_log_fields(event))
        self._appended_s = self._clock.monotonic()
        self._standbys_expect_idle = self._looks_idle_to_standbys()

    async def _append_until_resolved(self, cycle: FramedCycle) -> None:
        """Append a cycle, retrying until it is stored or another scheduler has appended first.

        Raises:
            AppendRejected: Another scheduler appended first.
            LogLost: The log ends before a decision that was acknowledged.
        """
        uncertain = False
        while True:
            try:
                await self._log.append(cycle.messages, expected_last=cycle.after)
                return
            except (Uncertain, Unavailable) as error:
                uncertain = uncertain or isinstance(error, Uncertain)
                if isinstance(error, LogFull):
                    self._retention.trim_if_due(self.state.compaction, full=True)
                _logger.warning("append after decision %d failed, retrying: %s", cycle.after, error)
                await self._clock.sleep(self._settings.retry_s)
            except AppendRejected as error:
                if error.actual is not None and error.actual < cycle.after:
                    raise LogLost(
                        f"DECISIONS ends at message {error.actual}, but NATS had acknowledged "
                        f"message {cycle.after}: the log lost acknowledged decisions; {REMEDY}"
                    ) from error
                # NATS rejected the append because the stream already has a newer message. If an
                # earlier attempt got no response, that message might be from this very cycle. In
                # that case, the append has succeeded.
                if uncertain and await self._was_stored(cycle):
                    return
                raise

    async def _was_stored(self, cycle: FramedCycle) -> bool:
        """Return whether the cycle's first frame is in the log at the expected sequence."""
        stored = await self._log.get(Stream.DECISIONS, cycle.after + 1)
        return stored is not None and (stored.subject, stored.data) == cycle.messages[0]

    async def _tick(self) -> None:
        """Append a clock tick, so that timeouts can expire even if no other events arrive.

        The tick also records the last decision, so that the next scheduler can detect its loss.
        """
        self._ticked_s = self._clock.monotonic()
        event = Ticked(decision=self.state.decided)
        frame = ObservationFrame(cluster=CLOCK, channel="", events=(event,))
        message = subjects.TICKS, codec.encode(frame)
        try:
            await self._log.append([message])
        except (Uncertain, Unavailable) as error:
            # A failed clock tick is not retried, because the next tick replaces it.
            _logger.warning("cannot append a clock tick: %s", error)

    def _request_resyncs(self) -> None:
        """Request a full resync of each channel that is missing frames.

        A request is repeated at most every `resync_ask_s` seconds.
        """
        now_s = self._clock.monotonic()
        for cluster, channel in self.state.membership.list_broken_channels():
            if (
                now_s - self._resync_requested_s.get((cluster, channel), -1e9)
                < self._settings.resync_ask_s
            ):
                continue
            self._resync_requested_s[cluster, channel] = now_s
            task = asyncio.create_task(send_resync_request(self._requests, cluster, channel))
            self._resync_tasks.add(task)
            task.add_done_callback(self._resync_tasks.discard)


def _describe(event: Decision) -> str:
    """Format a decision's type, pod and clusters for a debug message."""
    fields = ("source", "namespace", "name", "target", "cluster")
    parts = [f"{field}={value}" for field in fields if (value := getattr(event, field, ""))]
    return " ".join([str(event.__struct_config__.tag), *parts])
