"""Checkpoints, which identify the content of both streams up to a position in one line of text.

The digests in a log reveal any change before its last cycle, but not that its end was cut off. A
checkpoint that is kept elsewhere reveals that too. It holds the digest of the last decision frame,
which is chained to all earlier ones, and the running digest of OBSERVATIONS:

    412:3f0c…:10233:9be1…     decision sequence, its digest, observation sequence, running digest

`mcs status -o wide` and `mcs export` print a checkpoint, and the manifest of an export contains
one. `mcs verify --expect` compares a log with a checkpoint.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.events.event import LogPosition
from mcs.events.frames import digest, running_digest

_CHECKPOINT_PATTERN: Final = re.compile(r"(\d{1,20}):([0-9a-f]{32})?:(\d{1,20}):([0-9a-f]{32})?")


class Checkpoint(msgspec.Struct, frozen=True):
    """A position in both streams, with digests of all messages up to that position.

    Attributes:
        decided: The last message of DECISIONS. `LogPosition()` stands for an empty stream.
        observed: The last message of OBSERVATIONS, with the running digest of that stream.
    """

    decided: LogPosition = LogPosition()
    observed: LogPosition = LogPosition()

    @classmethod
    def parse(cls, text: str) -> Checkpoint:
        """Parse the printed form of a checkpoint.

        Raises:
            BadSettings: The text is not a checkpoint.
        """
        match = _CHECKPOINT_PATTERN.fullmatch(text.strip())
        if match is None:
            raise BadSettings(
                f"{text!r} is not a checkpoint: copy the whole line that `mcs status -o wide` "
                "prints after 'Checkpoint', such as 412:3f0c…:10233:9be1…"
            )
        decision, decided, observation, observed = match.groups(default="")
        checkpoint = cls(
            decided=LogPosition(sequence=int(decision), digest=decided),
            observed=LogPosition(sequence=int(observation), digest=observed),
        )
        if any(
            bool(last.sequence) != bool(last.digest)
            for last in (checkpoint.decided, checkpoint.observed)
        ):
            raise BadSettings(f"{text!r} is not a checkpoint: a sequence or a digest is missing")
        return checkpoint

    def __str__(self) -> str:
        ends = (self.decided, self.observed)
        return ":".join(f"{last.sequence}:{last.digest}" for last in ends)

    def decide(self, sequence: int, subject: str, data: bytes) -> Checkpoint:
        """Return a new checkpoint that also covers the next message of DECISIONS."""
        last = LogPosition(sequence=sequence, digest=digest(subject, data))
        return Checkpoint(decided=last, observed=self.observed)

    def observe(self, sequence: int, subject: str, time_ns: int, data: bytes) -> Checkpoint:
        """Return a new checkpoint that also covers the next message of OBSERVATIONS.

        `time_ns` is the time at which the NATS server stored the message.
        """
        stream_digest = running_digest(self.observed.digest, sequence, subject, time_ns, data)
        return Checkpoint(
            decided=self.decided, observed=LogPosition(sequence=sequence, digest=stream_digest)
        )
