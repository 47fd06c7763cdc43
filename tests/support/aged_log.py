"""An in-memory log with the history of an old federation.

    broker, snapshots = MemoryBroker(clock), MemorySnapshots()
    writer = await age_log(broker, snapshots, age=LogAge(hours=60, heartbeat_s=60))

For a real NATS server, see `tools.aging.history.write_history_to_nats`. For real clusters, see
`tools.aging.federation.AgedFederation`.
"""

from mcs.log.snapshots import parse_snapshot_sequence
from mcs.ports import Stream
from mcs.settings import SchedulerSettings
from tools.aging.history import HistoryWriter, LogAge

UIDS = {"c1": "uid-c1", "c2": "uid-c2"}


async def age_log(broker, snapshots, *, age: LogAge, uids=UIDS):
    """Fill an empty broker with a history that ends now, and return the `HistoryWriter`.

    As with the default settings, a log that is older than 72 hours is trimmed.
    """

    async def store(messages):
        for each in messages:
            broker.streams[Stream.of(each.subject)].add(each.subject, each.data, each.time_ns)
        return messages

    now_s = broker.clock.now()
    writer = HistoryWriter(uids, age, end_s=now_s)
    await writer.write(broker.connect(), snapshots, store)
    expired = [base for base in writer.bases if base[0] <= now_s - SchedulerSettings().keep_s]
    if expired:
        _, decided, observed = expired[-1]
        broker.trim(Stream.DECISIONS, decided + 1)
        broker.trim(Stream.OBSERVATIONS, observed + 1)
        for name in await snapshots.names():
            if parse_snapshot_sequence(name) < decided:
                await snapshots.delete(name)
    return writer
