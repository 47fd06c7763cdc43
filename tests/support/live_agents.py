"""Writes the observations of agents to a real NATS server."""

from mcs.ports import Stream
from tests.log_builder import World


class Live(World):
    """Writes observations to a real log, like an agent."""

    def __init__(self, log):
        self.log = log
        self.number = 0
        self.queued = []
        super().__init__()

    def _append(self, events):
        # The real schedulers decide instead.
        pass

    def store(self, subject, data):
        self.queued.append((subject, data))
        self.number += 1
        return self.number

    async def send(self):
        """Append the queued frames. Ticks use up sequences in between (see `joins`)."""
        for message in self.queued:
            await self.log.append([message])
        self.queued.clear()

    async def joins(self, cluster, *nodes):
        """Join a cluster like `join`, but continue from the real log's last sequence."""
        self.number = (await self.log.info(Stream.OBSERVATIONS)).last
        self.join(cluster, *nodes)
        await self.send()
        assert (await self.log.info(Stream.OBSERVATIONS)).last == self.number
