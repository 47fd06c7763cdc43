"""A question about a pod costs the same in an old log, and says what its answer leaves out."""

import asyncio
import re
from contextlib import suppress

import pytest
from msgspec.structs import replace

from mcs.events.constraints import Dependency
from mcs.events.observations import ObjectObserved
from mcs.query.errors import NotInLog
from mcs.query.explain_by_name import explain_by_name, read_histories_by_name
from mcs.query.pods.history_table import history_to_json
from mcs.query.pods.references import parse_name_argument
from mcs.text.log_lines import log_line_to_dict
from tests.log_builder import World, node, proxy
from tests.query.pods.aged_pods import (
    AgedLog,
    explain_from_whole_log,
    read_histories_from_whole_log,
)
from tests.random_histories import RandomWorld
from tests.support.logs import WorldLog

pytestmark = pytest.mark.virtual_time

RECENT = ("recent", "pending", "deleted")
LONG_LIVED = ("long-running", "long-pending", "long-deleted", "finished")


@pytest.fixture(autouse=True)
def small_budgets(monkeypatch):
    """Scale the budgets down, so that a log of a few thousand messages exceeds them."""
    monkeypatch.setattr("mcs.query.pods.recent_log._BUDGET_MESSAGES", 40)
    monkeypatch.setattr("mcs.query.why.excerpt_explainer._MAX_FOLDED_MESSAGES", 200)
    monkeypatch.setattr("mcs.log.ranges._PAGE_SIZE", 40)
    monkeypatch.setattr("mcs.log.backward._WINDOW_MESSAGES", 100)


@pytest.fixture(scope="module")
def young():
    return asyncio.run(AgedLog.write(hours=6))


@pytest.fixture(scope="module")
def old():
    return asyncio.run(AgedLog.write(hours=30))


@pytest.fixture(scope="module")
def trimmed():
    return asyncio.run(AgedLog.write(hours=80, pods_per_hour=12))


async def collect(items):
    return [each async for each in items]


async def follow_briefly(history, **options):
    with suppress(TimeoutError):
        async with asyncio.timeout(1):
            await collect(history.events(follow=True, **options))


def why(history, word, **options):
    return explain_by_name(history.reader, parse_name_argument([word]), **options)


def without_left_out(pods):
    return [{key: value for key, value in pod.items() if key != "left_out"} for pod in pods]


def get_gap(notices):
    """Return a function that tells whether the notices name an RFC 3339 time as left out."""
    match = re.search(r"events between (\S+) (\S+) UTC and (\S+) (\S+) UTC", " ".join(notices))
    if match is None:
        return lambda _time: False
    return lambda time: f"{match[1]}T{match[2]}" <= time[:19] <= f"{match[3]}T{match[4]}"


def assert_lacks_only(found, expected, is_in_gap):
    """Check that events are missing only in the gap, and only if they repeat earlier events."""
    assert [each for each in expected if each in found] == found
    for event in (each for each in expected if each not in found):
        assert is_in_gap(event["time"])
        assert re.search("^restated | is waiting", event["text"])


def assert_same_history(found, expected, notices):
    (pod,) = without_left_out(map(history_to_json, found))
    (control,) = expected
    steps = [[{**step, "after_s": 0} for step in each.pop("steps")] for each in (pod, control)]
    assert_lacks_only(*steps, get_gap(notices))
    assert pod == control


def without_evidence(pods):
    for pod in pods:
        for row in [*pod["verdicts"], *(pod["decided"] or {}).get("verdicts", ())]:
            del row["behind"]
    return without_left_out(pods)


POD_QUESTIONS = {
    "why": why,
    "history": lambda history, pod: history.pod_history(pod),
    "log": lambda history, pod: collect(history.events(pod=pod)),
    "trace": lambda history, pod: collect(history.spans(pod=pod)),
}
OTHER_QUESTIONS = {
    "why job": lambda history: why(history, "job/train"),
    "why deleted job": lambda history: why(history, "job/last-run"),
    "history job": lambda history: read_histories_by_name(
        history.reader, parse_name_argument(["job/train"])
    ),
    "tail": lambda history: collect(history.events(tail=100, routine=False)),
    "since": lambda history: collect(history.events(since="20m")),
    "follow": lambda history: follow_briefly(history, tail=0),
    "follow a pod": lambda history: follow_briefly(history, pod="default/recent"),
    "completion": lambda history: history.at(),
}


