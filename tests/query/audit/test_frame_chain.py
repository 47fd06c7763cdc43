"""The chains of DECISIONS are verified without a state, also after a trimmed head."""

import msgspec
import pytest

from mcs.events.event import LogPosition
from mcs.ports import StoredMessage
from mcs.query.audit.findings import LogDifferenceKind
from mcs.query.audit.frame_chain import DecisionDigestChain, FrameCheckError
from tests.log_builder import World, node, proxy


def frames():
    """Return a log with a claim, a cycle of two frames, and a cycle without decisions."""
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    world.mark()
    return [
        (StoredMessage(sequence, subject, 0, data), frame)
        for sequence, subject, data, frame in world.decisions
    ]


GOOD = frames()
END = GOOD[-1][1].based_on


def chain_after(count, head=1):
    chain = DecisionDigestChain(head)
    for stored, frame in GOOD[head - 1 : count]:
        chain.check(stored, frame, end=END)
        chain.add(stored, frame)
    return chain


def broken(count, **fields):
    """Return the error for a frame with changed fields that follows `count` valid frames."""
    stored, frame = GOOD[count]
    with pytest.raises(FrameCheckError) as caught:
        chain_after(count).check(stored, msgspec.structs.replace(frame, **fields), end=END)
    return caught.value


def test_an_unmodified_digest_chain_is_valid():
    chain = chain_after(len(GOOD))

    assert chain.decided.sequence == len(GOOD) == 4
    assert (chain.cycle, chain.last_observation_sequence, chain.describe_incomplete_cycle()) == (
        3,
        END,
        "",
    )


def test_a_digest_chain_stays_valid_after_a_trim_at_any_position():
    for head in range(1, len(GOOD) + 1):
        assert chain_after(len(GOOD), head).decided.sequence == len(GOOD)


def test_an_incomplete_cycle_is_reported():
    assert chain_after(2).is_last_cycle_incomplete
    assert chain_after(2).describe_incomplete_cycle() == "cycle 2 has 1 of its 2 frames"


@pytest.mark.parametrize(
    ("count", "fields", "flaw", "words"),
    [
        (
            1,
            {"previous": "x"},
            LogDifferenceKind.CHAIN,
            "digest x, but the digest of that frame is",
        ),
        (0, {"previous": "x"}, LogDifferenceKind.CHAIN, "the digest of that frame is none"),
        (
            3,
            {"previous_on_subject": LogPosition()},
            LogDifferenceKind.SUBJECT,
            "before it on mcs.dec._._: it refers to none, but the log has 1 (",
        ),
        (
            1,
            {"cycle": 3},
            LogDifferenceKind.CYCLE,
            "cycle 3 of term 1 is in the place of cycle 2 of term 1",
        ),
        (
            1,
            {"term": 2},
            LogDifferenceKind.CYCLE,
            "cycle 2 of term 2 is in the place of cycle 2 of term 1",
        ),
        (1, {"index": 1}, LogDifferenceKind.CYCLE, "follows cycle 1, but does not continue it"),
        (
            2,
            {"index": 0},
            LogDifferenceKind.INCOMPLETE,
            "cycle 2 has 1 of its 2 frames, then cycle 2 begins",
        ),
        (2, {"state_digest": "x"}, LogDifferenceKind.CYCLE, "(index 1 of 2) follows cycle 2"),
        (
            3,
            {"based_on": 1},
            LogDifferenceKind.BASED_ON,
            f"previous cycle was already based on {END}",
        ),
        (
            3,
            {"based_on": 99},
            LogDifferenceKind.BASED_ON,
            f"but OBSERVATIONS ends at {END}: its end is missing",
        ),
    ],
)
def test_each_way_of_breaking_the_digest_chain_is_reported_with_the_right_error_type(
    count, fields, flaw, words
):
    found = broken(count, **fields)

    assert found.flaw is flaw
    assert words in found.message


def test_the_error_for_a_broken_digest_chain_includes_the_expected_frame():
    assert broken(1, previous="x").expected == GOOD[1][0].data
    assert broken(2, state_digest="x").expected == GOOD[2][0].data
