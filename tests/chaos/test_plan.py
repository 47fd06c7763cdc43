"""The same seed gives the same plan, and no process is hit while it is down."""

import itertools

from tests.chaos.plan import draw, draw_silence, kind_of

PARTS = (
    *("nats-0", "nats-1", "nats-2", "all nats", "scheduler-1", "scheduler-2"),
    *("agent-c1-1", "agent-c2-1", "agent-c2-2", "api-c1", "api-c2"),
    *("link-agent-c1-nats-0", "link-scheduler-nats-1"),
)


def test_the_same_seed_gives_the_same_chaos_plan():
    assert str(draw("7", PARTS, 60.0)) == str(draw("7", PARTS, 60.0))
    assert str(draw("7", PARTS, 60.0)) != str(draw("8", PARTS, 60.0))


def test_a_long_chaos_plan_has_faults_for_every_kind_of_process_and_for_network_links():
    faults = draw("1", PARTS, 600.0).faults

    hit = {(kind_of(fault.part), fault.how) for fault in faults}

    kinds = {"nats", "all nats", "scheduler", "agent", "api"}
    stopped = {(kind, how) for kind in kinds for how in ("killed", "paused")}
    assert hit == stopped | {("link", "silent")}


def test_every_link_is_partitioned_in_turn_for_seconds_or_minutes():
    links = {f"link-{number}" for number in range(10)}

    faults = draw_silence("1", links, 3600.0).faults

    assert {fault.part for fault in faults[:10]} == {fault.part for fault in faults[10:20]} == links
    assert min(fault.for_s for fault in faults) < 3
    assert max(fault.for_s for fault in faults) > 120
    for earlier, fault in itertools.pairwise(faults):
        assert earlier.at_s + earlier.for_s <= fault.at_s


def test_a_chaos_plan_injects_no_fault_into_a_process_that_is_already_down():
    faults = draw("1", PARTS, 600.0).faults

    for index, fault in enumerate(faults):
        servers = {"nats", "all nats"} if kind_of(fault.part).endswith("nats") else set()
        for earlier in faults[:index]:
            same = earlier.part == fault.part
            whole = {kind_of(earlier.part), kind_of(fault.part)} == servers
            if same or whole:
                assert earlier.at_s + earlier.for_s < fault.at_s


def test_a_long_chaos_plan_has_pods_of_every_kind():
    planned_pods = draw("1", PARTS, 120.0).planned_pods

    kinds = {"short", "failing", "long", "deleted early", "slow to stop", "impossible"}
    assert {planned.kind for planned in planned_pods} == kinds
    assert {planned.cluster for planned in planned_pods} == {"", "c1", "c2", "nowhere"}
    assert len({planned.name for planned in planned_pods}) == len(planned_pods)
