"""A simulated federation: clusters, NATS and all processes of mcs, on virtual time.

The processes are the product's own services, unchanged, each with its own faulty connections.
``Users`` and ``FaultInjector`` act on it.
"""

from __future__ import annotations

import asyncio
import itertools
from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random
from typing import NamedTuple

from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.events import codec, subjects
from mcs.events.decisions import Policy
from mcs.events.frames import SCHEMA, ObservationFrame
from mcs.events.observations import OperatorCommanded, Verb
from mcs.kubernetes.kinds import PODS, SECRETS
from mcs.names import OPERATOR, Keys
from mcs.ports import Stream
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import AgentSettings, SchedulerSettings
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.sealing import PlainSealing
from mcs.testing.virtual_time import VirtualClock
from simulator.active_faults import ActiveFaults
from simulator.adapter_log import AdapterLog
from simulator.checkers import Checkers
from simulator.checkers.machines import GROW_WITHIN_S
from simulator.clusters import NAMESPACE, PRIVATE, SECRET, SimulatedCluster
from simulator.earlier_agents import earlier
from simulator.faulty_cluster import faulty_cluster
from simulator.faulty_log import FaultyLog, FaultySnapshots, SkewedClock
from simulator.nats.server import MemoryNats
from simulator.plan import Plan, Upgrade, process_names
from simulator.process_instance import Network, ProcessInstance
from simulator.process_log import ProcessLog, ProcessObserver
from simulator.processes import Process, StartedProcess

SKEW_S = 5.0
"""The largest error of a process's wall clock."""


class Note(NamedTuple):
    """An event for the trace that is not in the log; ``process`` may be empty."""

    at_s: float
    process: str
    text: str


