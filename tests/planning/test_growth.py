"""Workloads in clusters that buy machines, and remove them when nothing runs there any more."""

from dataclasses import replace

from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.kubernetes.nodes.node_pools import parse_pool
from mcs.planning.estimate.measures import measure
from mcs.planning.growth import Growth
from mcs.planning.playback import play
from tests.planning.workloads import cluster, node, pod, workload, workloads

POLICY = "most-replicas"
BIG = Growth(pools=(parse_pool("big=8cpu,1Gi,max=2"),), boot_s=60, idle_s=100)


def ran(played):
    return [(run.pod.name, run.target, run.node, run.begin_s) for run in played.runs]


def test_a_pod_without_room_waits_until_a_new_machine_has_booted():
    played = play(workload(pod("a"), pod("b", at=5, cpu=8000)), POLICY, growth=BIG)

    assert ran(played) == [("a", "c1", "n1", 0), ("b", "c1", "big/1", 65)]
    (machine,) = played.machines
    assert (machine.ordered_s, machine.ready_s, machine.gone_s) == (5, 65, 175)


def test_pods_share_a_machine_while_it_boots_and_after():
    pods = [pod(name, at=at, cpu=4000, lasts=200) for name, at in (("a", 0), ("b", 1), ("c", 2))]

    played = play(workload(*pods, pod("d", at=70, cpu=8000)), POLICY, growth=BIG)

    nodes = {name: (where, begin_s) for name, _, where, begin_s in ran(played)}
    assert nodes == {"a": ("n1", 0), "b": ("big/1", 61), "c": ("big/1", 61), "d": ("big/2", 130)}


def test_an_idle_machine_takes_the_next_pod_and_stays():
    pods = [pod(name, at=at, cpu=8000) for name, at in (("a", 0), ("b", 150), ("c", 400))]

    played = play(workload(*pods), POLICY, growth=BIG)

    assert ran(played) == [
        ("a", "c1", "big/1", 60),
        ("b", "c1", "big/1", 150),
        ("c", "c1", "big/2", 460),
    ]
    assert [machine.gone_s for machine in played.machines] == [260, 570]


def test_a_pod_first_waits_for_others_to_end():
    patient = replace(BIG, after_s=50)
    full = pod("full", lasts=40, cpu=4000)
    pods = [full, pod("small", at=5), pod("large", at=6, cpu=8000), pod("late", at=300, cpu=8000)]

    assert ran(play(workload(*pods), POLICY, growth=patient)) == [
        ("full", "c1", "n1", 0),
        ("small", "c1", "n1", 40),
        ("large", "c1", "big/1", 6 + 50 + 60),
        ("late", "c1", "big/2", 300 + 50 + 60),
    ]


def test_no_pool_exceeds_its_size():
    pods = [pod(str(number), cpu=8000, lasts=30) for number in range(3)]

    played = play(workload(*pods), POLICY, growth=BIG)

    assert [run.begin_s for run in played.runs] == [60, 60, 90]
    assert len(played.machines) == 2


def test_only_a_federation_grows_by_fewer_machines_than_all_clusters_alone():
    clusters = [cluster("c1"), cluster("c2", node(cpu=8000))]
    whole = workload(pod("a", "c1", cpu=8000), clusters=clusters)

    assert not play(whole, POLICY, growth=BIG).machines
    apart = play(whole, POLICY, growth=BIG, separate=True)
    assert [(each.cluster, each.pool) for each in apart.machines] == [("c1", "big")]


def test_machines_are_paid_from_their_order_and_idle_without_a_pod():
    pods = [pod("a", lasts=100), pod("b", at=20, cpu=8000, lasts=50), pod("c", at=90, cpu=1000)]

    found = measure(play(workload(*pods), POLICY, growth=BIG))

    # n1 is there from 0 until the last end in 130; big/1 from 20 to 230.
    assert (found.machines.bought, found.machines.paid_s) == (1, 130 + 210)
    assert found.machines.idle_s == 30 + 160
    assert found.utilization["cpu"].used <= found.utilization["cpu"].peak <= 1


POOLS = st.builds(
    lambda cpu, most: parse_pool(f"p={cpu}cpu,1Gi,max={most}"), st.integers(1, 9), st.integers(1, 3)
)
GROWTH = st.builds(
    lambda pool, boot_s, idle_s: Growth(pools=(pool,), boot_s=boot_s, idle_s=idle_s),
    POOLS,
    st.integers(0, 20),
    st.integers(0, 20),
)


@settings(max_examples=60, deadline=None)
@given(workloads(), GROWTH, st.booleans())
def test_machines_are_there_while_pods_run_and_go_afterwards(whole, growth, separate):
    played = play(whole, POLICY, growth=growth, separate=separate)

    assert len(played.runs) + len(played.unschedulable) == len(whole.pods)
    bought = {(each.cluster, each.node.name): each for each in played.machines}
    ends = dict.fromkeys(bought, 0)
    for run in played.runs:
        place = run.target, run.node
        if machine := bought.get(place):
            assert machine.ready_s <= run.begin_s
            ends[place] = max(ends[place], run.end_s)
    assert {place: each.gone_s for place, each in bought.items()} == {
        place: end_s + growth.idle_s for place, end_s in ends.items()
    }
    for each in played.machines:
        there = [
            other
            for other in played.machines
            if other.cluster == each.cluster and other.ready_s <= each.ready_s < other.gone_s
        ]
        assert len(there) <= growth.pools[0].limit
    for level in measure(played).utilization.values():
        assert -1e-9 <= level.fragmented <= 1 - level.used + 1e-9
        assert level.used <= level.peak + 1e-9 <= 1 + 2e-9
