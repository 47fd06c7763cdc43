"""No pod runs twice, is forgotten or is wrongly deleted when a process is killed.

The tests kill and restart each process in every phase of a pod, while other pods are created and
deleted. After a kill, an agent's Lease has to expire. Most tests shorten that wait with `expire`,
and one checks that a standby waits for it.
"""

import asyncio
import contextlib
import itertools
import os
from random import Random

import pytest

from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log, check_pods, unfinished
from tests.control_planes.pod_recorder import PodRecorder
from tests.control_planes.pods import path, pod
from tools.federation import Federation

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    # When a server is killed during a TLS handshake, Python's ssl leaks the socket.
    pytest.mark.filterwarnings("ignore:.*SSLSocket:pytest.PytestUnraisableExceptionWarning"),
]

SEED = int(os.environ.get("MCS_TEST_SEED", "1"))
LEASE = "/apis/coordination.k8s.io/v1/namespaces/mcs-system/leases/mcs-agent"
# A create request of a killed agent may stay in flight for up to 65 s.
SETTLED_S = 120.0
# A pod gets this long to reach the phase in which a process is killed.
REACHED_S = 90.0


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", environment={"MCS_HEARTBEAT": "1"})

    async def start():
        await federation.start()
        for plane in federation.planes.values():
            # There are deliberately too few nodes, so that some pods wait.
            await plane.add_nodes(2, cpu="2")

    asyncio.run(start())
    yield federation
    federation.close()


@pytest.fixture
def recorder(federation):
    recorder = PodRecorder(federation.planes)
    recorder.begin()
    yield recorder
    recorder.end()


class Stream:
    """Creates and deletes elected pods in c1, and records them."""

    def __init__(self, federation, recorder, namespace, chance):
        self.deleted = set()
        self.created = []
        self._federation, self._recorder = federation, recorder
        self._namespace, self._chance = namespace, chance
        self._numbers = itertools.count(1)

    @property
    def source(self):
        return self._federation.planes["c1"]

    async def add(self, *, cluster="", run_for="", **fields):
        """Create a pod, retrying while its API server or webhook is down, and return its uid."""
        name = f"p{next(self._numbers)}"
        body = pod(
            name, namespace=self._namespace, cluster=cluster, run_for=run_for, cpu="300m", **fields
        )

        async def create():
            # Outages raise many kinds of errors, and the timeout reports a persistent one.
            with contextlib.suppress(Exception):
                await self.source.api.create(path(self._namespace), body)
            found = [record for record in self.records() if record.name == name]
            return found[0].uid if found else ""

        uid = await self._federation.wait(f"{name} created", create, 90)
        self.created.append(uid)
        return uid

    async def some(self, count):
        """Create some pods of different kinds."""
        for _ in range(count):
            lasts = self._chance.choice(["", "1s", "3s"])
            await self.add(cluster=self._chance.choice(["", "c1", "c2"]), run_for=lasts)

    async def delete(self, uid):
        """Request a proxy's deletion, retrying while its API server is down."""
        self.deleted.add(uid)
        name = self._recorder.records[uid].name

        async def ask():
            with contextlib.suppress(Exception):
                await self.source.api.delete(path(self._namespace, name))
            return self._recorder.records[uid].deleting or self._recorder.records[uid].gone

        await self._federation.wait(f"{name} asked to go", ask, 90)

    async def thin(self, *, leave):
        """Delete running pods until `leave` of them are left, which frees capacity."""
        running = [
            record for record in self.records() if record.phase == "Running" and not record.deleting
        ]
        self._chance.shuffle(running)
        await asyncio.gather(*(self.delete(record.uid) for record in running[leave:]))

    def records(self):
        return self._recorder.proxies(self._namespace)

    async def settle(self):
        """Wait until I2 holds for every pod; then check the other invariants."""
        try:
            await self._federation.wait("settled", lambda: not self.problems(), SETTLED_S)
        except TimeoutError as error:
            error.add_note("\n".join(self.problems()))
            error.add_note(await self._federation.mcs("log", "--since", "10m"))
            error.add_note(await self._federation.mcs("status", "--json"))
            for plane in self._federation.planes.values():
                error.add_note(await plane.kubectl("get", "pods", "-n", self._namespace, "-o=yaml"))
            raise
        audit = await check_log(self._federation)
        check_pods(self._recorder, audit, namespace=self._namespace, deleted=self.deleted)
        return audit

    def problems(self):
        seen = {record.uid for record in self.records()}
        missing = [f"{uid} is not seen" for uid in self.created if uid not in seen]
        return missing + unfinished(self._recorder, self._namespace)


MOMENTS = ("created", "placed", "delegate", "bound", "running", "ending", "deleting")
PARTS = ("scheduler", "source agent", "target agent", "nats", "source API", "target API")


def process_of(federation, part):
    return {
        "scheduler": federation.scheduler,
        "source agent": federation.agents["c1"],
        "target agent": federation.agents["c2"],
        "nats": federation.nats,
        "source API": federation.planes["c1"].processes["apiserver"],
        "target API": federation.planes["c2"].processes["apiserver"],
    }[part]