class World:
    """All parts of one run. ``schedulers`` and ``agents``: the live ones, by process;
    ``snapshots``: the bucket in NATS.
    """

    def __init__(self, plan: Plan) -> None:
        self.plan, self.keys, self.clock = plan, Keys(), VirtualClock()
        self.faults, self.network = ActiveFaults(), Network()
        self.broker = MemoryBroker(self.clock)
        self.server = MemoryNats(self.broker)
        self.clusters = {
            each.name: SimulatedCluster(each, self.clock, self.keys, self.random(each.name))
            for each in plan.clusters
        }
        apis = {name: cluster.api for name, cluster in self.clusters.items()}
        secrets = {SECRET: SECRETS.path(), PRIVATE: PODS.path()}
        self.checkers = Checkers(self.broker, apis, self.keys, secrets=secrets)
        for name, cluster in self.clusters.items():
            cluster.ordered = partial(self.checkers.machines.ordered, name)
        self.observer: ProcessObserver = self.checkers
        self.notes: list[Note] = []
        self.snapshots: dict[str, bytes] = {}
        self.schedulers: dict[str, Scheduler] = {}
        self.agents: dict[str, Agent] = {}
        upgrade = next((item for item in plan.workload if isinstance(item, Upgrade)), None)
        self._agents = (upgrade and upgrade.agents) or SCHEMA  # the schema of those before it
        self.upgraded = {
            name
            for name in process_names(plan.clusters, plan.schedulers)
            if not upgrade or (name.startswith("agent") and self._agents == SCHEMA)
        }
        """Processes of today's version; schedulers that are not here have the one before."""
        for cluster in self.clusters.values():
            cluster.upgrade_webhook(schema=self._agents)
        self._logs: dict[str, ProcessLog] = {}
        self._cut: Counter[str] = Counter()  # by process; "" is NATS itself
        self._paused: Counter[str] = Counter()
        self._skews = self.random("skews")
        self.processes = {
            name: Process(
                name,
                self._starter(name),
                network=self.network,
                random=self.random,
                note=self.note,
            )
            for name in process_names(plan.clusters, plan.schedulers)
        }

    def random(self, purpose: str) -> Random:
        """A random generator of its own for each purpose."""
        return Random(f"{self.plan.seed}/{purpose}")  # noqa: S311 (repeatable, not secret)

    def note(self, process: str, text: str) -> None:
        """Add a line to the trace."""
        self.notes.append(Note(self.clock.monotonic(), process, text))

    def command(self, verb: Verb, cluster: str, name: str = "") -> None:
        """Store an operator's command about a cluster, or about a pod of it."""
        event = OperatorCommanded(
            id=f"{verb}-{self.broker.streams[Stream.OBSERVATIONS].last}",
            verb=verb,
            cluster=cluster,
            namespace=NAMESPACE if name else "",
            name=name,
            by="simulation",
        )
        frame = ObservationFrame(cluster=OPERATOR, channel=verb, events=(event,))
        self.broker.store([(subjects.operator(verb), codec.encode(frame))])

    async def run(self) -> None:
        """Run clusters and processes until cancelled. Raises Crash."""
        for cluster in self.clusters.values():
            await cluster.set_up()
        async with asyncio.TaskGroup() as tasks:
            for cluster in self.clusters.values():
                tasks.create_task(cluster.run())
            for name, process in self.processes.items():
                tasks.create_task(self._run_from(name, process))

    def without_leader(self) -> list[str]:
        """Clusters without an active agent, and the scheduler if none is active."""
        led = {
            agent.settings.cluster
            for agent in self.agents.values()
            if agent.context is not None and agent.context.observer.complete.is_set()
        }
        found = [f"the agent of {name}" for name in self.clusters if name not in led]
        if not any(scheduler.active for scheduler in self.schedulers.values()):
            found.append("the scheduler")
        return found

    def processes_of(self, name: str) -> list[str]:
        """The process of this name, or all agents of the cluster of this name."""
        if name in self.processes:
            return [name]
        return [each for each in self.processes if each.startswith(f"agent-{name}-")]

    def known(self, process: str, stream: Stream) -> int:
        """The last sequence that the running instance of a process has read or written."""
        return self._logs[process].known[stream]

    def mark_behind(self, stream: Stream, last: int) -> None:
        """All messages after ``last`` are lost: mark the processes that know one of them. They must
        not append any more. A scheduler knows what it has read, an agent at least what it wrote.
        """
        for name, log in self._logs.items():
            known = log.known if name in self.schedulers else log.written
            log.behind = log.behind or known[stream] > last

    def upgrade(self, process: str) -> None:
        """Give a process today's version from its next start on; the last agent of a cluster, its
        webhook, too.
        """
        self.upgraded.add(process)
        for name, cluster in self.clusters.items():
            if self.upgraded.issuperset(self.processes_of(name)):
                cluster.upgrade_webhook()

    # -- faults --------------------------------------------------------------------------------

    def cut(self, target: str) -> None:
        """Break the connections of a process or cluster (empty: all) to NATS."""
        for name in self.processes_of(target) if target else [""]:
            self._cut[name] += 1
        self._connect()
        if not target:
            self.server.jetstream.forget_consumers()

    def mend(self, target: str) -> None:
        """Undo one ``cut``."""
        for name in self.processes_of(target) if target else [""]:
            self._cut[name] -= 1
        self._connect()

    def pause(self, process: str) -> None:
        """Pause a process; its connections stay open."""
        self._paused[process] += 1
        if (instance := self.processes[process].instance) is not None:
            instance.pause()

    def resume(self, process: str) -> None:
        """Undo one ``pause``."""
        self._paused[process] -= 1
        if (instance := self.processes[process].instance) is not None and not self._paused[process]:
            instance.resume()

    def heal(self) -> None:
        """End all faults and start all processes."""
        self.faults.clear()
        self._cut.clear()
        self._paused.clear()
        self._connect()
        for process in self.processes.values():
            process.bring_up()
            if process.instance is not None:
                process.instance.resume()

    # -- start of processes --------------------------------------------------------------------

    async def _run_from(self, name: str, process: Process) -> None:
        begins = [
            each.begins_s for each in self.plan.clusters if name in self.processes_of(each.name)
        ]
        await asyncio.sleep(max(begins, default=0.0))
        await process.run()

    def _connect(self) -> None:
        for name, log in self._logs.items():
            wanted = self._connected(name)
            if log.connection.connected and not wanted:
                log.connection.cut()
            elif wanted and not log.connection.connected:
                log.connection.mend()

    def _connected(self, name: str) -> bool:
        return self._cut[""] <= 0 and self._cut[name] <= 0

    def _starter(self, name: str) -> Callable[[ProcessInstance], StartedProcess]:
        def start(instance: ProcessInstance) -> StartedProcess:
            log = self._log(instance, name)
            self._logs[name] = log
            if not self._connected(name):
                log.connection.cut()
            if self._paused[name]:
                instance.pause()
            clock = SkewedClock(instance, self.clock, self._skews.uniform(-SKEW_S, SKEW_S))
            numbers = itertools.count(1)

            def draw_id() -> str:
                return f"{instance.name}-{next(numbers)}"

            if name.startswith("scheduler"):
                return self._scheduler(name, instance, log, clock, draw_id)
            return self._agent(name, instance, log, clock, draw_id)

        return start

    def _log(self, instance: ProcessInstance, name: str) -> ProcessLog:
        if self.plan.adapter:
            return AdapterLog(instance, self.server, self.faults, self.observer, name)
        return FaultyLog(instance, self.broker, self.faults, self.observer, name)

    def _scheduler(
        self,
        name: str,
        instance: ProcessInstance,
        log: ProcessLog,
        clock: SkewedClock,
        draw_id: Callable[[], str],
    ) -> StartedProcess:
        policy = Policy(
            lost_after_s=self.plan.lost_after_s,
            stuck_after_s=8,
            grow_after_s=4,
            grow_within_s=GROW_WITHIN_S,
            backoff_s=3,
            backoff_max_s=12,
            compact_every_s=10 if self.plan.trims else 0,
        )
        settings = SchedulerSettings(
            policy=policy,
            resync_ask_s=5.0,
            snapshot_every_s=5.0,
            keep_s=10.0,
            trim_every_s=2.0,
        )
        snapshots = FaultySnapshots(instance, log.connection, self.snapshots, self.faults)
        scheduler = Scheduler(
            log,
            log,
            clock,
            settings,
            draw_id=draw_id,
            snapshots=snapshots,
            fork=InlineFork(),
            storage=log,
            schema=SCHEMA if name in self.upgraded else SCHEMA - 1,
        )
        self.schedulers[name] = scheduler

        def disconnect() -> None:
            log.disconnect()
            self.schedulers.pop(name, None)

        return StartedProcess(scheduler.run(), lambda: None, disconnect)

    def _agent(
        self,
        name: str,
        instance: ProcessInstance,
        log: ProcessLog,
        clock: SkewedClock,
        draw_id: Callable[[], str],
    ) -> StartedProcess:
        cluster = self.clusters[name.split("-")[1]]
        agent = Agent(
            AgentSettings(
                cluster=cluster.name,
                roles=cluster.plan.roles,
                pools=(cluster.machines.stated(),) if cluster.plan.machines else (),
            ),
            cluster=faulty_cluster(instance, cluster.api, self.faults, self.observer, name),
            log=log,
            requests=log,
            sealing=PlainSealing(instance.name),
            clock=clock,
            draw_id=draw_id,
            controllers=CONTROLLERS if name in self.upgraded else earlier(self._agents),
        )
        self.agents[name] = agent

        def disconnect() -> None:
            log.disconnect()
            self.agents.pop(name, None)

        return StartedProcess(agent.run(), agent.stop, disconnect)
