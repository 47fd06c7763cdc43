"""`mcs ask` distinguishes pods that would wait from pods that could never run."""

import msgspec
import pytest

from mcs.events.constraints import Taint
from mcs.events.decisions import GroupTooLarge, Insufficient
from mcs.events.frames import SCHEMA, SCHEMA_WITH_RELAYS
from mcs.events.node_pools import NodePoolObserved
from tests.log_builder import pod
from tests.planning.ask.manifests import (
    GPU,
    KEYS,
    ZONE,
    deployment,
    federation,
    gang,
    get_reasons,
    job,
    node,
    nodes,
    submit,
    submit_one,
)

RAY = {"ray.io/cluster": "r"}


def pool(limit):
    return NodePoolObserved(name="p", nodes=0, limit=limit, allocatable={"cpu": 4000, "pods": 110})


def test_a_gang_that_exceeds_every_cluster_could_never_run():
    result = submit_one(
        federation(a=nodes(2, cpu=4), b=nodes(3, cpu=4)), job(4, annotations=gang(4), cpu=4)
    )

    assert (result.answer, result.oversized_group, result.forecast) == ("never", 4, None)
    assert get_reasons(result)["b"] == (
        "too small for the group of 4 pods: even when empty, it fits 3 such pods"
    )


def test_a_gang_that_fits_into_a_busy_cluster_would_wait():
    state = federation(a=nodes(2, cpu=4), b=[*nodes(3, cpu=4), pod("p", "n0", 1000)])

    result = submit_one(state, job(3, annotations=gang(3), cpu=4))

    assert (result.answer, result.impossible_clusters) == ("waits", {"a"})
    assert [row.verdict for row in result.verdicts] == [GroupTooLarge()] * 2


@pytest.mark.parametrize(
    ("limit", "size", "answer"),
    [(2, 3, "waits"), (2, 4, "never"), (150, 151, "waits"), (150, 152, "never")],
)
def test_a_gang_can_use_all_nodes_that_a_pool_can_add(limit, size, answer):
    state = federation(a=[node("n", cpu=4), pod("p", "n", 1000), pool(limit)])
    assert submit_one(state, job(size, annotations=gang(size), cpu=4)).answer == answer


@pytest.mark.parametrize(("size", "answer"), [(4, "waits"), (5, "never")])
def test_a_gang_that_may_spread_is_compared_with_all_clusters_together(size, answer):
    state = federation(a=nodes(2, cpu=4), b=[*nodes(2, cpu=4), pod("p", "n0", 1000)])
    annotations = gang(size) | {KEYS.group_placement_annotation: "spread"}
    assert submit_one(state, job(size, annotations=annotations, cpu=4)).answer == answer


@pytest.mark.parametrize(("cpu", "answer"), [(2, "starts"), (3, "never")])
def test_the_pods_of_two_jobs_count_together_if_they_form_one_gang(cpu, answer):
    jobs = [job(2, name, annotations=gang(4), cpu=cpu) for name in ("first", "second")]

    results = submit(federation(a=nodes(2, cpu=4)), *jobs).answers

    assert [(each.answer, each.suggested_requests) for each in results] == [(answer, None)] * 2


def test_further_members_of_a_group_would_wait_for_the_cluster_of_that_group():
    state = federation(a=nodes(2, cpu=4), b=nodes(1, cpu=4))

    result = submit_one(state, job(3, annotations=gang(2), cpu=4))

    assert (result.answer, result.starts) == ("waits", {"a": 2})
    assert get_reasons(result)["b"] == "group runs elsewhere (a)"


def test_a_gang_that_needs_more_nodes_than_exist_for_its_host_port_could_never_run():
    workers = job(3, annotations=gang(3), ports=[{"containerPort": 80, "hostPort": 80}])
    assert submit_one(federation(a=nodes(2, cpu=4)), workers).answer == "never"


def test_an_inferred_group_that_fits_nowhere_starts_in_part_in_its_source():
    state = federation(a=nodes(1, cpu=4), b=nodes(2, cpu=4))

    result = submit_one(state, deployment(3, labels=RAY, cpu=4))

    assert (result.answer, result.starts, result.oversized_group) == ("never", {"a": 1}, 3)
    assert all(text.startswith("too small") for text in get_reasons(result).values())


@pytest.mark.parametrize("schema", [SCHEMA_WITH_RELAYS, SCHEMA])
def test_a_reason_names_first_what_can_never_be_met(schema):
    tainted = node("gpu", {"taints": (Taint(key="team", effect="NoSchedule"),)}, cpu=8, gpu=8)
    state = federation(
        a=[node("n", cpu=1, memory="1Gi")],
        b=[node("n", cpu=8, gpu=2), pod("p", "n", 8000)],
        c=[node("n", cpu=8), tainted],
        d=[node("m", cpu=1, gpu=4), node("n", cpu=8)],
        e=[node("n", cpu=8, gpu=8), pod("p", "n", 8000)],
    )
    state.schema = schema

    result = submit_one(state, job(cpu=2, memory="2Gi", gpu=4))

    assert get_reasons(result) == {
        "a": f"no node has any {GPU}",
        "b": f"no node is large enough: requests 4 {GPU}, the only eligible node (n) "
        "has 2 in total",
        "c": f"no eligible node has any {GPU}; large enough nodes are excluded: "
        "untolerated taint (team)",
        "d": "no node is large enough: requests 2 cpu, and the nodes with that much lack another "
        "resource",
        "e": "not enough cpu: requests 2 cpu, the only eligible node (n) has 0 free",
    }
    assert result.verdicts[0].verdict == Insufficient(resource=GPU, exceeds_nodes=True)
    assert (result.answer, result.impossible_clusters) == ("waits", {*"abcd"})


def test_a_reason_considers_the_nodes_that_a_pool_can_add():
    result = submit_one(federation(a=[node("n", cpu=1), pool(2)]), job(cpu=5))
    assert "(a new node in pool p) has 4" in get_reasons(result)["a"]


@pytest.mark.parametrize(("cpu", "answer"), [(4, "waits"), (5, "never")])
@pytest.mark.parametrize("outage", ["cluster", "lost", "node"])
def test_an_outage_neither_hides_nor_causes_a_permanent_reason(outage, cpu, answer):
    down = {
        "ready": False,
        "taints": (Taint(key="node.kubernetes.io/unreachable", effect="NoExecute"),),
    }
    state = federation(a=[], b=[node("n", down if outage == "node" else None, cpu=4)])
    state.membership.members["b"].cordoned = outage == "cluster"
    state.membership.members["b"].lost = outage == "lost"
    assert submit_one(state, job(cpu=cpu)).answer == answer


def test_a_cluster_whose_capacity_is_unknown_might_run_any_pod():
    state = federation(a=[node("n", cpu=1)], b=[])
    state.membership.members["b"] = msgspec.structs.replace(
        state.membership.members["b"], channels={}
    )
    assert submit_one(state, job(cpu=9)).answer == "waits"


def test_pods_could_never_spread_over_a_label_that_no_node_has():
    selector = {"matchLabels": {"app": "x"}}
    rule = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
    spec = {"topologySpreadConstraints": [{**rule, "labelSelector": selector}]}
    assert submit_one(federation(a=nodes(2, cpu=4)), deployment(2, spec=spec)).answer == "never"
