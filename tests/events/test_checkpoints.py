"""A checkpoint identifies both logs, and parses back from what was printed."""

import pytest

from mcs.errors import BadSettings
from mcs.events.checkpoints import Checkpoint
from mcs.events.event import LogPosition
from tests.log_builder import World, node


def checkpoint_of(world, decisions=None, observations=None):
    checkpoint = Checkpoint()
    for sequence, subject, data, _ in decisions or world.decisions:
        checkpoint = checkpoint.decide(sequence, subject, data)
    for message in observations or world.observations:
        checkpoint = checkpoint.observe(*message)
    return checkpoint


def world():
    made = World()
    made.join("c1", node())
    made.mark()
    made.tick()
    return made


def test_a_checkpoint_holds_the_positions_up_to_which_the_state_was_folded():
    made = world()
    assert checkpoint_of(made) == Checkpoint(
        decided=made.state.decided, observed=made.state.observed
    )


def test_a_printed_checkpoint_is_parsed_back_to_the_same_checkpoint():
    checkpoint = checkpoint_of(world())
    assert Checkpoint.parse(str(checkpoint)) == checkpoint
    assert Checkpoint.parse(f" {checkpoint}\n") == checkpoint


def test_the_checkpoint_of_an_empty_log_can_be_printed_and_parsed():
    assert str(Checkpoint()) == "0::0:"
    assert Checkpoint.parse("0::0:") == Checkpoint()


def test_changing_the_timestamp_of_an_observation_changes_the_checkpoint():
    made = world()
    sequence, subject, time_ns, data = made.observations[0]
    changed = [(sequence, subject, time_ns + 1, data), *made.observations[1:]]
    assert checkpoint_of(made, observations=changed).observed != made.state.observed


@pytest.mark.parametrize(
    "text",
    ["", "12", "12:ab:3:cd", "1::2:" + "0" * 32, "0:" + "0" * 32 + ":0:", "x" * 70],
)
def test_invalid_checkpoint_text_is_rejected_with_an_explanation(text):
    with pytest.raises(BadSettings, match="is not a checkpoint"):
        Checkpoint.parse(text)


def test_a_checkpoint_without_observations_is_valid():
    last = LogPosition(sequence=3, digest="0" * 32)
    assert Checkpoint.parse(f"3:{'0' * 32}:0:").decided == last