async def reach(moment, federation, recorder, stream):
    """Bring a new pod into this phase of its life."""
    if moment == "placed":
        return await reach_placed(federation, stream)
    lasts = {"ending": "1s", "deleting": ""}.get(moment, "2s")
    stop = {"kwok.mcs/stop-after": "2s"} if moment == "deleting" else {}
    uid = await stream.add(cluster="c2", run_for=lasts, annotations=stop)

    def delegates():
        return recorder.delegates(uid)

    match moment:
        case "created":
            return None
        case "delegate":
            await federation.wait("a delegate", delegates, REACHED_S)
        case "bound":
            await federation.wait(
                "a bound delegate", lambda: any(each.node for each in delegates()), REACHED_S
            )
        case "running":
            # On a busy machine, the pod may have run and ended between two polls.
            started = ("Running", "Succeeded")
            await federation.wait(
                "a running proxy", lambda: recorder.records[uid].phase in started, REACHED_S
            )
        case "ending":
            await federation.wait(
                "an ended delegate", lambda: any(each.ended for each in delegates()), REACHED_S
            )
        case "deleting":
            await federation.wait(
                "a running proxy", lambda: recorder.records[uid].phase == "Running", REACHED_S
            )
            await stream.delete(uid)
            await federation.wait(
                "a delegate being deleted",
                lambda: any(each.deleting for each in delegates()),
                REACHED_S,
            )
    return None


async def reach_placed(federation, stream):
    """Wait for a placement without a delegate: the target's agent is paused until the kill."""
    federation.agents["c2"].pause()
    uid = await stream.add(cluster="c2", run_for="2s")

    async def decided():
        found = await federation.events("--since", "2m")
        return any(
            each["event"]["type"] == "pod.placed" and each["event"]["uid"] == uid for each in found
        )

    await federation.wait("placed", decided, REACHED_S)


async def expire(federation, cluster):
    """Let the Lease of a killed agent expire at once."""
    await federation.planes[cluster].api.merge(LEASE, {"spec": {"leaseDurationSeconds": 1}})


async def wake_kube_scheduler(federation, cluster):
    """Restart kube-scheduler, which polls a restarted API server only every half minute."""
    process = federation.planes[cluster].processes["scheduler"]
    process.kill()
    await process.start()


@pytest.mark.parametrize("part", PARTS)
async def test_a_process_killed_in_any_phase_of_a_pod_loses_nothing(federation, recorder, part):
    chance = Random(f"{SEED} {part}")
    namespace = "killed-" + part.replace(" ", "-").lower()
    await opt_in(federation, namespace)
    stream = Stream(federation, recorder, namespace, chance)
    process, target_agent = process_of(federation, part), federation.agents["c2"]

    for moment in chance.sample(MOMENTS, len(MOMENTS)):
        await stream.some(2)
        await reach(moment, federation, recorder, stream)
        process.kill()
        if target_agent.running:
            target_agent.resume()
        created_meanwhile = asyncio.create_task(stream.some(2))
        if part in {"source agent", "target agent"}:
            await expire(federation, "c1" if part == "source agent" else "c2")
        await process.start()
        if part.endswith("API"):
            await wake_kube_scheduler(federation, "c1" if part == "source API" else "c2")
        await created_meanwhile
        await stream.thin(leave=3)
    if part.endswith("API"):
        # After so many outages, the controllers would back off for a minute in the next test.
        plane = federation.planes["c1" if part == "source API" else "c2"]
        plane.processes["controller-manager"].kill()
        await plane.processes["controller-manager"].start()

    await stream.settle()
    for cluster in "c1", "c2":
        await federation.planes[cluster].kubectl("delete", "namespace", namespace, "--wait=false")


async def test_a_standby_scheduler_takes_over_and_places_nothing_twice(federation, recorder):
    namespace = "two-schedulers"
    await opt_in(federation, namespace)
    stream = Stream(federation, recorder, namespace, Random(SEED))
    await stream.some(3)
    before = (await stream.settle()).terms
    await federation.add_scheduler()

    creating = asyncio.create_task(stream.some(8))
    federation.scheduler.kill()
    await creating
    assert (await stream.settle()).terms == before + 1

    # The restarted scheduler becomes a standby.
    await federation.scheduler.start()
    await stream.some(3)
    assert (await stream.settle()).terms == before + 1
    await asyncio.gather(
        *(stream.delete(record.uid) for record in stream.records() if not record.ended)
    )
    await stream.settle()


@pytest.mark.parametrize("how", ["killed", "frozen"])
async def test_a_standby_agent_takes_over(federation, recorder, how):
    """A paused leader resumes after its Lease expired, and must not act on its old state."""
    namespace = f"two-agents-{how}"
    await opt_in(federation, namespace)
    stream = Stream(federation, recorder, namespace, Random(SEED))
    await stream.some(3)
    first = federation.agents["c2"]
    epoch = await leader(federation)
    second = await federation.add_agent("c2")
    try:
        if how == "killed":
            first.kill()
        else:
            first.pause()
        await stream.some(4)
        await federation.wait("a successor", lambda: changed(federation, epoch), 60)
        if how == "frozen":
            first.resume()
        await stream.some(4)
        await stream.thin(leave=0)
        await stream.settle()
        await first.start()
    finally:
        # A graceful stop releases the Lease.
        second.stop()
    await stream.add(cluster="c2", run_for="1s")
    await stream.settle()


async def leader(federation):
    """Return the holder of c2's Lease."""
    return (await federation.planes["c2"].api.get(LEASE))["spec"].get("holderIdentity", "")


async def changed(federation, before):
    return await leader(federation) not in {"", before}
