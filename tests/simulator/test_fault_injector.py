"""Faults take effect when injected, and end after their duration or with the fault phase."""

import asyncio

import pytest

from mcs.errors import BadFrame as BadFrameError
from mcs.errors import Unreachable
from mcs.events import codec
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import ResyncStarted, Ticked
from mcs.kubernetes.kinds import NODES
from mcs.ports import Stream
from mcs.testing.virtual_time import run_virtually
from simulator.campaign import suppress_logging
from simulator.fault_injector import FaultInjector, build_bad_frame, forge_frame
from simulator.fault_phase import FaultPhase
from simulator.plan import (
    FORGED_KINDS,
    ApiDown,
    ApiErrors,
    BadAppends,
    BadFrame,
    BreakWatches,
    LoseTail,
    NatsDown,
    NoPods,
    Partition,
    Pause,
    Silence,
    SlowDelivery,
)
from simulator.plan_generator import generate_plan
from simulator.runner import run
from simulator.world import World
from tests.defects.table import DEFECTS
from tests.simulator.plans import FAULT_FREE_PLAN


def probe_during_fault(item, probe, *, at_s=1.0):
    """Inject a fault, and return the results of `probe` after `at_s` seconds and after its end."""

    async def main():
        world, fault_phase = World(FAULT_FREE_PLAN), FaultPhase()
        running = asyncio.create_task(world.run())
        await asyncio.sleep(3)
        injection = asyncio.create_task(FaultInjector(world, fault_phase).inject(item))
        await asyncio.sleep(at_s)
        during = probe(world)
        await injection
        after = probe(world)
        assert world.faults.counts[type(item).__name__] == 1
        running.cancel()
        await asyncio.wait({running})
        return during, after

    return run_virtually(main())


def connected(world):
    return {name: connection.connection.connected for name, connection in world._logs.items()}


def test_partition_disconnects_only_the_named_processes():
    during, after = probe_during_fault(Partition(at_s=0, who="c1", for_s=5), connected)
    assert during == {"scheduler-1": True, "agent-c1-1": False, "agent-c2-1": True}
    assert all(after.values())
    during, _ = probe_during_fault(Partition(at_s=0, who="scheduler-1", for_s=5), connected)
    assert during == {"scheduler-1": False, "agent-c1-1": True, "agent-c2-1": True}


def test_nats_outage_disconnects_every_process():
    during, after = probe_during_fault(NatsDown(at_s=0, for_s=5), connected)
    assert not any(during.values())
    assert all(after.values())


def test_failure_rates_apply_only_while_the_fault_is_active():
    for item, probe in (
        (BadAppends(at_s=0, process="p", for_s=5, rate=20), lambda w: w.faults.appends.get("p")),
        (ApiErrors(at_s=0, cluster="c1", for_s=5, rate=20), lambda w: w.faults.api.get("c1")),
    ):
        assert probe_during_fault(item, probe) == (20, None)
    closed = NoPods(at_s=0, cluster="c1", for_s=5, stored=True)
    assert probe_during_fault(closed, lambda world: world.faults.no_pods.get("c1")) == (True, None)
    slow = SlowDelivery(at_s=0, process="p", for_s=5, delay_s=0.5)
    assert probe_during_fault(slow, lambda world: world.faults.delivery_s.get("p")) == (0.5, None)


def test_the_lose_tail_fault_removes_the_last_messages_of_a_stream():
    def last(world):
        return world.broker.streams[Stream.OBSERVATIONS].last

    item = LoseTail(at_s=0, stream="OBSERVATIONS", count=3, for_s=1)
    before, after = probe_during_fault(item, last, at_s=0.1)
    assert after == before - 3


def test_paused_scheduler_runs_no_cycles():
    async def main():
        world, fault_phase = World(FAULT_FREE_PLAN), FaultPhase()
        running = asyncio.create_task(world.run())
        await asyncio.sleep(5)
        scheduler = world.schedulers["scheduler-1"]
        pausing = FaultInjector(world, fault_phase).inject(
            Pause(at_s=0, process="scheduler-1", for_s=60)
        )
        task = asyncio.create_task(pausing)
        await asyncio.sleep(1)
        cycle = scheduler.state.cycle
        await asyncio.sleep(20)
        assert scheduler.state.cycle == cycle
        fault_phase.over.set()
        await task
        await asyncio.sleep(5)
        assert scheduler.state.cycle > cycle
        running.cancel()
        await asyncio.wait({running})

    run_virtually(main())


