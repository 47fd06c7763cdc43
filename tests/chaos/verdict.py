"""Checks after a chaos run: all pods have settled, and I1 to I10 hold in the API servers and the
log.

`tests/control_planes/invariants` checks I1, I5, I7 and the replay (I3, I4).
"""

import base64
import contextlib
import json

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.kubernetes.pods.proxy import is_proxy_spec
from mcs.kubernetes.status.scheduled_condition import WAITING_FOR_CLUSTER
from mcs.log.positions import StreamPositions
from mcs.names import CLOCK, OPERATOR
from mcs.ports import Stream
from tests.chaos.ack_recorder import digest_of
from tests.control_planes.invariants import unfinished
from tests.control_planes.pods import condition, path, pod

EXEMPT = {CLOCK, OPERATOR}


async def stored(federation):
    """Return all messages of both streams, by (stream, sequence)."""
    log = await federation.connect("a verdict")
    found = {}
    try:
        ends = await StreamPositions.from_log(log)
        for stream in Stream:
            reader = await log.read(stream)
            position = 0
            while position < ends.get_sequence(stream):
                for message in await reader.next():
                    position = message.sequence
                    found[str(stream), position] = message
            await reader.close()
    finally:
        await log.close()
    return found


def check_acknowledged(acknowledged, doubly, messages):
    """Check that every acknowledged message is in the log (I6), and return their number."""
    assert acknowledged, "I6: no acknowledgement was heard: the check is empty"
    for (stream, sequence), digest in acknowledged.items():
        message = messages.get((stream, sequence))
        assert message is not None, f"I6: {stream} {sequence} was acknowledged and is lost"
        found = digest_of(message.subject, message.data)
        assert found == digest, f"I6: {stream} {sequence} is not what was acknowledged"
    assert not doubly, f"I6: acknowledged twice, differently: {doubly}"
    return len(acknowledged)


def check_writers(messages, planted):
    """Check that each frame is on its cluster's subject and has a single writer (I9).

    Two different frames with the same number would mean two writers in one epoch. `planted` holds
    the digests of the injected bad frames, which are exempt.

    Returns:
        The number of identical duplicates, which retries produce.
    """
    numbers, repeated = {}, 0
    for (stream, sequence), message in messages.items():
        if stream != Stream.OBSERVATIONS:
            continue
        if digest_of(message.subject, message.data) in planted:
            continue
        frame = json.loads(message.data)
        tokens = message.subject.split(".")
        assert frame["cluster"] == tokens[2], f"I9: {message.subject} {sequence} is a stranger's"
        if frame["cluster"] in EXEMPT or not frame.get("epoch"):
            continue
        key = frame["cluster"], frame["epoch"], frame["channel"], frame.get("number", 0)
        same = numbers.setdefault(key, message.data) == message.data
        assert same, f"I9: {key} was written twice, differently, again at {sequence}"
        repeated += numbers[key] is not message.data
    return repeated


async def check_hidden(federation, messages, hidden):
    """Check that a Secret's content is not in the log, a process's output or an Event (I10)."""
    needles = hidden.encode(), base64.b64encode(hidden.encode())
    haystacks = {f"{stream} {sequence}": m.data for (stream, sequence), m in messages.items()}
    for file in federation.folder.rglob("*"):
        if file.is_file():
            # A running server may have deleted the file since it was listed.
            with contextlib.suppress(FileNotFoundError):
                haystacks[str(file)] = file.read_bytes()
    for name, plane in federation.planes.items():
        events = await plane.api.get("/api/v1/events")
        haystacks[f"Events of {name}"] = json.dumps(events).encode()
    assert len(haystacks) > 100, "I10: hardly anything was searched"
    for where, hay in haystacks.items():
        assert not any(needle in hay for needle in needles), (
            f"I10: a Secret's content is in {where}"
        )


def check_waiting(state, uids):
    """Check that each waiting reason is current, so that another cycle changes nothing (I2)."""
    for event in compute_cycle_decisions(state):
        changes = isinstance(event, PodDeferred | PodPlaced) and event.uid in uids
        assert not changes, (
            f"I2: {event.uid} waited for a reason that is not true any more: {event}"
        )


async def problems(federation, recorder, traffic, impossible):
    """Describe what has not settled yet. `impossible` names the pods that fit nowhere."""
    records = {record.uid: record for record in traffic.records()}
    waiting = {
        record.uid
        for record in records.values()
        if record.name in impossible and record.phase == "Pending" and not record.deleting
    }
    found = [
        each
        for each in unfinished(recorder, traffic.namespace)
        if not any(f"({uid}) is Pending, with []" in each for uid in waiting)
    ]
    api = federation.planes["c1"].api
    for uid in waiting if not found else ():
        item = await api.get(path(traffic.namespace, records[uid].name))
        # While mcs is unavailable, a pod that may run locally is admitted as an ordinary pod.
        reason = WAITING_FOR_CLUSTER if is_proxy_spec(item["spec"]) else "Unschedulable"
        if condition(item, "PodScheduled").get("reason") != reason:
            found.append(f"I2: {records[uid]} does not say that it waits")
    return found


async def check_nobody_else_is_delayed(federation, traffic):
    """Check that c1 progresses while c2's agents are unresponsive and pods wait (I8)."""
    agents = [federation.agents["c2"], *_standbys(federation, "c2")]
    for agent in agents:
        agent.pause()
    try:
        api = federation.planes["c1"].api
        body = pod("bystander", namespace=traffic.namespace, cluster="c1", run_for="1s")
        made = await api.create(path(traffic.namespace), body)
        traffic.created["bystander"] = made["metadata"]["uid"]
        await api.wait_pod("bystander", "Succeeded", namespace=traffic.namespace, timeout_s=60)
    finally:
        for agent in agents:
            agent.resume()


def _standbys(federation, cluster):
    return [each for name, each in federation.extra.items() if name.startswith(f"agent-{cluster}-")]
