"""A standby takes over when the active scheduler is killed or paused.

Nothing is lost, duplicated or decided on stale state.
"""

import os
import sys

import pytest

from bench.report import median
from bench.takeover import measure_takeover
from tests.chaos.schedulers import active, crashed, other, successor, term_of
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log, check_pods, unfinished
from tests.control_planes.pods import path, pod

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.live,
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]

ROUNDS = int(os.environ.get("MCS_CHAOS_ROUNDS", "10"))


async def settled(federation, recorder, namespace):
    """Wait until all pods have settled, and return the audit of the log."""
    await federation.wait("settled", lambda: not unfinished(recorder, namespace), 120)
    audit = await check_log(federation)
    check_pods(recorder, audit, namespace=namespace)
    assert not crashed(federation.schedulers)
    await federation.mcs("verify")
    return audit


async def test_a_paused_scheduler_loses_its_term_and_becomes_a_standby(federation, recorder):
    namespace = "asleep"
    await opt_in(federation, namespace)
    api = federation.planes["c1"].api
    runs_on = pod("runs-on", namespace=namespace, cluster="c2")
    await api.create(path(namespace), runs_on)
    await api.wait_pod("runs-on", "Running", namespace=namespace, timeout_s=60)
    before = (await settled(federation, recorder, namespace)).terms
    first = active(federation)
    second, term = other(federation, first), term_of(first)

    first.pause()
    try:
        assert await successor(federation, term) is second
        # These pods are decided before the paused scheduler notices that it has lost its term.
        for number in range(5):
            body = pod(f"meanwhile-{number}", namespace=namespace, run_for="1s")
            await api.create(path(namespace), body)
        await api.wait_pod("meanwhile-4", "Succeeded", namespace=namespace, timeout_s=60)
        logged = len(first.log.read_text())
    finally:
        first.resume()

    await federation.wait(
        "the paused scheduler to step down",
        lambda: "leadership lost: append rejected" in first.log.read_text()[logged:],
    )
    # There may be more takeovers, because a two-second disk stall looks like a dead scheduler.
    assert (await settled(federation, recorder, namespace)).terms > before

    # As a standby it has read the newer decisions, so it can take over.
    second.kill()
    assert await successor(federation, term_of(second)) is first
    await api.create(path(namespace), pod("after", namespace=namespace, run_for="1s"))
    await api.wait_pod("after", "Succeeded", namespace=namespace, timeout_s=60)
    await second.start()
    assert (await settled(federation, recorder, namespace)).terms > before + 1


async def test_a_standby_takes_over_from_a_killed_scheduler(federation, recorder, capsys):
    before = (await check_log(federation)).terms

    taken = [await measure_takeover(federation, f"round-{number}") for number in range(ROUNDS)]

    audit = await settled(federation, recorder, "default")
    assert audit.terms >= before + ROUNDS
    claimed = [each.claimed_s for each in taken]
    placed = [each.placed_s for each in taken]
    with capsys.disabled():
        sys.stdout.write(
            f"\ntake-over after kill -9, {ROUNDS} times: claimed after {min(claimed):.2f} to "
            f"{max(claimed):.2f} s (median {median(claimed):.2f}), a new pod placed after "
            f"{min(placed):.2f} to {max(placed):.2f} s (median {median(placed):.2f})\n"
        )
