"""``mcs why`` as text: the answer, the verdicts, the events and the evidence."""

import io
import re

from rich.console import Console

from mcs.query.why.why_table import format_explanation
from tests.log_builder import World, node, pod, pods, proxy
from tests.query.why.worlds import busy
from tests.support.explanations import behind, explanation_of

WIDTH = 130


def shown(world, uid, *, wide=True):
    console = Console(file=io.StringIO(), width=WIDTH, color_system=None)
    explanation = explanation_of(world, uid)
    console.print(format_explanation(explanation, behind(world, explanation), wide=wide))
    return "\n".join(line.rstrip() for line in console.file.getvalue().splitlines())


def test_a_waiting_pod_is_explained_with_its_last_deferral_and_its_current_verdicts():
    world = World()
    world.join("c1", node("n1", cpu=300), pod("a", "n1", 200))
    world.proxies("c1", proxy("u1"))
    world.cycle()

    text = shown(world, "u1")

    assert text.startswith("Pod default/pod-u1 is Pending.\nIt needs 200m cpu on one node")
    assert "(uid u1, " in text
    assert "When it was last deferred, by decision 2" in text
    assert "Now it waits to be placed." in text
    assert (
        text.count("not enough cpu: requests 200m cpu, the only eligible node (n1) has 100m free")
        == 2
    )


def test_a_verdict_lists_the_events_and_bookings_it_is_based_on():
    text = shown(busy(), "u3")

    assert re.search("c1 +1 +fits: capacity for 1 such pod ← chosen: tie with c2", text)
    assert "tie with c1" in text
    rest = text.partition("Evidence for decision 4:\n")[2].partition("\n\n")[0]
    assert rest.splitlines() == [
        "c1  obs 3   node n1 has 940m cpu, 16Gi memory, ready",
        "c1  obs 3   pod default/dns uses 260m cpu on n1",
        "c1  obs 14  delegate of default/pod-u1 is Pending on n1",
        "c2  obs 8   node n9 has 600m cpu, 16Gi memory, ready",
        "c2  dec 3   booked for default/pod-u2 on n9: 200m cpu, not bound yet",
    ]


def test_mcs_why_lists_bookings_made_for_other_pods_in_the_same_cycle():
    assert "c1  dec 2  booked for default/pod-u1 on n1: 200m cpu, by the same cycle" in shown(
        busy(), "u2"
    )


def test_pods_ahead_in_the_queue_are_listed_with_node_and_requests():
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.proxies("c1", proxy("u1"), proxy("u2"))

    assert "c1  queue  default/pod-u1 goes first, on n1: 200m cpu" in shown(world, "u2")


def test_mcs_why_lists_an_event_about_several_pods_once_per_verdict():
    world = World()
    world.join("c1", node("n1", cpu=1000), pods(("a", "n1", 300), ("b", "n1", 600)))
    world.proxies("c1", proxy("u1"))
    world.cycle()

    assert shown(world, "u1").count("2 pods use capacity") == 2  # for the decision, and for now


def test_the_default_output_stays_short_with_a_hundred_clusters():
    world = World()
    for number in range(100):
        world.join(f"c{number:02}", node("n1", cpu=300), pod("a", "n1", 299 - number))
    world.proxies("c00", proxy("u1", cpu=250))
    world.cycle()
    pending, wide = shown(world, "u1", wide=False), shown(world, "u1")
    world.capacity("c50", node("n2", cpu=300))
    world.cycle()
    placed = shown(world, "u1", wide=False)

    assert len(pending.splitlines()) <= 30
    assert "and 94 more clusters (94 Full)" in pending
    # The cluster that is closest to having room comes first, and so does the chosen cluster.
    assert pending.partition("REASON\n")[2].startswith("c99")
    assert len(re.findall(r"^c\d\d +Full", wide, re.MULTILINE)) == 100
    assert len(placed.splitlines()) <= 30
    assert re.search("VERDICT\nc50 .* chosen", placed)
