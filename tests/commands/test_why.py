"""`mcs why` on exported logs: the forms of names, the output formats and `--compare`."""

import json
import re

import pytest
import yaml
from click.shell_completion import ShellComplete

from mcs import cli
from mcs.commands.cli_support import name_completion
from mcs.events.observations import NodeGone
from tests.log_builder import namespace, node, proxy
from tests.planning.histories import RunningPodsWorld
from tests.query.why.worlds import GpuWorld
from tests.stored_log import exported
from tests.support.older_export import OLDER_EXPORT


def test_mcs_why_with_the_compare_option_lists_the_pods_that_used_up_the_free_capacity(
    tmp_path, capsys, monkeypatch
):
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=4000), node("n2", cpu=4000), node("n3", cpu=4000))
    world.wait(60)
    world.capacity("c1", NodeGone(name="n3"))
    world.submit("c1", ("eval-1", 9999, 4000), ("eval-2", 9999, 4000))
    world.wait(60)
    world.submit("c1", ("late", 1, 2000))
    log = exported(world, tmp_path / "log")
    monkeypatch.setenv("COLUMNS", "160")
    command = ["why", "default/pod-late", "--log", log, "--compare", "90s"]

    def call(*more):
        with pytest.raises(SystemExit) as end:
            cli.main([*command, *more])
        assert not end.value.code
        return capsys.readouterr().out

    assert re.search(
        r"c1 +3 → 0 +namespace default of c1: 2 nodes since 2023-11-14 22:14; 1 node removed",
        call(),
    )
    (story,) = json.loads(call("--json"))
    (row,) = story["compared"]["clusters"]
    assert (row["before"], row["now"], row["gone"]) == (3, 0, 1)
    assert row["verdict_before"] == {"verdict": "fits"}


@pytest.fixture
def why(capsys, monkeypatch, tmp_path):
    """Return a function that runs `mcs why` on a log, and returns the exit code and the output."""
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setenv("COLUMNS", "80")

    def run(log, arguments):
        with pytest.raises(SystemExit) as end:
            cli.main(["why", *arguments.split(), "--log", str(log)])
        printed = capsys.readouterr()
        return end.value.code or 0, printed.out + printed.err

    return run


@pytest.fixture(scope="module")
def names_log(tmp_path_factory):
    """Return a log in which namespaces are named like kinds."""
    world = GpuWorld(c1=[16])
    world.capacity("c1", *map(namespace, ("ml", "pod", "job")))
    for name in ("default", "ml", "pod", "job"):
        world.create("a", gpus=1, namespace=name)
    world.create("b", gpus=1, workload="Job/a")
    world.create("train-0", gpus=1, namespace="ml", workload="Job/train")
    world.create("db-0", gpus=1, namespace="ml", workload="StatefulSet/db")
    world.create("head", gpus=1, workload="RayCluster/ray")
    world.create("guess-x7k2p", gpus=1)
    return exported(world, tmp_path_factory.mktemp("names") / "log")


@pytest.mark.parametrize(
    ("arguments", "first_words"),
    [
        ("a", "Pod default/a is Running in c1 on node n1."),
        ("a -n ml", "Pod ml/a is"),
        ("ml/a", "Pod ml/a is"),
        ("pod/b", "Pod default/b is"),
        ("pod a -n ml", "Pod ml/a is"),
        ("pod/a", "Pod pod/a is"),
        ("job/a", "Pod job/a is"),
        ("pod/a -n default", "Pod default/a is"),
        ("job/a -n default", "Job/a in namespace default has 1 pod: 1 Running."),
        ("sts/db -n ml", "StatefulSet/db in"),
        ("rayclusters/ray", "RayCluster/ray in"),
        ("job/guess", "job/guess in"),
    ],
)
def test_every_form_of_a_name_works(why, names_log, arguments, first_words):
    code, text = why(names_log, arguments)

    assert code == 0
    assert text.startswith(first_words)


