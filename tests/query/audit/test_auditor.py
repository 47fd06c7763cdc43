"""The auditor takes one message at a time and reports its position."""

import pytest

from mcs.events.checkpoints import Checkpoint
from mcs.ports import Stored
from mcs.query.audit.auditor import Auditor, VerificationFailed
from mcs.query.audit.findings import DifferenceKind
from tests.log_builder import World, node


def world():
    made = World()
    made.join("c1", node("n1"))
    made.mark()
    return made


def audited(made) -> tuple[Auditor, Stored]:
    """Return an auditor that has checked everything except the last decision."""
    auditor = Auditor(end=len(made.observations))
    *before, last = [
        Stored(sequence, subject, 0, data) for sequence, subject, data, _ in made.decisions
    ]
    for stored in before:
        auditor.decide(stored, auditor.open(stored))
    for message in made.observations:
        auditor.observe(Stored(*message))
    return auditor, last


def test_the_auditors_checkpoint_is_at_the_last_verified_message_of_each_stream():
    made = world()
    auditor, stored = audited(made)
    auditor.decide(stored, auditor.open(stored))

    assert auditor.checkpoint == Checkpoint(made.state.decided, made.state.observed)
    assert auditor.collect_findings().checkpoint == auditor.checkpoint


def test_a_cycle_is_counted_only_after_it_was_verified():
    auditor, stored = audited(world())
    assert (auditor.findings.counts.claims, auditor.findings.counts.derived) == (1, 0)

    auditor.decide(stored, auditor.open(stored))

    assert (auditor.findings.counts.claims, auditor.findings.counts.derived) == (1, 1)


def test_a_cycle_fails_verification_if_the_auditor_folded_an_extra_observation():
    made = world()
    auditor, stored = audited(made)
    message = (len(made.observations) + 1, "mcs.obs._clock", made.now_ns, b"{}")
    auditor.observe(Stored(*message))

    with pytest.raises(VerificationFailed) as caught:
        auditor.decide(stored, auditor.open(stored))

    assert caught.value.difference.flaw is DifferenceKind.DECISION


def test_only_the_first_differences_are_listed_and_the_rest_counted():
    made = world()
    _, subject, _, data = made.observations[-1]
    for number in range(30):
        made.store(subject, data.replace(b'"events"', b'"at":"%d","events"' % number))
    auditor = Auditor(end=len(made.observations))
    for message in made.observations:
        auditor.observe(Stored(*message))

    found = auditor.collect_findings()

    assert len(found.differences) == 20
    assert found.more == 10
