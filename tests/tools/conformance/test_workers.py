"""Tests of the parallel execution of conformance tests, with a fake worker program."""

import sys

import pytest

from tools.conformance.workers import PlannedTest, Suite, run_tests

# Each test behaves as its name says.
WORKER = """
import json, os, socket, sys, time
runner = socket.socket(fileno=3).makefile("rw")
def send(**request):
    print(json.dumps(request), file=runner, flush=True)
    return json.loads(runner.readline())
for name in send(kind="settings")["tests"]:
    if name == "unknown" or not send(kind="start", name=name):
        continue
    send(kind="namespace", name=name)
    send(kind="node", name=name, node="remote")
    if name == "crashes":
        os._exit(2)
    if name == "hangs":
        time.sleep(600)
    if name == "failed":
        send(kind="failure")
    send(kind="result", state=name if name in ("failed", "skipped") else "passed")
"""


async def run(folder, names, workers):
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
    tests = [PlannedTest(name, folder / name, 1 if name == "hangs" else 100) for name in names]
    await run_tests(suite, tests, workers)
    return attempts, saved


async def test_workers_run_each_test_exactly_once(tmp_path):
    names = [f"test-{number:02}" for number in range(30)]

    attempts, _ = await run(tmp_path, names, workers=3)

    assert sorted((each.name, each.passed, each.nodes) for each in attempts) == [
        (name, True, {"remote"}) for name in names
    ]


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
