"""The web UI's dry runs, forecasts and what-ifs, on a small federation."""

import asyncio
import gc
import json
import os
from contextlib import aclosing

import msgspec
import pytest

from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.process.fork import ProcessFork
from mcs.app.log_source import LogSource
from mcs.errors import BadSettings, Unavailable
from mcs.events.forecasts import Forecast
from mcs.projections.serialization import serialize_state
from mcs.testing.fork import InlineFork
from mcs.testing.virtual_time import run_virtually
from mcs.ui import simulations as page_questions
from mcs.ui.simulations import SimulationHandlers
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
    """Return a state in which one pod is waiting, after others ran for a minute each."""
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    for number in range(6):
        world.submit("c1", (f"job-{number}", 60, 1000))
        world.wait(61)
    world.submit("c1", ("job-6", 60, 1000), ("job-7", 60, 1000))
    return world.state


def create_simulations(state, source=None, fork=None):
    async def present(_at):
        return state

    return SimulationHandlers(source or LogSource(), present, fork or ProcessFork())


async def last(lines):
    """Return the result or the error that follows the progress reports."""
    async with aclosing(lines):
        found = [json.loads(line) async for line in lines]
    assert all(each.keys() == {"progress"} for each in found[:-1])
    return found[-1]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
async def test_a_dry_run_does_not_change_the_state(encoding):
    state = waiting()
    before = serialize_state(state)
    body = (JOB % b"2").decode().replace("\n", "\r\n").encode(encoding)
    (answer,) = (await last(create_simulations(state).stream_ask_result({"cluster": "c1"}, body)))[
        "answer"
    ]
    assert (answer["name"], answer["answer"]) == ("Job/train", "never")
    assert answer["text"].startswith("could never start\nnot elected")
    assert serialize_state(state) == before


@pytest.mark.parametrize(
    ("body", "cluster", "message"),
    [
        (b"a: [", "", "this text is not valid YAML"),
        (b"<b>hello</b>", "", "not a Kubernetes object"),
        (JOB % b"1", "c9", "'c9' is not a source cluster: use one of c1"),
    ],
)
async def test_a_dry_run_with_invalid_input_returns_an_error_message(body, cluster, message):
    found = await last(create_simulations(waiting()).stream_ask_result({"cluster": cluster}, body))
    assert message in found["error"]


async def test_a_dry_run_with_an_invalid_time_is_refused_before_it_is_queued():
    with pytest.raises(BadSettings, match="'lately'"):
        await anext(create_simulations(None).stream_ask_result({"at": "lately"}, JOB % b"1"))


async def test_only_waiting_pods_have_forecasts(monkeypatch):
    state = waiting()
    # A forecast covers the first pods in the queue, and always the selected pod.
    for most in (20, 0):
        monkeypatch.setattr(page_questions, "MAX_FORECAST_PODS", most)
        found = json.loads(await create_simulations(state).forecast_start_times({"uid": "job-7"}))
        assert found["pods"].keys() == {"job-7"}
        assert "starts in about" in found["pods"]["job-7"]
        assert found["time_ms"] == state.now_ns // 1_000_000
    # There is no forecast for a running pod or an unknown pod.
    for uid in ("job-6", "unknown"):
        assert (
            json.loads(await create_simulations(state).forecast_start_times({"uid": uid}))["pods"]
            == {}
        )


async def test_a_large_federation_gets_advice_instead_of_a_forecast(monkeypatch):
    monkeypatch.setattr("mcs.planning.forecast.MAX_NODES_FOR_QUICK_FORECAST", 0)
    found = json.loads(await create_simulations(waiting()).forecast_start_times({"uid": "job-7"}))
    assert found["pods"] == {"job-7": ""}
    assert found["unknown"].startswith("use `mcs why` for a forecast")


async def test_concurrent_forecast_requests_share_one_computation(monkeypatch):
    made = []

    def make(_, uids):
        made.append(sorted(uids))
        return {uid: Forecast(likely_s=60) for uid in uids}

    monkeypatch.setattr(page_questions, "forecast_if_federation_is_small", make)
    simulations = create_simulations(waiting(), fork=InlineFork())
    answers = await asyncio.gather(
        *(simulations.forecast_start_times({"uid": "job-7"}) for _ in range(9))
    )
    assert len(set(answers)) == 1
    assert made == [["job-7"]]


@pytest.mark.parametrize(
    "source",
    [
        LogSource(
            url="nats://127.0.0.1:1", credentials=NatsCredentials(user="ann", password="=x y")
        ),
        LogSource(nats_dir="nats", credentials=NatsCredentials(tls_ca="ca.crt", tls_cert="c.crt")),
        LogSource(demo_dir="demo"),
        LogSource(folder="log"),
    ],
)
def test_the_log_location_in_a_what_if_request_survives_a_json_round_trip(source):
    request = msgspec.json.encode(WhatIfRequest(source))

    assert msgspec.json.decode(request, type=WhatIfRequest).source == source


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    return exported(generate_busy_log(1, pods=30), tmp_path_factory.mktemp("log") / "log")


