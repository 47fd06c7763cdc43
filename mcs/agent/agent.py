"""Lifecycle of an agent process: leader election, joining the federation, running controllers.

A process goes through these stages:

    standby    It serves the webhooks and waits for the Lease.
    lead       It holds the Lease and verifies that the log is the one that earlier leaders read.
    join       It appends a `ClusterJoined` event, which starts a new epoch.
    serve      It runs the observer, the heartbeats and the controllers.
    leave      It reports that it is stopping, so that the scheduler expects no more heartbeats.

A lost Lease, a newer agent or a long outage of the log ends the epoch, and the process becomes a
standby again. A wrong log or a wrong cluster ends the process with an error that names the remedy,
because continuing would delete or duplicate pods.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final, TypeVar

from mcs.agent.context import AgentContext, Controller
from mcs.agent.leader_election import LeaderElector
from mcs.agent.membership import (
    Epoch,
    check_cluster_name,
    end_epoch_on_cluster_removal,
    fetch_cluster_uid,
    join_federation,
    leave_federation,
    watch_for_newer_agent,
)
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.reporters.heartbeat import publish_heartbeats
from mcs.agent.sealed.exchanges import AgentExchanges
from mcs.agent.sealed.requests import SealedRequests
from mcs.errors import ClusterError, LeadershipLost, LogLost, McsError, Unavailable, flatten_errors
from mcs.events.observations import ClusterJoined
from mcs.log.agent_start import AgentStart, find_agent_start
from mcs.log.checked_log import IntegrityCheckedLog
from mcs.names import Keys
from mcs.ports import Clock, Cluster, EventLog, MessageBus, NodeServers, Sealing, Stream
from mcs.runtime.control.resyncs import serve_resync_requests
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.retry import retry
from mcs.settings import SOURCE, AgentSettings

T = TypeVar("T")
# The longest back-off before an agent tries to lead again, in heartbeat intervals.
_MAX_BACKOFF_HEARTBEATS: Final = 2
_logger = logging.getLogger(__name__)


class _StoppedError(McsError):
    """Raised internally to interrupt a wait after `Agent.stop` was called."""


class Agent:
    """An agent process, which alternates between being a standby and the leader of its cluster.

    Args:
        settings: The settings of the process.
        cluster: The API server of this cluster.
        log: The event log.
        requests: The connection for requests to and from other agents and the scheduler.
        streams: A separate connection for long transfers such as pod logs. Defaults to `requests`.
        servers: Opens ports for virtual nodes and the gateway. None if API servers cannot reach
            this process.
        sealing: Encrypts the messages between agents.
        clock: The source of time.
        draw_id: Returns a new random identifier.
        controllers: Pairs of a role and a controller. The leader runs the controllers of its roles.
        always: Tasks that run on standbys as well as on the leader.

    Attributes:
        context: The state of the current epoch, or None while this process is not the leader.
    """

    def __init__(
        self,
        settings: AgentSettings,
        *,
        cluster: Cluster,
        log: EventLog,
        requests: MessageBus,
        streams: MessageBus | None = None,
        servers: NodeServers | None = None,
        sealing: Sealing,
        clock: Clock,
        draw_id: Callable[[], str],
        controllers: Sequence[tuple[str, Controller]] = (),
        always: Sequence[Callable[[], Coroutine[Any, Any, None]]] = (),
    ) -> None:
        self.context: AgentContext | None = None
        self.settings = settings
        self._cluster = cluster
        self._log = log
        self._requests = requests
        self._streams = streams or requests
        self._servers = servers
        self._sealing = sealing
        self._clock = clock
        self._draw_id = draw_id
        self._controllers = [run for role, run in controllers if role in settings.roles]
        self._always = always
        self._stopping = asyncio.Event()
        self._backoff_s = settings.retry_s
        identity = f"{settings.cluster}-{draw_id()}"
        self._lease = LeaderElector(cluster, clock, Keys(settings.domain), settings.lease, identity)
        self._lease.get_annotations = self._confirm_switch

    def stop(self) -> None:
        """Request a graceful shutdown, in which `run` leaves the federation and returns.

        Cancelling `run` instead has the same effect as a crash.
        """
        self._stopping.set()

    async def run(self) -> None:
        """Run as a standby or as the leader until `stop` is called.

        Errors may be wrapped in an exception group.

        Raises:
            LogLost: The log was replaced or has lost messages.
            BadSettings: The cluster name belongs to another cluster.
        """
        with contextlib.suppress(_StoppedError):
            await self._await_unless_stopped(self._check_name())
        async with EndlessTaskGroup() as tasks:
            always = [tasks.create_task(run()) for run in self._always]
            while not self._stopping.is_set():
                await self._run_term()
            for task in always:
                task.cancel()

    def _confirm_switch(self) -> dict[str, str | None]:
        """Return the Lease annotation that confirms that this agent creates no more delegates.

        A leader that has not joined the federation, for example because NATS is down, does not
        watch the switch. Such a leader cannot create delegates, and uses its identity as the
        confirmation.
        """
        value = self.context.switch.get_confirmation() if self.context else self._lease.identity
        return {Keys(self.settings.domain).switched_off_annotation: value or None}

    async def _check_name(self) -> None:
        """Verify that the cluster name does not belong to another cluster.

        `join` checks this too, but that can be too late. With a wrong kubeconfig, the agent of
        another cluster may hold the Lease, so this process would never reach `join`.
        """

        async def check() -> None:
            uid = await fetch_cluster_uid(self._cluster)
            await check_cluster_name(self._log, self.settings.cluster, uid)

        errors = Unavailable, ClusterError
        wait_s = self.settings.retry_s
        await retry(
            check, self._clock, on=errors, what="cannot verify the cluster name yet", wait_s=wait_s
        )

    async def _run_term(self) -> None:
        """Acquire the Lease, act as the leader until leadership ends, and then back off."""
        settings, started_s = self.settings, self._clock.monotonic()
        try:
            await self._await_unless_stopped(self._lease.acquire())
            await self._lead()
        except* _StoppedError:
            pass
        except* (LeadershipLost, Unavailable, ClusterError) as group:
            for error in dict.fromkeys(map(str, flatten_errors(group))):
                _logger.warning("%s is no longer the leader: %s", self._lease.identity, error)
        except* LogLost:
            # The event log has lost messages. Save the log positions that this agent has seen in
            # the Lease, so that the next leading agent also detects the loss.
            await self._lease.save_log_positions_in_lease()
            raise
        finally:
            self.context = None
        # Release the Lease so that a standby can take over at once. After a cancellation or a fatal
        # error, this line is not reached and the Lease expires instead.
        await self._lease.release()
        # The back-off should grow only while attempts to become the leader fail quickly. Reset it
        # if this attempt lasted longer than `retry_max_s`.
        if self._clock.monotonic() - started_s > settings.retry_max_s:
            self._backoff_s = settings.retry_s
        with contextlib.suppress(_StoppedError):
            await self._await_unless_stopped(self._clock.sleep(self._backoff_s))
        # Only the leading agent sends the cluster's heartbeats. Limit the back-off to a few
        # heartbeat intervals, so that the scheduler does not declare the cluster lost while the
        # agent waits to lead again.
        longest_s = min(settings.retry_max_s, _MAX_BACKOFF_HEARTBEATS * settings.heartbeat_s)
        self._backoff_s = min(2 * self._backoff_s, max(settings.retry_s, longest_s))

    async def _lead(self) -> None:
        """Run one epoch as the leader, until an error occurs or the agent is stopped."""
        async with EndlessTaskGroup() as term:
            renewing = term.create_task(self._lease.renew())
            reset = f"delete the Lease {self._lease.name} and start again"
            checked_log = IntegrityCheckedLog(
                self._log, self._clock, reset=reset, partial=True, known=self._lease.known
            )
            # Verify that this is the expected event log before joining, so that the agent appends
            # nothing to a replaced or damaged log.
            infos = await checked_log.check_integrity()
            # Choose the start before joining, so that the agent reads every decision that the
            # scheduler makes about this epoch.
            predecessor = checked_log.known[Stream.DECISIONS]
            log_start = await self._await_unless_stopped(
                find_agent_start(checked_log, infos, predecessor=predecessor)
            )
            epoch = await self._await_unless_stopped(self._join(checked_log))
            publisher = ObservationPublisher(
                checked_log.append,
                self._clock,
                self.settings.cluster,
                epoch.number,
                joined=epoch.digest,
                backlog_bytes=self.settings.backlog_bytes,
            )
            publishing = term.create_task(publisher.run())
            self.context = self._create_context(publisher, checked_log, log_start)
            serving = term.create_task(self._serve(self.context, epoch, checked_log))
            await self._stopping.wait()
            # Stop the controllers first, so that `ClusterLeft` is the last event of the epoch.
            serving.cancel()
            await asyncio.wait({serving})
            with contextlib.suppress(TimeoutError, Unavailable):
                async with asyncio.timeout(self.settings.leave_s):
                    await leave_federation(publisher, "stopped")
                    # As a side effect, `check` records the log position of the agent's last event.
                    # That position is saved in the Lease when the agent releases it.
                    await checked_log.check_integrity()
            publishing.cancel()
            renewing.cancel()

    def _create_context(
        self,
        publisher: ObservationPublisher,
        checked_log: IntegrityCheckedLog,
        log_start: AgentStart,
    ) -> AgentContext:
        return AgentContext(
            publisher,
            self.settings,
            cluster=self._cluster,
            log=checked_log,
            requests=self._requests,
            sealed=SealedRequests(
                self.settings.cluster,
                log=checked_log,
                requests=self._requests,
                sealing=self._sealing,
                draw_id=self._draw_id,
            ),
            streams=AgentExchanges(
                self.settings.cluster,
                log=checked_log,
                bus=self._streams,
                sealing=self._sealing,
                clock=self._clock,
                draw_id=self._draw_id,
            ),
            servers=self._servers,
            clock=self._clock,
            lease=self._lease,
            log_start=log_start,
        )

    async def _join(self, checked_log: IntegrityCheckedLog) -> Epoch:
        event = ClusterJoined(
            id=self._draw_id(),
            uid=await fetch_cluster_uid(self._cluster),
            key=self._sealing.renew(),
            roles=self.settings.roles,
            kubernetes=await self._cluster.version(),
            version=self.settings.build,
        )
        return await join_federation(checked_log, self._clock, self.settings.cluster, event)

    async def _serve(
        self, context: AgentContext, epoch: Epoch, checked_log: IntegrityCheckedLog
    ) -> None:
        """Run the observer, the shared informers and the controllers until cancelled."""
        end_epoch_on_cluster_removal(context.cluster_status, context.name, epoch)
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(watch_for_newer_agent(checked_log, context.name, epoch))
            tasks.create_task(checked_log.check_integrity_periodically(self.settings.heartbeat_s))
            tasks.create_task(publish_heartbeats(context, kubernetes=epoch.join.kubernetes))
            tasks.create_task(
                serve_resync_requests(self._requests, context.name, context.observer.request_resync)
            )
            for controller in self._controllers:
                tasks.create_task(controller(context))
            tasks.create_task(context.streams.run())
            tasks.create_task(context.recorder.run())
            tasks.create_task(context.namespaces.run())
            tasks.create_task(context.cluster_status.run())
            if SOURCE in self.settings.roles:
                tasks.create_task(context.targets.run())
            if context.placements is not None:
                tasks.create_task(context.placements.run())
            # The observer starts the node and pod informers. It must start last, so that all
            # controllers have added their event handlers by then.
            tasks.create_task(context.observer.run())

    async def _await_unless_stopped(self, work: Coroutine[Any, Any, T]) -> T:
        """Await `work` and return its result.

        Raises:
            _StoppedError: `stop` was called first. `work` is then cancelled.
        """
        task, stop = asyncio.create_task(work), asyncio.create_task(self._stopping.wait())
        try:
            await asyncio.wait({task, stop}, return_when=asyncio.FIRST_COMPLETED)
            if task.done():
                return task.result()
            raise _StoppedError
        finally:
            task.cancel()
            stop.cancel()
            await asyncio.gather(task, stop, return_exceptions=True)
