"""`mcs status -o wide`, at the width of a common terminal."""

import io
import re

from rich.console import Console

from mcs.events.observations import OperatorAction
from mcs.query.status.model import build_status
from mcs.query.status.status_table import format_checkpoint_line
from tests.log_builder import World, node, proxy
from tests.support.status_output import lost, shown, summarized


def test_the_status_tables_list_clusters_and_pods_that_are_waiting_stuck_or_running():
    text = re.sub(" +", " ", shown(lost()))

    for part in (
        "c2 Lost 0/1 1 0/300m",
        "100m/100m",
        "default/pod-u2 c1",
        "c1: no node is large enough",
        "deletion of",
        "mcs release c1/default/pod-u1",
        "would run twice",
        "mcs cluster remove c2\n",
        "c1 → c2 1 1 Running",
    ):
        assert part in text, text


def test_no_line_of_the_short_status_is_wider_than_the_terminal():
    text = summarized(lost())

    assert "Stuck: deletion of c1/default/pod-u1 waits for c2 (lost)" in text
    assert max(map(len, text.splitlines())) <= 80


def test_long_cluster_and_pod_names_do_not_cause_truncated_output():
    source, target = "production-europe-west-1", "research-gpu-cluster-frankfurt-2"
    pod = "nightly-training-of-the-large-model-7f9c4d8b6d-"

    text = shown(lost(source, target, pod))

    assert "…" not in text.rpartition("State ")[0]
    for part in (
        "lost",
        "16Gi/16Gi",
        "LAST-SEEN",
        "200m cpu",
        f"default/{pod}u2",
        "only eligible node",
    ):
        assert part in " ".join(text.split()), text
    # Commands are on one line each, to be copied.
    assert f"mcs release {source}/default/{pod}u1\n" in text
    assert f"mcs cluster remove {target}\n" in text


def test_the_status_of_an_empty_federation_says_that_no_cluster_has_joined():
    world = World()

    text = shown(world, decided_ns=world.now_ns)

    assert "No cluster has joined yet" in text
    assert "Scheduler active" in text
    assert "No cluster has joined yet" in summarized(world)


def test_a_scheduler_without_heartbeats_is_shown_as_not_active():
    world = World()

    text = shown(world, decided_ns=world.now_ns - 60 * 10**9)

    assert "Scheduler not active for 1m" in text


def test_only_the_short_status_shortens_a_long_list_of_waiting_pods():
    world = World()
    world.join("c1", node("n1", cpu=100))
    world.proxies("c1", *[proxy(f"u{number:02}") for number in range(30)])
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")

    text = shown(world)

    assert "Pending (30)" in text
    assert text.count("default/pod-u") == 30
    assert "default/pod-u03 and 26 more" in summarized(world)


def test_the_checkpoint_is_printed_on_one_line():
    world = lost()
    console = Console(file=io.StringIO(), width=40, color_system=None)
    view = build_status(world.state, now_s=0)

    console.print(format_checkpoint_line(view.checkpoint), soft_wrap=True)

    assert console.file.getvalue() == f"Checkpoint {view.checkpoint}\n"


def test_the_status_table_shows_how_many_frames_were_skipped_and_where_the_last_one_is():
    world = World()
    world.store("mcs.obs.c1.proxy", b"garbage")
    world.store("mcs.obs.c2.proxy", b"garbage")

    text = shown(world)

    assert re.search(r"2\s+unreadable frame\s+c1, c2", text)
    assert "Skipped events: 2, written by c1, c2" in summarized(world)
    assert re.search(r"obs 2\s+mcs.obs.c2.proxy", text)
