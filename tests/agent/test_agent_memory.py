"""An agent's memory stays flat while pods come and go, and while it loses and regains its Lease.

The tests measure everything that is reachable from each agent, so they also find a leak in a
structure that is added later. A failure names the attributes that grew.
"""

import asyncio
import functools
import itertools
import logging
import operator
from collections import Counter

import pytest

from mcs.agent.agent import Agent
from mcs.agent.executor import retention
from mcs.agent.feedback import feedback, unelected
from mcs.errors import Forbidden, Unreachable
from mcs.kubernetes.kinds import CONFIG_MAPS, LEASES, PODS, SERVICES
from mcs.runtime import event_recorder
from mcs.runtime.counters import COUNTERS
from mcs.runtime.workqueue import QUEUES, WorkQueue
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import MemoryBroker
from mcs.testing.stream import MemoryStream
from mcs.testing.virtual_time import run_virtually
from tests.agent.reachable_objects import measure_reachable
from tests.scenarios.federation import Federation
from tests.scenarios.interpreter import Interpreter
from tools.polling import eventually

RETENTION_S = 10.0
SETTLE_S = 40.0  # Longer than all retention periods and grace periods together.
LAST_ITEM_SIZE = 100
NOT_IN_THE_AGENT = (
    asyncio.AbstractEventLoop,
    logging.Logger,
    Federation,
    MemoryBroker,
    MemoryCluster,
    MemoryStream,
)


@pytest.fixture(autouse=True)
def short_retention(monkeypatch):
    """Shorten the retention periods, and shrink the bounded caches so that a warm-up fills them."""
    monkeypatch.setattr(retention, "RETENTION_S", RETENTION_S)
    monkeypatch.setattr(feedback, "CLEANUP_INTERVAL_S", RETENTION_S)
    monkeypatch.setattr(event_recorder, "MAX_NAMES", 1)
    monkeypatch.setattr(unelected, "MAX_REMEMBERED_PODS", 1)
    # An idle worker still refers to its last key, so the warm-up must use every worker.
    create_queue = WorkQueue.__init__

    def create_small_queue(*arguments, workers, **options):
        create_queue(*arguments, workers=min(workers, 3), **options)

    monkeypatch.setattr(WorkQueue, "__init__", create_small_queue)


