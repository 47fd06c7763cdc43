"""The events of the log, the frames that carry them, and their subjects and encoding.

This package does no I/O and uses no clock or randomness. The names of events and fields are the
storage format, and every log ever written must stay readable. A new field therefore needs a
default, and a new meaning needs a new tag.
"""

from mcs.events.decisions import Decision
from mcs.events.event import LogPosition
from mcs.events.frames import SCHEMA, DecisionFrame, ObservationFrame
from mcs.events.observations import Observation

__all__ = ["SCHEMA", "Decision", "DecisionFrame", "LogPosition", "Observation", "ObservationFrame"]
