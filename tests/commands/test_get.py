"""`mcs get` lists pods, nodes and clusters with the conventions of kubectl."""

import json
import logging

import pytest
import yaml
from click.shell_completion import ShellComplete
from msgspec.structs import replace

from mcs import cli
from mcs.events.observations import Phase
from tests.commands.gpu_log import GPU, GPU_LOG, TPU
from tests.log_builder import World, delegate, node, pod, proxy
from tests.stored_log import exported
from tests.support import command_line

HOSTILE_NAME = "a\x1b[2J\nb: no"

run, default_address = command_line.run, command_line.default_address


def pod_in(namespace, uid, name, minute=0, **fields):
    created = f"2023-11-14T22:{minute:02}:00Z"
    return replace(proxy(uid, name=name, created=created, **fields), namespace=namespace)


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    """Export an event log of two clusters, and return its folder.

    Both clusters have a node `n1` and a pod `default/twin`. One pod of the Job `train` is Pending.
    """
    world = World()
    world.join("c1", node("n1", cpu=1000), node("idle", cpu=100, ready=False))
    world.join("c2", node("n1", cpu=100, more={GPU: 4}), node("n2", cpu=100, more={TPU: 8}))
    world.capacity("c1", pod("daemon", "n1", 50))
    training = {"requests": {GPU: 3}, "workload": "Job/train"}
    world.proxies(
        "c1",
        pod_in("default", "u1", "web", minute=3),
        pod_in("default", "u2", "train-a", minute=1, **training),
        pod_in("default", "u3", "train-b", minute=2, **training),
        pod_in("default", "u4", "twin", minute=4, cpu=9000),
        pod_in("other", "u6", HOSTILE_NAME, cpu=9000),
        pod_in("other", "u7", "1e3", cpu=9000),
    )
    world.proxies("c2", pod_in("default", "u5", "twin", minute=5, cpu=9000))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    running = delegate("u2.1", node="n1", phase=Phase.RUNNING, requests={GPU: 3})
    world.delegates("c2", "c1", running)
    return exported(world, tmp_path_factory.mktemp("log") / "log")


