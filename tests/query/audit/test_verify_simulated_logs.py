"""Logs written during simulated failures pass verification: every legal sequence is accepted.

The simulator's logs hold retries, frames that came late, gaps, deposed schedulers and restarts.
"""

import asyncio

import pytest

from mcs.ports import Stream
from mcs.query.audit.findings import LogDifferenceKind
from mcs.query.audit.verify import verify_streams
from simulator.plan import BadFrame
from simulator.plan_generator import generate_plan
from simulator.runner import run
from tests.stored_log import StoredLog

SEEDS = [
    seed for seed in range(1, 9) if not generate_plan(seed).loses_data
]  # the other seeds lose the end of a log


def log_of(result):
    streams = {stream: [] for stream in Stream}
    for stored in sorted(result.log, key=lambda stored: stored.sequence):
        decided = stored.subject.startswith("mcs.dec.")
        streams[Stream.DECISIONS if decided else Stream.OBSERVATIONS].append(stored)
    return StoredLog(streams[Stream.OBSERVATIONS], streams[Stream.DECISIONS])


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.e2e
def test_logs_of_simulated_failures_pass_verification(seed):
    plan = generate_plan(seed)
    result = run(plan, keep_trace=True)

    found = asyncio.run(verify_streams(log_of(result), now_s=0))

    forged = any(isinstance(each, BadFrame) for each in plan.faults)
    flaws = {each.flaw for each in found.differences}
    assert flaws <= ({LogDifferenceKind.FOREIGN} if forged else set()), found.differences
    assert found.counts.derived + found.counts.claims == found.counts.cycles > 1
