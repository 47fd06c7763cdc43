"""Formats the output of `mcs check -n NAMESPACE`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from mcs.install.checks.consent.abilities import (
    ABILITIES,
    RUN_PODS,
    AbilityResult,
    can_run_remotely,
)
from mcs.install.checks.consent.findings import GrantState
from mcs.text.styled_text import StyledText, bad, build_text, command, good, quiet, verb, wait

_STYLES: Final = {GrantState.GRANTED: good, GrantState.MISSING: bad, GrantState.UNUSED: quiet}
_ABILITY_WIDTH: Final = max(map(len, ABILITIES)) + 2
_STATE_WIDTH: Final = max(map(len, GrantState)) + 2


def format_consent_report(namespace: str, results: Sequence[AbilityResult]) -> list[StyledText]:
    """Format a block for each source and target, followed by a summary."""
    lines: list[StyledText] = []
    for (source, target), group in groupby(results, lambda each: (each.source, each.target)):
        rows = list(group)
        if all(row.state is GrantState.UNKNOWN for row in rows):
            rows = [rows[0]._replace(ability="all abilities")]
        lines.append(build_text(verb(f"Source {source}, target {target}")))
        lines += [*(line for row in rows for line in _format_result(row)), ()]
    if not results:
        return [build_text(bad("Found no source with another cluster as its target"))]
    pairs = [f"from {each.source} in {each.target}" for each in results if can_run_remotely([each])]
    summary = (
        good(f"Namespace {namespace} can run pods {', '.join(pairs)}.")
        if pairs
        else bad(f"No other cluster is known to accept the pods of namespace {namespace}.")
    )
    advice = f"Only `{RUN_PODS}` is required. Grant another ability only if your workloads need it."
    return [*lines, build_text(summary), build_text(advice)]


def consent_to_json(results: Sequence[AbilityResult]) -> list[dict[str, object]]:
    """Convert the results to the objects that `mcs check -n NAMESPACE -o json` prints."""
    return [
        {
            "source": result.source,
            "target": result.target,
            "ability": result.ability,
            "state": result.state,
            "findings": [{"cluster": name, **each._asdict()} for name, each in result.findings],
        }
        for result in results
    ]


def _format_result(result: AbilityResult) -> Iterator[StyledText]:
    style = _STYLES.get(result.state, wait)
    start = build_text(
        result.ability.ljust(_ABILITY_WIDTH), style(result.state.ljust(_STATE_WIDTH))
    )
    # Print the finding that determines the state first. Otherwise, a label that exists could appear
    # next to the word "missing".
    for cluster, finding in sorted(result.findings, key=lambda each: each[1].state != result.state):
        note = "" if finding.state is result.state else f" ({finding.state})"
        yield build_text("  ", start, f"{cluster}{note}: {finding.text}")
        yield from (build_text("      ", command(each)) for each in finding.commands)
        start = build_text(" " * (_ABILITY_WIDTH + _STATE_WIDTH))
