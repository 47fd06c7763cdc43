"""An elected workload is never worse off than the same workload without the annotation.

To choose the cases, run:

    make differential SEED=7 FROM=0 CASES=300
"""

import itertools
import os

import pytest

from tests.differential.cases import BATCH_SIZE
from tests.differential.generator import generate_case
from tests.differential.runner import LIMIT_S, format_summary, list_leftovers, start_runner
from tests.tiers import TIME_LIMITS_S

SEED = int(os.environ.get("MCS_DIFFERENTIAL_SEED", "1"))
FIRST = int(os.environ.get("MCS_DIFFERENTIAL_FROM", "0"))
CASES = int(os.environ.get("MCS_DIFFERENTIAL_CASES", "300"))

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.live,
    pytest.mark.soak,
    pytest.mark.timeout(TIME_LIMITS_S["soak"] + 2 * LIMIT_S * CASES / BATCH_SIZE),
]


async def test_an_elected_workload_is_never_worse_off_than_a_plain_workload(monkeypatch):
    # The control planes use more memory and less CPU time if Go collects garbage less often.
    monkeypatch.setenv("GOGC", "400")
    cases = [generate_case(SEED, number) for number in range(FIRST, FIRST + CASES)]
    results = []

    async with start_runner(cases) as (federation, runner):
        for _, batch in itertools.groupby(cases, key=lambda case: case.batch):
            results += await runner.run_batch(list(batch))
        print(format_summary(results))  # noqa: T201
        leftovers = await list_leftovers(federation)

    assert {each.case.number: each.differences for each in results if each.differences} == {}
    assert leftovers == []
