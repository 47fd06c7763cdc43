"""The report of ``mcs verify``: what was checked, each difference, and its meaning."""

import io

import msgspec
import pytest
from rich.console import Console

from mcs.events.checkpoints import Checkpoint
from mcs.ports import Stream
from mcs.query.audit.findings import (
    CheckpointComparison,
    LogDifference,
    LogDifferenceKind,
    VerificationCounts,
    VerificationFindings,
)
from mcs.query.audit.report import (
    EXIT_CODES,
    VerificationVerdict,
    build_verification_report,
    format_verification,
    get_verification_verdict,
)

DIFFERENCE = LogDifference(
    flaw=LogDifferenceKind.DECISION,
    stream=Stream.DECISIONS,
    sequence=7,
    subject="mcs.dec._._",
    cycle=4,
    message="cycle 4 has decisions that differ from the recomputed ones",
    expected=b'{"cycle":4,"events":[{"type":"scheduler.heartbeat"}]}',
    found=b'{"cycle":4,"events":[{"type":"cluster.lost"}]}',
)


def findings(**fields):
    counts = VerificationCounts(
        observations=900, decision_frames=100, decisions=120, cycles=80, derived=79
    )
    fields.setdefault("counts", counts)
    return VerificationFindings(cycle=80, newest_s=1.0, **fields)


def shown(found, **options):
    console = Console(file=io.StringIO(), width=100, color_system=None)
    led = [()] * len(found.differences)
    console.print(format_verification(found, led, seconds=2.0, **options))
    return console.file.getvalue()


def test_the_report_of_a_clean_log_says_that_every_decision_was_recomputed():
    text = shown(findings())

    assert get_verification_verdict(findings()) is VerificationVerdict.CLEAN
    assert "Clean: no gap up to cycle 80, and every decision was recomputed." in text
    assert "500 messages/s in 2.0s" in text
    assert "The live scheduler's state at cycle 80 equals the replayed state." in text
    assert "--expect" in text


@pytest.mark.parametrize(
    ("counts", "words"),
    [
        ({"other_rules": {9: 3}}, "rules version 9"),
        ({"chain_only": 5}, "their observations were trimmed"),
    ],
)
def test_a_log_with_cycles_that_cannot_be_recomputed_is_partly_verified(counts, words):
    found = findings(counts=VerificationCounts(cycles=80, **counts))
    text = shown(found)

    assert get_verification_verdict(found) is VerificationVerdict.PARTIAL
    assert words in text
    assert "Partial: no gap up to cycle 80, but not every decision was recomputed." in text
    assert "could not be compared" in text


def test_a_differing_field_is_shown_with_its_expected_and_stored_values():
    text = shown(findings(differences=[DIFFERENCE], more=2))

    assert "✗ cycle 4 has decisions that differ from the recomputed ones" in text
    assert 'events[0].type   "scheduler.heartbeat"   "cluster.lost"' in text
    assert "and 2 more differences" in text
    assert "Differs at DECISIONS 7, after cycle 80." in text


@pytest.mark.parametrize(
    ("held", "words"),
    [
        (CheckpointComparison.AGREES, "The log contains the expected checkpoint."),
        (CheckpointComparison.DIFFERS, "The log does not contain the expected checkpoint."),
        (CheckpointComparison.MANIFEST, "The log contains its manifest's checkpoint."),
        (
            CheckpointComparison.NOT_REACHED,
            "The expected checkpoint comes after the difference and was not compared.",
        ),
        (CheckpointComparison.OUT_OF_REACH, "was trimmed from the log"),
    ],
)
def test_the_report_says_whether_the_log_contains_the_expected_checkpoint(held, words):
    assert words in shown(findings(checkpoint_check=held))


@pytest.mark.parametrize(
    ("newest_s", "exported", "words"),
    [
        (None, False, "No scheduler has written to this log yet."),
        (90.0, False, "No scheduler is active: the newest cycle is 1m 30s old."),
        (90.0, True, "An exported log has no live scheduler to compare with."),
    ],
)
def test_the_report_says_when_no_scheduler_is_active(newest_s, exported, words):
    found = findings()
    found.newest_s = newest_s

    assert words in shown(found, exported=exported)


def test_each_verification_result_has_its_own_exit_code():
    assert {EXIT_CODES[verdict] for verdict in VerificationVerdict} == {0, 7, 8}


def test_a_report_can_be_encoded_as_json():
    made = build_verification_report(findings(differences=[DIFFERENCE]), [()], seconds=2.0)
    found = msgspec.json.decode(msgspec.json.encode(made))

    assert found["verdict"] == "differs"
    assert found["differences"][0]["fields"] == [
        {"path": "events[0].type", "expected": '"scheduler.heartbeat"', "found": '"cluster.lost"'}
    ]
    assert found["decisions_rate"] == 60
    assert found["checkpoint"] == str(Checkpoint())
