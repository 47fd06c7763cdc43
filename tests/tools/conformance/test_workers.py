"""Tests of the parallel execution of conformance tests, with a fake worker program."""

import asyncio
import os
import sys

import pytest

from tools.conformance.workers import PlannedTest, Suite, run_tests

# Each test behaves as its name says.
WORKER = """
import json, os, socket, subprocess, sys, time
runner = socket.socket(fileno=3).makefile("rw")
def send(**request):
    print(json.dumps(request), file=runner, flush=True)
    return json.loads(runner.readline())
def record(text):
    with open("steps", "a") as file:
        print(text, file=file)
record("launched")
for name in send(kind="settings")["tests"]:
    if name == "unknown":
        continue
    record(f"asks for {name}")
    if not send(kind="start", name=name):
        continue
    send(kind="namespace", name=name)
    send(kind="node", name=name, node="remote")
    if name == "crashes":
        os._exit(2)
    if name == "records-session":
        with open("session", "w") as file:
            print(os.getsid(0), file=file)
    if name == "leaves-child":
        subprocess.Popen(["sleep", "60"], stdout=open("pipe", "w"))
    while name == "waits-for-shared" and "asks for shared" not in open("steps").read():
        time.sleep(0.01)
    if name == "hangs":
        time.sleep(600)
    if name == "failed":
        send(kind="failure")
    send(kind="result", state=name if name in ("failed", "skipped") else "passed")
"""


async def run(folder, names, workers, waiting=(), last=()):
    """Run tests, and return their attempts and the names for which objects were saved."""
    attempts, saved = [], []

    async def save(attempt):
        saved.append(attempt.name)

    suite = Suite(
        command=[sys.executable, "-S", "-c", WORKER],
        environment={},
        folder=folder,
        namespace_prefix="",
        namespace_labels={},
        grace_s=0,
        on_failure=save,
        on_result=attempts.append,
    )
    tests = [
        PlannedTest(
            name,
            folder / name,
            limit_s=1 if name == "hangs" else 100,
            mostly_waits=name in waiting,
            runs_last=name in last,
        )
        for name in names
    ]
    await run_tests(suite, tests, workers)
    return attempts, saved


async def test_workers_run_each_test_exactly_once(tmp_path):
    names = [f"test-{number:02}" for number in range(30)]

    attempts, _ = await run(tmp_path, names, workers=3)

    assert sorted((each.name, each.passed, each.nodes) for each in attempts) == [
        (name, True, {"remote"}) for name in names
    ]


async def test_workers_start_one_at_a_time_and_waiting_tests_come_first(tmp_path):
    await run(tmp_path, ["shared", "first", "second"], workers=1, waiting=["first", "second"])

    assert (tmp_path / "steps").read_text().splitlines() == [
        *("launched", "asks for first"),
        *("launched", "asks for second"),
        *("launched", "asks for shared"),
    ]


async def test_the_next_worker_starts_while_a_waiting_test_runs_or_after_it_did_not_start(tmp_path):
    waiting = ["unknown", "waits-for-shared"]

    attempts, _ = await run(tmp_path, [*waiting, "shared"], workers=1, waiting=waiting)

    assert {each.name: each.passed for each in attempts} == {
        "unknown": False,
        "waits-for-shared": True,
        "shared": True,
    }


async def test_a_test_that_runs_last_starts_after_all_others_have_ended(tmp_path):
    names = ["last", "hangs", "shared"]

    attempts, _ = await run(tmp_path, names, workers=1, waiting=["last", "hangs"], last=["last"])

    assert (len(attempts), attempts[-1].name) == (3, "last")


@pytest.mark.parametrize(
    ("name", "message", "saves_objects"),
    [
        ("failed", "failed", True),
        ("skipped", "skipped", False),
        ("crashes", "crashed its worker", False),
        ("hangs", "exceeded its time limit", True),
        ("unknown", "did not start", False),
    ],
)
async def test_a_test_that_does_not_pass_is_reported_and_the_next_test_still_runs(
    tmp_path, name, message, saves_objects
):
    attempts, saved = await run(tmp_path, [name, "next"], workers=1)

    by_name = {each.name: each for each in attempts}
    assert (by_name[name].passed, by_name["next"].passed) == (False, True)
    assert message in by_name[name].message
    assert saved == ([name] if saves_objects else [])


async def test_a_worker_has_its_own_session_and_thus_its_own_share_of_the_cpu(tmp_path):
    await run(tmp_path, ["records-session"], workers=1)

    assert int((tmp_path / "session").read_text()) != os.getsid(0)


async def test_a_child_process_ends_with_its_worker(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    # The child holds the pipe open, so reading ends only when the child has ended.
    reading = asyncio.create_task(asyncio.to_thread((tmp_path / "pipe").read_text))

    await run(tmp_path, ["leaves-child"], workers=1)

    assert await asyncio.wait_for(reading, 30) == ""
