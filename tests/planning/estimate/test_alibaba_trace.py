"""Tests of reading node and pod lists in the format of Alibaba's trace."""

import tracemalloc

import pytest

from mcs.errors import BadSettings
from mcs.planning.estimate.alibaba_trace import GPU_MODEL_LABEL, read_alibaba_trace
from mcs.planning.estimate.workload_simulation import simulate_workload
from mcs.planning.statistics import GPU_MILLI

NODES = """\
sn,cpu_milli,memory_mib,gpu,model
node-0,32000,262144,0,
node-1,96000,393216,8,G2
node-2,64000,262144,2,P100
node-3,96000,393216,8,G2
"""
PODS = """\
name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time
pod-0,12000,16384,1,1000,,LS,Running,100,900,150
pod-1,6000,12288,1,460,P100|T4,BE,Succeeded,200,300,200
pod-2,88000,327680,8,1000,G2,Burstable,Failed,250,250,250
pod-3,4000,15258,0,0,,LS,Pending,260,270,
"""


@pytest.fixture
def files(tmp_path):
    def write(nodes=NODES, pods=PODS):
        paths = []
        for name, text in (("nodes.csv", nodes), ("pods.csv", pods)):
            (tmp_path / name).write_text(text)
            paths.append(tmp_path / name)
        return paths

    return write


def load(paths, **options):
    return read_alibaba_trace(paths, **{"clusters": 2, "seed": 0, **options})


def test_nodes_from_the_trace_have_gpus_in_milli_units_and_a_gpu_model_label(files):
    nodes = {node.name: node for cluster in load(files()).clusters for node in cluster.nodes}

    assert nodes["node-1"].allocatable == {
        "cpu": 96000,
        "memory": 393216 << 20,
        GPU_MILLI: 8000,
        "pods": 110,
    }
    assert nodes["node-1"].labels == {GPU_MODEL_LABEL: "G2"}
    assert nodes["node-0"].allocatable[GPU_MILLI] == 0
    assert nodes["node-0"].labels == {}


def test_each_kind_of_node_is_distributed_over_the_clusters(files):
    first, second = load(files()).clusters

    assert {len(first.nodes), len(second.nodes)} == {2}
    assert [
        any(n.labels.get(GPU_MODEL_LABEL) == "G2" for n in c.nodes) for c in (first, second)
    ] == [True] * 2


def test_pods_keep_their_requests_arrival_and_duration(files):
    pods = {pod.name: pod for pod in load(files()).pods}

    shared = pods["pod-1"]
    assert shared.shape.requests == {"cpu": 6000, "memory": 12288 << 20, GPU_MILLI: 460}
    assert shared.shape.selector == ((GPU_MODEL_LABEL, ("P100", "T4")),)
    # Arrivals count from the first pod, and durations exclude the time spent waiting in the trace.
    assert (shared.arrival_s, shared.duration_s) == (100, 100)
    assert (pods["pod-0"].arrival_s, pods["pod-0"].duration_s) == (0, 750)
    assert pods["pod-2"].shape.requests[GPU_MILLI] == 8000
    # A duration of less than a second is rounded up.
    assert pods["pod-2"].duration_s == 1
    assert pods["pod-0"].priority > pods["pod-2"].priority > shared.priority


def test_pods_that_never_ran_are_left_out_with_a_note(files):
    workload = load(files())

    assert "pod-3" not in {pod.name for pod in workload.pods}
    assert any("Left out: 1 pod " in note for note in workload.notes)


def test_qos_is_case_insensitive_and_unknown_values_get_a_note(files):
    workload = load(files(pods=PODS.replace("LS", "ls").replace("BE", "production")))

    pods = {pod.name: pod for pod in workload.pods}
    assert pods["pod-0"].priority > pods["pod-2"].priority > pods["pod-1"].priority
    assert "Unknown QoS production of 1 pod: it counts as BE." in workload.notes


