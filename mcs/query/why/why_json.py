"""Formats ``mcs why --json``: the same data as ``why_table``."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from mcs.decisions.verdict_basis import Fact
from mcs.query.cache.fact_sources import Position
from mcs.query.why.explanation import Explanation, VerdictsAtPosition
from mcs.text.amounts import format_iso_time
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.log_lines import LogLine, log_line_to_dict
from mcs.text.styled_text import to_plain_text

Behind = Mapping[tuple[Fact, Position], LogLine]
"""The lines behind facts, by fact and position."""


def why_data(story: Explanation, behind: Behind) -> dict[str, object]:
    """The output of ``mcs why --json`` for one pod."""
    named = story.named
    return {
        "cluster": named.cluster,
        "namespace": named.namespace,
        "name": named.name,
        "uid": story.uid,
        "time": format_iso_time(story.time_ns),
        "decision": story.now.position.decision,
        "observation": story.now.position.observation,
        "standing": to_plain_text(story.standing),
        "forecast": None if story.forecast is None else msgspec.to_builtins(story.forecast),
        "verdicts": _verdicts(story.now, behind),
        "decided": None if story.moment is None else _decided(story.moment, behind),
        "events": [log_line_to_dict(line) for line in story.lines],
    }


def lines_behind(row: ClusterVerdict, moment: VerdictsAtPosition, behind: Behind) -> list[LogLine]:
    """The events on which a verdict is based, each once, in the order of its facts."""
    keys = ((fact, moment.position) for fact in row.basis.facts)
    lines = [behind[key] for key in keys if key in behind]
    return list(
        {(line.stream, line.sequence, to_plain_text(line.words)): line for line in lines}.values()
    )


def _decided(moment: VerdictsAtPosition, behind: Behind) -> dict[str, object]:
    assert moment.line is not None
    return {
        **log_line_to_dict(moment.line),
        "based_on": moment.position.observation,
        "verdicts": _verdicts(moment, behind),
    }


def _verdicts(moment: VerdictsAtPosition, behind: Behind) -> list[dict[str, object]]:
    return [
        {
            "cluster": row.cluster,
            "verdict": row.verdict,
            "score": row.score,
            "chosen": row.chosen,
            "tie": row.tie,
            "text": to_plain_text(row.words),
            "bookings": row.basis.bookings,
            "behind": [log_line_to_dict(line) for line in lines_behind(row, moment, behind)],
        }
        for row in moment.verdicts
    ]
