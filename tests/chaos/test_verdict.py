"""Each checker of a chaos run finds the violation that it is written for."""

from types import SimpleNamespace

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events import codec
from mcs.events.frames import ObservationFrame
from mcs.events.observations import PodGone, Ticked
from mcs.names import CLOCK
from mcs.ports import StoredMessage, Stream
from mcs.testing.nats_server import embedded_server
from tests.chaos.ack_recorder import AckRecorder, digest_of
from tests.chaos.verdict import check_acknowledged, check_waiting, check_writers, stored
from tests.log_builder import World, node, proxy

OBS, DEC = str(Stream.OBSERVATIONS), str(Stream.DECISIONS)


def checked(listener, messages):
    return check_acknowledged(listener.acknowledged, listener.doubly, messages)


def heard(**acknowledged):
    listener = AckRecorder("nats://nowhere")
    listener.acknowledged = {
        (OBS, int(key[1:])): digest_of(*value) for key, value in acknowledged.items()
    }
    return listener


def message(sequence, subject, data):
    return {(OBS, sequence): StoredMessage(sequence, subject, 0, data)}


def frame(cluster, *, number=0, uid="p", epoch=7, on=""):
    events = (PodGone(uid=uid),) if cluster != CLOCK else (Ticked(),)
    made = ObservationFrame(
        cluster=cluster, epoch=epoch, channel="capacity", number=number, events=events
    )
    return f"mcs.obs.{on or cluster}.capacity", codec.encode(made)


def test_an_acknowledged_message_that_was_lost_or_changed_is_detected():
    listener = heard(s1=("mcs.obs.c1.capacity", b"one"))

    assert checked(listener, message(1, "mcs.obs.c1.capacity", b"one")) == 1
    with pytest.raises(AssertionError, match="I6: OBSERVATIONS 1 was acknowledged and is lost"):
        checked(listener, {})
    with pytest.raises(AssertionError, match="I6: OBSERVATIONS 1 is not what was acknowledged"):
        checked(listener, message(1, "mcs.obs.c1.capacity", b"other"))


def test_the_message_loss_check_fails_if_no_acknowledgement_was_recorded():
    with pytest.raises(AssertionError, match="I6: no acknowledgement was heard"):
        checked(heard(), {})


def test_the_log_check_fails_if_a_frame_is_stored_twice_with_different_content():
    once = message(1, *frame("c1"))

    assert check_writers(once | message(2, *frame("c1")), set()) == 1
    with pytest.raises(AssertionError, match=r"I9: .* was written twice, differently"):
        check_writers(once | message(2, *frame("c1", uid="q")), set())


def test_a_frame_on_another_clusters_subject_is_detected():
    foreign = frame("c1", on="c2")

    with pytest.raises(AssertionError, match=r"I9: mcs.obs.c2.capacity 1 is a stranger's"):
        check_writers(message(1, *foreign), set())
    assert check_writers(message(1, *foreign), {digest_of(*foreign)}) == 0


def test_the_chaos_check_fails_if_a_pod_is_still_waiting_although_it_now_fits():
    world = World()
    world.join("c1", node(cpu=100))
    world.proxies("c1", proxy("u1", cpu=200))
    world.cycle()
    check_waiting(world.state, {"u1"})

    world.capacity("c1", node(cpu=1000))
    with pytest.raises(AssertionError, match="I2: u1 waited for a reason that is not true"):
        check_waiting(world.state, {"u1"})


async def test_the_ack_recorder_accepts_an_acknowledgement_that_arrives_before_its_message():
    listener = AckRecorder("nats://nowhere")
    message = SimpleNamespace(subject="mcs.obs.c1.capacity", data=b"", reply="_INBOX.1", headers={})
    answer = SimpleNamespace(subject="_INBOX.1", data=b'{"stream": "OBSERVATIONS", "seq": 1}')

    await listener._heard(answer)
    await listener._heard(message)

    assert listener.acknowledged == {(OBS, 1): digest_of(message.subject, b"")}


@pytest.mark.live
async def test_the_ack_recorder_records_the_sequence_of_each_message_that_nats_acknowledges(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        listener = AckRecorder(server.url)
        await listener.begin()
        await log.append([("mcs.obs.c1.capacity", b"one")])
        batch = [("mcs.dec.c1.c2", b"two"), ("mcs.dec.c2.c1", b"three")]
        await log.append(batch, expected_last=0)
        await listener.settle()
        await listener.end()
        messages = await stored(SimpleNamespace(connect=lambda _name: connect(server.url)))
        await log.close()

    assert set(listener.acknowledged) == {(OBS, 1), (DEC, 1), (DEC, 2)}
    assert checked(listener, messages) == 3
