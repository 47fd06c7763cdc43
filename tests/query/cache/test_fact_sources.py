"""`VerdictEvidenceIndex` finds the last message that changed a fact before any position."""

from mcs.events.decisions import ClusterLost, ClusterRecovered
from mcs.events.observations import NodeGone, OperatorAction
from mcs.log.positions import StreamPositions
from mcs.ports import Stream
from mcs.query.cache.fact_sources import (
    LogMessageRef,
    VerdictEvidenceIndex,
    get_facts_changed_by_line,
)
from mcs.text.log_lines import LogFormatter
from tests.log_builder import World, delegate, node, pod, proxy
from tests.support.explanations import lines_of

EVERYTHING = StreamPositions(10**6, 10**6)


def sources_of(world):
    sources = VerdictEvidenceIndex()
    for line in lines_of(world, LogFormatter()):
        sources.add(line)
    return sources


def test_the_evidence_index_finds_the_last_event_that_changed_a_node():
    world = World()
    world.join("c1", node("n1"))
    first = world.capacity("c1", node("n1", ready=False))
    world.heartbeat("c1")
    second = world.capacity("c1", NodeGone(name="n1"))
    sources, fact = sources_of(world), ("node", "c1", "n1")

    assert sources.find_last_change(fact, EVERYTHING) == LogMessageRef(Stream.OBSERVATIONS, second)
    assert sources.find_last_change(fact, StreamPositions(10**6, second - 1)).sequence == first
    assert sources.find_last_change(fact, StreamPositions(0, first)).sequence == first
    assert sources.find_last_change(fact, StreamPositions(10**6, 1)) is None
    assert sources.find_last_change(("node", "c1", "n2"), EVERYTHING) is None


def test_the_evidence_index_finds_the_decision_that_marked_a_cluster_lost_or_recovered():
    world = World()
    world.join("c1", node("n1"))
    world._append((ClusterLost(cluster="c1"),))
    world._append((ClusterRecovered(cluster="c1"),))
    sources = sources_of(world)

    assert sources.find_last_change(("lost", "c1"), StreamPositions(2, 0)) == LogMessageRef(
        Stream.DECISIONS, 2
    )
    assert sources.find_last_change(("lost", "c1"), EVERYTHING).sequence == 3


def test_every_event_that_can_affect_a_verdict_is_indexed_as_evidence():
    world = World()
    world.join("c1", node("n1"), pod("a", "n1", 100))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1"))
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c1")
    world.command(id="2", verb=OperatorAction.RELEASE, cluster="c1", namespace="default", name="x")

    found = dict.fromkeys(
        fact for line in lines_of(world, LogFormatter()) for fact in get_facts_changed_by_line(line)
    )

    assert list(found) == [
        ("joined", "c1"),
        ("capacity", "c1"),
        ("node", "c1", "n1"),
        ("charge", "c1/a"),
        ("proxy", "u1"),
        ("charge", "u1.1"),
        ("cordon", "c1"),
    ]
