"""`mcs get` and `mcs status` show GPUs by model, unhealthy pods, and pods that are gone."""

import json

import msgspec
import pytest

from mcs.events import subjects
from mcs.events.observations import DelegateGone, End, Phase, PodGone, ProxyGone
from mcs.query.get.other_pods import OtherPodCollector
from mcs.query.listings.nodes import NodeFilter, list_nodes
from mcs.query.listings.pod_table import PageRequest, PodTable
from mcs.query.listings.pods import PodFilter
from mcs.query.status.web_view import build_web_view
from tests.log_builder import World, delegate, deleted, node, pod, pods, proxy
from tests.stored_log import StoredLog, exported
from tests.support import command_line
from tests.support.reserved_gpus import GPU, gpu_pod, reserve
from tests.support.status_output import lost

run, default_address = command_line.run, command_line.default_address
MODEL = "nvidia.com/gpu.product"


def gpu_node(name, model, count=4, **fields):
    return node(name, more={GPU: count}, labels={MODEL: model, "count": str(count)}, **fields)


def build_fleet():
    world = reserve(gpu_pod("large", 4))
    world.capacity("c1", gpu_node("n1", "H100"))
    world.join(
        "c2",
        gpu_node("a10", "NVIDIA-A10", 1),
        gpu_node("open", "NVIDIA-A100", 2),
        gpu_node("cordoned", "NVIDIA-A100", cordoned=True),
        gpu_node("down", "NVIDIA-A100", cordoned=True, ready=False),
        node("plain"),
    )
    return world


def report(world, uid, phase, **container):
    status = msgspec.Raw(
        msgspec.json.encode({"containerStatuses": [{"name": "main", **container}]})
    )
    world.delegates("c1", "c1", delegate(f"{uid}.1", node="n1", phase=phase, status=status))


def build_pods():
    world = World()
    world.join("c1", node("n1", cpu=9000), pods(("daemon", "n1", 5), ("elsewhere", "n2", 5)))
    uids = "able", "crash", "unready", "oom", "killed", "raced"
    world.proxies("c1", *(proxy(uid, workload="Job/work") for uid in uids))
    world.join("c2", roles=("source",))
    world.proxies("c2", proxy("unlisted", cpu=99_000))
    world.cycle()
    world.capacity("c1", pod("brief", "n1", 5))
    for uid in uids:
        report(world, uid, Phase.RUNNING, ready=uid != "unready", state={"running": {}})
    crash = {"waiting": {"reason": "CrashLoopBackOff"}}
    report(world, "crash", Phase.RUNNING, restartCount=14, state=crash)
    report(
        world, "oom", Phase.FAILED, state={"terminated": {"exitCode": 137, "reason": "OOMKilled"}}
    )
    world.tick(1, times=10)
    world.capacity("c1", PodGone(uid="brief"))
    world.resync("c2", subjects.PROXY)
    world.proxies("c1", deleted("killed"), deleted("raced"))
    for uid, end in ("oom", End.FAILED), ("killed", End.FAILED), ("raced", End.SUCCEEDED):
        names = {"namespace": "default", "name": f"pod-{uid}"}
        world.delegates("c1", "c1", DelegateGone(placement=f"{uid}.1", end=end, **names))
        world.proxies("c1", ProxyGone(uid=uid, **names))
    world.cycle()
    return world


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    return "--log", exported(build_fleet(), tmp_path_factory.mktemp("fleet") / "log")


@pytest.fixture(scope="module")
def jobs(tmp_path_factory):
    return "-n", "default", "--log", exported(build_pods(), tmp_path_factory.mktemp("jobs") / "log")


def list_lines(text, cells=None):
    return [" ".join(line.split()[:cells]) for line in text.splitlines()]


@pytest.mark.parametrize("line", ["get nodes", "get clusters", "status", "status -o wide"])
def test_gpus_are_shown_by_model_and_only_those_that_a_pod_can_get_are_free(run, fleet, line):
    _, text, notes = run(*line.split(), *fleet)

    assert set(list_lines(text + notes)) >= {
        "MODEL FREE RESERVED UNAVAILABLE USED TOTAL",
        "H100 0 1 0 3 4",
        "NVIDIA-A100 2 0 8 0 10",
    }
    assert "1/4" not in text.split()


