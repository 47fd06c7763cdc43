"""`mcs why`, `mcs status` and `mcs log` show a reservation to its holder and to other pods."""

import io
import json

import msgspec
import pytest
from prometheus_client import CollectorRegistry
from rich.console import Console

from mcs.adapters.process.metrics import register_state_metrics
from mcs.events.decisions import NodesReserved, PodDeferred, PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import Phase
from mcs.log.points_in_time import parse_point_in_time, resolve_point_in_time
from mcs.log.positions import StreamPositions
from mcs.names import PodKey
from mcs.query.cache.log_cache import LogCache
from mcs.query.cache.message_index import get_clusters_and_namespace
from mcs.query.pods.pod_history import build_pod_history
from mcs.query.status.model import build_status
from mcs.query.why.explainer import PodExplainer
from mcs.query.why.why_table import format_explanation
from mcs.testing.fork import InlineFork
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from mcs.text.log_lines import format_log_line
from mcs.text.pod_names import ProxyName
from mcs.text.styled_text import to_plain_text
from tests.log_builder import delegate
from tests.simulator.checkers.checked_world import ManualClock
from tests.support.log_lines import lines_of
from tests.support.logs import WorldLog
from tests.support.pod_lives import lines_in_time
from tests.support.reserved_gpus import DAY, GPU, build_world, gpu_pod, reserve, start
from tests.support.status_output import shown, summarized
from tests.support.traces import spans_of


async def why(world, uid, at=""):
    """Return the JSON of `mcs why` for a pod, and its text as a single line."""
    log = WorldLog(world).connection
    log.snapshots = None
    cache = LogCache(log, None, InlineFork())
    await cache.follow(live=False)
    ends = await StreamPositions.from_log(log)
    moment = await resolve_point_in_time(log, parse_point_in_time(at, 0.0), ends, 1_800_000_000)
    (pod,) = await PodExplainer(log, cache, moment, at).explain(PodKey("default", f"pod-{uid}"))
    console = Console(file=io.StringIO(), width=300, color_system=None)
    console.print(format_explanation(pod.explanation, pod.evidence))
    return json.loads(msgspec.json.encode(pod.to_json())), " ".join(console.file.getvalue().split())


async def test_the_holder_sees_its_nodes_and_what_has_to_end_there():
    data, text = await why(reserve(gpu_pod("large", 4)), "large")

    (reserved,) = data["reservations"]["own"]["nodes"]
    assert (reserved["cluster"], reserved["name"], reserved["lacking"]) == ("c1", "n1", {GPU: 3})
    assert reserved["pods"] == ["default/pod-busy0"]
    assert "It has reserved node n1 in c1." in text
    assert "still lacks 3 nvidia.com/gpu, in use by default/pod-busy0." in text
    assert "The latest start is unknown" in text
    assert all(sentence in text for sentence in data["reservations"]["text"])


async def test_renewing_a_reservation_does_not_change_since_when_the_node_is_reserved():
    world = reserve(gpu_pod("large", 4), deadline_s=3600)
    before, _ = await why(world, "large")
    world.tick(70)
    assert any(isinstance(each, NodesReserved) for each in world.cycle())

    data, text = await why(world, "large")

    assert data["reservations"]["own"]["nodes"] == before["reservations"]["own"]["nodes"]
    assert data["reservations"]["own"]["nodes"][0]["since"]
    assert f"It starts by {DAY} 23:15:0" in text


@pytest.mark.parametrize("member", ["m1", "m2"])
async def test_every_member_of_a_gang_sees_its_reservation(member):
    group = Group(name="train", size=2)
    world = reserve(gpu_pod("m1", 4, group=group), gpu_pod("m2", 4, group=group))

    data, text = await why(world, member)

    assert "Its gang train has reserved nodes n1, n2 in c1." in text
    assert all(each["since"] for each in data["reservations"]["own"]["nodes"])
    assert "reserved for the gang default/train" in (await why(world, "small"))[1]


@pytest.mark.parametrize(
    ("deadline_s", "remedy"),
    [
        (0, "before the nodes are expected to drain"),
        (3600, f"ended well before {DAY} 23:13"),
    ],
)
async def test_a_pod_that_is_kept_off_sees_the_holder_and_how_a_deadline_helps(deadline_s, remedy):
    data, text = await why(reserve(gpu_pod("large", 4), deadline_s=deadline_s), "small")

    assert [each["name"] for each in data["reservations"]["blocking"]] == ["pod-large"]
    for (row,) in (data["verdicts"], data["decided"]["verdicts"]):
        assert row["verdict"] == {"verdict": "insufficient", "resource": GPU, "reserved": True}
        assert row["text"].endswith("capacity on n1 is reserved for default/pod-large")
    assert remedy in text


async def test_a_deadline_is_not_suggested_to_a_member_of_a_group():
    world = reserve(gpu_pod("large", 4), deadline_s=3600)
    world.proxies("c0", gpu_pod("member", 1, "22:13:50", group=Group(name="g", size=1)))

    _, text = await why(world, "member")

    assert "It is kept off" in text
    assert "activeDeadlineSeconds" not in text


async def test_a_pod_sees_when_it_may_reserve_nodes_also_in_the_past():
    world = reserve(gpu_pod("large", 4))
    deferred = next(
        n for n, *_, frame in world.decisions if isinstance(frame.events[0], PodDeferred)
    )

    data, text = await why(world, "large", at=f"dec:{deferred}")

    assert data["reservations"]["own"] is None
    assert data["reservations"]["may_reserve_at"].startswith(f"{DAY}T22:13:40")
    assert f"If it still waits at {DAY} 22:13:40 UTC (in 20s), it may reserve nodes." in text


