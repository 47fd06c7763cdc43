"""Runs a complete federation in one process: a scheduler and the agents of two clusters.

They use a real nats-server, each through its own connection. Only the Kubernetes API servers,
kubelets and kube-schedulers are simulated in memory.
"""

from __future__ import annotations

import asyncio
import contextlib
import uuid
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Coroutine
from typing import Any, Final, TypeVar

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.sealing import HpkeEncryption
from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.demo.clock import ScaledClock
from mcs.demo.clusters import NAMESPACE, DemoCluster
from mcs.demo.folder import ADMIN, AUDITOR, CLUSTERS, SCHEDULER
from mcs.demo.observer import DemoObserver
from mcs.demo.scenarios import DemoClusterCapacity, DemoScenario, compute_demo_cluster_capacity
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import McsError, Unavailable
from mcs.names import Keys
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import AgentSettings, SchedulerSettings
from mcs.testing.workflows import WorkflowStepResult, run_steps

T = TypeVar("T")

LogIn = Callable[[NatsMember], Awaitable[JetStream]]

TIMEOUT_S: Final = 30.0
STALLED_S: Final = 15.0
_POLL_S: Final = 0.02
_STALL_POLL_S: Final = 0.25


class DemoFederation:
    """The running federation of the demo. Create it with `run_demo_federation`.

    Attributes:
        clock: The accelerated clock of the clusters and workloads.
        watcher: The observer that records steps and events for display.
        joined: The running agents, by cluster name.
        tasks: All background tasks. If any of them fails, the demo fails.
        agent_tasks: The tasks of the agents, which get time to stop gracefully.
    """

    def __init__(self, speed: float, log_in: LogIn) -> None:
        self._log_in = log_in
        self.keys = Keys()
        self.clock = ScaledClock(SystemClock(), speed)
        self.clusters = [DemoCluster(name, self.clock, self.keys) for name in CLUSTERS]
        self.watcher = DemoObserver(self.clusters, self.clock, self.keys)
        self.scheduler: Scheduler
        self.joined: dict[str, Agent] = {}
        self.tasks: list[asyncio.Task[None]] = []
        self.agent_tasks: list[asyncio.Task[None]] = []

    def get_free_capacities(self) -> dict[str, DemoClusterCapacity]:
        """Return the current free capacity of each cluster, according to the scheduler."""
        inventory = self.scheduler.state.inventory
        return {
            cluster.name: compute_demo_cluster_capacity(inventory, cluster.name)
            for cluster in self.clusters
        }

    async def join_clusters(self, names: Collection[str]) -> None:
        """Start the agents of the named clusters if necessary, and wait until they have joined.

        Raises:
            Unavailable: The agents did not join in time, or the log has stalled.
        """
        for cluster in self.clusters:
            if cluster.name in names and cluster.name not in self.joined:
                log = await self._log_in(NatsMember(NatsRole.CLUSTER, cluster.name))
                agent = self.joined[cluster.name] = _create_agent(cluster, log)
                self.agent_tasks.append(asyncio.create_task(agent.run()))
                self.tasks.append(self.agent_tasks[-1])
        await self.wait_until(self.is_ready_and_idle, "the agents to join")

    async def play_scenario(self, scenario: DemoScenario) -> list[WorkflowStepResult]:
        """Create a scenario's pods in cluster1, and wait until all of them have finished.

        Raises:
            Unavailable: The log has stalled.
        """
        source = self.clusters[0].api
        steps = run_steps(source, self.clock, scenario.steps, run=scenario.run)
        return await self._await_or_fail(steps)

    async def wait_until(self, condition: Callable[[], bool], description: str) -> None:
        """Wait until a condition is true. `description` names it in the timeout error.

        Raises:
            Unavailable: The condition is still false after `TIMEOUT_S`, or the log has stalled.
        """

        async def poll() -> None:
            while not condition():  # noqa: ASYNC110 (projections have no events)
                await asyncio.sleep(_POLL_S)

        try:
            async with asyncio.timeout(TIMEOUT_S):
                await self._await_or_fail(poll())
        except TimeoutError:
            raise Unavailable(
                f"timed out after {TIMEOUT_S:g} s waiting for {description}"
            ) from None

    async def watch_for_stall(self) -> None:
        """Watch the log, and raise `Unavailable` if no event is appended for `STALLED_S`.

        Even an idle scheduler appends an event every second. The time is counted in loop iterations
        instead of by a clock, so that suspending the demo with Ctrl-Z does not look like a stall.
        """
        appended, idle_polls = -1, 0
        while idle_polls * _STALL_POLL_S < STALLED_S:
            await asyncio.sleep(_STALL_POLL_S)
            idle_polls = idle_polls + 1 if self.watcher.appended == appended else 0
            appended = self.watcher.appended
        raise Unavailable(f"the demo stalled: no event was appended to the log for {STALLED_S:g} s")

    async def _await_or_fail(self, wait: Coroutine[Any, Any, T]) -> T:
        """Await a coroutine, but raise the error of any background task that fails meanwhile."""
        waiting = asyncio.ensure_future(wait)
        try:
            await asyncio.wait({waiting, *self.tasks}, return_when=asyncio.FIRST_COMPLETED)
            for task in self.tasks:
                if task.done():
                    task.result()
            return await waiting
        finally:
            waiting.cancel()
            await asyncio.wait({waiting})

    def is_ready_and_idle(self) -> bool:
        """Return whether all started agents have joined and only system pods are running."""
        state = self.scheduler.state
        clusters = [cluster for cluster in self.clusters if cluster.name in self.joined]
        members = [state.membership.members.get(cluster.name) for cluster in clusters]
        all_joined = all(
            member is not None and member.is_capacity_known and member.heartbeat.nodes == 3
            for member in members
        )
        running = any(
            placement.live and not placement.phase.ended
            for placement in state.ledger.placements.values()
        )
        active = [pod for cluster in clusters for pod in cluster.list_active_pods()]
        steps = any(pod.metadata.namespace == NAMESPACE for pod in active)
        # After the workflow has finished, only system pods are active in the simulated clusters. If
        # the scheduler's inventory has the same number of pods, the scheduler has also processed
        # the end of every workflow step.
        only_system_pods = len(state.inventory.allocations) == len(active)
        return all_joined and only_system_pods and not running and not steps


