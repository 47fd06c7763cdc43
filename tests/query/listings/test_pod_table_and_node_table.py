"""Sorting, grouping and paging in the tables of pods and nodes."""

import pytest

from mcs.errors import BadSettings
from mcs.query.listings.node_table import read_node_page
from mcs.query.listings.nodes import NodeFilter
from mcs.query.listings.pod_table import PageRequest, PodTable
from mcs.query.listings.pods import PodFilter, PodStatus, list_pods
from tests.log_builder import World, node, proxy
from tests.random_histories import RandomWorld

GPU = "nvidia.com/gpu"


@pytest.fixture(scope="module")
def state():
    world = World()
    world.join("c1", node("a"), node("b", more={GPU: 3}), node("c", more={GPU: 1}, ready=False))
    train = {"workload": "Job/train", "requests": {GPU: 2}}
    world.proxies(
        "c1",
        proxy("u1", name="train-1", **train),
        proxy("u2", name="train-2", **train),
        proxy("u3", name="alone", requests={GPU: 3}, created="2026-01-02T00:00:00Z"),
        proxy("u4", name="web"),
    )
    world.cycle()
    return world.state


def read(state, *, by_workload=False, statuses=(), **page):
    table = PodTable(state)
    wanted = PodFilter(statuses=statuses)
    return table.read_page(wanted, PageRequest(**page), by_workload=by_workload)


@pytest.mark.parametrize(
    ("page", "names"),
    [
        ({}, ["alone", "train-1", "train-2", "web"]),
        ({"offset": 1, "limit": 2}, ["train-1", "train-2"]),
        ({"offset": 9}, []),
        ({"sort": "status"}, ["alone", "train-2", "train-1", "web"]),
        ({"sort": GPU}, ["web", "train-1", "train-2", "alone"]),
        ({"sort": "name", "is_descending": True, "limit": 1}, ["web"]),
    ],
)
def test_pods_are_sorted_before_a_page_is_selected(state, page, names):
    result = read(state, **page)

    assert ([pod.name for pod in result.pods], result.count) == (names, 4)


def test_a_workload_row_sums_its_pods_and_shows_the_reason_of_its_pending_pod(state):
    result = read(state, by_workload=True, sort=GPU, is_descending=True)

    train, alone, web = result.workloads
    assert (result.total, result.count) == (4, 3)
    assert (train.workload, train.requests, train.clusters) == ("Job/train", {GPU: 4}, ["c1"])
    assert train.statuses == {"Pending": 1, "Starting": 1}
    assert (train.pod, train.reason) == (None, f"no node has enough free {GPU}")
    assert (alone.pod.name, web.pod.name) == ("alone", "web")


@pytest.mark.parametrize("sort", ["", "name", "pods", "status", "clusters", GPU])
def test_a_table_without_matching_pods_is_empty(state, sort):
    for table in (state, World().state):
        result = read(table, by_workload=True, statuses=(PodStatus.FAILED,), sort=sort)

        assert (result.count, result.workloads) == (0, [])


@pytest.mark.parametrize("seed", range(3))
def test_pod_table_and_list_pods_return_the_same_pods(seed):
    state = RandomWorld(seed).run(150).state
    table = PodTable(state)

    for wanted in (PodFilter(), PodFilter(search="1"), PodFilter(source="c1", resource="cpu")):
        page = table.read_page(wanted, PageRequest(limit=1000), by_workload=False)
        assert page.pods == list_pods(state, wanted)
    assert len(table) > 0


def test_the_pod_counts_by_status_ignore_the_status_filter(state):
    result = read(state, statuses=(PodStatus.PENDING,))

    assert (result.total, result.statuses) == (2, {"Pending": 2, "Starting": 2})


@pytest.mark.parametrize(
    ("page", "names"),
    [
        (PageRequest(sort=GPU, is_descending=True, limit=1), ["b"]),
        (PageRequest(sort="status"), ["c", "a", "b"]),
        (PageRequest(sort="pods", limit=1), ["c"]),
    ],
)
def test_nodes_are_sorted_before_a_page_is_selected(state, page, names):
    result = read_node_page(state, 0, NodeFilter(), page)

    assert ([each.name for each in result.nodes], result.total) == (names, 3)


def test_an_unknown_sort_field_is_refused_with_the_valid_fields(state):
    with pytest.raises(BadSettings, match=r"cannot sort pods by '__class__'.*status"):
        read(state, sort="__class__")
    with pytest.raises(BadSettings, match=r"cannot sort nodes by 'age'.*status"):
        read_node_page(state, 0, NodeFilter(), PageRequest(sort="age"))