async def test_a_pod_sees_why_it_has_no_reservation():
    world = reserve(gpu_pod("large", 4))
    world.proxies("c0", gpu_pod("huge", 5))
    world.join("c9", roles=("source",), proxies=[gpu_pod("other", 4, "22:13:21")])
    world.tick(25)
    world.cycle()
    assert "and default/pod-large holds it." in (await why(world, "small"))[1]
    assert "a reservation ahead of it already holds nodes" in (await why(world, "other"))[1]
    # A reservation would not help a pod that is larger than every node.
    assert (await why(world, "huge"))[0]["reservations"]["text"] == []

    world.tick(60)
    world.cycle()

    assert "Its last reservation stalled." in (await why(world, "large"))[1]


def test_the_verdicts_include_a_reservation_that_the_same_cycle_makes():
    world = build_world(c1=[4])
    start(world, gpu_pod("busy", 3))
    world.tick(30)
    world.proxies("c0", gpu_pod("large", 4), gpu_pod("small", 1, "22:13:50"))
    (row,) = explain_verdicts_in_queue_order(world.state, "small")

    deferred = {each.uid: each for each in world.cycle() if isinstance(each, PodDeferred)}

    assert row.verdict.reserved
    assert deferred["small"].reasons == {"c1": row.verdict}


def test_a_pod_behind_an_identical_holder_has_the_verdict_of_the_scheduler_and_sees_the_holder():
    world = reserve(gpu_pod("large", 4))
    world.proxies("c0", gpu_pod("twin", 4, "22:13:50"))
    (row,) = explain_verdicts_in_queue_order(world.state, "twin")

    (deferred,) = world.cycle()

    assert deferred.reasons == {"c1": row.verdict}
    assert [each.uid for each in row.blocking] == ["large"]


def test_a_gang_that_does_not_fit_has_the_verdict_of_the_scheduler():
    world, group = build_world(c1=[4]), Group(name="train", size=2)
    world.proxies("c0", gpu_pod("m1", 4, group=group), gpu_pod("m2", 4, group=group))
    rows = {uid: explain_verdicts_in_queue_order(world.state, uid) for uid in ("m1", "m2")}

    for deferred in world.cycle():
        assert deferred.reasons == {row.cluster: row.verdict for row in rows.pop(deferred.uid)}
    assert not rows
    waiting = build_status(world.state, now_s=0).waiting
    assert waiting[1].reasons == {"c1": "not enough capacity for the whole group"}


def test_the_chosen_cluster_of_a_gang_member_is_the_cluster_of_the_whole_gang():
    world, group = build_world(c1=[4], c2=[8, 8]), Group(name="train", size=2)
    world.proxies("c0", gpu_pod("m1", 4, group=group), gpu_pod("m2", 4, group=group))
    rows = explain_verdicts_in_queue_order(world.state, "m2")

    assert [row.cluster for row in rows if row.chosen] == ["c2"]
    assert {each.target for each in world.cycle()} == {"c2"}


@pytest.mark.parametrize(
    ("sizes", "reason"),
    [([8, 2], "on its node"), ([3], "on its node, then in its cluster")],
)
async def test_packing_is_explained_in_words(sizes, reason):
    world = build_world(c1=[3, 3], c2=sizes)
    world.proxies("c0", gpu_pod("u1", 2))
    (placed,) = world.cycle()

    data, text = await why(world, "u1")

    assert isinstance(placed, PodPlaced)
    assert [row["cluster"] for row in data["decided"]["verdicts"] if row["chosen"]] == ["c2"]
    assert (
        f"nvidia.com/gpu free on {placed.node} ← chosen: leaves the fewest GPUs free {reason}"
        in text
    )
    assert "score" not in text


def test_the_status_has_one_line_for_each_reservation():
    world = reserve(gpu_pod("large", 4))

    lines = [" ".join(line.split()) for line in shown(world).splitlines()]

    assert "Reservations (1)" in lines
    assert "c0 default/pod-large node n1 in c1 when pods end on 1 node" in lines
    assert "Reserved: node n1 in c1 for default/pod-large, which starts when" in summarized(world)
    assert build_status(world.state, now_s=0).waiting[1].verdicts["c1"].reserved


def test_a_reservation_belongs_to_the_events_of_its_target_and_of_its_holder():
    lines = lines_of(reserve(gpu_pod("large", 4)))
    (line,) = (each for each in lines if isinstance(each.event, NodesReserved))

    assert (line.uid, line.clusters) == ("large", ("c0", "c1"))
    assert "c0 → c1" in to_plain_text(format_log_line(line))
    assert "c1" in get_clusters_and_namespace(line.event)


def test_the_history_and_the_trace_of_a_holder_have_its_reservation_in_the_waiting_stage():
    world = reserve(gpu_pod("large", 4))
    world.delegates("c1", "c0", delegate("busy0.1", node="n1", phase=Phase.SUCCEEDED))
    world.cycle()
    lines, _ = lines_in_time(world)

    history = build_pod_history("large", ProxyName("c0", "default", "pod-large"), lines, 0)
    (span,) = (each for each in spans_of(world) if each.attributes["k8s.pod.uid"] == "large")

    steps = (each for each in history.steps if each.line)
    assert [each.stage for each in steps if isinstance(each.line.event, NodesReserved)] == [
        "waiting"
    ]
    assert (span.name, span.events[-1].name) == ("waiting", "nodes.reserved")


def test_the_scheduler_reports_the_reserved_nodes_of_each_cluster():
    world, registry = reserve(gpu_pod("large", 4)), CollectorRegistry()
    register_state_metrics(lambda: world.state, ManualClock(), registry)

    assert registry.get_sample_value("mcs_nodes_reserved", {"cluster": "c1"}) == 1
    assert registry.get_sample_value("mcs_nodes_reserved", {"cluster": "c0"}) == 0
