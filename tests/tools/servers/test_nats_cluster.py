"""A test that a JetStream cluster survives the loss of a minority of its servers."""

import nats
import pytest

from tools.polling import retry
from tools.servers.nats_cluster import NatsCluster

pytestmark = pytest.mark.live

ALWAYS = {"jetstream": {"sync_interval": "always"}}


async def retry_during_election(call):
    """Repeat a call while the cluster elects a leader and returns errors or nothing."""
    return await retry(call, ignoring=(nats.errors.Error,))


async def test_a_message_survives_a_crash_of_the_stream_leader(tmp_path):
    async with NatsCluster(tmp_path, configuration=ALWAYS) as cluster:
        assert all(
            "always" in file.read_text()
            for server in cluster.servers
            for file in server.store.glob("*.conf")
        )
        client = await nats.connect(cluster.url.split(","), max_reconnect_attempts=-1)
        stream = client.jetstream()
        await retry_during_election(
            lambda: stream.add_stream(name="S", subjects=["s.>"], num_replicas=3)
        )
        await retry_during_election(lambda: stream.publish("s.a", b"1"))
        leader = (await retry_during_election(lambda: stream.stream_info("S"))).cluster.leader
        cluster.servers[int(leader.removeprefix("nats-"))].kill()
        assert (await retry_during_election(lambda: stream.get_msg("S", 1))).data == b"1"
        await client.close()
