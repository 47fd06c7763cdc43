"""Output of `mcs ask`, as text and as JSON."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from rich.console import Group, RenderableType
from rich.text import Text

from mcs.decisions.reason_text import NO_FORECAST, format_forecast, format_group_verdict
from mcs.names import Keys
from mcs.planning.ask.dry_run import DryRunResult
from mcs.quantities import render
from mcs.text.amounts import format_amount, format_amounts
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import (
    StyledText,
    bad,
    build_text,
    cluster,
    good,
    join_texts,
    quiet,
    to_plain_text,
    wait,
)
from mcs.text.tables import create_table


def render_dry_run(answers: Sequence[DryRunResult], source: str, keys: Keys) -> RenderableType:
    """Render the dry-run results for pods that would be created in cluster `source`."""
    parts: list[RenderableType] = []
    for answer in answers:
        count = answer.template.pods
        pods = f"  {count} pods of " if count > 1 else "  "
        parts += [
            Text(),
            to_rich_text(
                build_text(answer.template.name, quiet(pods), format_amounts(answer.requests))
            ),
        ]
        first, *others = _build_sentences(answer, source, keys)
        parts.append(to_rich_text(build_text("  ", *first)))
        if answer.verdicts:
            table = create_table("cluster", "verdict")
            for row in answer.verdicts:
                table.add_row(
                    to_rich_text(build_text(cluster(row.cluster))), to_rich_text(row.words)
                )
            parts.append(table)
        parts += [to_rich_text(build_text("  ", *sentence)) for sentence in others]
    return Group(*parts, Text())


def convert_dry_run_to_json(
    answers: Sequence[DryRunResult], source: str, keys: Keys
) -> list[dict[str, object]]:
    """Convert dry-run results to JSON data, with the printed sentences under the key `text`."""
    return [
        {
            "name": answer.template.name,
            "namespace": answer.template.metadata["namespace"],
            "pods": answer.template.pods,
            "requests": _render_requests(answer.requests),
            "text": "\n".join(map(to_plain_text, _build_sentences(answer, source, keys))),
            "answer": "starts"
            if not answer.waiting
            else "waits"
            if answer.could_ever_run
            else "never",
            "starts": dict(answer.starts),
            "preempts": dict(sorted(answer.preempts.items())),
            "grows": [
                {"cluster": name, "pool": pool, "pods": pods}
                for (name, pool), pods in sorted(answer.scale_ups.items())
            ],
            "waiting": answer.waiting,
            "verdicts": [
                {"cluster": row.cluster, "verdict": row.verdict, "text": to_plain_text(row.words)}
                for row in answer.verdicts
            ],
            "group": None if answer.group is None else msgspec.to_builtins(answer.group),
            "forecast": None if answer.forecast is None else msgspec.to_builtins(answer.forecast),
            "smaller": None
            if answer.suggested_requests is None
            else _render_requests(answer.suggested_requests),
        }
        for answer in answers
    ]


def _build_sentences(answer: DryRunResult, source: str, keys: Keys) -> list[StyledText]:
    """Return the predicted outcome, followed by any forecast, suggestion and note."""
    sentences = [_describe_outcome(answer)]
    if answer.forecast is not None:
        when = format_forecast(answer.forecast) or NO_FORECAST
        sentences.append(build_text("the last pod " if answer.waiting > 1 else "", wait(when)))
    if answer.suggested_requests is not None:
        sentences.append(
            build_text(good("all would start now"), _describe_smaller_requests(answer))
        )
    if not answer.template.is_elected(keys):
        note = f"this assumes the annotation {keys.elect}; without it, the pod stays in {source}"
        sentences.append(build_text(quiet(note)))
    return sentences


def _describe_outcome(answer: DryRunResult) -> StyledText:
    """Describe how many pods would start, preempt others, wait for new nodes, or keep waiting."""
    parts = []
    if answer.starts:
        where = [
            build_text(_format_count_prefix(answer, n), cluster(at))
            for at, n in sorted(answer.starts.items())
        ]
        parts.append(build_text(good("would start now"), ": ", join_texts(where)))
    if answer.preempts:
        less = [build_text(f"{n} in ", cluster(at)) for at, n in sorted(answer.preempts.items())]
        parts.append(build_text(wait("would preempt lower-priority pods"), ": ", join_texts(less)))
    if answer.scale_ups:
        new = [
            build_text(_format_count_prefix(answer, pods), cluster(name), f" (pool {pool})")
            for (name, pool), pods in sorted(answer.scale_ups.items())
        ]
        parts.append(build_text(wait("would wait for new nodes"), ": ", join_texts(new)))
    if left := answer.waiting - sum(answer.scale_ups.values()):
        many = f"{left} " if answer.template.pods > 1 else ""
        why = f": {format_group_verdict(answer.group)}" if answer.group is not None else ""
        words = (
            wait(f"{many}would wait")
            if answer.could_ever_run
            else bad("no cluster could ever run it")
        )
        parts.append(build_text(words, why))
    # Put a separator before every part, and drop the first separator.
    return tuple(span for part in parts for span in (*build_text("; "), *part))[1:]


def _format_count_prefix(answer: DryRunResult, pods: int) -> str:
    return f"{pods} in " if answer.template.pods > 1 else ""


def _describe_smaller_requests(answer: DryRunResult) -> str:
    assert answer.suggested_requests is not None
    less = [
        name for name, value in answer.suggested_requests.items() if value < answer.requests[name]
    ]
    return " with " + ", ".join(
        f"{format_amount(name, answer.suggested_requests[name])} {name}" for name in less
    )


def _render_requests(requests: dict[str, int]) -> dict[str, str]:
    return {name: render(name, value) for name, value in requests.items()}
