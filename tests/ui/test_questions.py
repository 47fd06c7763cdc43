"""The questions of the page of `mcs ui`, on the state and the log of a small federation."""

import asyncio
import gc
import json
from contextlib import aclosing

import msgspec
import pytest

from mcs.adapters.nats.credentials import Credentials
from mcs.adapters.process.fork import ProcessFork
from mcs.app.log_source import LogSource
from mcs.errors import BadSettings, Unavailable
from mcs.events.forecasts import Forecast
from mcs.projections.serialization import dump
from mcs.testing.fork import InlineFork
from mcs.testing.virtual_time import run_virtually
from mcs.ui import questions as page_questions
from mcs.ui.questions import Questions
from mcs.ui.what_if_worker import WhatIfRequest
from tests.log_builder import node, proxy
from tests.planning.histories import RunningPodsWorld, generate_busy_log
from tests.stored_log import exported

JOB = b"""\
apiVersion: batch/v1
kind: Job
metadata: {name: train}
spec: {template: {spec: {containers: [{resources: {requests: {cpu: %b}}}]}}}
"""


def waiting():
    """A state in which one pod waits behind others that ran for a minute each."""
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    for number in range(6):
        world.submit("c1", (f"job-{number}", 60, 1000))
        world.wait(61)
    world.submit("c1", ("job-6", 60, 1000), ("job-7", 60, 1000))
    return world.state


def questions(state, source=None, fork=None):
    async def present():
        return state

    return Questions(source or LogSource(), present, fork or ProcessFork())


async def last(lines):
    """The answer or the error, after all progress."""
    async with aclosing(lines):
        found = [json.loads(line) async for line in lines]
    assert all(each.keys() == {"progress"} for each in found[:-1])
    return found[-1]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
async def test_a_manifest_is_tried_without_a_change_of_the_state(encoding):
    state = waiting()
    before = dump(state)
    body = (JOB % b"2").decode().replace("\n", "\r\n").encode(encoding)
    (answer,) = (await last(questions(state).ask({"cluster": "c1"}, body)))["answer"]
    assert (answer["name"], answer["answer"]) == ("Job/train", "never")
    assert answer["text"].startswith("no cluster could ever run it\nthis assumes the annotation")
    assert dump(state) == before


@pytest.mark.parametrize(
    ("body", "cluster", "message"),
    [
        (b"a: [", "", "this text is not valid YAML"),
        (b"<b>hello</b>", "", "no pod"),
        (JOB % b"1", "c9", "'c9' is not a source cluster: use one of c1"),
    ],
)
async def test_what_cannot_be_tried_is_refused_in_a_sentence(body, cluster, message):
    found = await last(questions(waiting()).ask({"cluster": cluster}, body))
    assert message in found["error"]


async def test_waiting_pods_have_forecasts_and_others_none(monkeypatch):
    state = waiting()
    for most in (20, 0):  # the first ones of the queue, and that which is shown
        monkeypatch.setattr(page_questions, "MAX_FORECAST_PODS", most)
        found = json.loads(await questions(state).forecast({"uid": "job-7"}))
        assert found["pods"].keys() == {"job-7"}
        assert "starts in about" in found["pods"]["job-7"]
        assert found["time_ms"] == state.now_ns // 1_000_000
    for uid in ("job-6", "unknown"):  # it runs
        assert json.loads(await questions(state).forecast({"uid": uid}))["pods"] == {}


async def test_many_looks_at_waiting_pods_make_one_forecast(monkeypatch):
    made = []

    def make(_, uids):
        made.append(sorted(uids))
        return {uid: Forecast(likely_s=60) for uid in uids}

    monkeypatch.setattr(page_questions, "forecast_if_quick", make)
    asked = questions(waiting(), fork=InlineFork())
    answers = await asyncio.gather(*(asked.forecast({"uid": "job-7"}) for _ in range(9)))
    assert len(set(answers)) == 1
    assert made == [["job-7"]]


