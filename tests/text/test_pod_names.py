"""Tests of the index that resolves uids and placement ids to pod names."""

from mcs.events.observations import OperatorAction, OperatorCommanded, PodObserved
from mcs.text.pod_names import PodNameIndex, ProxyName
from tests.log_builder import deleted, pod, proxy


def test_a_placement_id_resolves_to_the_proxy_name_and_attempt():
    names = PodNameIndex()
    names.record_event(proxy("u1"), "c1")

    span, attempt = names.format_placement("u1.3")

    assert (span.text, attempt) == ("default/pod-u1", 3)
    assert names.proxies["u1"] == ProxyName("c1", "default", "pod-u1")


def test_an_event_resolves_to_the_proxy_that_it_is_about():
    names = PodNameIndex()
    names.record_event(proxy("u1"), "c1")

    assert names.find_proxy(deleted("u1"))[0] == "u1"
    release = OperatorCommanded(
        id="1", verb=OperatorAction.RELEASE, cluster="c1", namespace="default", name="pod-u1"
    )
    assert names.find_proxy(release)[0] == "u1"
    assert names.find_proxy(pod("p", "n1", 1)) == ("", None)


def test_a_pod_removed_from_the_name_index_is_shown_by_its_uid():
    names = PodNameIndex()
    event = pod("p1", "n1", 1)
    assert isinstance(event, PodObserved)
    names.record_event(event, "c1")
    assert names.format_pod("c1", "p1").text == "default/p1"

    names.forget_pod("c1", "p1")

    assert names.format_pod("c1", "p1").text == "p1…"


def test_an_invalid_placement_id_is_formatted_with_attempt_number_zero():
    assert PodNameIndex().format_placement("no-attempt")[1] == 0
