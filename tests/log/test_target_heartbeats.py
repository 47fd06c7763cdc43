"""Targets are known from joins and heartbeats, read in any order."""

import contextlib

from mcs.events.observations import ClusterHeartbeat, ClusterJoined, ClusterLeft
from mcs.events.summaries import KnownCluster
from mcs.log.agent_start import find_agent_start
from mcs.log.target_heartbeats import MAX_UNSUMMARIZED_MESSAGES, TargetHeartbeats
from tests.support.log_traffic import CountedLog
from tests.support.members import Log, running
from tools.polling import eventually


class World:
    def __init__(self):
        self.log = Log()
        self.targets = TargetHeartbeats(self.log.broker.connect())
        self.calls = []
        self.targets.subscribe(self.calls.append)

    def join(self, name="c2", uid="k2", roles=("source", "target")):
        return self.log.join(name, ClusterJoined(id="i", uid=uid, roles=roles))

    def beat(self, epoch, nodes, name="c2"):
        self.log.observe(name, "cluster", ClusterHeartbeat(nodes=nodes), epoch=epoch)

    @contextlib.asynccontextmanager
    async def read(self):
        async with running(self.targets):
            await eventually(self.targets.caught_up.is_set)
            yield self.targets


async def test_a_cluster_is_a_target_from_its_first_heartbeat():
    world = World()
    epoch = world.join()
    async with world.read() as targets:
        assert targets.get_heartbeat("c2") is None

        world.beat(epoch, 3)
        await eventually(lambda: targets.get_heartbeat("c2"))
        assert targets.get_heartbeat("c2").nodes == 3
        assert world.calls == ["c2", "c2"]


async def test_a_target_that_rejoins_keeps_its_previous_heartbeat_until_it_sends_a_new_one():
    world = World()
    world.beat(world.join(), 3)
    second = world.join()
    world.log.observe("c2", "cluster", ClusterLeft(), epoch=second)
    async with world.read() as targets:
        assert targets.get_heartbeat("c2").nodes == 3
        world.beat(second, 4)
        await eventually(lambda: targets.get_heartbeat("c2").nodes == 4)


async def test_a_cluster_with_only_the_source_role_is_not_a_target():
    world = World()
    world.beat(world.join(roles=("source",)), 3)
    async with world.read() as targets:
        assert targets.get_heartbeat("c2") is None


async def test_the_first_cluster_to_join_under_a_name_keeps_the_name_until_it_is_removed():
    world = World()
    world.beat(world.join(), 3)
    removed = world.log.observe("c2", "capacity")
    stranger = world.join(uid="other")
    world.beat(stranger, 99)
    async with world.read() as targets:
        assert targets.get_heartbeat("c2").nodes == 3
        assert targets.get_heartbeat("c2", since=removed).nodes == 99


async def test_a_removed_cluster_is_not_a_target_until_it_joins_again():
    world = World()
    epoch = world.join()
    world.beat(epoch, 3)
    async with world.read() as targets:
        assert targets.get_heartbeat("c2", since=epoch) is None


async def test_a_cluster_counts_as_a_target_even_if_its_join_was_trimmed_from_the_log():
    world = World()
    world.beat(1, 3)
    async with world.read() as targets:
        assert targets.get_heartbeat("c2").nodes == 3


async def test_repeated_joins_use_bounded_memory():
    world = World()
    for nodes in range(20):
        world.beat(world.join(), nodes)
    async with world.read() as targets:
        assert targets.get_heartbeat("c2").nodes == 19
        assert len(targets._epochs["c2"]) <= 3


async def test_memory_is_bounded_if_a_faulty_agent_reports_many_uids_and_epochs():
    world = World()
    world.beat(world.join(), 7)
    for number in range(200):
        world.join(uid=f"invented-{number}")
        world.beat(world.join("c3"), 1, name="c4")
    async with world.read() as targets:
        assert targets.get_heartbeat("c2").nodes == 7
        assert max(map(len, targets._epochs.values())) <= 32


async def read_targets(log, *start):
    targets = TargetHeartbeats(log, *start)
    async with running(targets):
        await eventually(targets.caught_up.is_set)
    return targets.get_current_targets({})


async def test_without_a_recent_summary_the_clusters_are_looked_up_instead_of_read():
    world = World()
    world.beat(world.join("silent", "k1"), 1, "silent")
    world.beat(world.join("source", "k3", roles=("source",)), 1, "source")
    epoch = world.join()
    for nodes in range(MAX_UNSUMMARIZED_MESSAGES):
        world.beat(epoch, nodes)
    world.join()
    log = CountedLog(world.log.broker.connect())

    targets = await read_targets(log, await find_agent_start(log))

    assert log.traffic.messages < 1000
    assert sorted(targets) == ["c2", "silent"]
    assert targets == await read_targets(log)


async def test_without_a_recent_summary_a_name_still_belongs_to_the_cluster_that_joined_first():
    world = World()
    epoch = world.join()
    for _ in range(MAX_UNSUMMARIZED_MESSAGES):
        world.beat(epoch, 3)
    world.beat(world.join(uid="other"), 99)
    log = world.log.broker.connect()
    owner = KnownCluster(name="c2", uid="k2", epoch=epoch, roles=("target",))
    start = (await find_agent_start(log))._replace(clusters=(owner,))

    assert (await read_targets(log, start))["c2"].nodes == 3