@pytest.mark.parametrize(
    "source",
    [
        LogSource(url="nats://127.0.0.1:1", credentials=Credentials(user="ann", password="=x y")),
        LogSource(nats_dir="nats", credentials=Credentials(tls_ca="ca.crt", tls_cert="c.crt")),
        LogSource(demo_dir="demo"),
        LogSource(folder="log"),
    ],
)
def test_the_what_if_worker_receives_the_same_log_source(source):
    request = msgspec.json.encode(WhatIfRequest(source))

    assert msgspec.json.decode(request, type=WhatIfRequest).source == source


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    return exported(generate_busy_log(1, pods=30), tmp_path_factory.mktemp("log") / "log")


async def test_what_ifs_run_one_at_a_time(log, monkeypatch):
    monkeypatch.setattr("mcs.ui.questions._ENDING_S", 0.0)
    monkeypatch.setenv("MCS_WITHOUT", "c9")  # of another command
    asked = questions(None, LogSource(folder=log))
    first = asked.what_if({"since": "1m", "policy": "binpack", "add": "c1=2", "x": "y"}, b"")
    assert json.loads(await anext(first)) == {"progress": ""}
    with pytest.raises(BadSettings, match="another what-if is under way"):
        await anext(asked.what_if({}, b""))
    outcomes = (await last(first))["answer"]["outcomes"]
    assert [each["name"] for each in outcomes] == ["recorded", "decided again", "binpack, c1 +2"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"policy": "best"}, "^there is no policy"),
        ({"policy": "\0"}, "not a valid policy"),
        ({"load": "nan"}, "^load 'nan' is invalid"),
        ({"load": "fast"}, "^load 'fast' is invalid"),
        ({"without": "c9"}, "^no cluster 'c9' had nodes"),
    ],
)
async def test_a_what_if_with_an_invalid_option_reports_the_error(log, options, message):
    with pytest.raises(BadSettings, match=message):
        await last(questions(None, LogSource(folder=log)).what_if(options, b""))


async def test_a_what_if_whose_worker_crashes_reports_the_exit_code(log, monkeypatch):
    monkeypatch.setattr(page_questions.sys, "executable", "false")

    with pytest.raises(Unavailable, match="failed with exit code 1"):
        await last(questions(None, LogSource(folder=log)).what_if({}, b""))


async def test_signs_that_turn_text_round_reach_the_page_as_they_are(tmp_path):
    """It takes them out of the text of an answer; `\\u202e`, as the command writes, would stay."""
    world, asks = RunningPodsWorld(), {"cpu": 1, "example.com/\u202egpu": 1}
    world.join("c1", node("n1", more=asks))
    world.proxies("c1", proxy("u1", requests=asks))
    world.wait(60)
    folder = await asyncio.to_thread(exported, world, tmp_path / "log")
    lines = [line async for line in questions(None, LogSource(folder=folder)).what_if({}, b"")]
    assert "/\u202egpu".encode() in lines[-1]


@pytest.fixture
def started(monkeypatch):
    """All processes that are started meanwhile."""
    found, create = [], asyncio.create_subprocess_exec

    async def noted(*command, **settings):
        found.append(await create(*command, **settings))
        return found[-1]

    monkeypatch.setattr(asyncio, "create_subprocess_exec", noted)
    return found


async def test_a_what_if_that_something_ends_is_no_answer(log, started):
    lines = questions(None, LogSource(folder=log)).what_if({}, b"")
    await anext(lines)
    started[0].kill()
    with pytest.raises(Unavailable, match="ended by SIGKILL"):
        await last(lines)


async def test_a_what_if_ends_when_its_page_went_away(log, started, caplog):
    asked = questions(None, LogSource(folder=log))
    for _ in range(2):  # after the first one, another may begin
        lines = asked.what_if({}, b"")
        await anext(lines)
        await lines.aclose()
    assert [each.returncode for each in started] == [-15, -15]
    gc.collect()
    assert caplog.records == []  # asyncio reports errors that nothing awaits


def test_a_manifest_that_takes_too_long_is_cancelled_and_blocks_no_other():
    class EndlessFork:
        def start(self, _work):
            return asyncio.Event().wait()

    async def scenario():
        asked = questions(None, fork=EndlessFork())
        for _ in range(2):
            with pytest.raises(Unavailable, match="no answer after 120 s"):
                await last(asked.ask({}, JOB % b"1"))

    run_virtually(scenario())
