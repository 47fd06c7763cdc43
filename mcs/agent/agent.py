"""The agent, one process in each cluster: it is elected leader, joins the federation, runs its
controllers.

    standby    webhooks answer; another replica may lead
    lead       this process holds the Lease, and the log is the one that was known
    join       an append begins the epoch
    serve      observer, executor, feedback, heartbeats
    leave      the agent reports that it stops, so that no scheduler waits for its heartbeats

A lost Lease, a newer agent or a log that stays away too long ends the epoch, not the process, which
becomes a standby again. A wrong log or a wrong cluster ends the process with an error that names
the remedy: to continue would delete or duplicate pods.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final, TypeVar

import mcs
from mcs.agent.context import AgentContext, Controller
from mcs.agent.leader_election import LeaderElector
from mcs.agent.membership import (
    Epoch,
    check_name,
    cluster_uid,
    end_when_removed,
    join,
    leave,
    watch_succession,
)
from mcs.agent.observer.publisher import Publisher
from mcs.agent.reporters.heartbeat import publish_heartbeats
from mcs.agent.sealed.requests import SealedRequests
from mcs.agent.sealed.streams import SealedStreams
from mcs.errors import ClusterError, LeadershipLost, LogLost, McsError, Unavailable
from mcs.events.observations import ClusterJoined
from mcs.log.checked_log import CheckedLog
from mcs.names import Keys
from mcs.ports import Clock, Cluster, EventLog, NodeServers, Requests, Sealing
from mcs.runtime.control.resyncs import answer_resyncs
from mcs.runtime.endless_tasks import EndlessTasks
from mcs.runtime.retry import retry
from mcs.settings import AgentSettings

T = TypeVar("T")
_MAX_WAIT_BEATS: Final = 2  # heartbeat intervals between two terms
_logger = logging.getLogger(__name__)


def _leaves(group: BaseExceptionGroup[BaseException]) -> list[BaseException]:
    """The exceptions in a group of groups."""
    found: list[BaseException] = []
    for error in group.exceptions:
        found += _leaves(error) if isinstance(error, BaseExceptionGroup) else [error]
    return found


class _StoppedError(McsError):
    """``Agent.stop`` was called."""


class Agent:
    """One agent process. ``controllers`` run while it leads, each with the role that needs it;
    ``always`` runs on standbys, too. ``draw_id`` gives random identities. ``context`` is set while
    it leads. ``streams``: another connection than ``requests``, for what may be long.
    ``servers``: serve virtual nodes, if API servers can reach this process.
    """

    def __init__(
        self,
        settings: AgentSettings,
        *,
        cluster: Cluster,
        log: EventLog,
        requests: Requests,
        streams: Requests | None = None,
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
        self._wait_s = settings.retry_s
        identity = f"{settings.cluster}-{draw_id()}"
        self._lease = LeaderElector(cluster, clock, Keys(settings.domain), settings.lease, identity)

    def stop(self) -> None:
        """Leave the federation in good order, then return from ``run``. (Cancelling is a crash.)"""
        self._stopping.set()

    async def run(self) -> None:
        """Be a standby or the leader, until stopped.

        Raises (in an exception group):
            LogLost: the log is another one, or lost messages.
            BadSettings: the cluster's name belongs to another cluster.
        """
        with contextlib.suppress(_StoppedError):
            await self._unless_stopped(self._check_name())
        async with EndlessTasks() as tasks:
            always = [tasks.create_task(run()) for run in self._always]
            while not self._stopping.is_set():
                await self._term()
            for task in always:
                task.cancel()

    async def _check_name(self) -> None:
        """Check the cluster's name before the election: with a wrong kubeconfig, the Lease may be
        held by another cluster's agent, and ``join``, which checks as well, is never reached.
        """

        async def check() -> None:
            uid = await cluster_uid(self._cluster)
            await check_name(self._log, self.settings.cluster, uid)

        errors = Unavailable, ClusterError
        wait_s = self.settings.retry_s
        await retry(check, self._clock, on=errors, what="cannot start yet", wait_s=wait_s)

    async def _term(self) -> None:
        """Wait for the Lease, lead until that ends, then wait: longer each time if it ends soon."""
        settings, begun_s = self.settings, self._clock.monotonic()
        try:
            await self._unless_stopped(self._lease.acquire())
            await self._lead()
        except* _StoppedError:
            pass
        except* (LeadershipLost, Unavailable, ClusterError) as group:
            for error in dict.fromkeys(map(str, _leaves(group))):
                _logger.warning("%s no longer leads: %s", self._lease.identity, error)
        except* LogLost:
            await self._lease.save()  # or the next leader would not know what is missing
            raise
        finally:
            self.context = None
        # Not released when cancelled, or when an error ends the process: the Lease expires then.
        await self._lease.release()
        if self._clock.monotonic() - begun_s > settings.retry_max_s:
            self._wait_s = settings.retry_s
        with contextlib.suppress(_StoppedError):
            await self._unless_stopped(self._clock.sleep(self._wait_s))
        # The cluster sends no heartbeats between two terms, so a longer wait could get it lost.
        longest_s = min(settings.retry_max_s, _MAX_WAIT_BEATS * settings.heartbeat_s)
        self._wait_s = min(2 * self._wait_s, max(settings.retry_s, longest_s))

    async def _lead(self) -> None:
        """Lead until an error ends it, or the agent is stopped."""
        async with EndlessTasks() as term:
            renewing = term.create_task(self._lease.renew())
            reset = f"delete the Lease {self._lease.name} and start again"
            logs = CheckedLog(
                self._log, self._clock, reset=reset, partial=True, known=self._lease.known
            )
            await logs.check()
            epoch = await self._unless_stopped(self._join(logs))
            publisher = Publisher(
                logs.append,
                self._clock,
                self.settings.cluster,
                epoch.number,
                joined=epoch.digest,
                backlog_bytes=self.settings.backlog_bytes,
            )
            publishing = term.create_task(publisher.run())
            self.context = AgentContext(
                publisher,
                self.settings,
                cluster=self._cluster,
                log=logs,
                requests=self._requests,
                sealed=SealedRequests(
                    self.settings.cluster,
                    log=logs,
                    requests=self._requests,
                    sealing=self._sealing,
                    draw_id=self._draw_id,
                ),
                streams=SealedStreams(
                    self.settings.cluster,
                    log=logs,
                    requests=self._streams,
                    sealing=self._sealing,
                    clock=self._clock,
                    draw_id=self._draw_id,
                ),
                servers=self._servers,
                clock=self._clock,
                lease=self._lease,
            )
            serving = term.create_task(self._serve(self.context, epoch, logs))
            await self._stopping.wait()
            serving.cancel()
            await asyncio.wait({serving})
            with contextlib.suppress(TimeoutError, Unavailable):
                async with asyncio.timeout(self.settings.leave_s):
                    await leave(publisher, "stopped")
                    await logs.check()  # so that the Lease has the position of the last event
            publishing.cancel()
            renewing.cancel()

    async def _join(self, logs: CheckedLog) -> Epoch:
        event = ClusterJoined(
            id=self._draw_id(),
            uid=await cluster_uid(self._cluster),
            key=self._sealing.renew(),
            roles=self.settings.roles,
            kubernetes=await self._cluster.version(),
            version=mcs.__version__,
        )
        return await join(logs, self._clock, self.settings.cluster, event)

    async def _serve(self, context: AgentContext, epoch: Epoch, logs: CheckedLog) -> None:
        """Run everything that a leader runs."""
        end_when_removed(context.cluster_status, context.name, epoch)
        async with EndlessTasks() as tasks:
            tasks.create_task(watch_succession(logs, context.name, epoch))
            tasks.create_task(logs.watch(self.settings.heartbeat_s))
            tasks.create_task(publish_heartbeats(context, kubernetes=epoch.join.kubernetes))
            tasks.create_task(
                answer_resyncs(self._requests, context.name, context.observer.request_resync)
            )
            for controller in self._controllers:
                tasks.create_task(controller(context))
            tasks.create_task(context.recorder.run())
            tasks.create_task(context.namespaces.run())
            tasks.create_task(context.cluster_status.run())
            if context.placements is not None:
                tasks.create_task(context.placements.run())
            tasks.create_task(context.observer.run())  # last: by now the others have subscribed

    async def _unless_stopped(self, work: Coroutine[Any, Any, T]) -> T:
        """The result of ``work``. Raises _StoppedError if ``stop`` is called first."""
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