def test_a_row_of_totals_is_not_read_as_a_node(files):
    workload = load(files(NODES + "Total,288000,1310720,18,\n"))

    assert workload.node_count == 4
    assert "Left out: nodes.csv line 6, which is a total." in workload.notes


def test_a_trace_may_last_for_weeks(files):
    rows = "".join(
        f"p{n},1,1,0,0,,LS,R,{n * 86_400},{n * 86_400 + 9},{n * 86_400}\n" for n in range(30)
    )

    assert len(simulate_workload(load(files(pods=f"{HEAD}\n{rows}")), "most-replicas").runs) == 30


def test_trace_pods_get_random_source_clusters_that_are_the_same_for_the_same_seed(files):
    rows = "".join(f"p{n},1,1,0,0,,LS,Running,{n},99,{n}\n" for n in range(50))
    paths = files(pods=PODS.splitlines(keepends=True)[0] + rows)

    sources = [pod.source for pod in load(paths).pods]
    assert set(sources) == {"cluster1", "cluster2"}
    assert sources == [pod.source for pod in load(paths).pods]
    assert sources != [pod.source for pod in load(paths, seed=1).pods]


def test_files_can_be_in_any_order_and_the_pod_count_can_be_limited(files):
    nodes, pods = files()
    workload = load([pods, nodes], limit=1)

    assert [pod.name for pod in workload.pods] == ["pod-0"]
    assert any("first 1 of 3" in note for note in workload.notes)


def test_simulating_a_trace_respects_gpu_models(files):
    result = simulate_workload(load(files()), "most-replicas")

    nodes = {run.pod.name: run.node for run in result.runs}
    # Only node-2 has a P100.
    assert nodes["pod-1"] == "node-2"
    assert nodes["pod-2"] in {"node-1", "node-3"}
    assert not result.unschedulable


HEAD = PODS.splitlines()[0]
BAD_PODS = {
    "milliseconds": (
        "line 2: the pod runs for 100000000000 s: check",
        "p,1,1,0,0,,LS,R,0,100000000000,0",
    ),
    "thousands": (
        "line 2: cpu_milli: '1.000' may be 1000 or 1: write",
        "p,1.000,1,0,0,,LS,R,1,2,1",
    ),
    "x": ("pods.csv line 2: cpu_milli: 'x' is not a whole number", "p,x,1,0,0,,LS,R,1,2,1"),
    "negative": ("line 2: memory_mib: '-1' is not a whole number", "p,1,-1,0,0,,LS,R,1,2,1"),
    "empty": ("line 2: deletion_time: '' is not a whole number", "p,1,1,0,0,,LS,R,1,,1"),
    "short": ("line 2: the row has 3 columns, but the header has 11", "p,1,1"),
    "nameless": ("line 2: name is empty", ",1,1,0,0,,LS,R,1,2,1"),
    "twice": (
        "line 3: duplicate name p",
        "p,1,1,0,0,,LS,R,1,2,1\np,1,1,0,0,,LS,R,1,2,1",
    ),
    "backwards": (
        "line 2: deletion_time 5 is before scheduled_time 9",
        "p,1,1,0,0,,LS,R,1,5,9",
    ),
    "more than a GPU": ("line 2: gpu_milli: 1001 is more than one GPU", "p,1,1,1,1001,,LS,R,1,2,1"),
    "GPUs without a share": ("num_gpu 8 contradicts gpu_milli 0", "p,1,1,8,0,,LS,R,1,2,1"),
    "a share without a GPU": ("num_gpu 0 contradicts gpu_milli 500", "p,1,1,0,500,,LS,R,1,2,1"),
    "a share of two GPUs": ("num_gpu 2 contradicts gpu_milli 500", "p,1,1,2,500,,LS,R,1,2,1"),
    "early": ("scheduled_time 1 is before creation_time 5", "p,1,1,0,0,,LS,R,5,9,1"),
    "long line": ("line 2 exceeds the limit of 100,000 characters", "," * 100_001),
    "quote": ("line 2: ", 'p,1,1,0,0,,"LS'),
}


