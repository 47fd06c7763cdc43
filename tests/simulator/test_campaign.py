"""Campaigns run every seed once, and resume after an interruption."""

import asyncio
import logging
import subprocess
import sys
from pathlib import Path

import pytest

from simulator.campaign import SEEDS_PER_BLOCK, SeedBlock, run_block, run_seeds, suppress_logging
from simulator.checkers.permissions import SecretScanner
from simulator.checkers.violations import Violations
from tests.support.clocks import HandClock
from tools.polling import eventually


def test_simulating_a_range_of_seeds_returns_the_totals_of_all_runs():
    block = run_block(1, 3)
    assert (block.begin, block.end) == (1, 3)
    assert block.failures == []
    assert block.simulated_s > 60
    assert block.events > 100
    assert block.fault_counts


@pytest.mark.soak
def test_an_interrupted_simulation_campaign_resumes_from_its_journal_file(tmp_path):
    journal = tmp_path / "sim" / "journal.jsonl"
    first_run = list(run_seeds(1, 3, jobs=1, journal=journal))
    assert [(block.begin, block.end) for block in first_run] == [(1, 4)]
    text = journal.read_bytes()
    # Simulate a campaign that was killed in the middle of a write.
    journal.write_bytes(text + b'{"begin": 4, "en')

    second_run = list(run_seeds(1, 3, jobs=1, journal=journal))
    assert second_run == first_run
    assert journal.read_bytes() == text


def test_simulator_workers_exit_when_their_parent_process_is_killed():
    command = [sys.executable, "-m", "simulator", "--seeds", "500", "--jobs", "2"]
    killed = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        workers = asyncio.run(
            eventually(lambda: len(found := list_workers(killed.pid)) == 2 and found)
        )
    finally:
        killed.kill()
        killed.wait()
    asyncio.run(eventually(lambda: not any(Path(f"/proc/{each}").exists() for each in workers)))


def list_workers(pid):
    """Return the process IDs of the children of `pid` that are campaign workers."""
    found = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return [each for each in found if b"spawn_main" in Path(f"/proc/{each}/cmdline").read_bytes()]


def test_merging_the_results_of_two_seed_ranges_adds_their_pod_and_fault_counts():
    total = SeedBlock(begin=0, end=0, fault_counts={"Kill": 1})
    total.add(SeedBlock(begin=0, end=SEEDS_PER_BLOCK, pods=3, fault_counts={"Kill": 2, "Pause": 1}))
    assert (total.pods, total.fault_counts) == (3, {"Kill": 3, "Pause": 1})


def test_suppressed_log_records_are_still_scanned_for_secrets(caplog):
    """The scanner must see suppressed log records, or it would miss leaked secrets (I10)."""
    violations = Violations(HandClock())
    scanner = SecretScanner({"hidden": ""}, violations)
    logger = logging.getLogger("mcs.agent.executor.executor")
    with suppress_logging():
        logger.warning("this is %s", "hidden")
    scanner.close()
    assert [found.invariant for found in violations.found] == ["I10"]
    assert caplog.records == []
    logger.warning("heard again")
    assert [record.getMessage() for record in caplog.records] == ["heard again"]
