"""A guest claim is abandoned only if it is provably empty."""

import msgspec
import pytest

from mcs.events.observations import DelegateObserved, End, Phase
from mcs.events.volumes import GuestState
from mcs.lifecycle.guest_claims import decide_guest_state
from mcs.projections.placement import (
    GONE,
    PENDING,
    REJECTED,
    WANTED,
    WITHDRAWN_IF_UNSTARTED,
    Placement,
)

CREATED, OPEN, USED, ABANDONED = GuestState


def observe(phase, node, state="waiting"):
    container = {"name": "main", "state": {state: {"reason": "Unknown"}}}
    status = msgspec.json.encode({"phase": phase, "containerStatuses": [container]})
    return DelegateObserved(
        placement="a.1",
        namespace="n",
        name="a",
        uid="d",
        phase=phase,
        node=node,
        status=msgspec.Raw(status),
    )


WITHDRAWN = {
    "stage": GONE,
    "intent": WITHDRAWN_IF_UNSTARTED,
    "end": End.DELETED,
    "seen": observe(Phase.FAILED, "node", "terminated"),
}


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param({}, ABANDONED, id="the kubelet confirms"),
        pytest.param({"seen": observe(Phase.PENDING, "")}, ABANDONED, id="no node"),
        pytest.param({"stage": REJECTED, "end": None, "seen": None}, ABANDONED, id="rejected"),
        pytest.param({"stage": PENDING}, OPEN, id="can still start"),
        pytest.param({"started": True}, USED, id="started"),
        pytest.param({"seen": observe(Phase.PENDING, "node")}, USED, id="silent kubelet"),
        pytest.param({"end": End.UNKNOWN}, USED, id="unobserved end"),
        pytest.param({"seen": None}, USED, id="never observed"),
        pytest.param({"intent": WANTED, "deleting": True}, USED, id="deleted by others"),
        pytest.param({"seen": observe(Phase.FAILED, "node")}, USED, id="failed by PodGC"),
    ],
)
def test_a_volume_is_abandoned_only_with_proof_that_its_user_never_started(changes, expected):
    placements = {"a.1": Placement(id="a.1", uid="a", attempt=1, **WITHDRAWN | changes)}

    assert decide_guest_state(OPEN, ["a.1@7"], placements, leader="7", has_volume=True) is expected


@pytest.mark.parametrize("users", [[], ["a.1@7"]])
@pytest.mark.parametrize(
    ("state", "has_volume", "expected"),
    [(OPEN, True, USED), (OPEN, False, ABANDONED), (CREATED, True, ABANDONED), (USED, False, USED)],
)
def test_without_evidence_every_mountable_volume_is_kept(users, state, has_volume, expected):
    assert decide_guest_state(state, users, {}, leader="7", has_volume=has_volume) is expected


@pytest.mark.parametrize(
    ("users", "changes", "expected"),
    [
        pytest.param(["a.1@6"], {}, ABANDONED, id="its only delegate was observed"),
        pytest.param(["a.1@6", "a.1@7"], {}, USED, id="it may have had two delegates"),
        pytest.param(["a.1@6"], {"seen": None, "end": End.NEVER_CREATED}, USED, id="not observed"),
    ],
)
def test_an_earlier_leader_may_have_created_a_delegate_that_the_log_lacks(users, changes, expected):
    placements = {"a.1": Placement(id="a.1", uid="a", attempt=1, **WITHDRAWN | changes)}

    assert decide_guest_state(OPEN, users, placements, leader="7", has_volume=True) is expected
