"""Frames that an agent can have written are distinguished from forged ones."""

import pytest

from mcs.events.frames import ObservationFrame
from mcs.events.observations import ClusterHeartbeat, ClusterJoined, PodGone, ResyncStarted
from mcs.projections.frame_origins import FrameSequenceChecker, FrameSequenceStatus

FACT = PodGone(uid="p")


def frame(number, previous="", *, epoch=1, channel="capacity", first=FACT, source="c1"):
    return ObservationFrame(
        cluster=source,
        epoch=epoch,
        channel=channel,
        number=number,
        previous=previous,
        events=(first,),
    )


def joined(id="a", source="c1"):
    return ObservationFrame(
        cluster=source, channel="cluster", events=(ClusterJoined(id=id, uid="u"),)
    )


def started(number=0, **fields):
    return frame(number, first=ResyncStarted(), **fields)


@pytest.fixture
def lineage():
    """A cluster that joined at 1 and whose capacity channel has frames 0 ("d0") and 1 ("d1")."""
    made = FrameSequenceChecker()
    assert made.classify(joined(), 1, "j").origin is FrameSequenceStatus.NEXT
    assert made.classify(started(), 2, "d0").origin is FrameSequenceStatus.NEXT
    assert made.classify(frame(1, "d0"), 3, "d1").origin is FrameSequenceStatus.NEXT
    return made


def test_the_frame_after_a_join_is_expected_to_have_frame_number_1(lineage):
    beat = frame(1, "j", channel="cluster", first=ClusterHeartbeat())

    assert lineage.classify(beat, 4, "b").origin is FrameSequenceStatus.NEXT


def test_a_frame_stored_twice_is_classified_as_a_retry(lineage):
    assert lineage.classify(frame(1, "d0"), 4, "d1").origin is FrameSequenceStatus.RETRIED
    assert lineage.classify(joined(), 5, "j").origin is FrameSequenceStatus.RETRIED


def test_only_the_first_frame_after_a_missing_frame_is_classified_as_a_gap(lineage):
    assert lineage.classify(frame(3, "d2"), 4, "d3").origin is FrameSequenceStatus.GAP
    assert lineage.classify(frame(4, "d3"), 5, "d4").origin is FrameSequenceStatus.NEXT


def test_a_jump_in_frame_numbers_is_not_a_gap_if_the_frame_starts_a_full_resync(lineage):
    assert lineage.classify(started(9), 4, "d9").origin is FrameSequenceStatus.NEXT


def test_a_gap_is_reported_if_the_first_frame_of_a_channel_does_not_start_a_resync(lineage):
    assert lineage.classify(frame(0, channel="proxy"), 4, "p0").origin is FrameSequenceStatus.GAP


def test_a_frame_from_an_agent_that_was_since_replaced_is_classified_as_late(lineage):
    lineage.classify(joined("b"), 4, "j2")

    assert lineage.classify(frame(2, "d1"), 5, "d2").origin is FrameSequenceStatus.LATE


@pytest.mark.parametrize(
    ("foreign", "problem"),
    [
        (frame(1, "d0"), "carries number 1, which another frame had"),
        (frame(2, "d0"), "names d0 as the previous frame, but that is d1"),
        (frame(2), "names none as the previous frame, but that is d1"),
        (frame(0, epoch=3), "belongs to epoch 3, for which c1 has no join"),
        (frame(0, epoch=0), "belongs to epoch 0, for which c1 has no join"),
        (frame(0, source="c2"), "belongs to epoch 1, for which c2 has no join"),
    ],
)
def test_a_frame_that_no_agent_could_have_written_is_classified_as_foreign(
    lineage, foreign, problem
):
    judgement = lineage.classify(foreign, 4, "other")

    assert judgement.origin is FrameSequenceStatus.FOREIGN
    assert judgement.problem == problem


def test_a_forged_frame_does_not_affect_how_later_frames_are_classified(lineage):
    lineage.classify(frame(2, "other"), 4, "foreign")

    assert lineage.classify(frame(2, "d1"), 5, "d2").origin is FrameSequenceStatus.NEXT


def test_frames_are_accepted_even_if_the_join_of_their_epoch_was_trimmed_from_the_log():
    lineage = FrameSequenceChecker(head=100)

    assert (
        lineage.classify(frame(70, "trimmed", epoch=5), 100, "d70").origin
        is FrameSequenceStatus.NEXT
    )
    assert (
        lineage.classify(frame(71, "d70", epoch=5), 101, "d71").origin is FrameSequenceStatus.NEXT
    )
    assert (
        lineage.classify(frame(72, "d70", epoch=5), 102, "d72").origin
        is FrameSequenceStatus.FOREIGN
    )
    assert lineage.classify(frame(1, epoch=101), 103, "d").origin is FrameSequenceStatus.FOREIGN
