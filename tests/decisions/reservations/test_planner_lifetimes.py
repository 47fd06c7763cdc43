"""Reservations do not wait for long-lived pods, admit short pods, and exist only if needed."""

from random import Random

import pytest

from mcs.events.decisions import NodesReserved
from mcs.events.observations import Phase, PodGone, PodObserved
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.decisions.gpu_world import GPU, PATIENCE_S, RESERVE_AFTER_S, GpuWorld
from tests.log_builder import delegate

HOUR_S, DAY_S = 3600, 86_400


def record_runs(world, length_s, uids="job-1 job-2 job-3", **fields):
    """Run pods with one GPU until they succeed."""
    world.create(uids, **fields)
    world.settle()
    world.tick(length_s)
    for uid in uids.split():
        live = world.state.ledger.get_live_placement(uid)
        ended = delegate(live.id, phase=Phase.SUCCEEDED, node=live.node, status=live.seen.status)
        world.delegates(live.target, live.source, ended)
    world.settle()


def start_blocker(world, kind):
    if kind == "unmanaged":
        world.capacity(
            "c1",
            PodObserved(
                uid="x",
                name="x",
                namespace="default",
                node="n1",
                requests={GPU: 1},
                is_permanent=False,
            ),
        )
    else:
        world.start("x", 1, "c1/n1", is_permanent=kind == "permanent")


def test_a_pod_reserves_a_fuller_node_instead_of_waiting_for_a_permanent_pod():
    world = GpuWorld(2)
    start_blocker(world, "permanent")
    world.start("six", 6, "c1/n2")
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)

    assert world.reserved == {"large": ["c1/n2"]}


@pytest.mark.parametrize("kind", ["permanent", "bare", "unmanaged"])
def test_nodes_are_not_drained_again_until_the_blocking_pod_ends(kind):
    world = GpuWorld(2)
    start_blocker(world, kind)
    world.create("a b", gpus=8, gang=True)
    world.wait(RESERVE_AFTER_S)
    assert bool(world.reserved) == (kind != "permanent")

    for _ in range(30):
        world.wait(PATIENCE_S)
        assert world.reserved == {}

    world.finish("a b")
    world.create("c d", gpus=8, gang=True)
    world.wait(RESERVE_AFTER_S)
    assert world.reserved == {}

    world.start("young", 1, "c1/n2")
    if kind == "unmanaged":
        world.capacity("c1", PodGone(uid="x"))
    else:
        world.finish("x")
    world.wait(0)
    assert world.reserved == {"c": ["c1/n1", "c1/n2"]}


def test_a_second_endless_pod_causes_only_one_more_drain():
    world = GpuWorld(1)
    start_blocker(world, "bare")
    world.create("large", gpus=8)
    for seconds in (RESERVE_AFTER_S, PATIENCE_S, 4 * DAY_S):
        world.wait(seconds)
    world.start("second", 1, "c1/n1")
    world.finish("x")
    for _ in range(20):
        world.wait(6 * HOUR_S)

    assert (world.reserved, len(world.released)) == ({}, 2)


def test_a_reservation_waits_for_an_old_pod_whose_deadline_is_near():
    world = GpuWorld(1)
    world.start("old", 1, "c1/n1", deadline_s=3 * DAY_S + HOUR_S)
    world.wait(DAY_S)
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)
    assert world.reserved == {}

    world.wait(DAY_S + HOUR_S)
    assert world.reserved == {"large": ["c1/n1"]}


