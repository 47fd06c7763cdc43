"""The scheduler keeps each source within the limits and node pools that a target allows it."""

import msgspec
import pytest

from mcs.events.constraints import Dependency
from mcs.events.decisions import Insufficient, PodDeferred, PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import ObjectObserved, Phase
from mcs.kubernetes.nodes.node_pools import parse_node_pool_option
from mcs.planning.ask.dry_run import dry_run_pods
from mcs.planning.ask.source_cluster import SourceCluster
from mcs.planning.workloads.discovery import find_workloads
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from tests.log_builder import World, delegate, namespace, node, pod, proxy
from tests.support.observed_objects import priority_class, rule

OVER_CPU = Insufficient(resource="cpu", source_limit=True)
ONE_CPU = rule(limits={"cpu": 1000})
POOLS = [parse_node_pool_option(f"{name}=2cpu,16Gi,max=1") for name in ("dear", "spot")]


def create_world(*objects, cpu=8000):
    world = World()
    for source in "c1", "c3":
        world.join(source, roles=("source",))
    world.join("c2", node(cpu=cpu), namespace("web"), *objects, roles=("target",))
    return world


def submit(world, count, source="c1", prefix="u", **fields):
    """Create pods of 400 millicores, and return the targets and the verdicts of c2 on the rest."""
    fields.setdefault("cpu", 400)
    world.proxies(source, *(proxy(f"{prefix}{number}", **fields) for number in range(count)))
    events = world.cycle()
    assert world.cycle() == ()
    return (
        [each.target for each in events if isinstance(each, PodPlaced)],
        [each.reasons["c2"] for each in events if isinstance(each, PodDeferred)],
    )


def explain(world, uid):
    rows = explain_verdicts_in_queue_order(world.state, uid)
    return "".join(span.text for row in rows for span in row.words)


def test_a_burst_stops_at_the_limit_and_continues_when_a_pod_ends():
    world = create_world(ONE_CPU)

    assert submit(world, 3) == (["c2", "c2"], [OVER_CPU])
    assert explain(world, "u2").endswith("limit for c1: 800m of 1 in use, and the pod needs 400m")
    world.delegates("c2", "c1", delegate("u0.1", phase=Phase.SUCCEEDED, node="n1"))
    assert [event.uid for event in world.cycle()] == ["u2"]
    assert world.replay().digest() == world.state.digest()


def test_a_limit_spans_namespaces_and_applies_to_each_source_separately():
    world = create_world(rule("ALL", limits={"pods": 2}))
    world.proxies("c1", msgspec.structs.replace(proxy("other"), namespace="web"))
    world.cycle()

    assert submit(world, 2) == (["c2"], [Insufficient(resource="pods", source_limit=True)])
    assert submit(world, 2, "c3", "v") == (["c2", "c2"], [])


def test_the_pods_beyond_a_limit_go_to_another_target():
    world = create_world(ONE_CPU)
    world.join("c4", node(cpu=800), roles=("target",))

    assert submit(world, 5) == (["c2", "c2", "c4", "c4"], [OVER_CPU])


def test_a_target_does_not_limit_its_own_pods():
    world = World()
    world.join("c2", node(cpu=8000), rule("ALL", limits={"pods": 0}))

    assert submit(world, 1, "c2") == (["c2"], [])


def test_a_pod_that_exceeds_the_limit_alone_is_excluded():
    _, (verdict,) = submit(create_world(ONE_CPU), 1, cpu=1100)

    assert verdict.detail == "the pod exceeds the limit of 1 cpu for c1"


@pytest.mark.parametrize(
    ("objects", "needs"),
    [
        ([pod("low", "n1", 8000), priority_class("x")], [("PriorityClass", "x")]),
        ([pod("low", "n1", 8000), *POOLS], []),
    ],
    ids=["preemption", "scale-up"],
)
def test_a_limit_also_holds_where_the_pods_do_not_fit_yet(objects, needs):
    dependencies = tuple(Dependency(kind=kind, name=name) for kind, name in needs)

    found = submit(create_world(ONE_CPU, *objects), 3, dependencies=dependencies)

    assert found == (["c2", "c2"], [OVER_CPU])


