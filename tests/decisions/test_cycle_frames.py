"""A cycle's frames: order, digests, sizes."""

from mcs.decisions.cycle_budget import get_decision_subject
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events.decisions import ClusterLost, PodDeferred, PodPlaced
from mcs.events.event import LogPosition
from mcs.events.frames import FRAME_BYTES, digest
from tests.log_builder import World, node, proxy


def deferred(source):
    return PodDeferred(uid="u", source=source, namespace="n", name="p")


def placed(target, source, size=0):
    return PodPlaced(
        placement="u.1",
        uid="u",
        source=source,
        target=target,
        namespace="n",
        name="p",
        delegate="d",
        digest="x" * size,
        node="n1",
    )


def test_frames_of_a_cycle_are_sorted_by_subject_and_each_has_the_digest_of_the_previous_frame():
    world = World()
    before = world.state.decided

    cycle = build_cycle_frames(
        world.state, 1, (deferred("c2"), placed("c2", "c1"), placed("c1", "c2"), deferred("c1"))
    )

    subjects = [subject for subject, _ in cycle.messages]
    assert subjects == ["mcs.dec._.c1", "mcs.dec._.c2", "mcs.dec.c1.c2", "mcs.dec.c2.c1"]
    digests = [before.digest, *(digest(*message) for message in cycle.messages)]
    assert [frame.previous for frame in cycle.frames] == digests[:-1]
    assert [(frame.index, frame.count) for frame in cycle.frames] == [(i, 4) for i in range(4)]


def test_a_frame_refers_to_the_previous_frame_on_its_nats_subject():
    world = World()
    world.join("c1", node())
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    (sequence, subject, data, _) = world.decisions[-1]
    world.proxies("c1", proxy("u3"))

    (frame,) = build_cycle_frames(world.state, 1, (placed("c1", "c1"),)).frames

    assert frame.previous_on_subject == LogPosition(sequence=sequence, digest=digest(subject, data))


def test_the_decisions_of_a_large_cycle_are_split_into_several_frames():
    world = World()
    events = tuple(placed("c1", "c1", FRAME_BYTES // 3) for _ in range(5))

    cycle = build_cycle_frames(world.state, 1, events)

    assert [len(frame.events) for frame in cycle.frames] == [2, 2, 1]
    assert all(len(data) <= FRAME_BYTES + 2048 for _, data in cycle.messages)
    lasts = [frame.previous_on_subject.digest for frame in cycle.frames]
    assert lasts == ["", *(digest(*message) for message in cycle.messages[:-1])]


def test_decisions_about_a_whole_cluster_are_published_on_the_global_nats_subject():
    assert get_decision_subject(ClusterLost(cluster="c1")) == "mcs.dec._._"