@contextlib.asynccontextmanager
async def run_demo_federation(
    url: str, nats: CredentialsFolder, speed: float
) -> AsyncGenerator[DemoFederation, None]:
    """Run a demo federation on the nats-server at `url`, and stop it gracefully on exit."""

    async def log_in(member: NatsMember) -> JetStream:
        name = f"mcs demo {member.role} {member.name}"
        log = await connect(url, credentials=nats.get_login(member).credentials, name=name)
        stack.push_async_callback(log.close)
        return log

    federation = DemoFederation(speed, log_in)
    async with contextlib.AsyncExitStack() as stack:
        await create_or_validate_streams(await log_in(ADMIN))
        scheduler = await log_in(SCHEDULER)
        # A starting scheduler normally waits to see whether another scheduler is active. The demo
        # has only one scheduler, so this wait can be short.
        settings = SchedulerSettings(silence_s=0.5)
        federation.scheduler = Scheduler(
            scheduler, scheduler, SystemClock(), settings, draw_id=_draw_id
        )
        tasks = [
            asyncio.create_task(federation.scheduler.run()),
            asyncio.create_task(federation.watcher.run(await log_in(AUDITOR))),
            asyncio.create_task(federation.watch_for_stall()),
        ]
        for cluster in federation.clusters:
            await cluster.set_up()
            tasks.append(asyncio.create_task(cluster.run()))
        federation.tasks = tasks
        stop_timeout_s = TIMEOUT_S
        try:
            yield federation
        except McsError:
            # Stop the scheduler and the agents without waiting. A graceful stop needs the event
            # log, which may be the cause of this error.
            stop_timeout_s = 0.0
            raise
        finally:
            for agent in federation.joined.values():
                agent.stop()
            if federation.agent_tasks:
                await asyncio.wait(federation.agent_tasks, timeout=stop_timeout_s)
            for task in federation.tasks:
                task.cancel()
            await asyncio.gather(*federation.tasks, return_exceptions=True)


def _create_agent(cluster: DemoCluster, log: JetStream) -> Agent:
    return Agent(
        AgentSettings(cluster=cluster.name),
        cluster=cluster.api,
        log=log,
        requests=log,
        sealing=HpkeEncryption(),
        clock=SystemClock(),
        draw_id=_draw_id,
        controllers=CONTROLLERS,
    )


def _draw_id() -> str:
    return uuid.uuid4().hex
