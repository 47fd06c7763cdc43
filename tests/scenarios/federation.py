"""A small federation in memory, and a record of what happens in it."""

import asyncio
import itertools

from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.errors import BadFrame
from mcs.events import codec
from mcs.kubernetes.kinds import NAMESPACES
from mcs.names import OPEN_NAMESPACE, Keys
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import AgentSettings, SchedulerSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.autoscaler import Autoscaler
from mcs.testing.event_log import MemoryBroker
from mcs.testing.kube_scheduler import KubeScheduler
from mcs.testing.kubelet import Kubelet
from mcs.testing.nodes import add_node
from mcs.testing.sealing import PlainSealing
from mcs.testing.virtual_time import VirtualClock
from mcs.testing.webhook import build_proxy_mutator
from tests.scenarios import descriptions
from tests.scenarios.connections import ClusterConnection, Instance, LogConnection

# A block ends when nothing was recorded for this long.
QUIET_S = 3.0
BOUND_S = 900.0


class ClusterInMemory:
    """A cluster, its nodes, its kubelets and its kube-scheduler."""

    def __init__(self, name, clock):
        self.api = MemoryCluster(name, clock)
        self.api.mutators.append(build_proxy_mutator(Keys(), home=name))
        self.nodes = []
        # These nodes have a kubelet.
        self.driven = []
        # These are the machines that the cluster's autoscaler can add.
        self.machines = None
        self.kube_scheduler = KubeScheduler(self.api, clock)
        self._clock = clock

    async def set_up(self):
        await self.api.create(NAMESPACES, {"metadata": {"name": "mcs-system"}})
        opted = {"metadata": {"labels": OPEN_NAMESPACE}}
        await self.api.patch(NAMESPACES, "default", opted)

    async def add_node(self, cpu, *, driven=True):
        name = f"n{len(self.nodes) + 1}"
        self.nodes.append(name)
        if driven:
            self.driven.append(name)
        room = {"cpu": cpu, "memory": "4Gi", "pods": "110"}
        await add_node(self.api, name, room, clock=self._clock)

    async def add_machine(self, name):
        self.driven.append(name)
        pool = self.machines
        await add_node(self.api, name, pool.allocatable, clock=self._clock, pool=pool.pool)

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            if self.machines is not None:
                scaler = Autoscaler(self.api, self._clock, self.machines, self.add_machine)
                tasks.create_task(scaler.run())
            tasks.create_task(Kubelet(self.api, self._clock, self.driven).run())
            tasks.create_task(self.kube_scheduler.run())


class Process:
    """A scheduler or an agent, and its instances."""

    def __init__(self, name, federation):
        self.name = name
        self.instance = self.log = self.service = None
        self._federation = federation
        self._numbers = itertools.count(1)

    def start(self):
        federation = self._federation
        instance = self.instance = Instance(self.name, federation.record)
        log = self.log = LogConnection(federation.broker, instance)
        identity, numbers = f"{self.name} {next(self._numbers)}", itertools.count(1)

        def draw_id():
            return f"{identity} {next(numbers)}"

        self.service = self._service(instance, log, draw_id)
        task = federation.run(self.service.run())
        instance.connections = (log, _Cancels(task))
        task.add_done_callback(lambda done: self._ended(done, instance))

    def kill(self):
        if not self.instance.dead:
            self._federation.record("!", self.name, "is killed")
            self.instance.kill()

    def _service(self, instance, log, draw_id):
        clock = self._federation.clock
        kind, _, name = self.name.partition(" ")
        if kind != "agent":
            return Scheduler(log, log, clock, SchedulerSettings(), draw_id=draw_id)
        machines = self._federation.clusters[name].machines
        pools = (machines.stated(),) if machines is not None else ()
        return Agent(
            AgentSettings(cluster=name, pools=pools),
            cluster=ClusterConnection(self._federation.clusters[name].api, instance),
            log=log,
            requests=log,
            sealing=PlainSealing(name),
            clock=clock,
            draw_id=draw_id,
            controllers=CONTROLLERS,
        )

    def _ended(self, task, instance):
        if instance.dead:
            self._federation.forget(task)
        if task.cancelled() or instance.dead:
            return
        error = task.exception()
        self._federation.record("!", self.name, f"has ended{f': {error!r}' if error else ''}")
        instance.dead = True
        self.log.disconnect()


class _Cancels:
    def __init__(self, task):
        self._task = task

    def disconnect(self):
        self._task.cancel()


class Federation:
    """Clusters, processes and a broker. `recorded` holds the output rows with their times."""

    def __init__(self):
        self.clock = VirtualClock()
        self.broker = MemoryBroker(self.clock)
        self.broker.observers.append(self)
        self.clusters = {}
        self.processes = {}
        self.recorded = []
        self.show_resyncs = False
        self._names = {}
        self._tasks = []

    async def add_cluster(self, name, machines=None):
        cluster = self.clusters[name] = ClusterInMemory(name, self.clock)
        cluster.machines = machines
        await cluster.set_up()
        self.run(cluster.run())
        return cluster

    def process(self, name):
        return self.processes.setdefault(name, Process(name, self))

    def run(self, work):
        task = asyncio.create_task(work)
        self._tasks.append(task)
        return task

    def record(self, *columns):
        self.recorded.append((self.clock.monotonic(), columns))

    def stored(self, _stream, message):
        """Record the events of a message that the broker has stored."""
        _, word, about = message.subject.split(".", 2)
        decode = codec.decode_decision if word == "dec" else codec.decode_observation
        try:
            frame, unknown = decode(message.subject, message.data)
        except BadFrame as error:
            self.record(word, about, f"unreadable: {error}")
            return
        for event in frame.events:
            text = descriptions.event_text(event, self._names, resyncs=self.show_resyncs)
            if text is not None:
                self.record(word, about, text)
        for event in unknown:
            self.record(word, about, f"{event.tag}: unknown to this version, skipped")

    def trimmed(self, _stream, first):
        self.record("!", "NATS", f"trims up to {first}")

    def lost(self, _stream, last):
        self.record("!", "NATS", f"lost the messages after {last}")

    async def quiet(self):
        """Wait until nothing was recorded for a while."""
        begun = self.clock.monotonic()
        while (now := self.clock.monotonic()) < begun + BOUND_S:
            last = max(begun, self.recorded[-1][0] if self.recorded else 0.0)
            if now + 1e-6 >= last + QUIET_S:
                return
            await self.clock.sleep(last + QUIET_S - now)
        raise AssertionError(f"it never became quiet: {self.recorded[-6:]}")

    def forget(self, task):
        """Discard the exception of a killed process's task, which can fail in many places."""
        self._tasks.remove(task)
        if not task.cancelled():
            task.exception()

    async def close(self):
        for process in self.processes.values():
            if process.instance is not None:
                process.instance.dead = True
        for task in self._tasks:
            task.cancel()
        results = await asyncio.gather(*self._tasks, return_exceptions=True)
        broken = [it for it in results if isinstance(it, BaseException)]
        assert all(isinstance(it, asyncio.CancelledError) for it in broken), broken
