"""Running processes, stored messages and Leases are evidence that messages were lost."""

import asyncio

from mcs.ports import Stream
from mcs.testing.virtual_time import run_virtually
from simulator.losses import MessageLoss
from simulator.world import World
from tests.simulator.plans import FAULT_FREE_PLAN

DEC, OBS = Stream.DECISIONS, Stream.OBSERVATIONS


def probe_after(seconds, probe):
    """Run a world for `seconds`, and return the result of `probe`."""

    async def main():
        world = World(FAULT_FREE_PLAN)
        running = asyncio.create_task(world.run())
        await asyncio.sleep(seconds)
        result = probe(world)
        running.cancel()
        await asyncio.wait({running})
        return result

    return run_virtually(main())


def lost(world, stream, count):
    return MessageLoss(world, stream, world.broker.streams[stream].last - count)


def test_a_message_loss_counts_as_detectable_while_a_process_that_read_the_message_is_alive():
    def probe(world):
        loss = lost(world, DEC, 1)
        before = loss.evidence
        world.processes["scheduler-1"].instance.kill()
        return before, loss.evidence

    before, later = probe_after(10, probe)
    assert "scheduler-1#1" in before
    assert set(before) - set(later) == {"scheduler-1#1"}


def test_a_message_loss_counts_as_detectable_if_other_messages_or_leases_refer_to_it():
    def probe(world):
        losses = [lost(world, DEC, 8), lost(world, OBS, 20)]
        for process in world.processes.values():
            process.instance.kill()
        return [loss.evidence for loss in losses]

    decisions, observations = probe_after(20, probe)
    # The heartbeats of agents refer to the last decision that they have read.
    assert any(each.startswith("OBSERVATIONS") for each in decisions)
    assert any(each.startswith("DECISIONS") for each in observations)
    assert {"the Lease of c1", "the Lease of c2"} <= {*decisions}
    assert {"the Lease of c1", "the Lease of c2"} <= {*observations}


def test_the_loss_of_messages_that_no_process_has_read_is_undetectable():
    def probe(world):
        last = world.broker.streams[DEC].last
        world.broker.store([("mcs.dec._._", b"read by nobody yet")])
        return MessageLoss(world, DEC, last).evidence

    assert probe_after(10, probe) == []
