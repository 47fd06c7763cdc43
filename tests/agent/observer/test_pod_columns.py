"""Tests that the columnar encoding of pods is lossless and fits into a frame."""

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from mcs.agent.observer.pod_columns import MAX_PODS, PodsObservedEventBuilder
from mcs.events.frames import FRAME_BYTES
from mcs.events.observations import PodObserved
from mcs.projections.inventory import Inventory
from mcs.projections.inventory_dump import convert_pods_dump_to_events, dump_pods

WORDS = st.sampled_from(("a", "b", "c"))
PODS = st.builds(
    PodObserved,
    uid=st.uuids().map(str),
    namespace=WORDS,
    name=WORDS,
    node=WORDS,
    requests=st.dictionaries(WORDS, st.integers(0, 2**63 - 1), max_size=2),
    priority=st.sampled_from([0, -1, 1000]),
)


@given(st.lists(PODS, max_size=20))
def test_the_pod_column_buffer_returns_pods_in_the_order_in_which_they_were_added(pods):
    columns = PodsObservedEventBuilder()
    for pod in pods:
        columns.add(pod)
    event = columns.take_event()

    assert event.fits
    assert list(event.each()) == pods
    assert len(columns) == 0


def test_the_pod_column_buffer_stores_a_value_that_several_pods_share_only_once():
    columns = PodsObservedEventBuilder()
    for uid in "xyz":
        columns.add(PodObserved(uid=uid, namespace="n", name=uid, node="m", requests={"cpu": 1}))
    event = columns.take_event()

    assert (event.namespaces, event.nodes, event.requests) == (("n",), ("m",), ({"cpu": 1},))


def test_the_pod_column_buffer_reports_that_it_is_full_before_it_exceeds_the_frame_size():
    columns = PodsObservedEventBuilder()
    while not columns.is_full:
        uid = f"{len(columns):036d}"
        requests = {f"example.com/{each}-{uid}": 2**63 - 1 for each in range(9)}
        columns.add(
            PodObserved(
                uid=uid, namespace=f"n-{uid}", name="p" * 253, node=f"m-{uid}", requests=requests
            )
        )
    assert FRAME_BYTES / 3 < len(msgspec.json.encode(columns.take_event())) < FRAME_BYTES * 0.6


def test_one_columnar_event_can_hold_a_thousand_typical_pods():
    columns = PodsObservedEventBuilder()
    while not columns.is_full:
        uid = f"{len(columns):036d}"
        columns.add(PodObserved(uid=uid, namespace="n", name="service-7c9d8b6f5-abcde", node="m"))
    assert len(columns) == MAX_PODS


def test_equal_pods_that_differ_in_permanence_stay_apart_in_a_resync_and_a_snapshot():
    columns, inventory, digests = PodsObservedEventBuilder(), Inventory(), set()
    for flags in (None, None), (True, False), (False, True), (True, None):
        pods = [
            PodObserved(uid=uid, namespace="", name=uid, node="m", is_permanent=flag)
            for uid, flag in zip("ab", flags, strict=True)
        ]
        for pod in pods:
            columns.add(pod)
        inventory.observe_pods("c1", columns.take_event(), 1)
        digests.add(inventory.pods.digest())

        dump = dump_pods(
            inventory.pods.iterate(inventory.usage["c1"]), inventory.pods.list_namespaces("c1")
        )
        ((_, restored),) = convert_pods_dump_to_events(dump)
        assert list(restored.each()) == pods
    assert len(digests) == 4
