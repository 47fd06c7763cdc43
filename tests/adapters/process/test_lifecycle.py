"""Tests for signal handling, garbage collection and the log formats of a process."""

import asyncio
import gc
import json
import logging
import os
import signal
import subprocess
import sys
import weakref

import pytest

from mcs.adapters.process.lifecycle import (
    configure_logging,
    freeze_gc,
    run_until_signalled,
)

STUBBORN = """
import asyncio
from mcs.adapters.process.lifecycle import run_until_signalled
async def main():
    print("up", flush=True)
    try:
        await asyncio.sleep(60)
    finally:
        print("stopping", flush=True)
        await asyncio.sleep(60)
asyncio.run(run_until_signalled(main()))
"""


@pytest.fixture
def restore_logging():
    root = logging.getLogger()
    handlers, level, ours = root.handlers[:], root.level, logging.getLogger("mcs").level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
    logging.getLogger("mcs").setLevel(ours)


def test_freezing_the_garbage_collector_exempts_only_existing_objects_from_collection():
    class Ring:
        pass

    there = Ring()
    there.itself = there
    try:
        freeze_gc()
        assert not any(each is there for each in gc.get_objects())
        later = Ring()
        later.itself = later
        gone = weakref.ref(later)
        del later
        gc.collect()
        assert gone() is None
    finally:
        gc.unfreeze()


async def test_the_first_termination_signal_shuts_the_process_down_gracefully():
    said = []

    async def main():
        os.kill(os.getpid(), signal.SIGTERM)
        try:
            await asyncio.sleep(60)
        finally:
            said.append("goodbye")

    await asyncio.wait_for(run_until_signalled(main()), 30)

    assert said == ["goodbye"]


async def test_cancelling_the_main_task_without_a_signal_raises_an_error():
    async def main():
        lost = asyncio.get_running_loop().create_future()
        lost.cancel()
        await lost

    with pytest.raises(asyncio.CancelledError):
        await run_until_signalled(main())


def test_a_second_termination_signal_makes_the_process_exit_immediately():
    child = subprocess.Popen([sys.executable, "-c", STUBBORN], stdout=subprocess.PIPE, text=True)
    try:
        assert child.stdout.readline() == "up\n"
        child.send_signal(signal.SIGTERM)
        assert child.stdout.readline() == "stopping\n"
        child.send_signal(signal.SIGTERM)

        assert child.wait(30) == 128 + signal.SIGTERM
    finally:
        child.kill()
        child.wait()
        child.stdout.close()


def test_a_plain_log_line_has_the_time_level_and_cluster(restore_logging, capsys):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")
    logging.getLogger("mcs.agent.observer.publisher").warning("append %s", "failed")
    logging.getLogger("mcs.x").debug("too much")
    logging.getLogger("other").info("not ours")

    (line,) = capsys.readouterr().err.splitlines()
    assert line[12:] == " WARNING c1 publisher: append failed"


def test_control_characters_are_replaced_in_plain_log_lines(restore_logging, capsys):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")

    logging.getLogger("mcs.x").warning("refused: %s", "a\n12:00:00.000 INFO b\x1b[2J")

    (line,) = capsys.readouterr().err.splitlines()
    assert line.endswith("refused: a\ufffd12:00:00.000 INFO b\ufffd[2J")


def test_json_log_lines_include_tracebacks(restore_logging, capsys):
    configure_logging(form="json", level="debug", component="agent", cluster="c1")
    try:
        raise ValueError("oh")
    except ValueError:
        logging.getLogger("mcs.x").exception("it broke")

    found = json.loads(capsys.readouterr().err)
    assert (found["level"], found["cluster"], found["message"]) == ("error", "c1", "it broke")
    assert "ValueError: oh" in found["error"]


def test_json_log_lines_about_a_pod_have_pod_and_placement_fields(restore_logging, capsys):
    configure_logging(form="json", level="info", component="scheduler", cluster="")
    logging.getLogger("mcs.x").info("%s placed", "a", extra={"pod": "ns/a", "placement": "u.1"})
    logging.getLogger("mcs.x").info("active")

    about, other = (json.loads(line) for line in capsys.readouterr().err.splitlines())
    assert list(about) == ["time", "level", "component", "logger", "message", "pod", "placement"]
    assert (about["component"], about["pod"], about["placement"]) == ("scheduler", "ns/a", "u.1")
    assert "pod" not in other


def test_a_flood_of_errors_is_rate_limited_without_dropping_other_lines(restore_logging, capsys):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")
    logger = logging.getLogger("mcs.test")
    for number in range(2000):
        logger.error("skipped frame %d: %s", number, "x" * 10_000)
        logger.info("created pod %d", number)
    logger.error("another problem")

    lines = capsys.readouterr().err.splitlines()
    skipped = [line for line in lines if "skipped frame" in line]
    assert len(skipped) == 100
    assert max(map(len, skipped)) < 4200
    assert skipped[-1].endswith("(similar lines are dropped for up to 60 s)")
    assert sum("created pod" in line for line in lines) == 2000
    assert lines[-1].endswith("another problem")


def test_the_first_log_line_after_rate_limiting_reports_how_many_lines_were_dropped(
    restore_logging, capsys
):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")
    for created in [0.0] * 150 + [61.0]:
        fields = {"msg": "skipped", "levelno": logging.ERROR, "levelname": "ERROR", "name": "mcs"}
        logging.getLogger("mcs").handle(logging.makeLogRecord({**fields, "created": created}))

    assert capsys.readouterr().err.endswith("(50 similar lines were dropped before this one)\n")
