"""Output of `mcs ask`, as text and as JSON."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
from rich.console import Group, RenderableType
from rich.text import Text

from mcs.decisions.reason_text import NO_FORECAST, forecast_text, group_text
from mcs.names import Keys
from mcs.planning.ask.trial import Answer
from mcs.quantities import render
from mcs.text.amounts import amount, amounts
from mcs.text.phrases import Phrase, bad, cluster, good, listed, phrase, plain, quiet, wait
from mcs.text.styles import paint
from mcs.text.tables import table_of


def answer_view(answers: Sequence[Answer], source: str, keys: Keys) -> RenderableType:
    """Render the dry-run results for pods that would be created in cluster `source`."""
    parts: list[RenderableType] = []
    for answer in answers:
        count = answer.template.pods
        pods = f"  {count} pods of " if count > 1 else "  "
        parts += [
            Text(),
            paint(phrase(answer.template.name, quiet(pods), amounts(answer.requests))),
        ]
        first, *others = _build_sentences(answer, source, keys)
        parts.append(paint(phrase("  ", *first)))
        if answer.verdicts:
            table = table_of("cluster", "verdict")
            for row in answer.verdicts:
                table.add_row(paint(phrase(cluster(row.cluster))), paint(row.words))
            parts.append(table)
        parts += [paint(phrase("  ", *sentence)) for sentence in others]
    return Group(*parts, Text())


def answer_data(answers: Sequence[Answer], source: str, keys: Keys) -> list[dict[str, object]]:
    """Convert dry-run results to JSON data, with the printed sentences under the key `text`."""
    return [
        {
            "name": answer.template.name,
            "namespace": answer.template.metadata["namespace"],
            "pods": answer.template.pods,
            "requests": _render_requests(answer.requests),
            "text": "\n".join(map(plain, _build_sentences(answer, source, keys))),
            "answer": "starts" if not answer.waiting else "waits" if answer.ever else "never",
            "starts": dict(answer.starts),
            "preempts": dict(sorted(answer.preempts.items())),
            "grows": [
                {"cluster": name, "pool": pool, "pods": pods}
                for (name, pool), pods in sorted(answer.grows.items())
            ],
            "waiting": answer.waiting,
            "verdicts": [
                {"cluster": row.cluster, "verdict": row.verdict, "text": plain(row.words)}
                for row in answer.verdicts
            ],
            "group": None if answer.group is None else msgspec.to_builtins(answer.group),
            "forecast": None if answer.forecast is None else msgspec.to_builtins(answer.forecast),
            "smaller": None if answer.smaller is None else _render_requests(answer.smaller),
        }
        for answer in answers
    ]


def _build_sentences(answer: Answer, source: str, keys: Keys) -> list[Phrase]:
    """Return the predicted outcome, followed by any forecast, suggestion and note."""
    sentences = [_describe_outcome(answer)]
    if answer.forecast is not None:
        when = forecast_text(answer.forecast) or NO_FORECAST
        sentences.append(phrase("the last pod " if answer.waiting > 1 else "", wait(when)))
    if answer.smaller is not None:
        sentences.append(phrase(good("all would start now"), _describe_smaller_requests(answer)))
    if not answer.template.elected(keys):
        note = f"this assumes the annotation {keys.elect}; without it, the pod stays in {source}"
        sentences.append(phrase(quiet(note)))
    return sentences


def _describe_outcome(answer: Answer) -> Phrase:
    """Describe how many pods would start, preempt others, wait for new nodes, or keep waiting."""
    parts = []
    if answer.starts:
        where = [
            phrase(_format_count_prefix(answer, n), cluster(at))
            for at, n in sorted(answer.starts.items())
        ]
        parts.append(phrase(good("would start now"), ": ", listed(where)))
    if answer.preempts:
        less = [phrase(f"{n} in ", cluster(at)) for at, n in sorted(answer.preempts.items())]
        parts.append(phrase(wait("would preempt lower-priority pods"), ": ", listed(less)))
    if answer.grows:
        new = [
            phrase(_format_count_prefix(answer, pods), cluster(name), f" (pool {pool})")
            for (name, pool), pods in sorted(answer.grows.items())
        ]
        parts.append(phrase(wait("would wait for new nodes"), ": ", listed(new)))
    if left := answer.waiting - sum(answer.grows.values()):
        many = f"{left} " if answer.template.pods > 1 else ""
        why = f": {group_text(answer.group)}" if answer.group is not None else ""
        words = wait(f"{many}would wait") if answer.ever else bad("no cluster could ever run it")
        parts.append(phrase(words, why))
    # Put a separator before every part, and drop the first separator.
    return tuple(span for part in parts for span in (*phrase("; "), *part))[1:]


def _format_count_prefix(answer: Answer, pods: int) -> str:
    return f"{pods} in " if answer.template.pods > 1 else ""


def _describe_smaller_requests(answer: Answer) -> str:
    assert answer.smaller is not None
    less = [name for name, value in answer.smaller.items() if value < answer.requests[name]]
    return " with " + ", ".join(f"{amount(name, answer.smaller[name])} {name}" for name in less)


def _render_requests(requests: dict[str, int]) -> dict[str, str]:
    return {name: render(name, value) for name, value in requests.items()}
