"""A process stops gracefully at the first signal, at once at the second; the forms of log lines."""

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
def restored():
    root = logging.getLogger()
    handlers, level, ours = root.handlers[:], root.level, logging.getLogger("mcs").level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
    logging.getLogger("mcs").setLevel(ours)


def test_only_objects_created_later_are_garbage_collected():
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


async def test_the_first_signal_asks_to_stop():
    said = []

    async def main():
        os.kill(os.getpid(), signal.SIGTERM)
        try:
            await asyncio.sleep(60)
        finally:
            said.append("goodbye")

    await asyncio.wait_for(run_until_signalled(main()), 30)

    assert said == ["goodbye"]


async def test_what_nobody_asked_to_stop_does_not_end_as_if_it_was():
    async def main():
        lost = asyncio.get_running_loop().create_future()
        lost.cancel()
        await lost

    with pytest.raises(asyncio.CancelledError):
        await run_until_signalled(main())


def test_the_second_signal_ends_at_once():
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


def test_a_plain_line_has_time_level_and_cluster(restored, capsys):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")
    logging.getLogger("mcs.agent.observer.publisher").warning("append %s", "failed")
    logging.getLogger("mcs.x").debug("too much")
    logging.getLogger("other").info("not ours")

    (line,) = capsys.readouterr().err.splitlines()
    assert line[12:] == " WARNING c1 publisher: append failed"


def test_what_users_wrote_stays_on_its_plain_line(restored, capsys):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")

    logging.getLogger("mcs.x").warning("refused: %s", "a\n12:00:00.000 INFO b\x1b[2J")

    (line,) = capsys.readouterr().err.splitlines()
    assert line.endswith("refused: a\ufffd12:00:00.000 INFO b\ufffd[2J")


def test_json_lines_hold_tracebacks(restored, capsys):
    configure_logging(form="json", level="debug", component="agent", cluster="c1")
    try:
        raise ValueError("oh")
    except ValueError:
        logging.getLogger("mcs.x").exception("it broke")

    found = json.loads(capsys.readouterr().err)
    assert (found["level"], found["cluster"], found["message"]) == ("error", "c1", "it broke")
    assert "ValueError: oh" in found["error"]


def test_json_lines_have_the_fields_of_a_pod_that_they_concern(restored, capsys):
    configure_logging(form="json", level="info", component="scheduler", cluster="")
    logging.getLogger("mcs.x").info("%s placed", "a", extra={"pod": "ns/a", "placement": "u.1"})
    logging.getLogger("mcs.x").info("active")

    about, other = (json.loads(line) for line in capsys.readouterr().err.splitlines())
    assert list(about) == ["time", "level", "component", "logger", "message", "pod", "placement"]
    assert (about["component"], about["pod"], about["placement"]) == ("scheduler", "ns/a", "u.1")
    assert "pod" not in other


def test_a_flood_of_errors_is_limited_and_hides_no_other_line(restored, capsys):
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


def test_the_first_line_after_a_flood_counts_the_dropped_lines(restored, capsys):
    configure_logging(form="plain", level="info", component="agent", cluster="c1")
    for created in [0.0] * 150 + [61.0]:
        fields = {"msg": "skipped", "levelno": logging.ERROR, "levelname": "ERROR", "name": "mcs"}
        logging.getLogger("mcs").handle(logging.makeLogRecord({**fields, "created": created}))

    assert capsys.readouterr().err.endswith("(50 similar lines were dropped before this one)\n")
