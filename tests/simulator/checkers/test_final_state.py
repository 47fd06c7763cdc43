"""The final checks detect unfinished pods and false reasons for waiting."""

import pytest

from mcs.events import subjects
from mcs.events.decisions import Insufficient, PodPlaced, ProxyReleased, TerminationCause
from mcs.events.observations import DelegateRejected, Phase, ResyncStarted
from mcs.kubernetes.kinds import NODES, PODS
from mcs.lifecycle.reason_text import format_verdict
from simulator.checkers import Violation
from simulator.checkers.free_capacity import compute_effective_requests
from tests.log_builder import delegate, node
from tests.simulator.checkers.checked_world import KEYS, FinalWorld, container

DELEGATES = subjects.delegate_channel("c1")
PLACE = {"source": "c1", "namespace": "default", "name": "p"}
DOES_NOT_FIT = "no cluster takes the pod: c1: not enough cpu on any one node"


def codes(code):
    return {"containerStatuses": [{"name": "main", "state": {"terminated": {"exitCode": code}}}]}


async def federation(cpu="1", **proxy):
    """Return a world with one cluster, one node and one proxy, and the proxy's uid."""
    world = FinalWorld("c1")
    await world.add_node_to_cluster(cpu)
    uid = await world.proxy(**proxy)
    world.join("c1", node(cpu=int(float(cpu) * 1000)))
    return world, uid


def place(world, uid):
    names = {"placement": f"{uid}.1", "uid": uid, "target": "c1", "delegate": "d", **PLACE}
    world.decide(PodPlaced(**names, digest="d1", node="n1", requests={"cpu": 200}))


async def placed():
    world, uid = await federation()
    place(world, uid)
    await world.delegate(uid)
    return world, uid


async def ended(code=0, phase="Succeeded"):
    world, uid = await placed()
    await world.status("d", phase, **codes(code))
    seen = delegate(f"{uid}.1", phase=Phase(phase), node="n1")
    world.observe("c1", DELEGATES, ResyncStarted(), seen)
    return world, uid


async def test_a_proxy_with_the_same_result_as_its_delegate_is_not_a_violation():
    world, _ = await ended(code=3, phase="Failed")
    await world.status("p", "Failed", **codes(3))

    assert world.ends() == []
    assert world.ends(of="I5") == []


async def test_the_checker_treats_a_placement_as_open_until_the_delegates_end_is_observed():
    world, uid = await placed()
    assert world.checkers.logged.has_open_placement(uid)
    world, uid = await ended()
    assert not world.checkers.logged.has_open_placement(uid)


async def test_i2_a_proxy_with_a_different_phase_than_its_delegate_is_detected():
    world, _ = await ended()
    await world.status("p", "Failed", **codes(0))

    (text,) = world.ends()
    assert "is Failed, but" in text and "was reported as Succeeded" in text


async def test_a_proxy_released_before_its_delegate_ends_is_allowed_to_show_another_result():
    world, uid = await placed()
    world.decide(
        ProxyReleased(
            uid=uid, placement=f"{uid}.1", reason=TerminationCause.CLUSTER_REMOVED, **PLACE
        )
    )
    await world.status("p", "Failed")
    await world.status("d", "Succeeded", **codes(0))
    seen = delegate(f"{uid}.1", phase=Phase.SUCCEEDED, node="n1")
    world.observe("c1", DELEGATES, ResyncStarted(), seen)

    assert world.ends() == []


async def test_i2_a_proxy_with_a_different_exit_code_than_its_delegate_is_detected():
    world, _ = await ended(code=3, phase="Failed")
    await world.status("p", "Failed", **codes(1))

    (text,) = world.ends()
    assert "exit codes {'main': 1}" in text and "ended with {'main': 3}" in text


async def test_i2_a_proxy_that_ends_before_its_delegate_is_detected():
    world, _ = await placed()
    await world.status("p", "Failed")

    told, running = world.ends()
    assert "was never reported" in told
    assert "its delegate c1/default/d" in running and "could run" in running


async def test_i2_unfinished_and_terminating_proxies_are_detected():
    world, _ = await placed()
    await world.proxy("q")
    await world.clusters["c1"].delete(PODS, "q", namespace="default", grace_s=0)
    await world.status("d", "Running")
    await world.bind("p", "mcs-c1")

    bound, deleting = world.ends()
    assert "has not ended: it is Pending on mcs-c1" in bound
    assert "is still being deleted, with finalizers" in deleting


async def test_i2_a_delegate_that_outlives_its_proxy_is_detected():
    world, uid = await ended()
    await world.status("p", "Succeeded", **codes(0))
    world.decide(
        ProxyReleased(uid=uid, placement=f"{uid}.1", reason=TerminationCause.PROXY_DELETED, **PLACE)
    )
    await world.release("p")
    await world.delete("p")

    (text,) = world.ends()
    assert "delegate c1/default/d" in text and "outlives its proxy" in text


async def test_a_proxy_with_a_correct_waiting_reason_is_not_a_violation():
    world, _ = await federation(spec={"containers": [container("1100m")]})
    await world.set_waiting_reason(DOES_NOT_FIT)

    assert world.ends() == []


@pytest.mark.parametrize(
    ("message", "words"),
    [
        (DOES_NOT_FIT, "the pod fits on node n1"),
        (DOES_NOT_FIT.replace("c1:", "c9:"), "names c9, which is not a target"),
        (DOES_NOT_FIT.replace("c1:", "c9:"), "does not name c1"),
        ("never mind", "lists no clusters"),
    ],
)
async def test_i2_a_false_waiting_message_is_detected(message, words):
    world, _ = await federation()
    await world.set_waiting_reason(message)

    assert any(words in text for text in world.ends())


