"""A process instance has network latency, and can be paused and killed."""

import asyncio
from random import Random

import pytest

from mcs.testing.virtual_time import run_virtually
from simulator.process_instance import LATENCY_S, Network, ProcessInstance


def create_instance():
    return ProcessInstance("p#1", Network(), Random(1))


def test_a_simulated_request_and_its_response_are_both_delayed():
    async def main():
        instance = create_instance()

        async def work():
            return asyncio.get_running_loop().time()

        arrived = await instance.request(work)
        answered = asyncio.get_running_loop().time()
        assert LATENCY_S[0] <= arrived <= LATENCY_S[1]
        assert LATENCY_S[0] <= answered - arrived <= LATENCY_S[1]
        assert instance.requests == 1

    run_virtually(main())


def test_requests_of_a_killed_process_still_arrive():
    async def main():
        instance, done, answers = create_instance(), [], []

        async def work():
            done.append("stored")

        async def process():
            try:
                await instance.request(work)
                answers.append("known")
            finally:
                await instance.request(clean_up)

        async def clean_up():
            done.append("cleaned up")

        task = asyncio.create_task(process())
        # Kill the process while the request is in transit.
        await asyncio.sleep(LATENCY_S[0] / 2)
        instance.kill()
        task.cancel()
        await asyncio.sleep(1)
        assert task.cancelled()
        assert (done, answers) == (["stored"], [])

    run_virtually(main())


def test_request_of_a_paused_process_completes_after_resume():
    async def main():
        instance = create_instance()

        async def work():
            return asyncio.get_running_loop().time()

        instance.pause()
        request_task = asyncio.create_task(instance.request(work))
        await asyncio.sleep(5)
        assert not request_task.done()
        instance.resume()
        assert await request_task > 5

    run_virtually(main())


def test_killing_a_paused_process_cancels_its_tasks():
    async def main():
        instance = create_instance()
        instance.pause()
        waiting = asyncio.create_task(instance.wait_until_running())
        await asyncio.sleep(1)
        instance.kill()
        await asyncio.wait({waiting})
        assert waiting.cancelled()

    run_virtually(main())


def test_errors_and_cancellations_of_a_request_reach_the_process_that_sent_it():
    async def main():
        instance = create_instance()

        async def fail():
            raise ValueError("no")

        async def give_up():
            raise asyncio.CancelledError

        with pytest.raises(ValueError, match="no"):
            await instance.request(fail)
        with pytest.raises(asyncio.CancelledError):
            await instance.request(give_up)

    run_virtually(main())
