"""Each checker of the invariants finds the violation that it is written for. Needs no cluster."""

from types import SimpleNamespace

import pytest

from mcs.events.decisions import PlacementWithdrawn, PodPlaced, TerminationCause
from mcs.projections.state import State
from tests.control_planes.invariants import LogAudit, check_pods, unfinished
from tests.control_planes.pod_recorder import PodRecord, PodRecorder
from tests.log_builder import World, node, proxy


def world():
    made = World()
    made.join("c1", node(cpu=1000))
    return made


def placement(id, *, cpu=200):
    uid = id.partition(".")[0]
    return PodPlaced(
        placement=id,
        uid=uid,
        source="c1",
        target="c1",
        namespace="default",
        name=f"pod-{uid}",
        delegate=f"c1-default-pod-{uid}",
        digest="",
        node="n1",
        requests={"cpu": cpu},
    )


def audit(world, disturb=lambda state: None):
    checker = LogAudit()
    state = State(checker)
    for sequence, subject, data, frame in world.decisions:
        while state.observed.sequence < frame.based_on:
            state.observe(*world.observations[state.observed.sequence])
        disturb(state)
        state.fold_decision_frame(sequence, subject, data, frame)
    return checker


def test_a_correct_log_passes_the_invariant_checks():
    made = world()
    made.proxies("c1", proxy("u1"), proxy("u2"))
    made.cycle()
    made.mark()

    checker = audit(made)

    assert checker.placements == {"u1.1": "u1", "u2.1": "u2"}
    assert (checker.terms, checker.cycles) == (1, 2)


@pytest.mark.parametrize(
    ("decided", "broken"),
    [
        ([placement("u1.1"), placement("u1.2")], "I1: .* u1.2 .* while u1.1 is live"),
        (
            [placement("u1.1", cpu=600), placement("u2.1", cpu=600)],
            "I5: .* reserves .* for u2.1: .* cpu",
        ),
        ([placement("u1.1", cpu=1001)], "I5: .* reserves .* for u1.1: .* cpu"),
    ],
)
def test_a_cycle_that_breaks_an_invariant_is_detected(decided, broken):
    made = world()
    made.proxies("c1", proxy("u1"), proxy("u2"))
    made._append(decided)

    with pytest.raises(AssertionError, match=broken):
        audit(made)


def test_a_second_placement_in_a_later_cycle_is_detected():
    made = world()
    made.proxies("c1", proxy("u1"))
    made.cycle()
    made._append([placement("u1.2")])

    with pytest.raises(AssertionError, match=r"I1: .* u1\.2 .* while u1\.1 is live"):
        audit(made)


def test_a_decision_that_differs_from_the_recomputed_one_is_detected():
    made = world()
    made.proxies("c1", proxy("u1"))
    withdrawn = PlacementWithdrawn(
        **{
            field: getattr(placement("u1.1"), field)
            for field in ("placement", "uid", "source", "target", "namespace", "name", "delegate")
        },
        reason=TerminationCause.CANNOT_START,
    )
    made._append([withdrawn])

    with pytest.raises(AssertionError, match=r"I4: cycle 2 .* differs"):
        audit(made)


def test_the_log_audit_detects_an_observation_that_was_modified_after_it_was_stored():
    made = world()
    made.proxies("c1", proxy("u1"))
    made.cycle()
    sequence, subject, _, data = made.observations[1]
    made.observations[1] = sequence, subject, 1, data

    with pytest.raises(AssertionError, match=r"I3: cycle 2 .* other observations"):
        audit(made)


def test_a_state_whose_digest_differs_from_the_recorded_digest_is_detected():
    made = world()
    made.proxies("c1", proxy("u1"))
    made.cycle()

    def disturb(state):
        state.elapsed_ms += 1

    with pytest.raises(AssertionError, match=r"I3: cycle 1 .* in state"):
        audit(made, disturb)


PROXY = {"elected": True, "node": "mcs-c2", "phases": ["Pending", "Running"]}
DELEGATE = {"proxy_uid": "u1", "attempt": "1", "node": "n1", "phases": ["Running"]}


def seen(*records):
    recorder = PodRecorder({})
    recorder.records = {record.uid: record for record in records}
    return recorder


def record(uid, cluster="c2", **fields):
    return PodRecord(cluster, uid, "space", f"pod-{uid}", **fields)


def at_home(**fields):
    """Return the record of a local pod, which is its own delegate."""
    return record(
        "u1", "c1", **{**PROXY, "proxy_uid": "u1", "attempt": "1", "node": "n1", **fields}
    )


def log(**ordered):
    return SimpleNamespace(placements={"u1.1": "u1", "u1.2": "u1"}, ordered=ordered)


def pair(proxy=(), delegate=()):
    return record("u1", "c1", **{**PROXY, **dict(proxy)}), record(
        "d1", **{**DELEGATE, **dict(delegate)}
    )


@pytest.mark.parametrize("records", [pair(), [at_home()], [at_home(attempt="")]])
def test_correct_proxies_and_delegates_pass_the_invariant_checks(records):
    check_pods(seen(*records), log(), namespace="space")
    assert unfinished(seen(*records), "space") == []


@pytest.mark.parametrize(
    ("records", "broken"),
    [
        ((*pair(), record("d2", **{**DELEGATE, "attempt": "2"})), "I1: .* more than once"),
        ((*pair(), record("d2", **DELEGATE)), "I1: u1.1 was created 2 times"),
        (pair(delegate={"attempt": "3"}), "I7: nobody placed"),
        (pair(delegate={"deleting": True}), "I7: .* without a decision"),
        (pair(delegate={"gone": True}), "I7: .* without a decision"),
        (pair(proxy={"deleting": True}), "I7: .* nobody asked"),
        (pair(delegate={"phases": ["Pending"]}), "I2: .* nothing ran"),
        (pair(delegate={"restarts": 1}), "I7: .* restarted"),
        ((at_home(), pair()[1]), "I1: u1.1 was created 2 times"),
        ([at_home(deleting=True)], "I7: .* nobody asked"),
    ],
)
def test_a_pod_that_breaks_an_invariant_is_detected(records, broken):
    with pytest.raises(AssertionError, match=broken):
        check_pods(seen(*records), log(), namespace="space")


def test_deleting_a_pod_after_a_withdrawal_or_at_a_users_request_is_not_a_violation():
    records = seen(*pair(proxy={"deleting": True}, delegate={"deleting": True, "gone": True}))

    check_pods(records, log(**{"u1.1": ["PlacementWithdrawn"]}), namespace="space", deleted={"u1"})


@pytest.mark.parametrize(
    ("records", "problem"),
    [
        (pair(proxy={"gone": True}), "outlives its proxy"),
        (pair(proxy={"deleting": True}), "still being deleted"),
        (pair(proxy={"phases": ["Pending"]}), "is Pending"),
        (pair(delegate={"gone": True}), "is Running, with"),
    ],
)
def test_the_invariant_checks_report_pods_that_have_not_finished(records, problem):
    (found,) = unfinished(seen(*records), "space")

    assert problem in found
