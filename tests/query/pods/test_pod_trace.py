"""Tests of the trace spans of a pod: their times, parents, clusters and errors."""

import uuid

from mcs.events.observations import DelegateRejected, Phase
from tests.log_builder import delegate, node, proxy
from tests.support.pod_lives import BORN_NS, NAMED, born, whole_life
from tests.support.traces import spans_of

UID = "7b0f2f4e-52f0-4b1c-9d37-0c5f3a1f6f11"


def durations(spans):
    return [(span.name, round((span.ended_ns - span.begun_ns) / 1e9, 1)) for span in spans]


def test_a_pod_has_a_span_for_each_stage():
    spans = spans_of(whole_life())

    assert durations(spans) == [
        *(("waiting", 3.0), ("placing", 1.0), ("starting", 3.0), ("startup", 7.0)),
        *(("running", 10.0), ("ending", 0.0), ("ending", 4.0)),
    ]
    assert spans[0].begun_ns == BORN_NS


def test_the_startup_span_is_the_root_of_a_pods_trace():
    spans = spans_of(whole_life())
    (root,) = (span for span in spans if span.name == "startup")

    assert root.parent_id == 0
    assert {span.parent_id for span in spans if span is not root} == {root.span_id}
    assert len({span.span_id for span in spans}) == len(spans)
    assert len({span.trace_id for span in spans}) == 1


def test_the_trace_id_is_the_pods_uid():
    world = born(proxy(UID))
    world.cycle()

    (span,) = spans_of(world)

    assert uuid.UUID(int=span.trace_id) == uuid.UUID(UID)


def test_the_same_log_gives_the_same_spans():
    assert spans_of(whole_life()) == spans_of(whole_life())


def test_each_span_names_the_component_and_the_cluster_responsible_for_its_stage():
    world = born(cpu=100)  # too small for the pod
    world.join("c2", node("n1"))
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1"))
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.SUCCEEDED))
    world.proxies("c1", proxy("u1", ended=True))

    spans = spans_of(world)

    assert {span.name: (span.service, span.cluster) for span in spans} == {
        "waiting": ("mcs-scheduler", "c1"),
        "placing": ("mcs-agent", "c2"),
        "starting": ("kubelet", "c2"),
        "startup": ("mcs", "c1"),
        "running": ("kubelet", "c2"),
        "ending": ("mcs-agent", "c1"),
    }
    (running,) = (span for span in spans if span.name == "running")
    assert running.attributes == {
        "k8s.namespace.name": "default",
        "k8s.pod.name": "pod-u1",
        "k8s.pod.uid": "u1",
        "k8s.node.name": "n1",
        "mcs.placement": "u1.1",
    }


def test_a_rejected_placement_has_an_error_span_and_the_retry_has_separate_spans():
    world = born()
    world.join("c2", node("n1", cpu=900))
    world.cycle()
    refused = DelegateRejected(placement="u1.1", reason="Forbidden", message="quota", **NAMED)
    world.delegates("c1", "c1", refused)
    world.tick(3)
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.2"))

    spans = spans_of(world)

    assert [(span.name, span.error) for span in spans] == [
        ("waiting", ""),
        ("placing", "Forbidden: quota"),
        ("waiting", ""),
        ("placing", ""),
    ]
    assert spans[3].attributes["mcs.placement"] == "u1.2"


def test_a_span_contains_the_events_of_its_stage():
    (waiting, *_) = spans_of(whole_life())

    (event,) = waiting.events
    assert event.name == "proxy.observed"
    assert "default/pod-u1" in event.attributes["mcs.text"]


def test_a_trace_span_with_too_many_events_is_limited_to_32_events():
    world = born()
    for number in range(40):
        world.proxies("c1", proxy("u1", priority=number))
    world.cycle()

    (waiting,) = spans_of(world)

    assert len(waiting.events) == 32


def test_pods_that_are_older_than_the_log_have_no_trace():
    assert spans_of(whole_life(), older={"u1"}) == []
