"""Random kills, pauses and network partitions do not violate any invariant.

Pods are created and deleted throughout. To choose the duration and the seed, run:

    MCS_CHAOS_SECONDS=120 MCS_CHAOS_SEED=7 pytest tests/chaos/test_chaos.py

The seed determines the plan (`plan.py`), which is printed if the run fails. The checks are in
`verdict.py`.
"""

import os
import sys

import pytest

from tests.chaos.chaos_run import Run, evidence
from tests.chaos.conftest import ALWAYS
from tests.chaos.plan import draw, draw_silence
from tests.chaos.supervisor import links_of, parts_of
from tests.tiers import TIME_LIMITS_S
from tools.federation import Federation

SECONDS = float(os.environ.get("MCS_CHAOS_SECONDS", "0"))

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.live,
    pytest.mark.soak,
    pytest.mark.timeout(TIME_LIMITS_S["soak"] + SECONDS),
    # When connections break at a bad moment, Python's ssl and nats-py leak sockets; this process is
    # not under test.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]

SEED = os.environ.get("MCS_CHAOS_SEED", "1")
SHORT_S = {1: 15.0, 3: 20.0}
SILENT_S = 60.0


@pytest.mark.parametrize("servers", [1, 3], ids=["one nats-server", "three nats-servers"])
async def test_random_kills_pauses_and_partitions_lose_and_duplicate_nothing(servers, capsys):
    federation = Federation(
        "c1",
        "c2",
        servers=servers,
        nats=ALWAYS,
        policy={"lost-after": 10},
        environment={"MCS_HEARTBEAT": "1"},
        linked=True,
    )
    async with federation:
        for plane in federation.planes.values():
            # There are deliberately too few nodes, so that some pods wait.
            await plane.add_nodes(2, cpu="2")
        await federation.add_scheduler()
        await federation.add_agent("c2")
        if SECONDS:
            await federation.add_scheduler()
            await federation.add_agent("c1")
        parts = [*parts_of(federation), *links_of(federation)]
        plan = draw(SEED, parts, SECONDS or SHORT_S[servers])
        async with evidence(federation, plan):
            report = await Run(federation, plan, "chaos").carry_out()
    show(capsys, f"chaos, {servers} nats-server(s)", plan, report)


async def test_partitioning_each_link_in_turn_loses_and_duplicates_nothing(capsys):
    federation = Federation(
        "c1", "c2", servers=3, nats=ALWAYS, environment={"MCS_HEARTBEAT": "1"}, linked=True
    )
    async with federation:
        for plane in federation.planes.values():
            await plane.add_nodes(2)
        await federation.add_scheduler()
        plan = draw_silence(SEED, links_of(federation), SECONDS or SILENT_S)
        async with evidence(federation, plan):
            report = await Run(federation, plan, "silence").carry_out()
    show(capsys, "silent links, 3 nats-servers", plan, report)


def show(capsys, what, plan, report):
    lines = [f"{what}, seed {SEED!r}, {plan.duration_s:g} s:"]
    lines += [f"  {name}: {value}" for name, value in report.items()]
    with capsys.disabled():
        sys.stdout.write("\n" + "\n".join(lines) + "\n")
