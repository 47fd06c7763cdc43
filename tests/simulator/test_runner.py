"""A complete run is reproducible, and ends at the first violation."""

import os
import subprocess
import sys

import pytest

from mcs.errors import Unavailable
from mcs.log import snapshot_format
from mcs.projections import serialization
from mcs.scheduler.scheduler import Scheduler
from simulator import recovery
from simulator.checkers import Checkers, Violation
from simulator.clusters import SECRET
from simulator.plan import NEVER_S, Burst, Kill, LoseTail
from simulator.plan_generator import generate_plan
from simulator.runner import run
from tests.simulator.plans import FAULT_FREE_PLAN

DIGESTS = """
import logging, sys
from simulator.plan_generator import generate_plan
from simulator.runner import run
logging.disable(logging.CRITICAL)
for seed in sys.argv[1:]:
    print(seed, run(generate_plan(int(seed))).digest)
"""


def test_a_plan_without_faults_succeeds():
    result = run(FAULT_FREE_PLAN, keep_trace=True)
    assert result.failure == ""
    assert result.pods == 4
    assert result.fault_counts == {}
    assert 15 < result.duration_s < 60
    assert len(result.log) == result.events


@pytest.mark.soak
def test_run_is_identical_in_every_python_process():
    """Each process has another PYTHONHASHSEED, which changes the iteration order of sets."""
    # Seed 9 uses the real NATS adapter.
    seeds = ["3", "9", "17", "44"]
    outputs = []
    for number in ("1", "2"):
        environment = {**os.environ, "PYTHONHASHSEED": number}
        command = [sys.executable, "-c", DIGESTS, *seeds]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
        outputs.append(done.stdout)
    here = "".join(f"{seed} {run(generate_plan(int(seed))).digest}\n" for seed in seeds)
    assert outputs == [here, here]


def test_adding_a_fault_changes_the_digest_of_a_simulation_run():
    kill = Kill(at_s=6, process="agent-c1-1", calls=0, down_s=1)
    assert run(FAULT_FREE_PLAN).digest == run(FAULT_FREE_PLAN).digest
    assert run(FAULT_FREE_PLAN).digest != run(FAULT_FREE_PLAN.replace(faults=(kill,))).digest


def test_an_invariant_violation_ends_the_simulation_run(monkeypatch):
    def broken(self):
        if self.pods:
            raise Violation("I7", "somebody deleted it", 6.0)

    monkeypatch.setattr(Checkers, "check", broken)
    result = run(FAULT_FREE_PLAN)
    assert result.invariant == "I7"
    assert "somebody deleted it" in result.failure
    assert result.duration_s < 15
    assert result.log


def test_a_bug_in_the_simulator_raises_an_exception_instead_of_counting_as_a_violation(monkeypatch):
    def broken(self):
        raise ZeroDivisionError

    monkeypatch.setattr(Checkers, "check", broken)
    with pytest.raises(BaseExceptionGroup):
        run(FAULT_FREE_PLAN)


@pytest.mark.parametrize("stream", ["OBSERVATIONS", "DECISIONS"])
def test_a_loss_of_acknowledged_messages_is_reported(stream):
    plan = FAULT_FREE_PLAN.replace(faults=(LoseTail(at_s=8, stream=stream, count=3, for_s=1),))
    result = run(plan, keep_trace=True)
    assert result.failure == ""
    errors = [note.text for note in result.notes if note.text.startswith("exits with an error:")]
    assert errors


def test_i6_unreported_message_loss_is_a_violation(monkeypatch):
    monkeypatch.setattr(recovery, "_list_exit_errors", lambda world: [])
    plan = FAULT_FREE_PLAN.replace(faults=(LoseTail(at_s=8, stream="DECISIONS", count=3, for_s=1),))
    assert run(plan).invariant == "I6"


def test_i2_pod_that_never_finishes_is_a_violation():
    # The run deletes a pod that its plan declares as endless, so this pod is only very long.
    endless = FAULT_FREE_PLAN.replace(
        workload=(Burst(at_s=5, cluster="c1", name="b", count=1, milli=100, run_s=NEVER_S / 2),)
    )
    result = run(endless)
    assert result.invariant == "I2"
    assert "c1/b-0" in result.failure


def test_a_scheduler_that_saves_wrong_snapshots_violates_an_invariant(monkeypatch):
    def dump_with_extra_command(state):
        copy = serialization.deserialize_state(serialization.serialize_state(state))
        copy.commands["never sent"] = None
        return serialization.serialize_state(copy)

    monkeypatch.setattr(snapshot_format, "serialize_state", dump_with_extra_command)

    failure = run(FAULT_FREE_PLAN).failure

    assert "I3" in failure
    assert "snapshot" in failure


def test_a_secret_in_the_exit_error_of_a_process_violates_an_invariant(monkeypatch):
    async def exit_with_secret(_scheduler):
        raise Unavailable(f"cannot read {SECRET}")

    monkeypatch.setattr(Scheduler, "run", exit_with_secret)

    assert "I10" in run(FAULT_FREE_PLAN).failure
