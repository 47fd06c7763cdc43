"""`mcs usage` from the command line, on an exported log."""

import csv
import json

import click
import pytest
from msgspec.structs import replace

from mcs import cli
from mcs.events.observations import DelegateGone, End, Phase
from mcs.projections.usage import UsageHours
from mcs.query.usage import UsageReport
from mcs.query.usage_order import sort_usage
from tests.log_builder import World, delegate, namespace, node, proxy
from tests.stored_log import exported

HOUR_S = 3600
USER = "[bold]ann[/bold]"
DEVICE_CLASS = "deviceclass.resource.kubernetes.io/gpu.nvidia.com"
CONTROLLER = "system:serviceaccount:kube-system:job-controller"
REQUESTS = {
    "hami": {"nvidia.com/gpu": 1, "nvidia.com/gpumem": 20_000, "nvidia.com/gpucores": 30},
    "=slices()": {"nvidia.com/mig-1g.5gb": 2, "nvidia.com/gpu.shared": 3, "-x.io/npu": 1},
    "Zoë": {"google.com/tpu": 4, "habana.ai/gaudi": 8, "aws.amazon.com/neuron": 16},
    CONTROLLER: {DEVICE_CLASS: 2},
}


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    """A log in which one pod of c1 runs in c2 for two hours, and a second pod runs after it."""
    world = World()
    world.join("c1")
    world.join("c2", node("n1", cpu=1000, more={"nvidia.com/gpu": 4}))
    asks = {"cpu": 1000, "nvidia.com/gpu": 4}
    world.proxies("c1", proxy("u1", requests=asks, user=USER), proxy("u2", requests=asks))
    (placed, *_) = world.cycle()
    world.tick(2 * HOUR_S)
    ended = delegate(placed.placement, phase=Phase.SUCCEEDED, requests=asks)
    gone = DelegateGone(
        placement=placed.placement, namespace="default", name=ended.name, end=End.SUCCEEDED
    )
    world.delegates("c2", "c1", ended, gone)
    world.cycle()
    world.tick(HOUR_S)
    return exported(world, tmp_path_factory.mktemp("log") / "log")


@pytest.fixture(scope="module")
def shares(tmp_path_factory):
    """A log in which each user of `REQUESTS` runs one pod for an hour."""
    world = World()
    world.join("c1")
    offered = {name: 50_000 for each in REQUESTS.values() for name in each}
    world.join("c2", node("n1", more=offered | {"rdma/hca": 9}))
    for number, (user, requests) in enumerate(REQUESTS.items()):
        world.proxies("c1", proxy(f"u{number}", requests=requests | {"rdma/hca": 1}, user=user))
    assert len(world.cycle()) == len(REQUESTS)
    # An agent reports a DRA device under its class and under the class's extended resource name.
    both_names = {DEVICE_CLASS: 2, "nvidia.com/gpu": 2}
    running = delegate("u3.1", node="n1", phase=Phase.RUNNING, requests=both_names)
    world.delegates("c2", "c1", running)
    world.tick(HOUR_S)
    return exported(world, tmp_path_factory.mktemp("shares") / "log")