@pytest.mark.parametrize(
    ("arguments", "expected_code", "remedy"),
    [
        ("train-0", 5, "another namespace has a pod of that name: use -n ml"),
        ("job/train", 5, "in another namespace: use -n ml"),
        ("train -n ml", 5, "a workload has that name: use job/train"),
        ("deploy/train -n ml", 5, "Similar workloads: job/train"),
        ("job/none -n ml", 5, "may be suspended"),
        ("ml/guess", 5, "there is no elected pod ml/guess"),
        ("job/train -n ml --compare 1s", 2, "--compare needs a pod"),
        ("a/b/c", 2, "use NAME -n NAMESPACE"),
    ],
)
def test_an_error_says_what_to_type(why, names_log, arguments, expected_code, remedy):
    code, text = why(names_log, arguments)

    assert code == expected_code
    assert remedy in text


def test_the_namespace_of_the_kubeconfig_context_is_the_default(why, names_log, tmp_path):
    contexts = [{"name": "x", "context": {"cluster": "x", "namespace": "ml"}}]
    (tmp_path / "kubeconfig").write_text(json.dumps({"current-context": "x", "contexts": contexts}))

    assert why(names_log, "a")[1].startswith("Pod ml/a is")


def test_json_and_yaml_contain_the_answer(why, names_log):
    (pod,) = json.loads(why(names_log, "ml/a --json")[1])
    (workload,) = yaml.safe_load(why(names_log, "job/train -n ml -o yaml")[1])

    assert pod["answer"]["summary"] == "It runs in c1 on node n1."
    assert workload["answer"]["clusters"] == {"c1": {"Running": 1}}


def test_the_newest_pod_of_a_name_comes_first_and_a_deleted_pod_shows_where_it_ran(why, tmp_path):
    world = RunningPodsWorld()
    world.join("c1", node("n1"))
    world.submit("c1", ("a", 10, 100))
    world.wait(60)
    world.proxies("c1", proxy("again", name="pod-a", cpu=2000))
    world.cycle()
    log = exported(world, tmp_path / "log")

    text, past = why(log, "pod-a")[1], why(log, "pod-a --at 30s")[1]

    ran = "It ran in c1 on node n1, and ended as Succeeded."
    assert text.startswith("Pod default/pod-a is Pending.\nIt can never start")
    assert text.endswith(f"uid a: {ran}\n")
    assert past.splitlines()[1:3] == ["Pod default/pod-a was deleted.", ran]


def test_a_pending_job_of_an_older_log_gets_the_answer_first_on_unwrapped_lines(why):
    code, text = why(OLDER_EXPORT, "job/train-llm -n ml-research")

    lines = text.splitlines()
    assert code == 0
    assert re.fullmatch(
        r"job/train-llm in namespace ml-research has (\d+) pods: \1 Pending.", lines[0]
    )
    assert re.fullmatch(r"  It needs 8 nvidia.com/gpu on one node, .* on one node\.", lines[3])
    assert "smaller pods keep taking" in lines[4]
    assert "not enough memory" not in text
    assert len(lines) <= 24


@pytest.mark.parametrize(
    ("words", "typed", "names"),
    [
        (["-n", "ml"], "", ["a", "db-0", "job/train", "statefulset/db", "train-0"]),
        (["-n", "ml"], "pod/t", ["pod/train-0"]),
        ([], "job/", ["job/a"]),
        ([], "ml/d", ["ml/db-0"]),
        ([], "h", ["head"]),
    ],
)
def test_completion_offers_the_pods_and_workloads_of_the_namespace(
    names_log, monkeypatch, tmp_path, words, typed, names
):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    # Completion gives up after a short time, which a busy machine could exceed.
    monkeypatch.setattr(name_completion, "TIMEOUT_S", 60)
    completer = ShellComplete(cli.mcs_group, {}, "mcs", "_MCS_COMPLETE")

    found = completer.get_completions(["why", "--log", str(names_log), *words], typed)

    assert [each.value for each in found] == names
