"""A simulated federation: its clusters, NATS and all mcs processes, in virtual time.

The processes run the unchanged scheduler and agent code, and each process has its own faulty
connections. `Users` and `FaultInjector` act on the federation.
"""

from __future__ import annotations

import asyncio
import itertools
from collections import Counter
from collections.abc import Callable
from functools import partial
from random import Random
from typing import NamedTuple

import msgspec

from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.events import codec, subjects
from mcs.events.decisions import Policy
from mcs.events.features import get_features
from mcs.events.frames import SCHEMA, ObservationFrame
from mcs.events.observations import OperatorAction, OperatorCommanded, Ticked
from mcs.kubernetes.kinds import PODS, SECRETS
from mcs.log.agent_start import SHORT_LOG_MESSAGES
from mcs.names import CLOCK, OPERATOR, Keys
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
from simulator.cluster_plan import AutoscalerKind, ClusterPlan, list_process_names
from simulator.clusters import NAMESPACE, POD_MARKER, SECRET, SimulatedCluster
from simulator.faulty_cluster import connect_faulty_cluster
from simulator.faulty_log import FaultyLog, FaultySnapshots, SkewedClock
from simulator.guarantee import GuaranteeChecker
from simulator.hidden_rules import ClusterWithHiddenRules, WebhookUnavailable
from simulator.mechanisms import MechanismRecorder
from simulator.nats.server import MemoryNats
from simulator.older_agents import create_older_controllers, limit_permissions
from simulator.plan import EnableFairSharing, Plan, Upgrade
from simulator.process_instance import Network, ProcessInstance
from simulator.process_log import ProcessLog, ProcessObserver
from simulator.processes import Process, StartedProcess
from simulator.starvation import StarvationChecker
from simulator.storage_cluster import ClusterWithStorage
from simulator.team_outcomes import TeamOutcomeChecker

MAX_CLOCK_SKEW_S = 5.0
"""Maximum offset of a process's wall clock from the true time."""


class TraceNote(NamedTuple):
    """A trace entry for something that is not in the event log, such as a process restart.

    `process` is empty if the entry does not belong to a process.
    """

    at_s: float
    process: str
    text: str


