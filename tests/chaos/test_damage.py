"""Schedulers and agents stop with an error and delete nothing if the log is truncated.

The tests truncate the files of a stopped nats-server. No scheduler overwrites a lost decision, and
no agent deletes pods that are missing from the log. Once the files are restored, as the error
advises, everything continues.
"""

import itertools
import os

import pytest

from mcs.ports import Stream
from tests.chaos.damage import backup, cut, restore
from tests.chaos.schedulers import crashed
from tests.chaos.supervisor import LEASE
from tests.control_planes.conftest import opt_in
from tests.control_planes.invariants import check_log, check_pods, unfinished
from tests.control_planes.pods import path, pod

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.live,
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]

# An idle federation writes this many messages in a few seconds.
LOST = 8
# A process exits with this code when the log has lost messages.
LOG_LOST = 4
ALL = list(itertools.product(Stream, ["killed", "stopped"], ["anew", "running"]))
SHORT = [(Stream.DECISIONS, "killed", "anew"), (Stream.OBSERVATIONS, "stopped", "running")]
CASES = ALL if os.environ.get("MCS_CHAOS_SECONDS") else SHORT


@pytest.mark.parametrize(("stream", "server", "others"), CASES, ids=str)
async def test_schedulers_and_agents_exit_with_an_error_if_a_stream_was_truncated(
    federation, recorder, stream, server, others
):
    """The parameters say how the server ended, and whether the other processes restart."""
    namespace = f"cut-{stream}-{server}-{others}".lower()
    await opt_in(federation, namespace)
    api, broker = federation.planes["c1"].api, federation.nats
    for cluster in "c1", "c2":
        body = pod(f"in-{cluster}", namespace=namespace, cluster=cluster)
        await api.create(path(namespace), body)
        await api.wait_pod(f"in-{cluster}", "Running", namespace=namespace, timeout_s=60)
    await federation.wait("settled", lambda: not unfinished(recorder, namespace), 60)
    processes = [*federation.schedulers, *federation.agents.values()]
    logged = {each.name: each.log.stat().st_size for each in processes}
    tail = await last_messages(federation, stream, LOST)
    if others == "anew":
        for process in processes:
            process.kill()
    if server == "killed":
        broker.kill()
    else:
        broker.stop()
    copy = backup(broker)
    try:
        cut(broker, stream, tail)
        await broker.start()
        end = await decisions_counted(federation)
        if others == "anew":
            for process in processes:
                process.spawn()
        for process in processes:
            await federation.wait(
                f"{process.name} to stop", lambda each=process: not each.running, 60
            )
            words = process.log.read_bytes()[logged[process.name] :].decode()
            assert process.exit_code == LOG_LOST, words
            last = [line for line in words.splitlines() if line][-1]
            assert last.startswith("mcs: "), words
            assert "DECISIONS" in last or "OBSERVATIONS" in last, words
            assert "restore a backup" in last, words
        if others == "anew":
            assert await decisions_counted(federation) == end, (
                "a decision was appended after the loss"
            )
    finally:
        broker.kill()
        restore(broker, copy)
        await broker.start()
        for process in processes:
            process.kill()
        for plane in federation.planes.values():
            # Let the Lease of the stopped agent expire at once.
            await plane.api.merge(LEASE, {"spec": {"leaseDurationSeconds": 1}})
        for process in processes:
            process.spawn()
        for process in processes:
            await process.wait_ready()
    await after(federation, recorder, namespace)


async def after(federation, recorder, namespace):
    """Check that everything continues with the restored files, and that running pods were kept."""
    api = federation.planes["c1"].api
    body = pod("after", namespace=namespace, cluster="c2", run_for="1s")
    await api.create(path(namespace), body)
    await api.wait_pod("after", "Succeeded", namespace=namespace, timeout_s=90)

    def records():
        return [
            record for record in list(recorder.records.values()) if record.namespace == namespace
        ]

    # The check would pass without any records, so also expect three pods and two delegates.
    await federation.wait("records seen", lambda: len(records()) >= 5, 90)
    await federation.wait("settled", lambda: not unfinished(recorder, namespace), 90)
    check_pods(recorder, await check_log(federation), namespace=namespace)
    assert len(records()) == 5
    assert not [str(record) for record in records() if record.deleting or record.gone]
    assert not crashed([*federation.schedulers, *federation.agents.values()])
    await federation.mcs("verify")


async def decisions_counted(federation):
    """The last sequence of DECISIONS, as the server reports it."""
    log = await federation.connect()
    try:
        return (await log.info(Stream.DECISIONS)).last
    finally:
        await log.close()


async def last_messages(federation, stream, count):
    """Wait for `count` new messages of an idle federation, and return the stream's last ones.

    By then, Leases and heartbeats refer to messages that the test will cut off.
    """
    log = await federation.connect()
    before = (await log.info(stream)).last

    async def end():
        last = (await log.info(stream)).last
        return last if last >= before + count else 0

    try:
        last = await federation.wait(f"{stream} to grow by what is cut off", end)
        return [await log.get(stream, each) for each in range(last - count + 1, last + 1)]
    finally:
        await log.close()