@pytest.mark.parametrize("case", BAD_PODS)
def test_a_bad_row_is_reported_with_file_and_line(files, case):
    message, rows = BAD_PODS[case]

    with pytest.raises(BadSettings) as error:
        load(files(pods=f"{HEAD}\n{rows}\n"))
    assert message in str(error.value)


def test_creation_times_decades_apart_are_rejected_with_the_pod_names(files):
    paths = files(
        pods=f"{HEAD}\np,1,1,0,0,,LS,R,0,9,0\nq,1,1,0,0,,LS,R,1700000000,1700000009,1700000000\n"
    )

    with pytest.raises(BadSettings, match="p was created at 0 s, q at 1700000000 s"):
        load(paths)


def test_nan_means_that_a_pod_accepts_any_gpu_model(files):
    (only,) = load(files(pods=f"{HEAD}\np,1,1,1,1000,nan,LS,R,1,3,1\n")).pods

    assert only.shape.selector == ()


def test_a_name_must_be_unique_across_files(files, tmp_path):
    nodes, pods = files()
    more = tmp_path / "more.csv"
    more.write_text(f"{HEAD}\nnode-0,1,1,0,0,,LS,R,1,2,1\npod-2,1,1,0,0,,LS,R,1,2,1\n")

    for extra, message in (
        (pods, r"pods\.csv line 2: duplicate name pod-0, which is also in .*pods\.csv"),
        (nodes, "duplicate name node-0"),
        (more, r"more\.csv line 3: duplicate name pod-2"),
    ):
        with pytest.raises(BadSettings, match=message):
            load([nodes, pods, extra])


def write_gang_rows(size):
    return "".join(f"m{n},1,1,1,1000,,LS,R,{n},99999,{n},train\n" for n in range(size))


def test_pods_with_the_same_group_form_a_gang_in_one_source_cluster(files):
    others = "solo,1,1,0,0,,LS,R,50,99,50,\npending,1,1,0,0,,LS,R,0,99,,train\n"
    paths = files(pods=f"{HEAD},Group\n{write_gang_rows(20)}{others}")

    *members, solo = load(paths).pods

    assert len({pod.source for pod in members}) == 1
    assert {(pod.group, pod.group_size) for pod in members} == {("train", 20)}
    assert (solo.group, solo.group_size) == ("", 0)
    assert len(load(paths, limit=5).pods) == 20


def test_a_gang_that_mcs_would_refuse_is_refused(files):
    with pytest.raises(BadSettings, match="group train has 10,001 pods, but the limit is 10,000"):
        load(files(pods=f"{HEAD},group\n{write_gang_rows(10_001)}"))


def test_the_limits_on_files_apply_to_all_files_together(tmp_path):
    long, large = tmp_path / "long.csv", tmp_path / "large.csv"
    long.write_text("x\n" * 600_000)
    with large.open("wb") as file:
        file.truncate(200 << 20)

    with pytest.raises(BadSettings, match="1,200,000 lines, but the limit is 1,100,000"):
        load([long, long])
    with pytest.raises(BadSettings, match="400 MiB, but the limit is 256"):
        load([large, large])


def test_whole_numbers_with_a_decimal_point_are_accepted(files):
    paths = files(pods=f"{HEAD}\np,1,1,0,0,,LS,R,1.0,3.0,1.0\n")

    assert load(paths).pods[0].duration_s == 2


@pytest.mark.parametrize(
    ("nodes", "pods", "message"),
    [
        ("a,b\n1,2\n", PODS, "nodes.csv line 1: expected a list of nodes"),
        ("", PODS, "nodes.csv line 1: expected"),
        (NODES.splitlines()[0], PODS, "no nodes in nodes.csv and pods.csv"),
        (NODES, HEAD, "no pods in"),
        ("\n".join(NODES.splitlines()[:2]), PODS, "1 nodes in .* are too few for 2 clusters"),
        (NODES, f"{HEAD}\np,1,1,0,0,,BE,Pending,0,9,", "no pod in .* has a scheduled_time"),
    ],
)
def test_files_of_another_format_are_refused(files, nodes, pods, message):
    with pytest.raises(BadSettings, match=message):
        load(files(nodes, pods))