class World:
    """The clusters, NATS server, mcs processes and checkers of one simulation run.

    Attributes:
        observer: The receiver of the reads and writes of all processes. By default, the checkers.
        fair_sharing: Whether an upgraded scheduler that starts now uses fair sharing.
        notes: The trace entries that are not in the event log.
        snapshots: The content of the NATS bucket in which schedulers store snapshots.
        schedulers: The running schedulers, by process name.
        agents: The running agents, by process name.
        processes: All scheduler and agent processes by name, whether they are running or not.
        unreachable: The clusters that `set_reachable` has disconnected from NATS.
    """

    def __init__(self, plan: Plan) -> None:
        self.plan, self.keys, self.clock = plan, Keys(), VirtualClock()
        self.faults, self.network = ActiveFaults(), Network()
        self.broker = MemoryBroker(self.clock)
        self.server = MemoryNats(self.broker)
        self.clusters = {each.name: self._create_cluster(each) for each in plan.clusters}
        apis = {name: cluster.api for name, cluster in self.clusters.items()}
        secrets = {SECRET: SECRETS.path(), POD_MARKER: PODS.path()}
        self.checkers = Checkers(self.broker, apis, self.keys, secrets=secrets)
        if plan.full_fleet:
            self.checkers.enable_placement_checks({c.name: c.limits for c in plan.clusters})
        for name, cluster in self.clusters.items():
            # Fair sharing holds many pods at once. Their Bindings must not block the other pods.
            cluster.backs_off_per_pod = plan.fair_sharing
            # mcs cannot avoid a second scale-up if the first autoscaler reports nothing.
            if cluster.plan.autoscaler is AutoscalerKind.REPORTING:
                cluster.on_scale_up = partial(self.checkers.scale_ups.check_scale_up, name)
        self.guarantee = GuaranteeChecker(plan, self.checkers.history, self.checkers.violations)
        self.starvation = StarvationChecker(plan, self.checkers.history, self.checkers.violations)
        self.teams = TeamOutcomeChecker(plan, self.checkers)
        is_enabled_later = any(isinstance(item, EnableFairSharing) for item in plan.workload)
        self.fair_sharing = plan.fair_sharing and not is_enabled_later
        self.mechanisms = MechanismRecorder(self.checkers.history, self.keys)
        self.checkers.journal.listeners.append(self.mechanisms.on_message)
        self.observer: ProcessObserver = self.checkers
        self.notes: list[TraceNote] = []
        self.snapshots: dict[str, bytes] = {}
        self.schedulers: dict[str, Scheduler] = {}
        self.agents: dict[str, Agent] = {}
        upgrade = next((item for item in plan.workload if isinstance(item, Upgrade)), None)
        # This is the event schema that the agents use until they are upgraded.
        self._initial_agent_schema = (upgrade and upgrade.agents) or SCHEMA
        self.upgraded = {
            name
            for name in list_process_names(plan.clusters, plan.schedulers)
            if not upgrade or (name.startswith("agent") and self._initial_agent_schema == SCHEMA)
        }
        """The processes that run the current version. The others use an older event schema."""
        for cluster in self.clusters.values():
            cluster.upgrade_webhook(schema=self._initial_agent_schema)
        self._logs: dict[str, ProcessLog] = {}
        # Faults can overlap, so count the active partitions and pauses of each process. The empty
        # name stands for an outage of NATS itself.
        self._partitions: Counter[str] = Counter()
        self._pauses: Counter[str] = Counter()
        self.unreachable: set[str] = set()
        self._skew_random = self.create_random("skews")
        self.processes = {
            name: Process(
                name,
                self._create_starter(name),
                network=self.network,
                random=self.create_random,
                note=self.note,
            )
            for name in list_process_names(plan.clusters, plan.schedulers)
        }

    def create_random(self, purpose: str) -> Random:
        """Return a new random generator that is seeded by the plan's seed and `purpose`.

        The `purpose` strings are data. Changing one changes the run that every seed produces.
        """
        return Random(f"{self.plan.seed}/{purpose}")  # noqa: S311 (repeatable, not secret)

    def note(self, process: str, text: str) -> None:
        """Add an entry to the trace, and check that it contains no secret."""
        self.checkers.check_output(process, text)
        self.notes.append(TraceNote(self.clock.monotonic(), process, text))

    def append_command(self, verb: OperatorAction, cluster: str, name: str = "") -> None:
        """Append an operator command about a cluster, or about its pod `name`, to the log."""
        event = OperatorCommanded(
            id=f"{verb}-{self.broker.streams[Stream.OBSERVATIONS].last}",
            verb=verb,
            cluster=cluster,
            namespace=NAMESPACE if name else "",
            name=name,
            by="simulation",
        )
        frame = ObservationFrame(cluster=OPERATOR, channel=verb, events=(event,))
        self.broker.store([(subjects.build_operator_subject(verb), codec.encode(frame))])

    async def run(self) -> None:
        """Run the clusters and all processes until cancelled.

        Raises:
            Crash: A process exited with an unexpected error.
        """
        for cluster in self.clusters.values():
            await cluster.set_up(self.plan.extra_namespaces)
        if self.plan.summarizes:
            # Agents read a short log from its beginning.
            tick = ObservationFrame(cluster=CLOCK, channel="", events=(Ticked(),))
            for _ in range(SHORT_LOG_MESSAGES):
                self.broker.store([(subjects.TICKS, codec.encode(tick))])
        async with asyncio.TaskGroup() as tasks:
            for cluster in self.clusters.values():
                tasks.create_task(cluster.run())
            for name, process in self.processes.items():
                tasks.create_task(self._run_process(name, process))

    def list_missing_leaders(self) -> list[str]:
        """List the roles that have no active leader: the scheduler, or the agent of a cluster."""
        with_leader = {
            agent.settings.cluster
            for agent in self.agents.values()
            if agent.context is not None and agent.context.observer.complete.is_set()
        }
        missing = [f"the agent of {name}" for name in self.clusters if name not in with_leader]
        if not any(scheduler.active for scheduler in self.schedulers.values()):
            missing.append("the scheduler")
        return missing

    def find_processes(self, name: str) -> list[str]:
        """Return the process called `name`, or all agent processes of the cluster called `name`."""
        if name in self.processes:
            return [name]
        return [process for process in self.processes if process.startswith(f"agent-{name}-")]

    def get_last_known_sequence(self, process: str, stream: Stream) -> int:
        """Return the last sequence number that a process's running instance has read or written."""
        return self._logs[process].known[stream]

    def mark_ahead_of_log(self, stream: Stream, last: int) -> None:
        """Mark the processes that know of a lost message, which must not append to the log again.

        The messages after sequence `last` are lost. A scheduler knows every message that it has
        read or
        written. An agent is only required to know the messages that it has written.
        """
        for name, log in self._logs.items():
            known = log.known if name in self.schedulers else log.written
            log.ahead_of_log = log.ahead_of_log or known[stream] > last

    def upgrade(self, process: str) -> None:
        """Make a process run the current version from its next start on.

        When all agents of a cluster have been upgraded, the cluster's webhook is upgraded as well.
        """
        self.upgraded.add(process)
        for name, cluster in self.clusters.items():
            if self.upgraded.issuperset(self.find_processes(name)):
                cluster.upgrade_webhook()

    def enable_fair_sharing(self) -> None:
        """Restart the running schedulers with fair sharing."""
        self.fair_sharing = True
        for name in self.schedulers:
            self.processes[name].kill(calls=0, down_s=1.0)

    # -- faults --------------------------------------------------------------------------------

    def disconnect(self, target: str) -> None:
        """Disconnect a process or a cluster's agents from NATS. An empty `target` means all."""
        for name in self.find_processes(target) if target else [""]:
            self._partitions[name] += 1
        self._update_connections()
        if not target:
            # An outage of NATS is a restart, in which the server loses its consumers.
            self.server.jetstream.forget_consumers()

    def reconnect(self, target: str) -> None:
        """Undo one call of `disconnect`. A process reconnects when no other partition is active."""
        for name in self.find_processes(target) if target else [""]:
            self._partitions[name] -= 1
        self._update_connections()

    def set_reachable(self, cluster: str, *, reachable: bool) -> None:
        """Connect a cluster to NATS, or disconnect it. `heal` does not undo this setting."""
        (self.unreachable.discard if reachable else self.unreachable.add)(cluster)
        self._update_connections()

    def pause(self, process: str) -> None:
        """Pause a process, and leave its connections open."""
        self._pauses[process] += 1
        if (instance := self.processes[process].instance) is not None:
            instance.pause()

    def resume(self, process: str) -> None:
        """Undo one call of `pause`. The process continues when no other pause is active."""
        self._pauses[process] -= 1
        if (instance := self.processes[process].instance) is not None and not self._pauses[process]:
            instance.resume()

    def heal(self) -> None:
        """End all faults, and start or resume all processes."""
        self.faults.clear()
        self._partitions.clear()
        self._pauses.clear()
        self._update_connections()
        for process in self.processes.values():
            process.bring_up()
            if process.instance is not None:
                process.instance.resume()

    # -- clusters ------------------------------------------------------------------------------

    def _create_cluster(self, plan: ClusterPlan) -> SimulatedCluster:
        random = self.create_random(plan.name)
        if plan.disks:
            return ClusterWithStorage(plan, self.clock, self.keys, random)
        if not self.plan.hidden_rules:
            return SimulatedCluster(plan, self.clock, self.keys, random)
        cluster = ClusterWithHiddenRules(plan, self.clock, self.keys, random, self.plan.probes)
        cluster.check_availability = partial(self._check_availability, plan.name)
        return cluster

    def _check_availability(self, cluster: str) -> str:
        """Return why the webhook of a cluster considers mcs unavailable, or an empty string.

        Raises:
            WebhookUnavailable: No agent of the cluster is running.
        """
        running = [name for name in self.find_processes(cluster) if name in self.agents]
        if not running:
            raise WebhookUnavailable
        if not self._can_reach_nats(running[0]):
            return "NATS is unreachable"
        is_active = any(scheduler.active for scheduler in self.schedulers.values())
        return "" if is_active else "no scheduler is active"

    # -- start of processes --------------------------------------------------------------------

    async def _run_process(self, name: str, process: Process) -> None:
        """Run a process, starting at the time when its cluster joins the federation."""
        join_times_s = [
            cluster.begins_s
            for cluster in self.plan.clusters
            if name in self.find_processes(cluster.name)
        ]
        await asyncio.sleep(max(join_times_s, default=0.0))
        await process.run()

    def _update_connections(self) -> None:
        """Open or break the NATS connection of each process to match the active partitions."""
        for name, log in self._logs.items():
            should_connect = self._can_reach_nats(name)
            if log.connection.connected and not should_connect:
                log.connection.cut()
            elif should_connect and not log.connection.connected:
                log.connection.mend()

    def _can_reach_nats(self, name: str) -> bool:
        if any(name in self.find_processes(cluster) for cluster in self.unreachable):
            return False
        return self._partitions[""] <= 0 and self._partitions[name] <= 0

    def _create_starter(self, name: str) -> Callable[[ProcessInstance], StartedProcess]:
        """Return the function that starts a new instance of the process `name`."""

        def start(instance: ProcessInstance) -> StartedProcess:
            log = self._create_log(instance, name)
            self._logs[name] = log
            # A partition or a pause also applies to an instance that starts while it is active.
            if not self._can_reach_nats(name):
                log.connection.cut()
            if self._pauses[name]:
                instance.pause()
            clock = SkewedClock(
                instance, self.clock, self._skew_random.uniform(-MAX_CLOCK_SKEW_S, MAX_CLOCK_SKEW_S)
            )
            numbers = itertools.count(1)

            def draw_id() -> str:
                return f"{instance.name}-{next(numbers)}"

            if name.startswith("scheduler"):
                return self._start_scheduler(name, instance, log, clock, draw_id)
            return self._start_agent(name, instance, log, clock, draw_id)

        return start

    def _create_log(self, instance: ProcessInstance, name: str) -> ProcessLog:
        if self.plan.adapter:
            return AdapterLog(instance, self.server, self.faults, self.observer, name)
        return FaultyLog(instance, self.broker, self.faults, self.observer, name)

    def _start_scheduler(
        self,
        name: str,
        instance: ProcessInstance,
        log: ProcessLog,
        clock: SkewedClock,
        draw_id: Callable[[], str],
    ) -> StartedProcess:
        timings, schema = self.plan.timings, self.plan.schema or SCHEMA
        was_supported = get_features(self._initial_agent_schema).fair_sharing
        is_fair = self.fair_sharing and (name in self.upgraded or was_supported)
        policy = Policy(
            fair_sharing=is_fair,
            weights=self.plan.weights if is_fair else {},
            score=self.plan.score,
            reserve_after_s=self.plan.reserve_after_s,
            restart_after_s=self.plan.restart_after_s,
            lost_after_s=self.plan.lost_after_s,
            stuck_after_s=timings.stuck_after_s,
            grow_after_s=timings.grow_after_s,
            grow_within_s=timings.grow_within_s,
            backoff_s=timings.backoff_s,
            backoff_max_s=timings.backoff_max_s,
            compact_every_s=10 if self.plan.trims else 0,
        )
        if self.plan.summarizes:
            policy = msgspec.structs.replace(policy, compact_every_s=10, summary_messages=5)
        settings = SchedulerSettings(
            policy=policy,
            resync_ask_s=5.0,
            snapshot_every_s=timings.snapshot_every_s,
            keep_s=10.0 if self.plan.trims else SchedulerSettings().keep_s,
            trim_every_s=2.0,
        )
        snapshots = FaultySnapshots(
            instance,
            log.connection,
            self.snapshots,
            self.faults,
            on_save=partial(self.checkers.record_snapshot, name),
        )
        scheduler = Scheduler(
            log,
            log,
            clock,
            settings,
            draw_id=draw_id,
            snapshots=snapshots,
            fork=InlineFork(),
            storage=log,
            schema=schema if name in self.upgraded else schema - 1,
        )
        self.schedulers[name] = scheduler

        def disconnect() -> None:
            log.disconnect()
            self.schedulers.pop(name, None)

        return StartedProcess(scheduler.run(), lambda: None, disconnect)

    def _start_agent(
        self,
        name: str,
        instance: ProcessInstance,
        log: ProcessLog,
        clock: SkewedClock,
        draw_id: Callable[[], str],
    ) -> StartedProcess:
        cluster = self.clusters[name.split("-")[1]]
        schema = cluster.plan.schema if name in self.upgraded else self._initial_agent_schema
        controllers = create_older_controllers(schema) if schema else CONTROLLERS
        has_pool = cluster.plan.machines and cluster.plan.declares_pool
        api = connect_faulty_cluster(instance, cluster.api, self.faults, self.observer, name)
        agent = Agent(
            AgentSettings(
                cluster=cluster.name,
                roles=cluster.plan.roles,
                lease=self.plan.timings.lease,
                pools=(cluster.machines.stated(),) if has_pool else (),
                reservable_percent=cluster.plan.reservable_percent,
            ),
            cluster=limit_permissions(api, schema),
            log=log,
            requests=log,
            sealing=PlainSealing(instance.name),
            clock=clock,
            draw_id=draw_id,
            controllers=controllers,
        )
        self.agents[name] = agent
        self.mechanisms.record_start(name)

        def disconnect() -> None:
            log.disconnect()
            self.agents.pop(name, None)

        return StartedProcess(agent.run(), agent.stop, disconnect)