@pytest.fixture(autouse=True)
def kubeconfig(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    return tmp_path / "kubeconfig"


@pytest.fixture
def get(run, log):
    return lambda line, log=log: run("get", *line.split(), "--log", log)


def parse_table(text):
    headings, *rows = (line.split() for line in text.splitlines())
    return [dict(zip(headings, row, strict=True)) for row in rows]


def test_get_pod_shows_the_cluster_and_the_node_of_a_pod(get):
    (row,) = parse_table(get("pod spark-exec-2jbkw -n analytics", GPU_LOG)[1])

    assert list(row.values()) == [
        "spark-exec-2jbkw",
        "-",
        "Running",
        "-",
        "gpu-a100",
        "gpu-a100-04",
        "4m51s",
    ]


def test_get_pods_and_why_both_explain_why_a_job_is_pending(get, run):
    _, *lines = get("pods -n ml-research --for job/train-llm -o wide", GPU_LOG)[1].splitlines()

    assert len(lines) == 44
    assert all(f"no node has enough free {GPU} in gpu-a100" in line for line in lines)
    answer = run("why", "job/train-llm", "-n", "ml-research", "--log", GPU_LOG)[1]
    assert f"8 {GPU} on one node" in "".join(answer.splitlines()[:5])


def test_get_clusters_and_get_nodes_show_the_free_gpus_and_their_total(get):
    _, clusters, total = get("clusters", GPU_LOG)
    _, nodes, node_total = get("nodes --resource gpu --sort-by=-gpu", GPU_LOG)

    by_name = {row["NAME"]: row for row in parse_table(clusters)}
    assert [by_name[name]["FREE-GPU"] for name in ("gpu-a100", "gpu-l4")] == ["10/48", "12/32"]
    assert by_name["eks-us-east-1"]["FREE-CPU"] == "190/256"
    lost = by_name["gke-europe-west4"]
    assert (lost["STATUS"], lost["NODES"], lost["FREE-CPU"]) == ("Lost", "0/10", "0/160")
    assert max(map(len, clusters.splitlines())) <= 80
    assert f"22/80 {GPU}, 1016/1984 cpu" in total
    free = [int(row["FREE-GPU"].split("/")[0]) for row in parse_table(nodes)]
    assert (len(free), sum(free), free) == (14, 22, sorted(free, reverse=True))
    assert f"22/80 {GPU}" in node_total


def test_get_pods_lists_the_pods_that_ran_on_a_node_ten_minutes_ago(get):
    _, text, notes = get("pods --node gpu-a100-04 --at 10m", GPU_LOG)

    rows = parse_table(text)
    assert {row["NAMESPACE"] for row in rows} == {
        "analytics",
        "kube-system",
        "ml-prod",
        "ml-research",
    }
    assert {row["NODE"] for row in rows} == {"gpu-a100-04"}
    assert ("batch-infer-n2d69", "92s") in [(row["NAME"], row["AGE"]) for row in rows]
    assert "1 pod that mcs did not place, requesting 6.25 cpu" in notes
    assert "2026-12-26 01:53:35 UTC" in notes


def test_usage_lists_the_namespace_with_the_most_gpu_hours_first(run):
    text = run("usage", "--by", "namespace", "--since", "1h", "--log", GPU_LOG)[1]

    first, *_ = parse_table(text.split("\n\n")[1])
    assert (first["NAMESPACE"], first["GPU-HOURS"]) == ("ml-prod", "26.25")


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("pods", "train-a train-b twin twin web"),
        ("po web train-a", "web train-a"),
        ("pod/web pods/train-a", "web train-a"),
        ("Pod pod/web", "web"),
        ("pods other/1e3 web", "1e3 web"),
        ("-n other pods 1e3", "1e3"),
        ("pods 1e3 -A -n default", "1e3"),
        ("pods --cluster c2", "train-a"),
        ("pods --source c2", "twin"),
        ("pods --node n1", "train-a web"),
        ("pods --node c1/n1", "web"),
        ("pods --state running", "train-a web"),
        ("pods --status=RUNNING,completed --state pending --resource gpu", "train-a train-b"),
        ("pods --for jobs.batch/train", "train-a train-b"),
        ("pods --state Running --sort-by age", "web train-a"),
        ("pods --source c1 --sort-by=.metadata.creationTimestamp", "train-a train-b web twin"),
        ("pods --source c1 --sort-by=-cpu", "twin web train-a train-b"),
        ("no", "idle n1 n1 n2"),
        ("node/c2/n1", "n1"),
        ("nodes --cluster c2 -n ignored", "n1 n2"),
        ("nodes --state notready", "idle"),
        ("nodes --resource tpu", "n2"),
        ("cluster c2", "c2"),
        ("clusters --resource nvidia.com/gpu", "c2"),
        ("clusters --sort-by FREE-TPU", "c1 c2"),
    ],
)
def test_get_prints_the_rows_that_match_the_names_and_filters_in_the_requested_order(
    get, line, names
):
    code, text, _ = get(f"{line} -o name")

    assert (code, [each.partition("/")[2] for each in text.split()]) == (0, names.split())


def test_the_default_namespace_is_that_of_the_kubeconfig_context(get, kubeconfig):
    context = {"name": "a", "context": {"cluster": "c", "namespace": "empty"}}
    kubeconfig.write_text(yaml.safe_dump({"current-context": "a", "contexts": [context]}))

    code, text, notes = get("pods")

    assert (code, text) == (0, "")
    assert notes.splitlines() == [
        "No resources found in empty namespace.",
        "Use -A to list 7 pods in other namespaces (default, other).",
    ]
    assert "list 2 pods" in get("pods --for job/train")[2]
    assert json.loads(get("pods -o json")[1])["items"] == []


@pytest.mark.parametrize(
    ("line", "code", "message"),
    [
        ("pods 1e3", 5, "use -n other"),
        ("pods wep", 5, "did you mean default/web?"),
        ("pods train", 5, "use --for Job/train -n default"),
        ("pods web --source c2", 5, "no elected pod web in namespace default from cluster c2"),
        ("pods --cluster c", 5, "there is no cluster c: did you mean c1 or c2?"),
        ("pods --source x", 5, "there is no cluster x"),
        ("pods --node idl", 5, "did you mean idle?"),
        ("pods --node n2 --cluster c1", 5, "use --cluster c2"),
        ("nodes x/n1", 5, "there is no node n1 in cluster x"),
        ("clusters c3", 5, "there is no cluster c3"),
        ("pods --at 2020-01-01", 5, "before the log begins"),
        ("", 2, "mcs get pods"),
        ("pdos", 2, "did you mean `mcs get pods`?"),
        ("job/train", 2, "mcs get pods --for job/train"),
        ("pods,nodes", 2, "one type at a time"),
        ("pod/web node/n1", 2, "one type at a time"),
        ("pods a/b/c", 2, "is not a pod name"),
        ("pods web --for job/train", 2, "--for cannot be combined with names"),
        ("nodes --source c1", 2, "--source applies only to pods"),
        ("nodes --state Running", 2, "Ready"),
        ("pods --sort-by size", 2, "use one of name"),
        ("pods --watch", 2, "is an exported log"),
        ("pods --watch --at 1s", 2, "mcs replay --follow"),
    ],
)
def test_invalid_arguments_fail_with_the_right_exit_code_and_a_helpful_message(
    get, line, code, message
):
    found, text, error = get(line)

    assert (found, text) == (code, "")
    assert message in error