def test_a_file_that_cannot_be_read_is_refused(files, tmp_path):
    binary = tmp_path / "binary.csv"
    binary.write_bytes(b"\xff\xfe\x00")

    with pytest.raises(BadSettings, match="No such file"):
        load([tmp_path / "none.csv"])
    with pytest.raises(BadSettings, match=r"binary\.csv is not a text file"):
        load([binary])


def test_reading_a_trace_takes_less_than_a_kilobyte_for_each_pod(files):
    count = 3000
    lines = (f"p{n},{1000 + n % 9},1024,1,1000,,BE,Running,{n},{n + 99},{n}" for n in range(count))
    paths = files(pods="\n".join((HEAD, *lines)))

    tracemalloc.start()
    try:
        load(paths)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak < 1000 * count


def test_reading_a_long_trace_reports_its_progress(files):
    lines = (f"p{number},1,1,0,0,,BE,Running,0,9,0" for number in range(1000))
    reports = []

    load(files(pods="\n".join((HEAD, *lines))), progress=lambda *report: reports.append(report))

    assert reports == [(1000, 1006)]


def add_column(text, values, name="cluster"):
    cells = [name, *values.split(",")]
    return "".join(f"{line},{cell}\n" for line, cell in zip(text.splitlines(), cells, strict=True))


def count_nodes(workload):
    return {cluster.name: len(cluster.nodes) for cluster in workload.clusters}


@pytest.mark.parametrize("clusters", [None, 2])
def test_the_cluster_column_assigns_nodes_and_pods(files, clusters):
    nodes = add_column(NODES, "a,Prod EU,prod eu, Prod EU ", "Cluster Name")
    workload = load(files(nodes, add_column(PODS, "A,a,prod eu,")), clusters=clusters)

    assert count_nodes(workload) == {"a": 1, "prod-eu": 3}
    assert [pod.source for pod in workload.pods] == ["a", "a", "prod-eu"]


@pytest.mark.parametrize(
    ("nodes", "pods", "clusters", "counts", "note"),
    [
        ("a,b,b,b", ",,,", None, {"a": 1, "b": 3}, "The pods name no cluster"),
        (",,,", "a,a,b,b", None, {"a": 2, "b": 2}, "The nodes name no cluster"),
        ("a,b,b,", "x,x,x,x", 1, {"cluster1": 4}, "is ignored because of --clusters 1"),
    ],
)
def test_a_note_says_which_clusters_are_made_up(files, nodes, pods, clusters, counts, note):
    workload = load(files(add_column(NODES, nodes), add_column(PODS, pods)), clusters=clusters)

    assert count_nodes(workload) == counts
    assert note in workload.notes[0]


@pytest.mark.parametrize(
    ("nodes", "pods", "problem"),
    [
        ("a,,b,b", "a,a,a,a", "nodes.csv line 3: the row has no cluster"),
        ("a,b,b,b", "a,a,,a", "pods.csv line 4: the row has no cluster"),
        ("a,b,b,b", "a,c,a,a", "pods.csv line 3: no node is in cluster c: .* one of a, b"),
        ("a-1,a_1,b,b", "b,b,b,b", "line 3: cluster 'a_1' differs only slightly"),
        ("a,b,b,b", "a,b,a,a", "group g has pod-0 in cluster a and pod-1 in cluster b"),
    ],
)
def test_an_inconsistent_cluster_column_is_rejected(files, nodes, pods, problem):
    paths = files(add_column(NODES, nodes), add_column(add_column(PODS, pods), "g,g,,", "group"))

    with pytest.raises(BadSettings, match=problem):
        load(paths, clusters=None)
