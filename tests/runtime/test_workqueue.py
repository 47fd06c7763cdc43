"""A work queue processes keys in order, each key by one worker at a time."""

import asyncio

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import Busy, LogLost, Unreachable
from mcs.runtime import workqueue
from mcs.runtime.counters import COUNTERS
from mcs.runtime.workqueue import QUEUES, WorkQueue
from tests.support.clocks import HandClock
from tests.support.members import running, settled
from tools.polling import eventually


class Worker:
    """A reconciler that records its keys and blocks until `gate` is set."""

    def __init__(self, workers=2, outcomes=()):
        self.seen, self.at_once, self.most = [], 0, 0
        self.gate = asyncio.Event()
        self.gate.set()
        self.outcomes = list(outcomes)
        self.queue = WorkQueue(self.work, SystemClock(), name="test", workers=workers)

    async def work(self, key):
        self.seen.append(key)
        self.at_once += 1
        self.most = max(self.most, self.at_once)
        await self.gate.wait()
        self.at_once -= 1
        outcome = self.outcomes.pop(0) if self.outcomes else None
        if isinstance(outcome, Exception):
            raise outcome
        return outcome


async def test_keys_are_processed_in_order_and_each_once():
    worker = Worker(workers=1)
    for key in "abca":
        worker.queue.add(key)
    async with running(worker.queue):
        await eventually(lambda: len(worker.seen) == 3)
        await settled()

    assert worker.seen == ["a", "b", "c"]


async def test_a_key_added_while_it_is_processed_is_processed_once_more():
    worker = Worker()
    worker.gate.clear()
    async with running(worker.queue):
        worker.queue.add("a")
        await eventually(lambda: worker.seen)
        worker.queue.add("a")
        worker.queue.add("a")
        await settled()
        assert worker.seen == ["a"]

        worker.gate.set()
        await eventually(lambda: len(worker.seen) == 2)
        await settled()
        assert worker.seen == ["a", "a"]


async def test_the_number_of_workers_is_limited():
    worker = Worker(workers=3)
    worker.gate.clear()
    async with running(worker.queue):
        for key in range(10):
            worker.queue.add(key)
        await settled()
        assert len(worker.seen) == 3
        assert len(worker.queue) == 10

        worker.gate.set()
        await eventually(lambda: len(worker.seen) == 10)
    assert worker.most == 3


async def test_queue_depth_is_counted_as_in_client_go():
    worker = Worker(workers=1, outcomes=[60.0])
    worker.gate.clear()
    assert "test" not in QUEUES
    async with running(worker.queue):
        for key in "abc":
            worker.queue.add(key)
        await eventually(lambda: worker.seen == ["a"])
        queue = QUEUES["test"]
        # Key "a" is being processed, so it does not count.
        assert queue.depth == 2
        worker.queue.add("a")
        worker.queue.add("b")
        assert queue.depth == 3
        key, waited_s = queue.longest_waiting_key
        assert key == "b"
        assert waited_s >= 0.0

        worker.gate.set()
        await eventually(lambda: worker.seen == ["a", "b", "c", "a"])
        await settled()
        assert queue.depth == 0
        assert queue.longest_waiting_key is None
    assert "test" not in QUEUES


async def test_the_waiting_time_of_a_key_is_measured_from_when_it_was_first_queued():
    clock = HandClock()
    queue = WorkQueue(None, clock, name="test", workers=1)
    for key in "aba":
        queue.add(key)
        clock.elapsed_s += 5

    assert queue.longest_waiting_key == ("a", 15.0)


async def test_a_key_is_requeued_after_the_delay_that_its_handler_returns():
    worker = Worker(outcomes=[0.01, None])
    async with running(worker.queue):
        worker.queue.add("a")
        await eventually(lambda: worker.seen == ["a", "a"])
        await settled()

    assert worker.seen == ["a", "a"]


async def test_a_key_added_with_several_delays_is_processed_after_the_shortest_delay():
    worker = Worker()
    async with running(worker.queue):
        await settled()
        worker.queue.add_after("a", 60.0)
        worker.queue.add_after("a", 0.01)
        worker.queue.add_after("a", 30.0)

        await eventually(lambda: worker.seen == ["a"])


@pytest.mark.parametrize(
    "error",
    [Unreachable("away"), Busy("later", retry_after_s=0.01), ZeroDivisionError("our fault")],
)
async def test_a_failed_key_is_retried_without_delaying_other_keys(error, monkeypatch):
    monkeypatch.setattr(workqueue, "BACKOFF_S", 0.01)
    COUNTERS.clear()
    worker = Worker(outcomes=[error, None])
    async with running(worker.queue):
        worker.queue.add("a")
        worker.queue.add("b")

        await eventually(lambda: worker.seen == ["a", "b", "a"])
    assert COUNTERS == {("workqueue_retries", "test"): 1}


async def test_the_work_queue_stops_if_a_handler_raises_a_log_lost_error():
    worker = Worker(outcomes=[LogLost("another log")])
    worker.queue.add("a")

    with pytest.RaisesGroup(LogLost):
        await worker.queue.run()


async def test_the_back_off_for_a_failing_key_is_capped_at_a_maximum():
    worker = Worker()
    waits = [worker.queue._back_off("a", Unreachable("away")) for _ in range(12)]

    assert waits[:3] == [0.1, 0.2, 0.4]
    assert waits[-1] == workqueue.MAX_BACKOFF_S
    assert worker.queue._back_off("b", Busy("later", retry_after_s=42)) == 42
