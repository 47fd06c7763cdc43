"""A process is restarted after it exits, and an unexpected error counts as a crash."""

import asyncio
from random import Random

import pytest

from mcs.errors import LogLost
from mcs.testing.virtual_time import run_virtually
from simulator.process_instance import Network
from simulator.processes import RESTART_DELAY_S, Crash, Process, StartedProcess


class SupervisorFixture:
    def __init__(self, main):
        self.note, self.disconnects = [], 0
        self.stopping = asyncio.Event()
        self.process = Process(
            "p",
            lambda instance: StartedProcess(
                main(self, instance), self.stopping.set, self.disconnect
            ),
            network=Network(),
            random=Random,
            note=lambda _, text: self.note.append((asyncio.get_running_loop().time(), text)),
        )

    def disconnect(self):
        self.disconnects += 1


async def run_forever(fixture, instance):
    await asyncio.Event().wait()


async def run_for(seconds, fixture):
    task = asyncio.create_task(fixture.process.run())
    await asyncio.sleep(seconds)
    task.cancel()
    await asyncio.wait({task})
    return [text for _, text in fixture.note]


def test_a_killed_process_is_restarted():
    async def main():
        fixture = SupervisorFixture(run_forever)
        asyncio.get_running_loop().call_later(2, lambda: fixture.process.kill(calls=0, down_s=5))
        note = await run_for(10, fixture)
        assert note == ["starts", "is killed", "starts"]
        assert [at for at, _ in fixture.note] == pytest.approx([0, 2, 7])
        assert fixture.disconnects == 2

    run_virtually(main())


def test_a_kill_fault_can_wait_until_the_process_has_sent_a_given_number_of_requests():
    async def send_requests(fixture, instance):
        async def work():
            fixture.note.append((0, "done"))

        while True:
            await instance.request(work)
            await asyncio.sleep(1)

    async def main():
        fixture = SupervisorFixture(send_requests)
        asyncio.get_running_loop().call_later(2.5, lambda: fixture.process.kill(calls=2, down_s=50))
        assert await run_for(20, fixture) == ["starts", *["done"] * 4, "is killed", "done"]

    run_virtually(main())


def test_a_simulated_process_that_exits_with_an_expected_error_is_restarted():
    async def losing(fixture, instance):
        raise ExceptionGroup("both", [LogLost("it is gone")])

    async def main():
        fixture = SupervisorFixture(losing)
        note = await run_for(RESTART_DELAY_S + 1, fixture)
        assert note == ["starts", "exits with an error: it is gone"] * 2
        assert [type(error) for error in fixture.process.errors] == [LogLost] * 2

    run_virtually(main())


def test_unexpected_error_is_reported_as_a_crash():
    async def failing(fixture, instance):
        raise KeyError("x")

    async def main():
        with pytest.raises(Crash, match="p crashed with KeyError"):
            await SupervisorFixture(failing).process.run()

    run_virtually(main())


def test_a_process_is_stopped_gracefully_and_stays_down():
    async def orderly(fixture, instance):
        await fixture.stopping.wait()
        await asyncio.sleep(3)

    async def main():
        fixture = SupervisorFixture(orderly)
        loop = asyncio.get_running_loop()
        loop.call_later(1, fixture.process.shut_down)
        loop.call_later(30, fixture.stopping.clear)
        loop.call_later(30, fixture.process.bring_up)
        assert await run_for(40, fixture) == ["starts", "stopped", "starts"]
        assert fixture.note[2][0] == pytest.approx(30)

    run_virtually(main())


def test_a_process_that_does_not_stop_is_killed():
    async def main():
        fixture = SupervisorFixture(run_forever)
        asyncio.get_running_loop().call_later(1, fixture.process.shut_down)
        assert await run_for(30, fixture) == ["starts", "is killed after its grace period"]

    run_virtually(main())
