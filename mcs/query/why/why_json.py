"""Builds the output of `mcs why --json`, which has the same content as the terminal output."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from mcs.decisions.placement.verdict_basis import Fact
from mcs.log.positions import StreamPositions
from mcs.query.why.explanation import ProxyExplanation, VerdictsAtLogPosition
from mcs.text.amounts import format_iso_time
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.log_lines import LogLine, log_line_to_dict
from mcs.text.styled_text import to_plain_text

VerdictEvidence = Mapping[tuple[Fact, StreamPositions], LogLine]
"""The event that last changed each fact, keyed by the fact and the position of the verdict."""


def explanation_to_json(
    explanation: ProxyExplanation, evidence: VerdictEvidence
) -> dict[str, object]:
    """Return the data that `mcs why --json` prints for one pod."""
    pod, reservations = explanation.pod, explanation.reservations
    return {
        "cluster": pod.cluster,
        "namespace": pod.namespace,
        "name": pod.name,
        "uid": explanation.uid,
        "time": format_iso_time(explanation.time_ns),
        "answer": msgspec.to_builtins(explanation.answer),
        "decision": explanation.now.position.decisions,
        "observation": explanation.now.position.observations,
        "standing": to_plain_text(explanation.summary),
        "forecast": None
        if explanation.forecast is None
        else msgspec.to_builtins(explanation.forecast),
        "verdicts": _verdicts_to_json(explanation.now, evidence),
        "decided": None
        if explanation.last_decision is None
        else _decision_to_json(explanation.last_decision, evidence),
        "reservations": {
            "own": msgspec.to_builtins(reservations.own),
            "blocking": msgspec.to_builtins(reservations.blocking),
            "may_reserve_at": reservations.may_reserve_at,
            "text": [to_plain_text(each) for each in reservations.list_sentences()],
        },
        "events": [log_line_to_dict(line) for line in explanation.lines],
    }


def get_evidence_lines(
    row: ClusterVerdict, verdicts: VerdictsAtLogPosition, evidence: VerdictEvidence
) -> list[LogLine]:
    """Return the events on which one cluster's verdict is based, without duplicates.

    The events have the order of `row.basis.facts`.
    """
    keys = ((fact, verdicts.position) for fact in row.basis.facts)
    lines = [evidence[key] for key in keys if key in evidence]
    return list(
        {(line.stream, line.sequence, to_plain_text(line.words)): line for line in lines}.values()
    )


def _decision_to_json(
    verdicts: VerdictsAtLogPosition, evidence: VerdictEvidence
) -> dict[str, object]:
    assert verdicts.line is not None
    return {
        **log_line_to_dict(verdicts.line),
        "based_on": verdicts.position.observations,
        "verdicts": _verdicts_to_json(verdicts, evidence),
    }


def _verdicts_to_json(
    verdicts: VerdictsAtLogPosition, evidence: VerdictEvidence
) -> list[dict[str, object]]:
    return [
        {
            "cluster": row.cluster,
            "verdict": row.verdict,
            "score": row.score,
            "chosen": row.chosen,
            "chosen_because": row.chosen_because,
            "tie": row.tie,
            "text": to_plain_text(row.words),
            "bookings": row.basis.bookings,
            "behind": [
                log_line_to_dict(line) for line in get_evidence_lines(row, verdicts, evidence)
            ],
        }
        for row in verdicts.verdicts
    ]
