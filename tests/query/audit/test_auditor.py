"""The auditor takes one message at a time and reports its position."""

import pytest

from mcs.events.checkpoints import Checkpoint
from mcs.ports import StoredMessage
from mcs.query.audit.auditor import LogAuditor, VerificationFailed
from mcs.query.audit.findings import LogDifferenceKind
from tests.log_builder import World, node


def world():
    made = World()
    made.join("c1", node("n1"))
    made.mark()
    return made


def audited(made) -> tuple[LogAuditor, StoredMessage]:
    """Return an auditor that has checked everything except the last decision."""
    auditor = LogAuditor(end=len(made.observations))
    *before, last = [
        StoredMessage(sequence, subject, 0, data) for sequence, subject, data, _ in made.decisions
    ]
    for stored in before:
        auditor.verify_decision(stored, auditor.read_decision(stored))
    for message in made.observations:
        auditor.verify_observation(StoredMessage(*message))
    return auditor, last


def test_the_auditors_checkpoint_is_at_the_last_verified_message_of_each_stream():
    made = world()
    auditor, stored = audited(made)
    auditor.verify_decision(stored, auditor.read_decision(stored))

    assert auditor.checkpoint == Checkpoint(made.state.decided, made.state.observed)
    assert auditor.collect_findings().checkpoint == auditor.checkpoint


def test_a_cycle_is_counted_only_after_it_was_verified():
    auditor, stored = audited(world())
    assert (auditor.findings.counts.claims, auditor.findings.counts.derived) == (1, 0)

    auditor.verify_decision(stored, auditor.read_decision(stored))

    assert (auditor.findings.counts.claims, auditor.findings.counts.derived) == (1, 1)


def test_a_cycle_fails_verification_if_an_extra_observation_was_folded_before_it():
    made = world()
    auditor, stored = audited(made)
    message = (len(made.observations) + 1, "mcs.obs._clock", made.now_ns, b"{}")
    auditor.verify_observation(StoredMessage(*message))

    with pytest.raises(VerificationFailed) as caught:
        auditor.verify_decision(stored, auditor.read_decision(stored))

    assert caught.value.difference.flaw is LogDifferenceKind.DECISION


def test_the_auditor_lists_the_first_20_differences_and_counts_the_rest():
    made = world()
    _, subject, _, data = made.observations[-1]
    for number in range(30):
        made.store(subject, data.replace(b'"events"', b'"at":"%d","events"' % number))
    auditor = LogAuditor(end=len(made.observations))
    for message in made.observations:
        auditor.verify_observation(StoredMessage(*message))

    found = auditor.collect_findings()

    assert len(found.differences) == 20
    assert found.more == 10
