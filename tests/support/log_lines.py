"""Formats the events of a test's log as lines of text."""

from mcs.ports import StoredMessage
from mcs.text.log_lines import LogFormatter


def lines_of(world):
    """Format every event in a world's log, observations first."""
    formatter = LogFormatter()
    stored = [StoredMessage(*message) for message in world.observations]
    stored += [StoredMessage(seq, subject, 0, data) for seq, subject, data, _ in world.decisions]
    return [line for message in stored for line in formatter.format_message(message)]
