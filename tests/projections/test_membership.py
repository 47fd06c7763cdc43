"""Which frames are accepted: epochs, numbers, gaps, name conflicts."""

from mcs.events import subjects
from mcs.events.observations import (
    ClusterHeartbeat,
    OperatorAction,
    ResyncCompleted,
    ResyncStarted,
)
from mcs.projections.state import SkippedEventStatistics
from tests.log_builder import World, node, proxy


def test_the_capacity_of_a_cluster_is_known_after_its_first_full_resync():
    world = World()
    world.join("c1", node())

    assert world.state.membership.members["c1"].is_capacity_known
    assert list(world.state.inventory.nodes["c1"]) == ["n1"]


def test_a_frame_stored_twice_is_folded_once():
    world = World()
    world.join("c1", node())
    world.capacity("c1", node("n2"))
    _, subject, _, data = world.observations[-1]
    before = world.state.membership.members["c1"].channels[subjects.CAPACITY].number

    world.store(subject, data)

    assert world.state.membership.members["c1"].channels[subjects.CAPACITY].number == before
    assert world.state.membership.list_broken_channels() == []


def test_after_a_missing_frame_a_channel_accepts_nothing_until_a_full_resync():
    world = World()
    world.join("c1", node())
    world.observe("c1", subjects.CAPACITY, node("n2"), number=9)

    assert "n2" not in world.state.inventory.nodes["c1"]
    assert world.state.membership.list_broken_channels() == [("c1", subjects.CAPACITY)]
    assert not world.state.membership.members["c1"].is_capacity_known

    world.resync("c1", subjects.CAPACITY, node("n2"))

    assert world.state.membership.list_broken_channels() == []
    assert list(world.state.inventory.nodes["c1"]) == ["n2"]


def test_a_frame_of_an_earlier_epoch_is_ignored():
    world = World()
    first = world.join("c1", node())
    world.join("c1", node(), id="second life")
    world.observe("c1", subjects.CAPACITY, node("n9"), epoch=first, number=7)

    assert "n9" not in world.state.inventory.nodes["c1"]


def test_a_repeated_join_with_the_same_id_is_ignored():
    world = World()
    epoch = world.join("c1", node())
    _, subject, _, data = world.observations[epoch - 1]

    world.store(subject, data)

    assert world.state.membership.members["c1"].epoch == epoch


def test_a_join_that_reuses_a_cluster_name_is_skipped_until_the_first_cluster_is_removed():
    world = World()
    epoch = world.join("c1", node())
    world.join("c1", node("other"), id="x", uid="another-cluster")

    member = world.state.membership.members["c1"]
    assert (member.epoch, member.conflicting_uid) == (epoch, "another-cluster")
    assert list(world.state.inventory.nodes["c1"]) == ["n1"]
    assert any("another cluster" in reason for reason in world.state.skipped)

    world.command(id="1", verb=OperatorAction.REMOVE, cluster="c1")
    world.cycle()
    world.join("c1", node("other"), id="y", uid="another-cluster")

    assert list(world.state.inventory.nodes["c1"]) == ["other"]


def test_a_frame_published_on_the_subject_of_another_cluster_is_skipped_i9():
    world = World()
    world.join("c1", node())
    world.join("c2", node())
    _, _, _, data = world.observations[-1]

    world.store(subjects.observation("c1", subjects.PROXY), data)

    subject = subjects.observation("c1", subjects.PROXY)
    sequence = len(world.observations)
    assert world.state.skipped == {
        "unreadable frame": SkippedEventStatistics(1, sequence, subject, {"c1": 1})
    }


def test_folding_skips_and_counts_frames_that_cannot_be_decoded_i8():
    world = World()
    world.join("c1", node())
    world.store("mcs.obs.c1.capacity", b"\xff{")
    world.store("mcs.obs.c1.capacity", b"{}")

    sequence = len(world.observations)
    assert world.state.skipped == {
        "unreadable frame": SkippedEventStatistics(2, sequence, "mcs.obs.c1.capacity", {"c1": 2})
    }

    heartbeat = ClusterHeartbeat(nodes=3)
    world.observe("c1", subjects.CLUSTER, heartbeat)
    assert world.state.membership.members["c1"].heartbeat == heartbeat


def test_nodes_that_a_resync_does_not_list_are_gone():
    world = World()
    world.join("c1", node("n1"), node("n2"))
    world.resync("c1", subjects.CAPACITY, node("n2"))

    assert list(world.state.inventory.nodes["c1"]) == ["n2"]


def test_a_full_resync_completes_even_if_its_first_frame_was_stored_twice():
    """The first acknowledgement was lost, so the agent knows only the second sequence."""
    for acknowledged in ("first", "second"):
        world = World()
        world.join("c1", node("n1"), proxies=[proxy("u1")])
        sequences = {"first": world.observe("c1", subjects.CAPACITY, ResyncStarted())}
        _, subject, _, data = world.observations[-1]
        sequences["second"] = world.store(subject, data)
        world.capacity("c1", node("n2"), ResyncCompleted(started=sequences[acknowledged]))

        assert list(world.state.inventory.nodes["c1"]) == ["n2"]
        member = world.state.membership.members["c1"]
        assert member.channels[subjects.CAPACITY].completed == sequences[acknowledged]


def test_the_end_of_an_older_resync_does_not_complete_a_newer_resync():
    world = World()
    world.join("c1", node("n1"))
    older = world.observe("c1", subjects.CAPACITY, ResyncStarted())
    world.observe("c1", subjects.CAPACITY, ResyncStarted())
    world.capacity("c1", node("n2"), ResyncCompleted(started=older))

    assert list(world.state.inventory.nodes["c1"]) == ["n1", "n2"]
    assert world.state.membership.members["c1"].channels[subjects.CAPACITY].completed < older


def test_a_channel_counts_as_broken_after_a_forged_resync_until_its_agent_resyncs():
    """If it were accepted, the agent's own next frames would be old (simulator seed 889)."""
    world = World()
    world.join("c1", node("n1"))
    honest = dict(world.channels)
    world.observe("c1", subjects.CAPACITY, ResyncStarted(reason="forged"), number=9)
    world.channels = honest

    assert world.state.membership.list_broken_channels() == [("c1", subjects.CAPACITY)]
    world.resync("c1", subjects.CAPACITY, node("n2"))
    assert world.state.membership.list_broken_channels() == []
    assert list(world.state.inventory.nodes["c1"]) == ["n2"]
