"""One of three nats-servers restarts with a truncated stream, after an orderly stop.

The others do not repair it, since its index looks up to date. Once it leads, it serves a stream
with a gap, which mcs must report as a loss. With that server's store deleted, it gets everything
from the others.
"""

import contextlib
import json
import shutil

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import AppendRejected, BadSettings, LogError, LogLost
from mcs.ports import Stream
from tests.chaos.conftest import ALWAYS
from tests.chaos.damage import cut
from tools.polling import eventually, retry
from tools.servers.nats_cluster import NatsCluster

pytestmark = [
    pytest.mark.live,
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]

DEC = Stream.DECISIONS
COUNT = 30
SOON_S = 90.0


async def test_a_truncated_nats_replica_is_detected_and_restored_from_the_others(tmp_path):
    async with NatsCluster(tmp_path, configuration=ALWAYS) as cluster:
        log = await connect(cluster.url)
        await retry_during_election(lambda: create_or_validate_streams(log, replicas=3))
        for number in range(COUNT):
            await retry_during_election(lambda after=number: append(log, after))
        last = range(COUNT - 4, COUNT + 1)
        tail = [await retry_during_election(lambda each=each: log.get(DEC, each)) for each in last]
        first = await elected(log)
        victim = next(server for server in cluster.servers if server.name != first)

        victim.stop()
        cut(victim, DEC, tail)
        await victim.start()
        await lead(log, victim)
        with pytest.raises(LogLost, match=r"has sequences 1 to 30, but \d of these messages"):
            await retry_during_election(lambda: log.info(DEC))

        victim.kill()
        shutil.rmtree(victim.store / "jetstream")
        await victim.start()
        await lead(log, victim)
        assert (await retry_during_election(lambda: log.info(DEC))).last == COUNT
        found = [await retry_during_election(lambda each=each: log.get(DEC, each)) for each in last]
        assert found == tail
        await log.close()


async def retry_during_election(call):
    """Repeat a call while the cluster has no leader."""

    def is_temporary(error):
        return isinstance(error, LogError | BadSettings) and not isinstance(error, LogLost)

    return await retry(call, ignoring=is_temporary, timeout_s=SOON_S)


async def append(log, after):
    """Append one message after `after`; if an answer is lost, the fence rejects a second one."""
    try:
        await log.append([("mcs.dec.a.b", b"%d" % after * 50)], expected_last=after)
    except AppendRejected:
        if (await log.info(DEC)).last != after + 1:
            raise


async def elected(log):
    """Return the server that leads DECISIONS; waits until there is one."""
    return await eventually(lambda: leader(log), timeout_s=SOON_S)


async def leader(log):
    """Return the server that leads DECISIONS; None during an election."""
    with contextlib.suppress(LogError):
        answer = await log.connection.request("$JS.API.STREAM.INFO.DECISIONS", b"")
        return json.loads(answer.data).get("cluster", {}).get("leader", "")
    return ""


async def lead(log, server):
    """Make this server the leader of DECISIONS, which needs it to have caught up."""
    wish = json.dumps({"placement": {"preferred": server.name}}).encode()

    async def leads_or_request_election():
        if await leader(log) == server.name:
            return True
        with contextlib.suppress(LogError):
            await log.connection.request("$JS.API.STREAM.LEADER.STEPDOWN.DECISIONS", wish)
        return False

    await eventually(leads_or_request_election, timeout_s=SOON_S, interval_s=0.5)