def test_the_overhead_of_a_runtime_class_counts():
    sandbox = ObjectObserved(kind="RuntimeClass", name="x", value='{"overhead":{"cpu":200}}')
    needs = (Dependency(kind="RuntimeClass", name="x"),)

    assert submit(create_world(ONE_CPU, sandbox), 2, dependencies=needs) == (["c2"], [OVER_CPU])


@pytest.mark.parametrize("spread", [False, True])
def test_a_gang_beyond_the_limit_waits_as_a_whole_and_reserves_nothing(spread):
    world = create_world(ONE_CPU)

    assert submit(world, 3, group=Group(name="g", size=3, spread=spread)) == ([], [OVER_CPU] * 3)
    assert spread or explain(world, "u0").endswith("0 of 1 in use, and the gang needs 1200m")
    assert submit(world, 2, prefix="v", group=Group(name="h", size=2))[0] == ["c2", "c2"]


def test_a_spread_gang_uses_each_target_up_to_its_limit():
    world = create_world(ONE_CPU)
    world.join("c4", node(cpu=400), roles=("target",))

    targets, _ = submit(world, 3, group=Group(name="g", size=3, spread=True))

    assert sorted(targets) == ["c2", "c2", "c4"]


def test_a_stuck_pod_does_not_move_to_a_target_whose_limit_is_reached():
    world = create_world(rule(limits={"pods": 0}))
    world.join("c4", node(), roles=("target",))
    submit(world, 1)
    world.delegates("c4", "c1", delegate("u0.1", problem="Unschedulable"))
    world.tick(times=35)
    assert world.cycle() == ()

    world.capacity("c2", ONE_CPU)

    assert [event.placement for event in world.cycle()] == ["u0.1"]


def test_only_the_open_pools_scale_up_for_a_source():
    world = create_world(rule(node_pools=("spot",)), *POOLS, cpu=0)
    world.proxies("c1", proxy("a", cpu=2000), proxy("b", cpu=2000))

    assert [each.node for each in world.cycle() if isinstance(each, PodPlaced)] == ["+spot/1"]
    assert explain(world, "b").endswith("c2 does not let c1 scale up the node pool dear")
    assert submit(world, 1, "c3", cpu=2000)[0] == ["c2"]


def test_a_gang_does_not_scale_up_a_closed_pool():
    world = create_world(rule(node_pools=("spot",)), *POOLS, cpu=0)
    assert submit(world, 2, cpu=2000, group=Group(name="g", size=2))[0] == []

    world.capacity("c2", rule())

    assert sorted(each.node for each in world.cycle()) == ["+dear/1", "+spot/1"]


def ask(world, cpu, replicas):
    container = {"name": "a", "image": "a", "resources": {"requests": {"cpu": cpu}}}
    spec = {"replicas": replicas, "template": {"spec": {"containers": [container]}}}
    document = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}}
    templates = find_workloads([{**document, "spec": spec}]).templates
    return dry_run_pods(
        world.state, templates, SourceCluster(world.state, "c1", assume_elected=True)
    )[0]


def test_mcs_ask_reports_a_limit_and_suggests_requests_within_it():
    result = ask(create_world(ONE_CPU), "400m", 3)

    assert (result.starts, result.verdicts[0].verdict) == ({"c2": 2}, OVER_CPU)
    assert (result.could_ever_run, result.suggested_requests) == (True, {"cpu": 300})


@pytest.mark.parametrize("policy", [ONE_CPU, rule(node_pools=())])
def test_mcs_ask_knows_that_waiting_does_not_help_beyond_a_limit_or_a_closed_pool(policy):
    assert not ask(create_world(policy, *POOLS, cpu=500), "2", 1).could_ever_run
