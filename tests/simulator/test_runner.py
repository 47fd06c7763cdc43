"""Whole runs: repeatable, and violations end them."""

import os
import subprocess
import sys

import pytest

from simulator import recovery
from simulator.checkers import Checkers, Violation
from simulator.plan import Burst, ClusterPlan, Kill, LoseTail, Plan
from simulator.plan_generator import generate_plan
from simulator.runner import run

QUIET = Plan(
    seed=3,
    clusters=(ClusterPlan(name="c1", nodes=(1000,)), ClusterPlan(name="c2", nodes=(2000,))),
    schedulers=1,
    lost_after_s=20,
    fault_phase_s=15,
    workload=(Burst(at_s=5, cluster="c1", name="b", count=4, milli=400, run_s=2),),
    faults=(),
)
DIGESTS = """
import logging, sys
from simulator.plan_generator import generate_plan
from simulator.runner import run
logging.disable(logging.CRITICAL)
for seed in sys.argv[1:]:
    print(seed, run(generate_plan(int(seed))).digest)
"""


def test_a_plan_without_faults_succeeds():
    result = run(QUIET, keep_trace=True)
    assert result.failure == ""
    assert result.pods == 4
    assert result.fault_counts == {}
    assert 15 < result.lasted_s < 60
    assert len(result.log) == result.events


@pytest.mark.soak
def test_a_run_is_the_same_in_every_process():
    """Strings have other hashes in each of them, so sets have another order."""
    seeds = ["3", "9", "17", "44"]  # the second one through the adapter for NATS
    told = []
    for number in ("1", "2"):
        environment = {**os.environ, "PYTHONHASHSEED": number}
        command = [sys.executable, "-c", DIGESTS, *seeds]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
        told.append(done.stdout)
    here = "".join(f"{seed} {run(generate_plan(int(seed))).digest}\n" for seed in seeds)
    assert told == [here, here]


def test_one_more_fault_is_another_run():
    kill = Kill(at_s=6, process="agent-c1-1", calls=0, down_s=1)
    assert run(QUIET).digest == run(QUIET).digest
    assert run(QUIET).digest != run(QUIET.only(faults=(kill,))).digest


def test_a_violation_ends_the_run(monkeypatch):
    def broken(self):
        if self.pods:
            raise Violation("I7", "somebody deleted it", 6.0)

    monkeypatch.setattr(Checkers, "check", broken)
    result = run(QUIET)
    assert result.invariant == "I7"
    assert "somebody deleted it" in result.failure
    assert result.lasted_s < 15
    assert result.log


def test_an_error_of_the_simulator_is_no_failure_of_mcs(monkeypatch):
    def broken(self):
        raise ZeroDivisionError

    monkeypatch.setattr(Checkers, "check", broken)
    with pytest.raises(BaseExceptionGroup):
        run(QUIET)


@pytest.mark.parametrize("stream", ["OBSERVATIONS", "DECISIONS"])
def test_a_loss_of_acknowledged_messages_is_reported(stream):
    plan = QUIET.only(faults=(LoseTail(at_s=8, stream=stream, count=3, for_s=1),))
    result = run(plan, keep_trace=True)
    assert result.failure == ""
    said = [told.text for told in result.notes if told.text.startswith("ends:")]
    assert said


def test_an_unreported_loss_is_a_failure(monkeypatch):
    monkeypatch.setattr(recovery, "_errors", lambda world: [])
    plan = QUIET.only(faults=(LoseTail(at_s=8, stream="DECISIONS", count=3, for_s=1),))
    assert run(plan).invariant == "I6"


def test_a_pod_that_never_ends_is_a_failure():
    endless = QUIET.only(
        workload=(Burst(at_s=5, cluster="c1", name="b", count=1, milli=100, run_s=1e9),)
    )
    result = run(endless)
    assert result.invariant == "I2"
    assert "c1/b-0" in result.failure
