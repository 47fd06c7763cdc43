"""Tests of starting, stopping and restarting child processes, and of startup errors."""

import subprocess
import sys
from pathlib import Path

import pytest

from tools.process.processes import Process, StartFailed


@pytest.fixture
def process(tmp_path):
    marker = tmp_path / "ready"
    program = f"import time, pathlib; pathlib.Path({str(marker)!r}).touch(); time.sleep(600)"
    command = [sys.executable, "-c", program]
    sleeper = Process("sleeper", command, log=tmp_path / "log", ready=marker.exists)
    yield sleeper
    sleeper.kill()


async def test_a_process_can_be_killed_and_started_again(process):
    await process.start()
    first = process.pid
    await process.start()
    assert process.pid == first
    process.kill()
    assert not process.running
    with pytest.raises(ProcessLookupError):
        assert process.pid
    await process.start()
    assert process.pid != first


async def test_a_paused_process_can_be_stopped(process):
    await process.start()
    process.pause()
    process.stop()
    assert not process.running


async def test_a_process_reports_its_memory_and_cpu_usage(tmp_path):
    marker = tmp_path / "ready"
    program = (
        "import pathlib, sys, time\n"
        "while time.process_time() < 0.3: pass\n"
        "pathlib.Path(sys.argv[1]).touch()\n"
        "time.sleep(600)"
    )
    command = [sys.executable, "-c", program, str(marker)]
    process = Process("busy", command, log=tmp_path / "log", ready=marker.exists)
    try:
        await process.start()
        assert process.rss_bytes() > 1_000_000
        # This is CPU time, which does not depend on the load of the machine.
        assert 0.25 < process.cpu_seconds() < 2
    finally:
        process.kill()


async def test_the_error_for_a_process_that_exits_at_startup_includes_its_log(tmp_path):
    command = [sys.executable, "-c", "import sys; sys.exit('the reason')"]
    process = Process("failing", command, log=tmp_path / "log", ready=lambda: False)
    with pytest.raises(StartFailed, match=r"exited with code 1:\nthe reason"):
        await process.start()


async def test_starting_a_process_that_never_becomes_ready_times_out(tmp_path):
    process = Process(
        "silent",
        ["sleep", "600"],
        log=tmp_path / "log",
        ready=lambda: False,
        ready_timeout_s=0.1,
    )
    with pytest.raises(StartFailed, match=r"not ready within 0\.1 s"):
        await process.start()
    process.kill()


def test_child_processes_are_killed_when_the_interpreter_exits(tmp_path):
    program = """
import sys, pathlib
from tools.process.processes import Process
process = Process("x", ["sleep", "600"], log=pathlib.Path(sys.argv[1]), ready=lambda: True)
process.spawn()
print(process.pid)
"""
    command = [sys.executable, "-c", program, str(tmp_path / "log")]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    with pytest.raises(FileNotFoundError):
        Path(f"/proc/{int(result.stdout)}/stat").read_text()
