"""The ledger folds two independent streams; their interleaving must not matter."""

from hypothesis import given
from hypothesis import strategies as st

from mcs.events.decisions import PlacementWithdrawn, PodPlaced, ProxyReleased, TerminationCause
from mcs.events.observations import (
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    End,
    Phase,
)
from mcs.projections.ledger import Ledger
from mcs.projections.placement import PlacementStage

WHO = {"uid": "u", "source": "c1", "namespace": "default", "name": "p"}
PLACED = PodPlaced(
    placement="u.1", target="c2", delegate="c1-default-p", digest="d1", node="n1", **WHO
)


def withdrawn(**fields):
    return PlacementWithdrawn(
        placement="u.1",
        target="c2",
        delegate="c1-default-p",
        reason=TerminationCause.PROXY_DELETED,
        **WHO,
        **fields,
    )


def seen(**fields):
    return DelegateObserved(placement="u.1", namespace="default", name="d", uid="du", **fields)


def delayed(message):
    return DelegateDelayed(placement="u.1", namespace="default", name="d", message=message)


def gone(end=End.DELETED):
    return DelegateGone(placement="u.1", namespace="default", name="d", end=end)


def folded(*events):
    ledger = Ledger()
    for event in events:
        ledger.apply(event, sequence=1)
    return ledger


def test_a_placement_is_live_from_its_decision_to_its_delegates_end():
    ledger = Ledger()
    for event, live in [
        (PLACED, True),
        (seen(), True),
        (seen(started=True), True),
        (gone(), False),
    ]:
        assert ledger.apply(event).live is live


def test_the_stage_of_a_placement_never_moves_backward():
    ledger = folded(PLACED, seen(started=True), seen())

    assert ledger.placements["u.1"].stage is PlacementStage.STARTED


def test_a_withdrawal_that_applies_only_to_unstarted_delegates_keeps_a_started_delegate():
    early = folded(PLACED, withdrawn(unstarted_only=True), seen()).placements["u.1"]
    late = folded(PLACED, withdrawn(unstarted_only=True), seen(started=True)).placements["u.1"]

    assert not early.should_delegate_run
    assert late.should_delegate_run


def test_an_unconditional_withdrawal_overrides_a_conditional_one():
    ledger = folded(PLACED, withdrawn(unstarted_only=True), seen(started=True), withdrawn())

    assert not ledger.placements["u.1"].should_delegate_run


def test_releasing_an_unplaced_proxy_creates_no_placement():
    assert folded().apply(ProxyReleased(reason=TerminationCause.PROXY_DELETED, **WHO)) is None


def test_a_rejected_placement_frees_the_delegates_name():
    ledger = folded(PLACED)
    assert ledger.names == {("c2", "default", "c1-default-p"): "u.1"}

    ledger.apply(
        DelegateRejected(placement="u.1", namespace="default", name="d", reason="Forbidden")
    )

    assert ledger.names == {}


def test_a_proxy_is_evicted_only_once_when_a_user_deletes_its_delegate():
    ledger = folded(PLACED, seen(started=True, deleting=True))
    assert ledger.placements["u.1"].needs_proxy_eviction

    ledger.mark_evicted("u.1")

    assert not ledger.placements["u.1"].needs_proxy_eviction


def test_a_proxy_is_not_evicted_if_mcs_deleted_its_delegate_or_the_delegate_had_ended():
    ours = folded(PLACED, withdrawn(), seen(started=True, deleting=True))
    ended = folded(
        PLACED, seen(started=True, phase=Phase.FAILED), seen(started=True, deleting=True)
    )

    assert not ours.placements["u.1"].needs_proxy_eviction
    assert not ended.placements["u.1"].needs_proxy_eviction


SIGHTINGS = st.sampled_from(
    [
        [
            seen(),
            seen(started=True),
            seen(started=True, phase=Phase.SUCCEEDED),
            gone(End.SUCCEEDED),
        ],
        [seen(), gone(End.DELETED)],
        [gone(End.NEVER_CREATED)],
        [delayed("a"), delayed("b"), seen(), gone(End.DELETED)],
        [delayed("a"), gone(End.NEVER_CREATED)],
        [seen(started=True), seen(started=True, deleting=True), gone(End.DELETED)],
    ]
)


@given(st.integers(0, 3), SIGHTINGS, st.integers(0, 4), st.randoms(use_true_random=False))
def test_any_interleaving_of_decisions_and_observations_gives_the_same_ledger(
    count, sightings, cut, random
):
    decisions = [PLACED, withdrawn(unstarted_only=True), withdrawn()][:count]
    sightings = sightings[:cut]
    straight = folded(*decisions, *sightings)
    left, right, mixed = list(decisions), list(sightings), []
    while left or right:
        take = left if not right or (left and random.random() < 0.5) else right
        mixed.append(take.pop(0))

    shuffled = folded(*mixed)

    assert straight.placements.keys() == shuffled.placements.keys()
    for id, placement in straight.placements.items():
        other = shuffled.placements[id]
        facts = (
            "stage",
            "intent",
            "should_delegate_run",
            "live",
            "deleting",
            "end",
            "needs_proxy_eviction",
            "delegate",
        )
        facts += ("problem", "is_delegate_stuck")
        assert [getattr(placement, f) for f in facts] == [getattr(other, f) for f in facts]