async def assert_equal_cost(young, old, ask):
    await ask(young.open())
    await ask(old.open())

    assert old.traffic.messages <= 1.2 * young.traffic.messages
    assert old.traffic.bytes <= 1.2 * young.traffic.bytes
    # A search for an old time takes a few more steps.
    assert old.traffic.requests <= 1.35 * young.traffic.requests


@pytest.mark.parametrize("pod", [*RECENT, *LONG_LIVED])
@pytest.mark.parametrize("question", POD_QUESTIONS)
async def test_a_question_about_a_pod_costs_the_same_in_a_five_times_older_log(
    young, old, question, pod
):
    await assert_equal_cost(young, old, lambda log: POD_QUESTIONS[question](log, f"default/{pod}"))


@pytest.mark.parametrize("question", OTHER_QUESTIONS)
async def test_a_question_about_the_present_costs_the_same_in_a_five_times_older_log(
    young, old, question
):
    await assert_equal_cost(young, old, OTHER_QUESTIONS[question])


async def test_reading_the_whole_log_is_what_the_cost_check_would_notice(young, old):
    with pytest.raises(AssertionError):
        await assert_equal_cost(young, old, lambda log: why(log, "recent", whole_log=True))


@pytest.mark.parametrize("pod", [*RECENT, *LONG_LIVED, "old-deleted"])
async def test_the_history_of_a_pod_equals_that_from_the_whole_log(young, pod):
    expected = await read_histories_from_whole_log(young.open(), pod)

    found = await young.open().pod_history(f"default/{pod}")

    assert_same_history(found, expected, young.notices)
    has_gap = any("events between" in notice for notice in young.notices)
    assert has_gap == (pod in LONG_LIVED)


@pytest.mark.parametrize("pod", [*RECENT, *LONG_LIVED, "old-deleted"])
async def test_the_events_and_spans_of_a_pod_equal_those_from_the_whole_log(young, pod):
    name = f"default/{pod}"
    everything = [entry.line for entry in await collect(young.open().events())]
    spans = [span for batch in await collect(young.open().spans()) for span in batch]

    entries = await collect(young.open().events(pod=name))

    lines = [line for line in everything if line.proxy and line.proxy.name == pod]
    found = [log_line_to_dict(entry.line) for entry in entries]
    assert_lacks_only(found, [*map(log_line_to_dict, lines)], get_gap(young.notices))
    own = [span for batch in await collect(young.open().spans(pod=name)) for span in batch]
    assert [replace(span, events=()) for span in own] == [
        replace(span, events=()) for span in spans if span.attributes["k8s.pod.name"] == pod
    ]
    for number, entry in enumerate(entries[:3], 1):
        later = await collect(young.open().events(pod=name, after=entry.position))
        assert [each.line for each in later] == lines[number:]


@pytest.mark.parametrize("pod", [*RECENT, *LONG_LIVED, "old-deleted", "reused"])
async def test_an_explanation_lacks_only_what_its_notice_names(young, pod):
    name = f"default/{pod}"
    expected = await explain_from_whole_log(young.open(), name)

    whole = await young.open().explain(name, whole_log=True)
    assert [each.to_json() for each in whole] == expected
    assert young.notices == []

    found = [each.to_json() for each in await young.open().explain(name)]
    notice = " ".join(young.notices)
    assert all(part in notice for part in found[0].get("left_out", ()))
    if "that were deleted before" in notice:
        assert notice.endswith("add --whole-log to include them")
        expected = expected[-1:]
    assert_lacks_only(found[0].pop("events"), expected[0].pop("events"), get_gap([notice]))
    if "the verdicts behind decision" in notice:
        assert pod not in {"recent", "pending", "reused"}
        expected[0]["decided"] = None
    if "evidence from before" in notice:
        assert without_evidence(found) == without_evidence(expected)
    else:
        assert without_left_out(found) == expected


async def test_an_explanation_of_the_past_equals_that_from_the_whole_log(young):
    expected = await explain_from_whole_log(young.open(), "default/old-deleted", "345m")

    found = await young.open().explain("default/old-deleted", at="345m")

    assert [each.to_json() for each in found] == expected


