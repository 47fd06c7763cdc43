"""With fair sharing, the pods that wait for a full source do not bypass the queue order.

The source has one node with 8 CPUs, which a plain pod fills. The waiting pods need 6 CPUs each.
"""

import asyncio
import contextlib
from collections import Counter

import pytest

from mcs.agent.holds.verifier import SETTLE_S
from mcs.agent.local_wait import backlog
from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.kubernetes.pod_state import PodState, find_hold, get_pod_state
from mcs.lifecycle.local_wait import NO_DECISION_S
from mcs.names import OPEN_NAMESPACE
from mcs.testing.nodes import add_node
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS

GATED, WAITING, HELD = PodState.GATED, PodState.WAITING, PodState.HELD


@pytest.fixture(autouse=True)
def limit_of_two(monkeypatch):
    monkeypatch.setattr(backlog, "MAX_UNGATED", 2)


def build_spec(cpu, **fields):
    container = {"name": "main", "image": "i", "resources": {"requests": {"cpu": cpu}}}
    return {"containers": [container], **fields}


@contextlib.asynccontextmanager
async def run_full_source(*, fair_sharing=True):
    async with Federation(Policy(fair_sharing=fair_sharing)).running() as world:
        room = {"cpu": "8", "memory": "8Gi", "pods": "110"}
        await add_node(world.source, "home", room, clock=world.clock)
        for name in "xyz":
            metadata = {"name": name, "labels": OPEN_NAMESPACE}
            await world.source.create(NAMESPACES, {"metadata": metadata})
        plain = {"metadata": {"name": "plain"}, "spec": build_spec("8", nodeName="home")}
        await world.source.create(PODS, plain, namespace="default")
        await asyncio.sleep(5)
        yield world


async def submit(world, namespace, count, cpu="6", prefix="p", **fields):
    for number in range(count):
        metadata = {"name": f"{prefix}{number}", "annotations": {KEYS.elect_annotation: ""}}
        manifest = {"metadata": metadata, "spec": build_spec(cpu, **fields)}
        await world.source.create(PODS, manifest, namespace=namespace)
    await asyncio.sleep(15)


async def count_states(world, namespace):
    pods = await world.source.list(PODS, namespace=namespace)
    return Counter(get_pod_state(pod, KEYS) for pod in pods.items)


async def test_the_next_pod_loses_its_gate_when_an_ungated_pod_leaves():
    async with run_full_source() as world:
        await submit(world, "x", 5)
        assert await count_states(world, "x") == {WAITING: 2, GATED: 3}

        for name in ("p0", "p1"):
            await world.source.delete(PODS, name, namespace="x")
        await asyncio.sleep(5)

        assert await count_states(world, "x") == {WAITING: 2, GATED: 1}


async def test_pods_are_held_only_while_another_namespace_waits():
    async with run_full_source() as world:
        await submit(world, "x", 3)
        await submit(world, "y", 1)
        assert await count_states(world, "x") == {HELD: 2, GATED: 1}
        assert await count_states(world, "y") == {HELD: 1}

        await world.source.delete(PODS, "p0", namespace="y")
        await asyncio.sleep(15)

        assert await count_states(world, "x") == {WAITING: 2, GATED: 1}


@pytest.mark.parametrize(
    ("fair_sharing", "fields"),
    [(False, {}), (True, {"cpu": "9"}), (True, {"schedulerName": "other"})],
)
async def test_pods_that_do_not_wait_for_a_share_all_lose_their_gates(fair_sharing, fields):
    async with run_full_source(fair_sharing=fair_sharing) as world:
        await submit(world, "x", 1)
        await submit(world, "y", 3, **fields)

        assert await count_states(world, "x") + await count_states(world, "y") == {WAITING: 4}


@pytest.mark.parametrize(("priority", "state"), [(1, WAITING), (-1, HELD)])
async def test_only_a_higher_priority_overtakes_held_pods(priority, state):
    async with run_full_source() as world:
        await submit(world, "x", 1)
        await submit(world, "y", 1)
        await submit(world, "z", 1, priority=priority, preemptionPolicy="Never")

        assert await count_states(world, "z") == {state: 1}


@pytest.mark.parametrize("fields", [{}, {"schedulingGates": [{"name": "example.com/last"}]}])
async def test_a_gate_stays_until_the_api_server_enforces_the_hold_that_replaces_it(fields):
    async with run_full_source() as world:
        await submit(world, "x", 1)
        await world.create(**fields)
        await world.wait_for(lambda pod: find_hold(pod, KEYS))

        await asyncio.sleep(SETTLE_S / 2)
        assert await count_states(world, "default") == {PodState.ORDINARY: 1, GATED: 1}
        await asyncio.sleep(SETTLE_S)
        assert await count_states(world, "default") == {PodState.ORDINARY: 1, HELD: 1}


async def test_holds_end_when_no_scheduler_is_active():
    async with run_full_source() as world:
        await submit(world, "x", 1)
        await submit(world, "y", 1)

        await world.kill_scheduler()
        await asyncio.sleep(2 * NO_DECISION_S)

        assert await count_states(world, "x") == {WAITING: 1}


async def test_a_pod_for_other_nodes_does_not_wait_for_a_backlog_to_lose_its_gate():
    async with run_full_source() as world:
        await submit(world, "x", 5)
        await submit(
            world, "x", 1, prefix="other", tolerations=[{"key": "gpu", "operator": "Exists"}]
        )

        assert await count_states(world, "x") == {WAITING: 3, GATED: 3}


async def test_a_smaller_pod_loses_its_gate_because_an_autoscaler_may_have_only_small_nodes():
    async with run_full_source() as world:
        await submit(world, "x", 5)
        await submit(world, "x", 2, cpu="5", prefix="small")

        assert await count_states(world, "x") == {WAITING: 3, GATED: 4}


def build_entry(namespace, *, awaits_node=False):
    return backlog.BacklogEntry(namespace, namespace, backlog.Similarity(0, b"", awaits_node))


def test_few_pods_are_held_however_many_namespaces_wait():
    pods = backlog.SourceBacklog(lambda _: None)
    for number in range(300):
        pods.update(str(number), build_entry(f"n{number // 3}"), is_gated=True)

    assert [n for n in range(300) if pods.try_admit(str(n))] == list(range(0, 48, 3))


def test_a_large_ungated_backlog_is_held_only_once_it_has_shrunk():
    requeued = set()
    pods = backlog.SourceBacklog(requeued.add)
    for number in range(100):
        pods.update(str(number), build_entry("x"))
    pods.update("other", build_entry("y"), is_gated=True)
    assert not pods.must_wait_for_share("99")
    assert not requeued

    for number in range(70):
        pods.update(str(number), None)

    assert pods.must_wait_for_share("99")
    assert "99" in requeued


def test_each_round_of_an_autoscaler_sees_four_times_as_many_pods():
    pods, rounds = backlog.SourceBacklog(lambda _: None), []
    gated = {*map(str, range(42))}
    for uid in gated:
        pods.update(uid, build_entry("x"), is_gated=True)

    while admitted := {uid for uid in gated if pods.try_admit(uid)}:
        rounds.append(len(admitted))
        gated -= admitted
        for uid in admitted:
            pods.update(uid, build_entry("x", awaits_node=True))

    assert rounds == [2, 8, 32]
