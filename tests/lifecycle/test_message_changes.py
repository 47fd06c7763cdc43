"""The classification of changes to the message of a waiting pod."""

import msgspec
import pytest

from mcs.events.decisions import Excluded, Exclusion, GroupIncomplete, Insufficient, PodDeferred
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.status.scheduled_condition import WAITING_FOR_CLUSTER, WAITING_FOR_DELEGATE
from mcs.lifecycle.message_changes import MessageChange, classify_change, extract_causes
from mcs.lifecycle.proxy_reconciler import ProxyView, ShowWaitReason
from mcs.lifecycle.reason_text import format_deferral
from mcs.lifecycle.user_messages import NO_DECISION_MESSAGE


def defer(verdict, **fields):
    return PodDeferred(
        uid="u", source="c1", namespace="n", name="a", reasons={"c1": verdict}, **fields
    )


FULL = defer(Insufficient(resource="cpu"))
RESERVED = defer(Insufficient(resource="cpu", reserved=True))
STOPPED = defer(Excluded(reason=Exclusion.AGENT_STOPPED))
CORDONED = defer(Excluded(reason=Exclusion.CLUSTER_CORDONED))


def classify(shown, deferred, reason=WAITING_FOR_CLUSTER):
    condition = {"type": "Ready", "status": "False", "reason": reason, "message": shown}
    pod = msgspec.convert({"status": {"conditions": [condition] if shown else None}}, Pod)
    step = ShowWaitReason(reason, format_deferral(deferred))
    return classify_change(ProxyView(proxy=pod, deferred=deferred), step)


def test_the_first_reason_and_the_progress_of_a_delegate_are_new_states():
    assert classify("", FULL) is MessageChange.NEW_STATE
    assert classify(NO_DECISION_MESSAGE, FULL) is MessageChange.NEW_STATE
    assert classify("earlier", FULL, WAITING_FOR_DELEGATE) is MessageChange.NEW_STATE


@pytest.mark.parametrize(
    ("before", "after", "change"),
    [
        (FULL, STOPPED, MessageChange.AGENT_RESTART),
        (FULL, RESERVED, MessageChange.RESERVATION_NOTE),
        (FULL, CORDONED, MessageChange.OTHER),
        (STOPPED, STOPPED, MessageChange.OTHER),
    ],
)
def test_restarts_and_reservations_are_distinguished_from_other_changes(before, after, change):
    assert classify(format_deferral(before), after) is change


def test_deferrals_have_equal_causes_if_they_differ_only_in_details():
    too_large = defer(Insufficient(resource="cpu", exceeds_nodes=True))
    incomplete = defer(Insufficient(resource="cpu"), group=GroupIncomplete(size=2))

    assert extract_causes(FULL) == extract_causes(RESERVED)
    assert len(set(map(extract_causes, (FULL, STOPPED, CORDONED, too_large, incomplete)))) == 5
