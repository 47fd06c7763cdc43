"""Topology spread, pod affinity, pod anti-affinity and preferences hold across clusters."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events.constraints import (
    Constraints,
    NodeSelectorTerm,
    Preference,
    Requirement,
    TopologyRule,
)
from mcs.events.decisions import PodDeferred, PodPlaced, Policy
from mcs.events.node_pools import LabelChoices, NodePoolObserved
from mcs.events.observations import Phase
from mcs.kubernetes.cluster_labels import (
    CLUSTER_NAME_LABEL,
    combine_preferences,
    parse_preferred_clusters,
)
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from tests.decisions.gang_world import GangWorld
from tests.log_builder import World, delegate, deleted, excluded, node, pod, proxy
from tests.support.delegate_reports import gone, reject

REGION, ZONE = "topology.kubernetes.io/region", "topology.kubernetes.io/zone"


def rule(kind="spread", key=REGION, selector="web", **fields):
    return TopologyRule(kind=kind, key=key, selector=selector, **fields)


def join(world, name, cores, region="", zones=("",)):
    """Join a cluster with one node in each zone."""
    labels = {CLUSTER_NAME_LABEL: name, REGION: region or f"region-{name}"}
    nodes = (
        node(f"n{zone}", cpu=cores * 1000, labels=labels | ({ZONE: zone} if zone else {}))
        for zone in zones
    )
    world.join(name, *nodes)


def federation(c1=4, c2=40, c3=4):
    """Return three clusters in three regions. The policy alone would always choose c2."""
    world = World(Policy(max_gap_s=100, lost_after_s=10_000))
    for name, cores in ("c1", c1), ("c2", c2), ("c3", c3):
        join(world, name, cores)
    return world


def create(world, count, *rules, **constraints):
    """Create pods of one core in c1, and return the decisions of the next cycle."""
    first = len(world.state.backlog.proxies) + 1
    made = Constraints(topology=rules, **constraints)
    numbers = range(first, first + count)
    world.proxies("c1", *(proxy(f"u{n:02}", cpu=1000, constraints=made) for n in numbers))
    return world.cycle()


def count_targets(events):
    return Counter(each.target for each in events if isinstance(each, PodPlaced))


def list_reasons(events):
    return [each.reasons for each in events if isinstance(each, PodDeferred)]


@pytest.mark.parametrize("key", [REGION, CLUSTER_NAME_LABEL])
@pytest.mark.parametrize("batches", [[6], [1] * 6])
def test_replicas_are_spread_evenly(key, batches):
    world = federation()

    events = [event for count in batches for event in create(world, count, rule(key=key))]

    assert count_targets(events) == {"c1": 2, "c2": 2, "c3": 2}
    assert world.replay().digest() == world.state.digest()


def test_max_skew_leaves_room_for_the_policy():
    assert count_targets(create(federation(), 3, rule(max_skew=3))) == {"c2": 3}


def test_two_clusters_in_one_region_are_one_domain():
    world = federation()
    join(world, "c4", 30, region="region-c2")

    assert count_targets(create(world, 3, rule())) == {"c1": 1, "c2": 1, "c3": 1}


def test_workloads_with_different_selectors_do_not_affect_each_other():
    world = federation()
    create(world, 1, rule("anti-affinity"))

    assert count_targets(create(world, 1, rule("anti-affinity", selector="db"))) == {"c2": 1}


def test_a_full_domain_does_not_hold_back_the_others():
    events = create(federation(c1=10, c3=1), 9, rule())

    assert count_targets(events) == {"c1": 4, "c2": 4, "c3": 1}


def test_a_domain_that_the_pod_does_not_select_is_not_eligible():
    avoid = NodeSelectorTerm(
        labels=(Requirement(key=REGION, operator="NotIn", values=("region-c3",)),)
    )

    assert count_targets(create(federation(), 4, rule(), affinity=(avoid,))) == {"c1": 2, "c2": 2}


def test_min_domains_makes_replicas_wait_for_a_full_domain():
    world = federation(c3=1)

    events = create(world, 6, rule(min_domains=3))

    assert count_targets(events) == {"c1": 2, "c2": 2, "c3": 1}
    (reasons,) = list_reasons(events)
    assert reasons["c1"] == reasons["c2"] == excluded("unmatched-pod-topology", REGION)
    explained = explain_verdicts_in_queue_order(world.state, "u06")
    assert {row.cluster: row.verdict for row in explained} == reasons
    assert not any(row.chosen for row in explained)
    assert world.cycle() == ()


def test_min_domains_limits_each_domain_to_max_skew_while_domains_are_missing():
    assert count_targets(create(federation(), 5, rule(min_domains=4))).total() == 3


def test_an_empty_domain_scales_up_before_another_domain_gets_a_second_replica():
    world = federation(c3=0)
    labels = {REGION: "region-c3"}
    size = {"cpu": 4000}
    world.capacity("c3", NodePoolObserved(name="p", nodes=0, allocatable=size, labels=labels))

    assert count_targets(create(world, 3, rule())) == {"c1": 1, "c2": 1, "c3": 1}


def test_an_autoscaler_that_chooses_labels_cannot_stand_in_for_another_region():
    world = federation(c1=0, c3=0)
    choices = LabelChoices(prefixes=("",))
    pool = NodePoolObserved(name="p", nodes=0, allocatable={"cpu": 9000}, choices=choices)
    world.capacity("c2", pool)

    assert count_targets(create(world, 2, rule("anti-affinity"))) == {"c2": 1}


def test_a_cluster_without_the_key_gets_no_spread_pod():
    world = federation()
    world.join("c4", node(cpu=99_000))

    assert "c4" not in count_targets(create(world, 12, rule()))


def test_a_terminating_replica_is_not_part_of_the_skew_but_still_repels():
    for kind, expected in ("spread", {"c2": 1}), ("anti-affinity", {}):
        world = federation()
        create(world, 3, rule(kind))
        world.proxies("c1", deleted("u01"))

        assert count_targets(create(world, 1, rule(kind))) == expected


def test_a_waiting_replica_takes_the_domain_of_a_replica_that_has_finished():
    world = federation()
    assert count_targets(create(world, 4, rule("anti-affinity"))) == {"c1": 1, "c2": 1, "c3": 1}
    assert world.cycle() == ()

    world.delegates("c2", "c1", delegate("u01.1", node="n", phase=Phase.SUCCEEDED))

    assert count_targets(world.cycle()) == {"c2": 1}


def test_a_local_replica_still_counts_after_a_report_without_its_rules():
    world = federation(c1=99)
    create(world, 1, rule("anti-affinity"))
    world.proxies("c1", proxy("u01", cpu=1000, digest=""))

    assert count_targets(create(world, 1, rule("anti-affinity"))) == {"c2": 1}


def test_the_source_gets_its_chance_unless_a_remote_replica_is_in_its_region():
    world = federation()
    (reasons,) = list_reasons(create(world, 4, rule("anti-affinity")))
    assert reasons["c1"] == excluded("unmatched-pod-topology", REGION)

    world = federation()
    join(world, "c4", 99, region="region-c1")
    (reasons,) = list_reasons(create(world, 4, rule("anti-affinity")))
    assert reasons["c1"] == excluded("conflict-with-remote-replica", REGION)


def test_replicas_are_spread_over_regions_and_over_the_zones_in_them():
    world = World()
    join(world, "c1", 4, zones="ab")
    join(world, "c2", 40, zones="de")

    events = create(world, 8, rule(key=ZONE), rule())

    assert Counter(each.node for each in events) == dict.fromkeys(("na", "nb", "nd", "ne"), 2)


def test_the_node_that_kube_scheduler_chose_replaces_the_reserved_node():
    world = World()
    join(world, "c1", 4, zones="ab")
    (first,) = create(world, 1, rule("anti-affinity", ZONE))
    world.delegates("c1", "c1", delegate(first.placement, node="nb"))

    (second,) = create(world, 1, rule("anti-affinity", ZONE))

    assert (first.node, second.node) == ("na", "na")


@pytest.mark.parametrize(
    ("kind", "expected"), [("anti-affinity", {"c2": 2}), ("spread", {"c2": 6, "c1": 1})]
)
def test_clusters_that_share_several_zones_are_not_mixed_unless_a_spread_needs_room(kind, expected):
    world = World()
    join(world, "c1", 2, zones="ab")
    join(world, "c2", 3, zones="ab")

    assert count_targets(create(world, 7, rule(kind, ZONE))) == expected


def test_a_key_with_a_value_for_each_node_is_left_to_kube_scheduler():
    world = World()
    join(world, "c1", 1, zones="a")
    join(world, "c2", 9, zones=[f"z{number}" for number in range(40)])

    assert count_targets(create(world, 50, rule(key=ZONE))) == {"c2": 50}


@pytest.mark.parametrize("kind", ["spread", "anti-affinity"])
def test_a_preferred_rule_spreads_replicas_but_never_makes_them_wait(kind):
    events = create(federation(c1=10, c3=1), 9, rule(kind, weight=100))

    assert count_targets(events) == {"c1": 4, "c2": 4, "c3": 1}


def test_a_preferred_rule_spreads_over_the_other_zones_if_the_emptiest_zone_is_full():
    world = World()
    for name, cores in ("c1", 10), ("c2", 40), ("c3", 10):
        join(world, name, cores, zones=(name,))
    world.capacity("c1", node("small", cpu=100, labels={ZONE: "full"}))

    events = create(world, 9, rule(key=ZONE, weight=100))

    assert count_targets(events) == {"c1": 3, "c2": 3, "c3": 3}


def test_a_pod_with_affinity_to_other_pods_tries_its_source_first():
    events = create(federation(c1=2), 3, rule("affinity", selector=""))

    assert count_targets(events) == {"c1": 2, "c2": 1}


def test_trying_the_source_first_does_not_weaken_a_spread():
    events = create(federation(), 3, rule("affinity", selector=""), rule())

    assert count_targets(events) == {"c1": 1, "c2": 1, "c3": 1}


def test_replicas_with_affinity_to_each_other_stay_in_one_cluster():
    world = federation(c1=1, c2=3, c3=2)
    world.capacity("c1", pod("other", "n", 1000))

    events = create(world, 4, rule("affinity"))

    assert count_targets(events) == {"c2": 3}
    (reasons,) = list_reasons(events)
    assert reasons["c1"] == excluded("conflict-with-remote-replica", REGION)


def test_replicas_with_affinity_to_each_other_leave_a_cluster_that_cannot_start_them():
    world = federation(c1=0)
    create(world, 2, rule("affinity"))
    for placement in "u01.1", "u02.1":
        world.delegates("c2", "c1", delegate(placement, problem="ErrImagePull"))
    world.tick(31)
    world.cycle()

    for placement in "u01.1", "u02.1":
        world.delegates("c2", "c1", gone(placement))
        assert count_targets(world.cycle()) == {"c3": 1}


@settings(max_examples=25, deadline=None)
@given(
    cores=st.tuples(*[st.integers(0, 5)] * 3),
    batches=st.lists(st.integers(1, 4), min_size=1, max_size=3),
    max_skew=st.integers(1, 2),
)
def test_a_spread_uses_all_capacity_and_is_even_among_domains_with_room(cores, batches, max_skew):
    world, counts = federation(*cores), Counter()
    for count in batches:
        counts += count_targets(create(world, count, rule(max_skew=max_skew)))

    sizes = dict(zip(("c1", "c2", "c3"), cores, strict=True))
    assert counts.total() == min(sum(batches), sum(cores))
    for name, size in sizes.items():
        assert counts[name] == size or max(counts.values()) - counts[name] <= max_skew
    assert compute_cycle_decisions(world.replay()) == ()


def prefer(weight, key, value):
    requirement = Requirement(key=key, operator="In", values=(value,))
    return Preference(weight=weight, term=NodeSelectorTerm(labels=(requirement,)))


@pytest.mark.parametrize(
    ("own", "rules", "expected"),
    [
        (prefer(1, "disk", "absent"), (), {"c1": 4, "c3": 1}),
        (prefer(100, "disk", "ssd"), (), {"c1": 4, "c3": 1}),
        (prefer(1, "disk", "absent"), (rule(weight=100),), {"c1": 4, "c3": 1}),
        (prefer(1, CLUSTER_NAME_LABEL, "c3"), (), {"c3": 4, "c1": 1}),
        (prefer(1, REGION, "region-c2"), (), {"c2": 5}),
    ],
)
def test_a_namespaces_order_holds_unless_the_pod_prefers_a_cluster(own, rules, expected):
    world = federation()
    world.capacity("c2", node("fast", cpu=9000, labels={"disk": "ssd"}))
    constraints = Constraints(preferred=(own,), topology=rules)
    preferred = combine_preferences(constraints, parse_preferred_clusters("c1,c3"), {})

    assert count_targets(create(world, 5, *rules, preferred=preferred)) == expected


def test_a_rejected_replica_does_not_leave_a_replica_that_is_still_starting():
    world = GangWorld(0, 30, 10)
    together = Constraints(topology=(rule("affinity", "zone"),))
    world.proxies("c1", *(proxy(uid, constraints=together, may_stay=True) for uid in ("r1", "r2")))
    assert world.place() == {"r1": "c2", "r2": "c2"}
    world.report("r1", phase=Phase.PENDING)

    reject(world, "r2")

    assert world.place() == {}