@pytest.fixture
def usage(capsys, monkeypatch, log):
    monkeypatch.setenv("COLUMNS", "120")

    def call(*arguments, log=log, command="usage"):
        with pytest.raises(SystemExit) as end:
            cli.main([command, "--log", log, *arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out, captured.err

    return call


def rows(answer, *fields):
    return [tuple(round(r[f], 2) if "hours" in f else r[f] for f in fields) for r in answer]


def test_usage_counts_only_the_hours_in_the_requested_period(usage):
    _, text, _ = usage("--json", "--since", "1d")
    answer = json.loads(text)
    fields = ("source", "target", "user", "core_hours", "gpu_hours")
    assert rows(answer["rows"], *fields) == [("c1", "c2", "", 3.0, 12.0)]
    assert answer["checkpoint"]

    _, text, _ = usage("--json", "--since", "90m", "--by", "User")
    assert rows(json.loads(text)["rows"], "user", "source", "core_hours") == [
        ("", "", 1.0),
        (USER, "", 0.5),
    ]


def test_markup_in_a_user_name_is_printed_literally(usage):
    code, text, error = usage("--by", "user,target", "--since", "2h")
    assert (code, error) == (0, "")
    assert USER in text
    assert "12" not in text.split(USER)[0].splitlines()[-1]


def test_mcs_usage_rejects_an_unknown_field_in_the_by_option(usage):
    code, _, error = usage("--by", "team")
    assert code == 2
    assert "source, namespace, user, target" in error


def test_each_accelerator_is_reported_under_its_own_name(usage, shares):
    answer = json.loads(usage("--by", "user", "-o", "json", log=shares)[1])["rows"]
    for row in answer:
        assert row["accelerator_hours"] == pytest.approx(REQUESTS[row["user"]], rel=1e-3)
    expected = {"hami": 1, "=slices()": 0, "Zoë": 0, CONTROLLER: 2}
    assert dict(rows(answer, "user", "gpu_hours")) == expected


def test_csv_has_a_column_for_each_accelerator_and_warnings_go_to_stderr(usage, shares):
    code, text, error = usage("--by", "user", "--csv", "--until", "2100-01", log=shares)
    lines = {each["user"]: each for each in csv.DictReader(text.lstrip("\ufeff").splitlines())}

    assert code == 0
    assert lines.keys() == {"hami", "'=slices()", "Zoë", CONTROLLER}
    assert list(lines["hami"])[:4] == ["from", "to", "user", "pod_hours"]
    assert float(lines["hami"]["nvidia.com/gpumem"]) == pytest.approx(20_000, rel=1e-3)
    assert lines["hami"]["'-x.io/npu"] == "0.000000"
    assert "the log begins at" in error
    assert "the log ends at" in error


@pytest.mark.parametrize("columns", [40, 75, 76, 77, 78, 79, 80, 81, 160])
@pytest.mark.parametrize("by", ["source,target", "source,namespace,user,target"])
def test_names_are_never_cut_in_a_narrow_terminal(usage, shares, monkeypatch, by, columns):
    for variable, value in {
        "TTY_COMPATIBLE": "1",
        "COLUMNS": str(columns),
        "NO_COLOR": "1",
    }.items():
        monkeypatch.setenv(variable, value)
    text = click.unstyle(usage("--by", by, log=shares)[1])

    names = {name for each in REQUESTS.values() for name in each}
    assert names | (REQUESTS.keys() if "user" in by else set()) <= set(text.split())
    *lines, _checkpoint = text.splitlines()
    assert max(map(len, lines)) <= max(columns, 75)


def test_until_counts_only_the_part_of_a_run_that_is_inside_the_period(usage):
    answer = json.loads(usage("--json", "--since", "2.5h", "--until", "45 min ago")[1])
    assert rows(answer["rows"], "core_hours", "gpu_hours") == [(1.75, 7.0)]


def test_the_command_line_selects_one_format_and_overrides_the_environment(usage, monkeypatch):
    monkeypatch.setenv("MCS_JSON", "true")
    assert usage()[1].startswith("{")
    assert usage("-o", "csv")[1].startswith("from,to,source,target,")
    code, _, error = usage("--json", "-o", "csv")
    assert code == 2
    assert "cannot print both csv and json" in error


def test_status_since_shows_each_accelerator_under_its_own_name(usage, shares):
    text = usage("--since", "1d", log=shares, command="status")[1]
    for change in ("0 → 1 nvidia.com/gpu,", "0 → 20000 nvidia.com/gpumem", "0 → 4 google.com/tpu"):
        assert change in text


@pytest.fixture(scope="module")
def teams(tmp_path_factory):
    """A log in which three teams run pods for an hour. The team with the most CPUs has no GPUs."""
    world = World()
    world.join("c1")
    world.join("c2", node("n1", cpu=100_000, more={"nvidia.com/gpu": 8}))
    world.join("c3", node("n1", cpu=1000, more={"google.com/tpu": 8}))
    world.capacity("c2", namespace("ci"), namespace("ml"))
    world.capacity("c3", namespace("ml"))
    pods = [
        ("ci", {"cpu": 50_000}),
        ("default", {"cpu": 2000, "nvidia.com/gpu": 1}),
        ("ml", {"cpu": 1000, "nvidia.com/gpu": 4}),
        ("ml", {"cpu": 500, "google.com/tpu": 2}),
    ]
    for number, (team, requests) in enumerate(pods):
        world.proxies("c1", replace(proxy(f"u{number}", requests=requests), namespace=team))
    assert len(world.cycle()) == len(pods)
    world.tick(HOUR_S)
    return exported(world, tmp_path_factory.mktemp("teams") / "log")


def read_table(text):
    """Return the words of each line of the only table in the output."""
    _period, table, _checkpoint = text.split("\n\n")
    return [line.split() for line in table.splitlines()]


def test_the_default_table_starts_with_the_team_that_used_the_most_gpu_hours(usage, teams):
    assert read_table(usage(log=teams)[1]) == [
        ["NAMESPACE", "GPU-HOURS", "CPU-HOURS", "GIB-HOURS", "POD-HOURS", "google.com/tpu"],
        ["ml", "4.00", "1.50", "0.00", "2.00", "2.00"],
        ["default", "1.00", "2.00", "0.00", "1.00", "0.00"],
        ["ci", "0.00", "50.00", "0.00", "1.00", "0.00"],
    ]


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ("--sort-by cpu", ["ci", "default", "ml"]),
        ("--sort-by google.com/tpu", ["ml", "ci", "default"]),
        ("--by target,namespace --sort-by name", ["c2", "c2", "c2", "c3"]),
        ("-n ml --by target", ["c2", "c3"]),
        ("-n ml -A", ["ml", "default", "ci"]),
        ("--cluster c3", ["ml"]),
    ],
)
def test_the_table_can_be_sorted_and_filtered(usage, teams, options, names):
    assert [row[0] for row in read_table(usage(*options.split(), log=teams)[1])[1:]] == names


def test_without_gpus_the_rows_are_sorted_by_another_accelerator():
    def hours(team, cores, **accelerators):
        names = {"source": "", "namespace": team, "user": "", "target": ""}
        amounts = {"pod_hours": 1, "core_hours": cores, "memory_gib_hours": 0, "gpu_hours": 0}
        return UsageHours(**names, **amounts, accelerator_hours=accelerators)

    unsorted = [hours("ci", 9), hours("ml", 1, **{"google.com/tpu": 2})]
    report = UsageReport(begin_ns=0, end_ns=0, checkpoint="", rows=unsorted)

    assert [row.namespace for row in sort_usage(report, "", ()).rows] == ["ml", "ci"]


def test_json_and_csv_stay_sorted_by_cpu_unless_sort_by_is_given(usage, teams):
    def list_teams(*options):
        text = usage("--by", "namespace", "--csv", *options, log=teams)[1]
        return [row["namespace"] for row in csv.DictReader(text.splitlines())]

    data = json.loads(usage("--by", "namespace", "--json", log=teams)[1])

    assert list_teams() == [row["namespace"] for row in data["rows"]] == ["ci", "default", "ml"]
    assert list_teams("--sort-by", "gpu") == ["ml", "default", "ci"]