def test_the_json_key_free_still_includes_reserved_capacity(run, fleet):
    row = json.loads(run("get", "node/n1", "-o", "json", *fleet)[1])

    assert (row["free"][GPU], row["idle_reserved"]) == (1, {GPU: 1})


def test_the_web_ui_gets_models_and_reservations():
    state = build_fleet().state
    view = build_web_view(state, 0)

    assert [each.most_on_one_node for each in view.accelerators] == [0, 1, 2]
    (cell,) = view.clusters[1].cells
    assert (cell.models, cell.idle_reserved[GPU]) == ({GPU: "H100"}, 1)
    assert len(list_nodes(state, NodeFilter(search="A100"))) == 3


def test_the_gpus_of_a_lost_cluster_are_unavailable():
    world = lost()
    world.state.inventory.observe_node("c2", gpu_node("n1", "T4"), 0)

    (gpus,) = build_web_view(world.state, 0).accelerators

    assert (gpus.available, gpus.unavailable) == (0, 4)


def test_a_device_with_two_resource_names_counts_once():
    world, device_class = World(), "deviceclass.resource.kubernetes.io/gpu.nvidia.com"
    world.join("c1", node(more={GPU: 4, device_class: 4}, dra_resources=(GPU,)))

    assert [each.allocatable for each in build_web_view(world.state, 0).accelerators] == [4]


@pytest.mark.parametrize(
    ("kind", "option", "names"),
    [
        ("nodes", "--resource=a100", "cordoned down open"),
        ("nodes", "--resource=A10", "a10"),
        ("clusters", "--resource=h100", "c1"),
        ("pods", "--resource=h100", "pod-busy0"),
        ("nodes", "--state=SchedulingDisabled", "cordoned down"),
        ("nodes", f"-l={MODEL}=H100", "n1"),
        ("nodes", "-lcount == 2", "open"),
        ("nodes", "--selector=count!=4", "a10 open plain"),
        ("nodes", "--selector=count in (1, 2), count>1", "open"),
        ("nodes", "--selector=count notin(4),count", "a10 open"),
        ("nodes", "--selector=!count", "plain"),
        ("clusters", "--selector=count=4", "c1"),
    ],
)
def test_models_and_labels_select_rows(run, fleet, kind, option, names):
    text = run("get", kind, option, "-A", "-o", "name", *fleet)[1]

    assert [each.partition("/")[2] for each in text.split()] == names.split()


@pytest.mark.parametrize("selector", ["a,", "=b", "a in b", "a in (b", "a in (b c)", "a>b", "!a=b"])
def test_an_invalid_selector_is_refused(run, fleet, selector):
    code, _, error = run("get", "nodes", "-l", selector, *fleet)

    assert (code, "not valid in a label selector" in error) == (2, True)


def test_labels_are_shown_as_columns_and_suggested_for_an_empty_list(run, fleet):
    text = run("get", "node/a10", "-L", f"{MODEL},absent", "--show-labels", *fleet)[1]

    headings, row = list_lines(text)
    assert headings.endswith("GPU.PRODUCT ABSENT LABELS")
    assert row.endswith(f"NVIDIA-A10 <none> count=1,{MODEL}=NVIDIA-A10")
    assert "NVIDIA-A100" in run("get", "nodes", "-l", f"{MODEL}=A100", *fleet)[2]
    assert "--for KIND/NAME" in run("get", "pods", "-l", "app=web", *fleet)[2]


