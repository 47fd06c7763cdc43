"""Tests of the index that resolves uids and placement ids to pod names."""

from mcs.events.observations import OperatorCommanded, PodObserved, Verb
from mcs.text.pod_names import Names, Proxied
from tests.log_builder import deleted, pod, proxy


def test_a_placement_id_resolves_to_the_proxy_name_and_attempt():
    names = Names()
    names.learn(proxy("u1"), "c1")

    span, attempt = names.of_placement("u1.3")

    assert (span.text, attempt) == ("default/pod-u1", 3)
    assert names.proxies["u1"] == Proxied("c1", "default", "pod-u1")


def test_an_event_resolves_to_the_proxy_that_it_is_about():
    names = Names()
    names.learn(proxy("u1"), "c1")

    assert names.subject_of(deleted("u1"))[0] == "u1"
    release = OperatorCommanded(
        id="1", verb=Verb.RELEASE, cluster="c1", namespace="default", name="pod-u1"
    )
    assert names.subject_of(release)[0] == "u1"
    assert names.subject_of(pod("p", "n1", 1)) == ("", None)


def test_a_forgotten_pod_is_shown_by_its_uid():
    names = Names()
    event = pod("p1", "n1", 1)
    assert isinstance(event, PodObserved)
    names.learn(event, "c1")
    assert names.of_pod("c1", "p1").text == "default/p1"

    names.forget_pod("c1", "p1")

    assert names.of_pod("c1", "p1").text == "p1…"


def test_an_invalid_placement_id_has_attempt_zero():
    assert Names().of_placement("no-attempt")[1] == 0