async def test_what_if_queries_run_one_at_a_time(log, monkeypatch):
    monkeypatch.setattr("mcs.ui.simulations._CANCEL_GRACE_S", 0.0)
    # The worker must ignore the environment variables of `mcs what-if`.
    monkeypatch.setenv("MCS_WITHOUT", "c9")
    simulations = create_simulations(None, LogSource(folder=log))
    first = simulations.stream_what_if_report(
        {"since": "1m", "policy": "binpack", "add": "c1=2", "x": "y"}, b""
    )
    assert json.loads(await anext(first)) == {"progress": ""}
    with pytest.raises(BadSettings, match="another what-if is running"):
        await anext(simulations.stream_what_if_report({}, b""))
    with pytest.raises(BadSettings, match="there is no policy"):
        await anext(simulations.stream_what_if_report({"policy": "best"}, b""))
    outcomes = (await last(first))["answer"]["outcomes"]
    assert [each["name"] for each in outcomes] == ["recorded", "decided again", "binpack, c1 +2"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"policy": "best"}, "^there is no policy"),
        ({"policy": "\0"}, "not a valid policy"),
        ({"load": "nan"}, "^load 'nan' is invalid"),
        ({"load": "fast"}, "^load 'fast' is invalid"),
        ({"since": "lately"}, "'lately'"),
        ({"until": "later"}, "'later'"),
        ({"add": "c1=10000000"}, "but the limit is 100,000"),
        ({"target_scheduler": "fast"}, "^there is no target scheduler 'fast'"),
        ({"reserve_after": "soon"}, "^'soon' is not a valid duration"),
    ],
)
async def test_a_what_if_query_with_an_invalid_option_reports_the_error(started, options, message):
    with pytest.raises(BadSettings, match=message):
        await anext(create_simulations(None).stream_what_if_report(options, b""))
    assert started == []


async def test_a_what_if_query_reports_a_cluster_that_is_not_in_the_log(log):
    simulations = create_simulations(None, LogSource(folder=log))

    with pytest.raises(BadSettings, match=r"^no cluster 'c9' had nodes"):
        await last(simulations.stream_what_if_report({"without": "c9"}, b""))


async def test_a_what_if_worker_has_the_cpu_priority_of_the_server(log, started):
    """A user waits for the worker, which a busy machine would starve at a lower priority."""
    simulations = create_simulations(None, LogSource(folder=log))

    async with aclosing(simulations.stream_what_if_report({}, b"")) as lines:
        await anext(lines)
        assert os.getpriority(os.PRIO_PROCESS, started[0].pid) == os.getpriority(os.PRIO_PROCESS, 0)


async def test_a_what_if_query_reports_the_exit_code_if_its_worker_process_crashes(
    log, monkeypatch
):
    monkeypatch.setattr(page_questions.sys, "executable", "false")

    with pytest.raises(Unavailable, match="failed with exit code 1"):
        await last(create_simulations(None, LogSource(folder=log)).stream_what_if_report({}, b""))


async def test_unicode_bidi_control_characters_are_not_escaped_in_json_sent_to_the_browser(
    tmp_path,
):
    """The browser removes these characters before parsing JSON, so it would miss escaped ones."""
    world, asks = RunningPodsWorld(), {"cpu": 1, "example.com/\u202egpu": 1}
    world.join("c1", node("n1", more=asks))
    world.proxies("c1", proxy("u1", requests=asks))
    world.wait(60)
    folder = await asyncio.to_thread(exported, world, tmp_path / "log")
    lines = [
        line
        async for line in create_simulations(None, LogSource(folder=folder)).stream_what_if_report(
            {}, b""
        )
    ]
    assert "/\u202egpu".encode() in lines[-1]


@pytest.fixture
def started(monkeypatch):
    """Record the subprocesses that start during the test."""
    found, create = [], asyncio.create_subprocess_exec

    async def noted(*command, **settings):
        found.append(await create(*command, **settings))
        return found[-1]

    monkeypatch.setattr(asyncio, "create_subprocess_exec", noted)
    return found


async def test_a_what_if_query_reports_the_signal_if_its_worker_process_is_killed(log, started):
    lines = create_simulations(None, LogSource(folder=log)).stream_what_if_report({}, b"")
    await anext(lines)
    started[0].kill()
    with pytest.raises(Unavailable, match="killed by SIGKILL"):
        await last(lines)


async def test_a_what_if_query_is_terminated_when_the_browser_disconnects(log, started, caplog):
    simulations = create_simulations(None, LogSource(folder=log))
    # The second what-if can start only if the first one has released the lock.
    for _ in range(2):
        lines = simulations.stream_what_if_report({}, b"")
        await anext(lines)
        await lines.aclose()
    assert [each.returncode for each in started] == [-15, -15]
    gc.collect()
    # asyncio would log any task exception that was never retrieved.
    assert caplog.records == []


def test_a_dry_run_that_times_out_does_not_block_the_next_one():
    class EndlessFork:
        def start(self, _work):
            return asyncio.Event().wait()

    async def scenario():
        simulations = create_simulations(None, fork=EndlessFork())
        for _ in range(2):
            with pytest.raises(Unavailable, match="timed out after 120 s"):
                await last(simulations.stream_ask_result({}, JOB % b"1"))

    run_virtually(scenario())
