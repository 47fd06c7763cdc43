"""With the name index, a search for a mistyped or old name costs the same in an old log."""

import asyncio
import random

import pytest

from mcs.events.decisions import PodPlaced
from mcs.query.errors import NotInLog
from mcs.query.explain_by_name import explain_by_name, read_histories_by_name
from mcs.query.pods.history_table import history_to_json
from mcs.query.pods.references import parse_name_argument
from mcs.testing.snapshots import MemorySnapshots
from tests.log_builder import World, node, proxy
from tests.query.pods.aged_pods import AgedLog
from tests.support.logs import WorldLog

pytestmark = pytest.mark.virtual_time


def scale_down(patch):
    """Scale the budgets down, so that a log of a few thousand messages exceeds them."""
    patch.setattr("mcs.query.pods.recent_log._BUDGET_MESSAGES", 20)
    patch.setattr("mcs.query.why.excerpt_explainer._MAX_FOLDED_MESSAGES", 200)
    patch.setattr("mcs.log.ranges._PAGE_SIZE", 20)
    patch.setattr("mcs.query.pods.recent_log._WINDOW_MESSAGES", 100)
    patch.setattr("mcs.scheduler.name_indexer._SEGMENT_MESSAGES", 20)


@pytest.fixture(autouse=True)
def small_budgets(monkeypatch):
    scale_down(monkeypatch)


@pytest.fixture(scope="module")
def logs():
    """Return a young log and a five times older log, both with an index."""

    async def write(hours):
        log = await AgedLog.write(hours=hours)
        await log.update_name_index()
        return log

    with pytest.MonkeyPatch.context() as patch:
        scale_down(patch)
        return [asyncio.run(write(hours)) for hours in (3, 15)]


async def collect(items):
    return [each async for each in items]


async def why(history, word, namespace="", **options):
    return await explain_by_name(history.reader, parse_name_argument([word], namespace), **options)


async def read_steps(history, word, **options):
    pods = await read_histories_by_name(history.reader, parse_name_argument([word]), **options)
    return [history_to_json(each)["steps"] for each in pods]


async def get_result(question):
    try:
        return await question
    except NotInLog as error:
        return str(error)


QUESTIONS = {
    "mistyped pod": lambda history: why(history, "recnet"),
    "mistyped workload": lambda history: why(history, "job/trian"),
    "prefix of all pods": lambda history: why(history, "job"),
    "workload in the wrong namespace": lambda history: why(history, "job/job", "other"),
    "history of a mistyped pod": lambda history: history.pod_history("default/recnet"),
    "log of a mistyped pod": lambda history: collect(history.events(pod="default/recnet")),
    "trace of a mistyped pod": lambda history: collect(history.spans(pod="default/recnet")),
    "mistyped pod in the past": lambda history: why(history, "recnet", at="8m"),
    "old pod": lambda history: why(history, "old-deleted"),
    "old pod in the past": lambda history: why(history, "old-deleted", at="8m"),
    "old workload": lambda history: why(history, "job/old-run"),
}


async def assert_equal_cost(young, old, ask):
    for log in (young, old):
        await get_result(ask(log.open()))

    assert old.traffic.messages <= 1.2 * young.traffic.messages
    assert old.traffic.bytes <= 1.2 * young.traffic.bytes
    # A search for an old time takes a few more steps.
    assert old.traffic.requests <= 1.35 * young.traffic.requests


@pytest.mark.parametrize("question", QUESTIONS)
async def test_a_search_by_name_costs_the_same_in_a_five_times_older_log(logs, question):
    await assert_equal_cost(*logs, QUESTIONS[question])

    assert not any("Searching the older part" in each for each in logs[1].notices)


async def test_a_search_without_the_index_is_what_the_cost_check_would_notice(logs):
    young, old = (log.without_name_index() for log in logs)

    with pytest.raises(AssertionError):
        await assert_equal_cost(young, old, QUESTIONS["mistyped pod"])


async def test_a_search_with_the_index_agrees_with_the_plain_scan(logs):
    log = logs[0]
    draw = random.Random(1)
    words = ["recnet", "old-deleted", "old-run", "job/old-run", "job/old", "other/old-deleted"]
    words += [f"job-{draw.randrange(200)}" for _ in range(20)]
    results = []
    for word in words:
        at = draw.choice(["", "", f"{draw.randrange(5, 150)}m"])
        expected = await get_result(read_steps(log.without_name_index().open(), word, at=at))

        assert await get_result(read_steps(log.open(), word, at=at)) == expected, (word, at)
        results.append(expected)

    assert sum(isinstance(each, list) for each in results) > 10
    assert sum("similar pod names" in each for each in results) > 2


async def test_a_second_cluster_that_reports_a_uid_hides_no_event_of_an_old_pod():
    world = World()
    world.join("c1", node())
    world.join("c2")
    for source in ("c1", "c2"):
        world.proxies(source, proxy("old"))
        for _ in range(100):
            world.cycle()
            world.proxies("c1")
    log = AgedLog(WorldLog(world).broker, MemorySnapshots())
    await log.update_name_index()

    entries = await collect(log.open().events(pod="default/pod-old"))

    assert any(isinstance(entry.event, PodPlaced) for entry in entries)
    assert log.notices == []


async def test_a_stale_index_is_combined_with_a_scan_of_the_newer_messages():
    log = await AgedLog.write(hours=3)
    observations = log.broker.streams["OBSERVATIONS"]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(observations, "messages", observations.messages[:300])
        await log.update_name_index()

    for word in ("job-2", "job-40", "job-100", "job/old-run"):
        expected = await read_steps(log.without_name_index().open(), word)
        assert await read_steps(log.open(), word) == expected