class Workload:
    """Creates pods in c1 that end in every way that the agents of c1 and c2 must handle."""

    def __init__(self):
        self._interpreter = Interpreter()
        self.federation = self._interpreter.federation
        self._numbers = itertools.count()

    async def start(self):
        await self.run_commands(
            "cluster c1: 1 node of 100 cpu", "cluster c2: 1 node of 100 cpu", "all start"
        )
        self.source, self.target = (self.federation.clusters[name].api for name in ("c1", "c2"))
        self.target.validators.append(_reject_marked_pods)
        for cluster in (self.source, self.target):
            cluster.after = self._delay_response
        await self.run_commands("wait 10s")

    async def _delay_response(self, request):
        """Let the watch report some writes before their response arrives, as API servers may."""
        if request.kind is PODS and "slow" in request.name:
            await asyncio.sleep(2)

    async def run_commands(self, *commands):
        for command in commands:
            await self._interpreter._do(command)

    async def run_pods(self, copies):
        """Run that many pods with each ending, and wait until the agents may forget them."""
        endings = (
            self._run_to_completion,
            self.delete_while_running,
            self._delete_while_pending,
            self._get_rejected,
            self._get_evicted,
            self._get_slow_responses,
            self._get_an_event_while_ending,
            self._remove_the_finalizer,
            self._use_a_config_map_and_a_service,
        )
        async with asyncio.TaskGroup() as tasks:
            for ending in endings * copies:
                tasks.create_task(ending())
        await self._leave_the_source(copies)
        await self.run_commands(f"wait {SETTLE_S}s")
        for cluster in (self.source, self.target):
            assert not (await cluster.list(PODS)).items

    async def run_pods_without_a_scheduler(self, copies):
        """Create and delete pods that never get a decision."""
        await self.run_commands("kill scheduler-1")
        names = [await self._create("only=c2") for _ in range(copies)]
        await self.run_commands(f"wait {2 * feedback.NO_DECISION_S}s")
        for name in names:
            await self._force_delete(name)
        await self.run_commands("wait 1s", "start scheduler-1")

    async def end_term(self, name):
        """Let an agent lose its Lease, and wait until it leads again."""
        agent = self.federation.processes[f"agent {name}"].service
        validators = self.federation.clusters[name].api.validators
        validators.append(_reject_leases)
        await eventually(lambda: agent.context is None, what="the term ends")
        validators.remove(_reject_leases)
        await eventually(lambda: agent.context is not None, what="a new term begins")

    async def measure_agents(self):
        """Measure both agents, their tasks, and what they keep for the whole process.

        Returns:
            Samples from one heartbeat period, since the size of some buffers depends on its phase.
        """
        samples = []
        for _ in range(5):
            await self.run_commands("wait 1s")
            tasks = asyncio.all_tasks()
            agents = [task for task in tasks if task.get_coro().cr_code is Agent.run.__code__]
            assert len(agents) == 2
            roots = {"agents": agents, "COUNTERS": COUNTERS, "QUEUES": QUEUES}
            sizes = measure_reachable(roots, excluded=NOT_IN_THE_AGENT)
            samples.append(sizes + Counter({"running tasks": len(tasks)}))
        return samples

    async def _create(self, options, prefix="pod"):
        name = f"{prefix}-{next(self._numbers)}"
        await self.run_commands(f"create c1 default/{name} {options}")
        return name

    async def _delete_later(self, *names):
        await self.run_commands("wait 10s", *(f"delete c1 default/{name}" for name in names))

    async def _wait_for_phase(self, name, phase):
        async def has_phase():
            return (await self.source.get(PODS, name, namespace="default")).status.phase == phase

        await eventually(has_phase, what=f"{name} is {phase}")

    async def _force_delete(self, name):
        patch = {"metadata": {"finalizers": None}}
        await self.source.patch(PODS, name, patch, namespace="default")
        await self.source.delete(PODS, name, namespace="default", grace_s=0)

    async def _run_to_completion(self):
        for cluster, (code, phase) in itertools.product(
            ("c1", "c2"), ((0, "Succeeded"), (1, "Failed"))
        ):
            name = await self._create(f"only={cluster} for=1s exit={code}")
            await self._wait_for_phase(name, phase)
            await self.run_commands(f"delete c1 default/{name}")

    async def delete_while_running(self):
        await self._delete_later(await self._create("only=c1"), await self._create("only=c2"))

    async def _delete_while_pending(self):
        await self._delete_later(
            await self._create("cpu=1000"),
            await self._create("gate=example.com/hold"),
            await self._create("only=c2 config=missing"),
        )

    async def _get_rejected(self):
        await self._delete_later(await self._create("only=c2", prefix="rejected"))

    async def _leave_the_source(self, copies):
        """Fill the node of c1 before new pods are bound to it, so that they move to c2."""
        await self.run_commands("mcs cluster cordon c2", "wait 10s")
        await self.run_commands("kube-scheduler of c1 needs 0.1s to notice a change")
        await self.run_commands("create c1 kube-system/filler cpu=100 elected=no")
        names = [await self._create("cpu=1") for _ in range(copies)]
        await self.run_commands("wait 1s", "mcs cluster uncordon c2")
        for name in names:
            await self._wait_for_phase(name, "Running")
        ledger = self.federation.processes["scheduler-1"].service.state.ledger
        moved = [each.name for each in ledger.placements.values() if each.attempt == 2]
        assert set(names) <= set(moved)
        await self.run_commands("delete c1 kube-system/filler")
        await self._delete_later(*names)

    async def _get_evicted(self, prefix="pod"):
        name = await self._create("only=c2", prefix)
        await self._wait_for_phase(name, "Running")
        await self.run_commands(f"delete c2 default/c1-default-{name} grace=0s")

    async def _get_slow_responses(self):
        name = await self._create("only=c2 for=1s", prefix="slow")
        await self._get_evicted(prefix="slow")
        await self._wait_for_phase(name, "Succeeded")
        await self.run_commands(f"delete c1 default/{name}")

    async def _get_an_event_while_ending(self):
        name = await self._create("only=c2")
        await self._wait_for_phase(name, "Running")
        await self.run_commands(
            f"event c2 default/c1-default-{name}: Normal Killing Stopping container main",
            f"delete c1 default/{name} grace=0s",
        )

    async def _remove_the_finalizer(self):
        name = await self._create("only=c2")
        await self._wait_for_phase(name, "Running")
        await self._force_delete(name)

    async def _use_a_config_map_and_a_service(self):
        shared = f"shared-{next(self._numbers)}"
        metadata = {"name": shared}
        await self.source.create(CONFIG_MAPS, {"metadata": metadata}, namespace="default")
        spec = {"selector": {"app": shared}, "ports": [{"port": 80}]}
        await self.source.create(
            SERVICES, {"metadata": metadata, "spec": spec}, namespace="default"
        )
        name = await self._create(f"only=c2 config={shared}")
        labels = {"metadata": {"labels": {"app": shared}}}
        await self.source.patch(PODS, name, labels, namespace="default")
        await self._wait_for_phase(name, "Running")
        await self._delete_later(name)
        for kind in (CONFIG_MAPS, SERVICES):
            await self.source.delete(kind, shared, namespace="default")


def _reject_marked_pods(request):
    if request.verb == "create" and request.kind is PODS and "rejected" in request.name:
        raise Forbidden("denied by a policy", code=403, reason="Forbidden")


def _reject_leases(request):
    if request.kind is LEASES:
        raise Unreachable("the API server is too slow")


def _assert_flat(before, after, *, leak):
    """Fail if something holds `leak` more references in all later samples than in any before."""
    growth = functools.reduce(operator.and_, after) - functools.reduce(operator.or_, before)
    leaks = {
        holder: count
        for holder, count in growth.items()
        # The variables of a loop still refer to the last item, whose size varies.
        if count >= leak + (LAST_ITEM_SIZE if holder.startswith(("variables", "tasks")) else 0)
    }
    assert leaks == {}


def test_agent_memory_does_not_grow_over_many_local_and_remote_pods():
    rounds, copies = 2, 3

    async def scenario():
        workload = Workload()
        await workload.start()
        sizes = []
        for count in (1, rounds):
            for _ in range(count):
                await workload.run_pods_without_a_scheduler(copies)
                await workload.run_pods(copies)
            sizes.append(await workload.measure_agents())
        await workload.federation.close()
        return sizes

    # A leak keeps at least one reference for each pod with the ending that causes it.
    _assert_flat(*run_virtually(scenario()), leak=rounds * copies)


def test_agent_memory_does_not_grow_over_many_changes_of_leadership():
    terms = 8

    async def scenario():
        workload = Workload()
        await workload.start()
        sizes = []
        for count in (2, terms):
            for _ in range(count):
                await asyncio.gather(workload.end_term("c1"), workload.end_term("c2"))
                await workload.delete_while_running()
            await workload.run_commands(f"wait {SETTLE_S}s")
            sizes.append(await workload.measure_agents())
        await workload.federation.close()
        return sizes

    # Both agents have that many terms.
    _assert_flat(*run_virtually(scenario()), leak=2 * terms)