@pytest.mark.parametrize(
    ("said", "words"),
    [
        ("not enough memory on any one node", "no eligible node is short of that"),
        ("node cordoned", "nothing excludes n1"),
        (format_verdict(Insufficient(resource="cpu", reserved=True)), "no reservation should be"),
        ("it fits, in a later cycle", "that is not a known reason"),
    ],
)
async def test_i2_a_waiting_message_that_gives_a_wrong_reason_for_a_cluster_is_detected(
    said, words
):
    world, _ = await federation(spec={"containers": [container("1100m")]})
    await world.set_waiting_reason(f"no cluster takes the pod: c1: {said}")

    (text,) = world.ends()
    assert words in text and f"shows {said!r} for c1" in text


async def test_i2_a_waiting_message_that_ignores_that_the_pod_is_pinned_is_detected():
    world, _ = await federation(**{KEYS.clustername_annotation: "c2"})
    await world.set_waiting_reason(f"{DOES_NOT_FIT}; c2: no such target cluster")

    (text,) = world.ends()
    assert "it is pinned to c2" in text


async def test_an_unmatched_node_selector_is_a_valid_reason_for_a_pod_to_wait():
    world, _ = await federation(spec={"nodeSelector": {"a": "b"}, "containers": [container("1m")]})
    await world.set_waiting_reason("no cluster takes the pod: c1: unmatched node selector (a)")

    assert world.ends() == []


async def test_i2_a_waiting_proxy_that_shows_no_reason_for_waiting_is_detected():
    world, _ = await federation()

    (text,) = world.ends()
    assert "waits without a reason" in text


async def test_i2_a_waiting_proxy_with_a_started_delegate_is_detected():
    world, _ = await placed()
    await world.status("d", "Running")
    await world.set_waiting_reason(DOES_NOT_FIT)

    (text,) = world.ends()
    assert "waits, though its delegate has started" in text


async def test_i2_a_proxy_that_claims_to_wait_for_a_nonexistent_delegate_is_detected():
    world, _ = await federation()
    await world.set_waiting_reason("waits for a node in cluster c1", reason="WaitingForDelegate")

    (text,) = world.ends()
    assert "shows WaitingForDelegate, but has no delegate" in text


@pytest.mark.parametrize("true", [True, False])
async def test_i2_a_proxy_that_reports_a_delegate_rejection_that_never_happened_is_detected(true):
    world, uid = await federation(spec={"containers": [container("1100m")]})
    if true:
        place(world, uid)
        event = DelegateRejected(placement=f"{uid}.1", namespace="default", name="d", reason="r")
        world.observe("c1", DELEGATES, ResyncStarted(), event)
    await world.set_waiting_reason(
        f"cluster c1 rejected it: r: m; {DOES_NOT_FIT}", reason="DelegateRejected"
    )

    assert [("never happened" in text) for text in world.ends()] == ([] if true else [True])


async def test_i5_a_node_that_is_missing_from_the_log_is_detected():
    world, _ = await federation(cpu="2")
    manifest = {"metadata": {"name": "n2"}, "status": {"allocatable": {"cpu": "1"}}}
    await world.clusters["c1"].create(NODES, manifest)

    found = world.ends(of="I5")
    assert len(found) == 2
    assert all("has node c1/n2 with None; the cluster, with {'cpu': 1000}" in t for t in found)


async def test_a_node_missing_from_the_log_during_a_forged_resync_is_not_a_violation():
    world, _ = await federation(cpu="2")
    world.observe("c1", subjects.CAPACITY, ResyncStarted(reason="forged"))
    manifest = {"metadata": {"name": "n2"}, "status": {"allocatable": {"cpu": "1"}}}
    await world.clusters["c1"].create(NODES, manifest)

    assert not world.ends(of="I5")


async def test_i5_a_reservation_that_was_never_freed_is_detected():
    world, _ = await placed()
    await world.delete("d", by="")

    scheduler, log = world.ends(of="I5")
    assert "the scheduler has {'cpu': 200, 'pods': 1} of c1/n1" in scheduler
    assert "its pods use {}" in log


async def test_i2_an_incomplete_resync_and_a_gap_in_a_channel_are_detected():
    world, _ = await federation()
    assert not any("resync" in text for text in world.ends())
    world.observe("c1", subjects.PROXY, ResyncStarted())
    world.observe("c1", subjects.CAPACITY, node("n2"), number=9)

    gap, endless = (text for text in world.ends() if "resync" in text)
    assert "c1/capacity has a gap" in gap
    assert "c1/proxy has not ended since" in endless


async def test_i8_a_pod_that_waits_too_long_for_a_decision_is_detected():
    world, uid = await federation()
    began_s = world.clock.monotonic()
    world.tick(seconds=30)
    world.checkers.check_answers(31, [uid])
    world.checkers.check_answers(5, [uid], since_s=began_s + 29)
    with pytest.raises(Violation) as raised:
        world.checkers.check_answers(29, [uid])

    assert raised.value.invariant == "I8"
    assert uid in raised.value.text and "has no decision after 30.0 s" in raised.value.text


def test_effective_requests_include_init_containers_sidecars_and_overhead():
    side = {**container("100m"), "restartPolicy": "Always"}
    spec = {
        "containers": [container("200m"), container("300m")],
        "initContainers": [container("900m"), side, container("500m")],
        "overhead": {"cpu": "50m"},
    }

    assert compute_effective_requests(spec) == {"cpu": 950}
    assert compute_effective_requests({**spec, "initContainers": [side, container("500m")]}) == {
        "cpu": 650
    }
