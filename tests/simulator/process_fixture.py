"""A test fixture with the faulty connections of one process, and an observer that records them."""

from random import Random

from mcs.ports import Stream
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock
from simulator.active_faults import ActiveFaults
from simulator.faulty_cluster import connect_faulty_cluster
from simulator.faulty_log import FaultyLog
from simulator.process_instance import Network, ProcessInstance

TICKS = "mcs.obs._clock"


class RecordingObserver:
    """A `ProcessObserver` that stores every call for later assertions."""

    def __init__(self):
        self.object_writes, self.reads, self.acknowledgements, self.appends_after_loss = (
            [],
            [],
            [],
            [],
        )

    def on_object_write(self, process, cluster, request):
        self.object_writes.append((process, cluster, request.verb, request.name))

    def read(self, process, subject):
        self.reads.append((process, subject))

    def acknowledged(self, process, stream, sequence, messages):
        self.acknowledgements.append((process, stream, sequence, messages))

    def on_append_after_loss(self, process, stream, sequence):
        self.appends_after_loss.append((process, stream, sequence))


class ProcessFixture:
    """One process instance, with faulty connections to an in-memory log and API server."""

    def __init__(self):
        self.clock, self.faults, self.observer = VirtualClock(), ActiveFaults(), RecordingObserver()
        self.broker = MemoryBroker(self.clock)
        self.instance = ProcessInstance("p#1", Network(), Random(3))
        self.log = FaultyLog(self.instance, self.broker, self.faults, self.observer, "p")
        self.bucket = {}
        self.api = MemoryCluster("c1", self.clock, Random(4))
        self.cluster = connect_faulty_cluster(
            self.instance, self.api, self.faults, self.observer, "p"
        )

    @property
    def stored(self):
        return [stored.data for stored in self.broker.streams[Stream.OBSERVATIONS].messages]
