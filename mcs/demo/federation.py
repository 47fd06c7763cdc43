"""A whole federation in one process: the services of `mcs scheduler` and of two `mcs agent`.

nats-server is a real one, and each service has its own connection. Only the Kubernetes API servers,
kubelets and kube-schedulers are in memory.
"""

from __future__ import annotations

import asyncio
import contextlib
import uuid
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Coroutine
from typing import Any, Final, TypeVar

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import apply_streams
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.sealing import HpkeSealing
from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.demo.clock import ScaledClock
from mcs.demo.clusters import NAMESPACE, DemoCluster
from mcs.demo.folder import ADMIN, AUDITOR, CLUSTERS, SCHEDULER
from mcs.demo.observer import DemoObserver
from mcs.demo.scenarios import Capacity, Scenario, capacity
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import McsError, Unavailable
from mcs.names import Keys
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import AgentSettings, SchedulerSettings
from mcs.testing.workflows import Outcome, run_steps

T = TypeVar("T")

LogIn = Callable[[NatsMember], Awaitable[JetStream]]

READY_S: Final = 30.0
STALLED_S: Final = 15.0
_LOOK_S: Final = 0.02
_BEAT_S: Final = 0.25


class DemoFederation:
    """A running federation, created by ``running_federation``. ``clock``: of clusters and
    workloads; ``joined``: the clusters whose agents run.
    """

    def __init__(self, speed: float, log_in: LogIn) -> None:
        self._log_in = log_in
        self.keys = Keys()
        self.clock = ScaledClock(SystemClock(), speed)
        self.clusters = [DemoCluster(name, self.clock, self.keys) for name in CLUSTERS]
        self.watcher = DemoObserver(self.clusters, self.clock, self.keys)
        self.scheduler: Scheduler
        self.joined: dict[str, Agent] = {}
        self.parts: list[asyncio.Task[None]] = []
        self.leaving: list[asyncio.Task[None]] = []

    def capacities(self) -> dict[str, Capacity]:
        """The capacity of each cluster now, as the scheduler knows it."""
        inventory = self.scheduler.state.inventory
        return {cluster.name: capacity(inventory, cluster.name) for cluster in self.clusters}

    async def join(self, names: Collection[str]) -> None:
        """Start the agents of these clusters that have not joined yet, and wait for them.

        Raises:
            Unavailable: as ``until``.
        """
        for cluster in self.clusters:
            if cluster.name in names and cluster.name not in self.joined:
                log = await self._log_in(NatsMember(NatsRole.CLUSTER, cluster.name))
                agent = self.joined[cluster.name] = _agent(cluster, log)
                self.leaving.append(asyncio.create_task(agent.run()))
                self.parts.append(self.leaving[-1])
        await self.until(self.settled, "the agents to join")

    async def play(self, scenario: Scenario) -> list[Outcome]:
        """Run a scenario's steps from cluster1 to their ends. Raises Unavailable as ``until``."""
        source = self.clusters[0].api
        steps = run_steps(source, self.clock, scenario.steps, run=scenario.run)
        return await self._unless_broken(steps)

    async def until(self, condition: Callable[[], bool], what: str) -> None:
        """Wait until a condition holds.

        Raises:
            Unavailable: it did not within half a minute, or the log accepts nothing any more.
        """

        async def hold() -> None:
            while not condition():  # noqa: ASYNC110 (projections have no events)
                await asyncio.sleep(_LOOK_S)

        try:
            async with asyncio.timeout(READY_S):
                await self._unless_broken(hold())
        except TimeoutError:
            raise Unavailable(f"the demo waited {READY_S:g} s for: {what}") from None

    async def flow(self) -> None:
        """Raise Unavailable when no event was appended for ``STALLED_S``: even an idle scheduler
        appends one each second. Counted in turns of the loop, so that the demo may be suspended
        (Ctrl-Z).
        """
        appended, still = -1, 0
        while still * _BEAT_S < STALLED_S:
            await asyncio.sleep(_BEAT_S)
            still = still + 1 if self.watcher.appended == appended else 0
            appended = self.watcher.appended
        raise Unavailable(f"no event was appended for {STALLED_S:g} s")

    async def _unless_broken(self, wait: Coroutine[Any, Any, T]) -> T:
        """Wait, but raise the error of any part that fails meanwhile."""
        waiting = asyncio.ensure_future(wait)
        try:
            await asyncio.wait({waiting, *self.parts}, return_when=asyncio.FIRST_COMPLETED)
            for part in self.parts:
                if part.done():
                    part.result()
            return await waiting
        finally:
            waiting.cancel()
            await asyncio.wait({waiting})

    def settled(self) -> bool:
        """Whether the clusters with an agent have joined, and no pod is active."""
        state = self.scheduler.state
        clusters = [cluster for cluster in self.clusters if cluster.name in self.joined]
        members = [state.membership.members.get(cluster.name) for cluster in clusters]
        known = all(
            member is not None and member.is_capacity_known and member.heartbeat.nodes == 3
            for member in members
        )
        running = any(
            placement.live and not placement.phase.ended
            for placement in state.ledger.placements.values()
        )
        active = [pod for cluster in clusters for pod in cluster.active()]
        steps = any(pod.metadata.namespace == NAMESPACE for pod in active)
        # The log has requests of system pods only: every end was reported.
        alone = len(state.inventory.charges) == len(active)
        return known and alone and not running and not steps


@contextlib.asynccontextmanager
async def running_federation(
    url: str, nats: CredentialsFolder, speed: float
) -> AsyncGenerator[DemoFederation, None]:
    """Start everything on the nats-server at ``url``; stop it gracefully at the end."""

    async def log_in(member: NatsMember) -> JetStream:
        name = f"mcs demo {member.role} {member.name}"
        log = await connect(url, credentials=nats.get_login(member).credentials, name=name)
        stack.push_async_callback(log.close)
        return log

    federation = DemoFederation(speed, log_in)
    async with contextlib.AsyncExitStack() as stack:
        await apply_streams(await log_in(ADMIN))
        scheduler = await log_in(SCHEDULER)
        settings = SchedulerSettings(silence_s=0.5)  # no other scheduler could be active
        federation.scheduler = Scheduler(
            scheduler, scheduler, SystemClock(), settings, draw_id=_draw_id
        )
        tasks = [
            asyncio.create_task(federation.scheduler.run()),
            asyncio.create_task(federation.watcher.run(await log_in(AUDITOR))),
            asyncio.create_task(federation.flow()),
        ]
        for cluster in federation.clusters:
            await cluster.set_up()
            tasks.append(asyncio.create_task(cluster.run()))
        federation.parts = tasks
        patience_s = READY_S
        try:
            yield federation
        except McsError:
            patience_s = 0.0  # a graceful stop needs the log
            raise
        finally:
            for agent in federation.joined.values():
                agent.stop()
            if federation.leaving:
                await asyncio.wait(federation.leaving, timeout=patience_s)
            for task in federation.parts:
                task.cancel()
            await asyncio.gather(*federation.parts, return_exceptions=True)


def _agent(cluster: DemoCluster, log: JetStream) -> Agent:
    return Agent(
        AgentSettings(cluster=cluster.name),
        cluster=cluster.api,
        log=log,
        requests=log,
        sealing=HpkeSealing(),
        clock=SystemClock(),
        draw_id=_draw_id,
        controllers=CONTROLLERS,
    )


def _draw_id() -> str:
    return uuid.uuid4().hex
