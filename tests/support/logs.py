"""An in-memory log with the messages of a `World`, each stored at its own time."""

from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from tests.support.clocks import LeapingClock


class WorldLog:
    """The messages of a `World`. Each cycle is stored shortly after its last observation."""

    def __init__(self, world, start_ns=1_700_000_000_000_000_000):
        self.broker = MemoryBroker(LeapingClock())
        self.connection = self.broker.connect()
        for _, subject, time_ns, data in world.observations:
            self.broker.streams[Stream.OBSERVATIONS].add(subject, data, time_ns)
        time_ns = start_ns
        for _, subject, data, frame in world.decisions:
            if frame.based_on:
                time_ns = world.observations[frame.based_on - 1][2] + 200_000
            self.broker.streams[Stream.DECISIONS].add(subject, data, time_ns)