@pytest.mark.parametrize(("length_h", "limit_h"), [(4, 24), (72, 24 * 21)])
def test_a_stream_of_jobs_that_overrun_their_estimates_does_not_starve_a_pod(length_h, limit_h):
    world, ends = GpuWorld(1), {}
    record_runs(world, 60)
    for hour in range(length_h + limit_h):
        if hour % (length_h // 4) == 0:
            world.create(f"job-{10 + hour}")
        if hour == length_h:
            world.create("large", gpus=8)
        # These pods are deleted, so the estimate stays at about a minute.
        world.finish(" ".join(uid for uid, end in ends.items() if end == hour))
        ends = dict.fromkeys(list(world.placed)[3:], hour + length_h) | ends
        if world.locate("large"):
            break
        world.tick(HOUR_S)

    assert world.locate("large")


def create_draining_world(*, fair_sharing=False, **fields):
    """Return a node that is reserved while a pod that is over three hours old runs on it."""
    world = GpuWorld(1, fair_sharing=fair_sharing)
    record_runs(world, 10 * HOUR_S, "slow-1 slow-2 slow-3")
    record_runs(world, 600, "job-1 job-2 job-3 job-4")
    world.start("old", 2, "c1/n1", **fields)
    world.wait(3 * HOUR_S)
    world.create("large", gpus=8)
    world.wait(RESERVE_AFTER_S)
    return world


@pytest.mark.parametrize(
    ("uid", "fields", "starts"),
    [
        ("job-5", {}, True),
        ("another-name", {}, True),
        ("slow-4", {}, False),
        ("job-5", {"gpus": 2}, False),
        ("job-5", {"is_permanent": True}, False),
    ],
)
def test_a_pod_uses_a_reserved_node_if_similar_pods_were_short(uid, fields, starts):
    world = create_draining_world()
    world.create(uid, **fields)
    world.settle()

    assert (bool(world.locate(uid)), world.reserved) == (starts, {"large": ["c1/n1"]})


@pytest.mark.parametrize("fair_sharing", [False, True])
def test_a_backfilled_pod_admits_no_further_pods(fair_sharing):
    world = create_draining_world(fair_sharing=fair_sharing)
    world.create("job-5")
    world.wait(3000)
    world.create("job-6")
    world.finish("old")

    assert (world.locate("job-5"), world.locate("job-6")) == ("c1/n1", None)


def test_an_estimate_cannot_break_a_known_start():
    world = create_draining_world(deadline_s=8 * HOUR_S)
    world.create("job-5")
    world.settle()

    assert world.locate("job-5") is None


def test_run_times_are_part_of_the_digest_and_of_snapshots():
    state = create_draining_world().state
    restored = deserialize_state(serialize_state(state))
    assert restored.digest() == state.digest()

    restored.lifetimes.record_run(state.backlog.proxies["old"], 5)
    assert restored.digest() != state.digest()


def test_an_old_queue_of_equal_pods_reserves_only_after_a_smaller_pod_has_overtaken_it():
    world = GpuWorld(1)
    world.create("a b c d e", gpus=3)
    world.wait(RESERVE_AFTER_S)
    world.finish("a")
    assert (world.locate("c"), world.reserved, world.released) == ("c1/n1", {}, [])

    world.create("small")
    world.wait(0)
    assert world.reserved == {"d": ["c1/n1"]}


@pytest.mark.parametrize("beside", ["c1/n2", "c2/n1"])
def test_a_permanent_pod_joins_another_permanent_pod_instead_of_the_fullest_node(beside):
    world = GpuWorld(2, 1)
    world.start("job", 6, "c1/n1")
    world.start("service", 1, beside, is_permanent=True)
    world.create("replica", is_permanent=True)
    world.create("finite")
    world.settle()

    assert (world.locate("replica"), world.locate("finite")) == (beside, "c1/n1")


@pytest.mark.parametrize("fair_sharing", [False, True])
def test_a_gang_moves_to_a_freed_node_before_later_pods_take_it(fair_sharing):
    world = GpuWorld(3, 0, fair_sharing=fair_sharing)
    for number in (1, 2, 3):
        world.start(f"job-{number}", 8, f"c1/n{number}")
    world.create("a b", gpus=8, gang=True)
    world.wait(RESERVE_AFTER_S)
    world.create("tiny", source="c2")
    world.finish("job-3")

    assert (world.reserved, world.locate("tiny")) == ({"a": ["c1/n1", "c1/n3"]}, None)


@pytest.mark.parametrize("seed", range(4))
def test_caches_do_not_change_the_decisions_about_lifetimes(seed):
    """`GpuWorld` compares each cycle with the cycle of a restored snapshot."""
    random, world, events = Random(seed), GpuWorld(3, 1, fair_sharing=bool(seed % 2)), []
    record_runs(world, 600)
    record_runs(world, 3000, "c2-1 c2-2 c2-3", source="c2")
    for step in range(50):
        source, kind = random.choice(["c1", "c2"]), random.random()
        if kind < 0.15:
            world.create(f"a{step} b{step}", gpus=8, gang=True, source=source)
        else:
            gpus = random.choice([1, 1, 1, 4, 8])
            world.create(f"a{step} b{step}", gpus, source=source, is_permanent=kind > 0.97)
        world.tick(random.choice([60, 900, 1800]))
        running = [uid for uid in world.placed if world.state.ledger.get_live_placement(uid)]
        events += world.finish(" ".join(uid for uid in running if random.random() < 0.1))

    assert any(isinstance(each, NodesReserved) and each.backfill_until_s for each in events)
