"""An exception fails a run, even if a controller catches it and its retry succeeds."""

from mcs.agent.local_wait.controller import LocalWaitController
from simulator.campaign import run_block
from simulator.plan_generator import FIRST_FAIR_SHARING_SEED


def test_an_exception_that_a_work_queue_catches_fails_the_run(monkeypatch):
    reconcile, errors = LocalWaitController._reconcile, [KeyError("planted")]

    async def fail_once(self, uid):
        if errors:
            raise errors.pop()
        return await reconcile(self, uid)

    monkeypatch.setattr(LocalWaitController, "_reconcile", fail_once)

    (failure,) = run_block(FIRST_FAIR_SHARING_SEED, FIRST_FAIR_SHARING_SEED + 1).failures

    assert "planted" in str(failure)