def test_existing_and_deleted_pods_have_the_columns_of_kubectl(run, jobs):
    assert list_lines(run("get", "pods", "--since=5s", *jobs)[1], 4) == [
        "NAME READY STATUS RESTARTS",
        "pod-able 1/1 Running 0",
        "pod-crash 0/1 CrashLoopBackOff 14",
        "pod-killed 0/1 Deleted 0",
        "pod-oom 0/1 OOMKilled 0",
        "pod-raced 0/1 Completed 0",
        "pod-unlisted - Deleted -",
        "pod-unready 0/1 Running 0",
    ]
    assert "Pods: 1 Running, 1 CrashLoopBackOff, 1 NotReady\n" in run("status", *jobs)[1]


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ("--state Running --sort-by=-restarts", "pod-crash pod-able pod-unready"),
        ("--state NotReady", "pod-crash pod-unready"),
        ("--state crashloopbackoff,Failed --since 1d --for job/work", "pod-crash pod-oom"),
        ("--state Unknown --since 1d --node n1", ""),
        ("pod-oom --since 1d", "pod-oom"),
        ("--node n1", "pod-able pod-crash pod-unready daemon"),
        ("--node n1 -o name", "pod/pod-able pod/pod-crash pod/pod-unready"),
        ("--node n1 --state NotElected --at 5s", "brief daemon"),
        ("--node n1 --state NotElected --since 1d", "brief daemon"),
    ],
)
def test_statuses_periods_and_nodes_select_pods(run, jobs, options, names):
    code, text, _ = run("get", "pods", "--no-headers", *options.split(), *jobs)

    assert (code, list_lines(text, 1)) == (0, names.split())


def test_json_keeps_the_phase_and_lists_other_pods_under_their_own_key(run, jobs):
    data = json.loads(run("get", "pods", "--node=n1", "-o", "json", *jobs)[1])

    assert [row["status"] for row in data["items"]] == ["Running"] * 3
    assert [row["name"] for row in data["other_pods"]] == ["daemon"]


async def test_a_pod_that_is_older_than_the_log_is_listed_without_its_name():
    collector = OtherPodCollector("", "n1")
    build_pods().state.add_listener(collector)

    (row,) = await collector.read_rows(StoredLog([], []))

    assert (row.namespace, row.name) == ("default", "<unknown>")


def test_a_workload_shows_the_reason_of_an_unhealthy_pod():
    table = PodTable(build_pods().state)

    (row,) = table.read_page(PodFilter(), PageRequest(sort="restarts"), by_workload=True).workloads

    assert (row.display_statuses, row.restarts) == ({"CrashLoopBackOff": 1, "Running": 2}, 14)
    assert row.reason == "0 of 1 containers are ready"


def test_sorting_by_status_puts_unhealthy_pods_before_other_running_pods():
    table = PodTable(build_pods().state)

    page = table.read_page(PodFilter(), PageRequest(sort="status"), by_workload=False)

    assert [row.uid for row in page.pods] == ["crash", "unready", "able"]


GPU_CLASS = "deviceclass.resource.kubernetes.io/gpu.nvidia.com"


@pytest.mark.parametrize(
    ("requests", "row"),
    [
        ([{GPU_CLASS: 2}], "T4 1 0 3 4"),
        ([{GPU_CLASS: 1}, {GPU: 1}], "T4 1 0 3 4"),
        ([{GPU_CLASS: 1, GPU: 1}, {GPU: 1}], "T4 1 0 3 4"),
        ([{GPU_CLASS: 2}, {GPU: 4}], "T4 0 0 4 4"),
    ],
    ids=["claim", "claim and plugin", "claim under both names", "allocated twice"],
)
def test_claims_count_as_used_on_a_node_with_a_device_plugin(run, tmp_path, requests, row):
    world = World()
    world.join("c1", node(more={GPU: 4, GPU_CLASS: 4}, labels={MODEL: "T4"}), node("plain"))
    world.proxies("c1", msgspec.structs.replace(proxy("elected"), requests={GPU_CLASS: 1}))
    world.cycle()
    for number, each in enumerate(requests):
        world.capacity("c1", msgspec.structs.replace(pod(f"p{number}", "n1", 0), requests=each))
    log = exported(world, tmp_path / "log")

    for line in "status", "get nodes":
        _, text, notes = run(*line.split(), "--log", log)
        assert row in list_lines(text + notes)
    _, free, _, used, _ = row.split()
    for kind in "nodes", "clusters":
        item = json.loads(run("get", kind, "--log", log, "-o", "json")[1])["items"][0]
        for name in GPU, GPU_CLASS:
            assert (item["free"][name], item["used"][name]) == (int(free), int(used))
