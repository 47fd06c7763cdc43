"""Names are learned from events, and dropped with the last event of their pod."""

from mcs.events.observations import OperatorCommanded, PodObserved, Verb
from mcs.text.pod_names import Names, Proxied
from tests.log_builder import deleted, pod, proxy


def test_a_placement_id_gives_its_proxy_and_attempt():
    names = Names()
    names.learn(proxy("u1"), "c1")

    span, attempt = names.of_placement("u1.3")

    assert (span.text, attempt) == ("default/pod-u1", 3)
    assert names.proxies["u1"] == Proxied("c1", "default", "pod-u1")


def test_an_event_belongs_to_its_proxy():
    names = Names()
    names.learn(proxy("u1"), "c1")

    assert names.subject_of(deleted("u1"))[0] == "u1"
    release = OperatorCommanded(
        id="1", verb=Verb.RELEASE, cluster="c1", namespace="default", name="pod-u1"
    )
    assert names.subject_of(release)[0] == "u1"
    assert names.subject_of(pod("p", "n1", 1)) == ("", None)


def test_the_name_of_a_pod_can_be_dropped():
    names = Names()
    event = pod("p1", "n1", 1)
    assert isinstance(event, PodObserved)
    names.learn(event, "c1")
    assert names.of_pod("c1", "p1").text == "default/p1"

    names.forget_pod("c1", "p1")

    assert names.of_pod("c1", "p1").text == "p1…"


def test_an_unusual_placement_id_is_accepted():
    assert Names().of_placement("no-attempt")[1] == 0