def test_watches_recover_after_an_api_outage_and_after_being_broken():
    async def main():
        world, fault_phase = World(FAULT_FREE_PLAN), FaultPhase()
        running = asyncio.create_task(world.run())
        await asyncio.sleep(1)
        cluster = world.clusters["c1"].api
        faults = FaultInjector(world, fault_phase)
        down = asyncio.create_task(faults.inject(ApiDown(at_s=0, cluster="c1", for_s=5)))
        await asyncio.sleep(1)
        with pytest.raises(Unreachable):
            await cluster.list(NODES)
        await down
        assert (await cluster.list(NODES)).items
        watches = cluster.watches
        await asyncio.sleep(15)
        watches = cluster.watches
        assert watches > 0
        await faults.inject(BreakWatches(at_s=0, cluster="c1", compact=True))
        assert cluster.watches == 0
        await asyncio.sleep(15)
        assert cluster.watches == watches
        running.cancel()
        await asyncio.wait({running})

    run_virtually(main())


def test_the_malformed_frames_that_the_fault_injector_writes_cannot_be_decoded():
    refused = 0
    for kind in range(FORGED_KINDS[0]):
        subject, data = build_bad_frame(BadFrame(at_s=0, cluster="c1", kind=kind))
        assert subject.startswith("mcs.obs.c1.")
        try:
            codec.decode_observation(subject, data)
        except BadFrameError:
            refused += 1
    # The sixth frame is well formed, but has an epoch that never existed.
    assert refused == 5


def test_the_fault_injector_forges_frames_by_modifying_real_frames():
    def frame(at, number, source="c1", epoch=1, event=None):
        frame = ObservationFrame(
            cluster=source,
            epoch=epoch,
            channel="capacity",
            number=number,
            events=(event or Ticked(),),
        )
        return f"mcs.obs.{at}.capacity", codec.encode(frame)

    async def main():
        broker = World(FAULT_FREE_PLAN).broker
        items = [BadFrame(at_s=0, cluster="c1", kind=kind) for kind in FORGED_KINDS]
        assert [forge_frame(item, broker) for item in items] == [None, None, None]
        broker.store([("mcs.obs.c1.capacity", b"nothing")])
        broker.store([frame("c1", 3)])
        broker.store([frame("c2", 8, "c2", 2)])
        broker.store([frame("c1", 7, epoch=999)])
        again, beyond, misrouted = (forge_frame(item, broker) for item in items)
        assert again == frame("c1", 3)
        assert beyond == frame("c1", 8)
        broker.store([frame("c1", 4)])
        begins = codec.decode_observation(*forge_frame(items[1], broker))[0]
        assert (begins.number, begins.events[0]) == (9, ResyncStarted(reason="forged"))
        broker.store([frame("c1", 5, event=ResyncStarted(reason="on request"))])
        begins = codec.decode_observation(*forge_frame(items[1], broker))[0]
        assert (begins.number, begins.events[0]) == (10, ResyncStarted(reason="forged"))
        subject, data = misrouted
        assert subject == "mcs.obs.c1.capacity"
        frame_of_c2 = codec.decode_observation("mcs.obs.c2.capacity", data)[0]
        assert (frame_of_c2.number, frame_of_c2.previous) == (9, digest(*frame("c2", 8, "c2", 2)))
        with pytest.raises(BadFrameError):
            codec.decode_observation(subject, data)

    run_virtually(main())


def test_simulated_packet_loss_exposes_a_deliberately_broken_reader_that_ignores_gaps():
    plan = generate_plan(15)
    silences = tuple(item for item in plan.faults if isinstance(item, Silence))
    plan = plan.replace(faults=silences, adapter=True)
    defect = DEFECTS["a reader overlooks messages lost on an unresponsive connection"]

    with suppress_logging(), defect.switched_on():
        assert run(plan).invariant == "I6"
    assert run(plan).failure == ""