async def test_a_quiet_federation_gets_the_complete_history_without_reading_heartbeats():
    log = await AgedLog.write(hours=30, pods_per_hour=0)
    expected = await read_histories_from_whole_log(log.open(), "reused")
    whole = log.traffic.messages

    found = await log.open().pod_history("default/reused")

    assert len(expected) == 2
    assert [*map(history_to_json, found)] == expected
    assert log.notices == []
    assert log.traffic.messages < whole / 10


async def test_a_pod_from_before_the_start_of_the_log_is_explained_cheaply(trimmed):
    expected = await read_histories_from_whole_log(trimmed.open(), "long-running")
    whole = trimmed.traffic.messages

    (pod,) = await trimmed.open().explain("default/long-running")

    assert pod.explanation.answer.status == "Running"
    assert trimmed.traffic.messages < whole / 10
    (history,) = await trimmed.open().pod_history("default/long-running", whole_log=True)
    assert [history_to_json(history)] == expected


async def test_a_filter_finds_the_reports_of_a_pod_that_was_placed_before_the_start(trimmed):
    entries = await collect(trimmed.open().events(namespace="default", since="41h", until="39h"))

    assert any(re.search(r"default/finished is Succeeded", each.text) for each in entries)


async def test_a_gap_is_read_if_the_history_would_otherwise_end_in_the_wrong_stage(
    young, monkeypatch
):
    monkeypatch.setattr("mcs.query.pods.excerpt._get_change_ns", lambda _report: 0)
    expected = await read_histories_from_whole_log(young.open(), "finished")

    found = await young.open().pod_history("default/finished")

    assert_same_history(found, expected, young.notices)


async def test_a_mistyped_name_gets_suggestions_before_the_old_part_is_searched(young, old):
    costs = []
    for log in (young, old):
        history = log.open()
        with pytest.raises(NotInLog, match="similar pod names: default/recent"):
            await why(history, "default/recnet")
        (notice,) = log.notices
        assert "similar pod names: default/recent" in notice
        assert "Searching the older part of the log" in notice
        assert any(each.step == "searching" and each.done == each.total for each in log.progress)
        costs.append(log.traffic.messages)

    await collect(old.open().events())
    assert costs[1] < old.traffic.messages / 2


@pytest.mark.parametrize("name", ["last-run", "old-run"])
async def test_the_last_run_of_a_deleted_job_equals_that_from_the_whole_log(young, name):
    expected = await why(young.open(), f"job/{name}", whole_log=True)

    found = await why(young.open(), f"job/{name}")

    assert found == expected
    assert found.workload.statuses == {"Deleted": 1}
    assert found.workload.clusters


async def test_an_old_preemption_by_a_pod_of_another_source_names_both_pods():
    world = World()
    urgent = {"kind": "PriorityClass", "name": "urgent"}
    world.join("c1", node(cpu=1000), ObjectObserved(value="1000", **urgent))
    world.join("c2", ObjectObserved(value="1000", **urgent))
    world.proxies("c1", proxy("batch", cpu=800))
    world.cycle()
    world.proxies("c2", proxy("report", cpu=800, dependencies=(Dependency(**urgent),)))
    for _ in range(100):
        world.cycle()
        world.proxies("c1")
    log = AgedLog(WorldLog(world).broker, None)

    for name in ("default/pod-batch", "default/pod-report"):
        (pod,) = await log.open().explain(name)
        events = pod.to_json()["events"]
        assert any(each["text"].endswith("preempting default/pod-batch") for each in events)


async def test_wrong_creation_times_and_repeated_uids_lose_no_event_silently(monkeypatch):
    monkeypatch.setattr("mcs.query.pods.recent_log._BUDGET_MESSAGES", 15)
    world = RandomWorld(1).run(200)
    log = AgedLog(WorldLog(world).broker, None)
    everything = [entry.line for entry in await collect(log.open().events()) if entry.line.proxy]

    for name in sorted({line.proxy.name for line in everything}):
        entries = await collect(log.open().events(pod=f"default/{name}"))

        found = [log_line_to_dict(entry.line) for entry in entries]
        expected = [log_line_to_dict(line) for line in everything if line.proxy.name == name]
        is_in_gap = get_gap(log.notices)
        assert all(each in found or is_in_gap(each["time"]) for each in expected)
