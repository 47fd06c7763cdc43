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


def render_dry_run(results: Sequence[DryRunResult], source: str, keys: Keys) -> RenderableType:
    """Render the dry-run results for pods that would be created in cluster `source`."""
    parts: list[RenderableType] = []
    for result in results:
        count = result.template.pods
        pods = f"  {count} pods of " if count > 1 else "  "
        parts += [
            Text(),
            to_rich_text(
                build_text(result.template.name, quiet(pods), format_amounts(result.requests))
            ),
        ]
        first, *others = _build_sentences(result, source, keys)
        parts.append(to_rich_text(build_text("  ", *first)))
        if result.verdicts:
            table = create_table("cluster", "verdict")
            for row in result.verdicts:
                table.add_row(
                    to_rich_text(build_text(cluster(row.cluster))), to_rich_text(row.words)
                )
            parts.append(table)
        parts += [to_rich_text(build_text("  ", *sentence)) for sentence in others]
    return Group(*parts, Text())


def convert_dry_run_to_json(
    results: Sequence[DryRunResult], source: str, keys: Keys
) -> list[dict[str, object]]:
    """Convert dry-run results to JSON data, with the printed sentences under the key `text`."""
    return [
        {
            "name": result.template.name,
            "namespace": result.template.metadata["namespace"],
            "pods": result.template.pods,
            "requests": _render_requests(result.requests),
            "text": "\n".join(map(to_plain_text, _build_sentences(result, source, keys))),
            "answer": "starts"
            if not result.waiting_pod_count
            else "waits"
            if result.could_ever_run
            else "never",
            "starts": dict(result.starts),
            "preempts": dict(sorted(result.preempts.items())),
            "grows": [
                {"cluster": name, "pool": pool, "pods": pods}
                for (name, pool), pods in sorted(result.scale_ups.items())
            ],
            "waiting": result.waiting_pod_count,
            "verdicts": [
                {"cluster": row.cluster, "verdict": row.verdict, "text": to_plain_text(row.words)}
                for row in result.verdicts
            ],
            "group": None if result.group is None else msgspec.to_builtins(result.group),
            "forecast": None if result.forecast is None else msgspec.to_builtins(result.forecast),
            "smaller": None
            if result.suggested_requests is None
            else _render_requests(result.suggested_requests),
        }
        for result in results
    ]


def _build_sentences(result: DryRunResult, source: str, keys: Keys) -> list[StyledText]:
    """Return the predicted outcome, followed by any forecast, suggestion and note."""
    sentences = [_describe_outcome(result)]
    if result.forecast is not None:
        when = format_forecast(result.forecast) or NO_FORECAST
        sentences.append(
            build_text("the last pod " if result.waiting_pod_count > 1 else "", wait(when))
        )
    if result.suggested_requests is not None:
        sentences.append(
            build_text(good("all would start now"), _describe_smaller_requests(result))
        )
    if not result.template.is_elected(keys):
        note = (
            f"this assumes the annotation {keys.elect_annotation}; without it, the pod stays in "
            f"{source}"
        )
        sentences.append(build_text(quiet(note)))
    return sentences


def _describe_outcome(result: DryRunResult) -> StyledText:
    """Describe how many pods would start, preempt others, wait for new nodes, or keep waiting."""
    parts = []
    if result.starts:
        where = [
            build_text(_format_count_prefix(result, n), cluster(at))
            for at, n in sorted(result.starts.items())
        ]
        parts.append(build_text(good("would start now"), ": ", join_texts(where)))
    if result.preempts:
        less = [build_text(f"{n} in ", cluster(at)) for at, n in sorted(result.preempts.items())]
        parts.append(build_text(wait("would preempt lower-priority pods"), ": ", join_texts(less)))
    if result.scale_ups:
        new = [
            build_text(_format_count_prefix(result, pods), cluster(name), f" (pool {pool})")
            for (name, pool), pods in sorted(result.scale_ups.items())
        ]
        parts.append(build_text(wait("would wait for new nodes"), ": ", join_texts(new)))
    if left := result.waiting_pod_count - sum(result.scale_ups.values()):
        many = f"{left} " if result.template.pods > 1 else ""
        why = f": {format_group_verdict(result.group)}" if result.group is not None else ""
        words = (
            wait(f"{many}would wait")
            if result.could_ever_run
            else bad("no cluster could ever run it")
        )
        parts.append(build_text(words, why))
    # Put a separator before every part, and drop the first separator.
    return tuple(span for part in parts for span in (*build_text("; "), *part))[1:]


def _format_count_prefix(result: DryRunResult, pods: int) -> str:
    return f"{pods} in " if result.template.pods > 1 else ""


def _describe_smaller_requests(result: DryRunResult) -> str:
    assert result.suggested_requests is not None
    less = [
        name for name, value in result.suggested_requests.items() if value < result.requests[name]
    ]
    return " with " + ", ".join(
        f"{format_amount(name, result.suggested_requests[name])} {name}" for name in less
    )


def _render_requests(requests: dict[str, int]) -> dict[str, str]:
    return {name: render(name, value) for name, value in requests.items()}