def test_the_pods_that_exist_are_printed_before_the_error_about_a_missing_pod(get):
    assert get("pods missing web -o name")[:2] == (5, "pod/web\n")


def test_a_named_pod_that_a_filter_excludes_is_not_an_error(get):
    assert get("pods web --state Pending") == (0, "", "No resources found.\n")


def test_pods_with_the_same_name_are_shown_with_their_source_cluster(get):
    assert [row["SOURCE"] for row in parse_table(get("pods twin")[1])] == ["c1", "c2"]
    assert "SOURCE" not in get("pods web")[1]


def test_the_no_headers_option_omits_the_headings_and_the_total(get):
    _, text, notes = get("clusters --no-headers")

    assert ([line.split()[0] for line in text.splitlines()], notes) == (["c1", "c2"], "")


def test_many_accelerator_types_share_one_column(get, tmp_path):
    world = World()
    world.join("c1", node("n1", more={GPU: 1, "amd.com/gpu": 2}), node("n2", more={TPU: 4}))

    rows = parse_table(get("nodes", exported(world, tmp_path / "log"))[1])

    assert [row["FREE-ACCELERATORS"] for row in rows] == [f"amd.com/gpu=2/2,{GPU}=1/1", "tpu=4/4"]


@pytest.mark.parametrize("output", ["table", "wide", "name"])
def test_line_breaks_and_escape_codes_in_a_pod_name_are_not_printed(get, output):
    text = get(f"pods -n other --no-headers -o {output}")[1]

    assert len(text.splitlines()) == 2
    assert "\x1b" not in text


@pytest.mark.parametrize("kind", ["pods", "nodes", "clusters"])
def test_yaml_and_json_contain_the_same_data(get, kind, monkeypatch):
    monkeypatch.setattr("mcs.commands.cli_support.listing_output._YAML_BATCH_ROWS", 3)
    data = json.loads(get(f"{kind} -A -o json")[1])

    assert yaml.safe_load(get(f"{kind} -A -o yaml")[1]) == data
    if kind == "pods":
        assert {HOSTILE_NAME, "1e3"} < {row["name"] for row in data["items"]}
    else:
        assert data["total"]["free"][GPU] == 1


def test_json_output_for_one_named_pod_is_an_object_instead_of_a_list(get):
    assert json.loads(get("pod web -o json")[1])["node"] == "n1"


@pytest.mark.parametrize(
    ("words", "typed", "expected"),
    [
        ("", "", "pods claims nodes clusters"),
        ("pods", "t", "train-a train-b twin"),
        ("pods -n other", "", "1e3"),
        ("pods", "other/", "other/1e3"),
        ("", "pod/w", "pod/web"),
        ("no", "n", "n1 n2"),
        ("clusters", "", "c1 c2"),
        ("nodes --state", "no", "NotReady"),
        ("pods --for", "", "job/train"),
        ("pods --node", "i", "idle"),
        ("nodes --resource", "nv", GPU),
        ("nodes --sort-by", "po", "pods pool"),
    ],
)
def test_the_shell_completes_types_names_and_values(log, monkeypatch, words, typed, expected):
    monkeypatch.setattr("mcs.commands.cli_support.name_completion.TIMEOUT_S", 60)
    shell = ShellComplete(cli.mcs_group, {}, "mcs", "")

    found = shell.get_completions(["get", "--log", log, *words.split()], typed)

    assert [each.value for each in found] == expected.split()
    # Shell completion disables logging while it runs, and must enable logging again afterwards.
    assert logging.getLogger("mcs").isEnabledFor(logging.CRITICAL)
