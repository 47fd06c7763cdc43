"""Usage over a period is complete, adds up, and agrees with SQL over the Parquet export."""

import asyncio
import itertools
import random
from collections import Counter
from pathlib import Path

import duckdb
import msgspec
import pytest
from click.testing import CliRunner

from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.cli import mcs_group
from mcs.errors import BadSettings, NoSuchMoment
from mcs.history import open_history
from mcs.ports import Stream
from mcs.quantities import gpus
from mcs.query.history import History
from mcs.query.reader import LogExportInfo, StateReader
from mcs.text.amounts import format_iso_time
from tests.random_histories import RandomWorld
from tests.stored_log import StoredLog

EXPORTS = Path(__file__).parents[1] / "histories/exports"
FIELDS = ("source", "namespace", "user", "target")
CLASS = "deviceclass.resource.kubernetes.io/"


def count_hours(report):
    hours = Counter()
    for row in report.all_rows:
        amounts = {"pods": row.pod_hours, "cpu": row.core_hours, **row.accelerator_hours}
        assert min(amounts.values()) >= 0
        hours.update({(row.source, row.target, name): each for name, each in amounts.items()})
    return hours


async def check_that_periods_add_up(history, cuts):
    total = Counter()
    for since, until in itertools.pairwise(["", *cuts, ""]):
        total.update(count_hours(await history.usage(since, until)))
    whole = count_hours(await history.usage())
    assert whole
    assert total == pytest.approx(whole, rel=1e-9)


async def draw_times(history, count):
    whole, chance = await history.usage(), random.Random(1)
    times_ns = sorted(chance.randrange(whole.begin_ns, whole.end_ns) for _ in range(count))
    return list(map(format_iso_time, times_ns))


@pytest.mark.parametrize(
    ("name", "count"),
    [
        *((name, 2) for name in ("nvidia.com/gpu", "amd.com/gpu", "gpu.intel.com/i915")),
        (f"{CLASS}gpu.nvidia.com", 2),
        *((f"nvidia.com/{name}", 0) for name in ("gpumem", "gpucores", "gpu.shared", "mig-1g.5gb")),
        *((name, 0) for name in ("koordinator.sh/gpu", "gpu.intel.com/millicores")),
        *((name, 0) for name in ("aliyun.com/gpu-mem", "volcano.sh/vgpu-memory", "google.com/tpu")),
        (f"{CLASS}mig.nvidia.com", 0),
    ],
)
def test_only_whole_gpus_count_as_gpus(name, count):
    assert gpus({name: 2, "cpu": 1000}) == count


@pytest.mark.parametrize("seed", range(4))
async def test_periods_add_up_when_decisions_are_stored_long_after_their_observations(seed):
    log = StoredLog.of(RandomWorld(seed).run(200))
    end_ns = log.streams[Stream.OBSERVATIONS][-1].time_ns
    log.streams[Stream.DECISIONS] = [
        msgspec.structs.replace(each, time_ns=min(end_ns, each.time_ns + 20 * 10**9))
        for each in log.streams[Stream.DECISIONS]
    ]
    export = LogExportInfo(folder="log")
    reader = StateReader(log=log, snapshots=None, clock=SystemClock(), export=export)
    history = History(reader, ProcessFork())

    await check_that_periods_add_up(history, await draw_times(history, 8))


@pytest.mark.parametrize("name", ["5ecdc32/trimmed", "ca94f17/trimmed", "459e564/whole"])
async def test_periods_add_up_in_compacted_and_trimmed_logs(name):
    async with open_history(EXPORTS / name) as history:
        streams = await history.streams()
        await check_that_periods_add_up(history, await draw_times(history, 6))
        # In a trimmed log, only the base snapshot precedes the first observation and decision.
        for prefix, stream in (("obs", Stream.OBSERVATIONS), ("dec", Stream.DECISIONS)):
            await check_that_periods_add_up(history, [f"{prefix}:{streams[stream].first}"])


@pytest.mark.parametrize("name", ["5ecdc32/trimmed", "459e564/whole"])
async def test_the_web_ui_gets_the_same_usage_as_the_command(name):
    async with open_history(EXPORTS / name) as history:
        cached = history.cached()
        await cached.fill_cache()
        for period in itertools.pairwise(["", *await draw_times(history, 2), "2100-01"]):
            report = await history.usage(*period, by=FIELDS)
            assert (await cached.usage(*period)).rows == report.all_rows


async def test_the_part_of_a_period_that_the_log_lacks_is_reported():
    notices = []
    async with open_history(EXPORTS / "459e564/whole", on_notice=notices.append) as history:
        whole = await history.usage()
        printed = [format_iso_time(ns)[:19] for ns in (whole.begin_ns, whole.end_ns)]
        await history.usage(*printed)
        assert notices == []

        assert await history.usage("2000-01", "2100-01") == whole
        assert [each.split(" at ")[0] for each in notices] == ["the log begins", "the log ends"]
        for period in (("2000-01", "2000-02"), ("2100-01", "2100-02")):
            with pytest.raises(NoSuchMoment):
                await history.usage(*period)
        for period in (("1s", "2000-01"), ("2100-02", "2100-01"), ("now", "1s")):
            with pytest.raises(BadSettings, match="--until is before --since"):
                await history.usage(*period)


async def test_the_checkpoint_of_a_past_period_can_be_verified():
    async with open_history(EXPORTS / "459e564/whole") as history:
        report = await history.usage(*await draw_times(history, 2))
        assert (await history.verify(report.checkpoint)).is_clean


@pytest.mark.real_time
async def test_usage_in_a_period_agrees_with_sql_over_the_parquet_export(tmp_path):
    log = EXPORTS / "459e564/gpu"
    arguments = ["export", "--parquet", str(tmp_path), "--log", str(log)]
    assert (await asyncio.to_thread(CliRunner().invoke, mcs_group, arguments)).exit_code == 0
    async with open_history(log) as history:
        since, until = await draw_times(history, 2)
        by_clusters = {
            (r.source, r.target): r for r in (await history.usage(since, until)).all_rows
        }

    query = f"""
        WITH ends AS (
            SELECT placement, min(time) AS ended FROM (
                SELECT placement, time FROM '{tmp_path}/delegate.observed.parquet'
                WHERE phase IN ('Succeeded', 'Failed')
                UNION ALL SELECT placement, time FROM '{tmp_path}/delegate.gone.parquet'
            ) GROUP BY placement
        ), runs AS (
            SELECT source, target, requests['nvidia.com/gpu'] AS gpus,
                epoch(least(ended, '{until}'::TIMESTAMPTZ))
                - epoch(greatest(time, '{since}'::TIMESTAMPTZ)) AS seconds
            FROM '{tmp_path}/pod.placed.parquet' LEFT JOIN ends USING (placement)
        )
        SELECT source, target, sum(seconds) / 3600, coalesce(sum(seconds * gpus), 0) / 3600
        FROM runs WHERE seconds > 0 GROUP BY ALL
    """
    with duckdb.connect() as database:
        rows = database.sql(query).fetchall()
    assert any(gpu_hours for *_, gpu_hours in rows)
    for source, target, pod_hours, gpu_hours in rows:
        assert by_clusters[source, target].elected_pod_hours == pytest.approx(pod_hours, rel=0.003)
        assert by_clusters[source, target].elected_gpu_hours == pytest.approx(gpu_hours, rel=0.003)
