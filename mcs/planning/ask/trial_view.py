"""Formats the answers of ``mcs ask``, as text and as JSON."""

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
    """All answers as text; ``source``: where the pods would be created."""
    parts: list[RenderableType] = []
    for answer in answers:
        count = answer.template.pods
        pods = f"  {count} pods of " if count > 1 else "  "
        parts += [
            Text(),
            paint(phrase(answer.template.name, quiet(pods), amounts(answer.requests))),
        ]
        first, *others = _sentences(answer, source, keys)
        parts.append(paint(phrase("  ", *first)))
        if answer.verdicts:
            table = table_of("cluster", "verdict")
            for row in answer.verdicts:
                table.add_row(paint(phrase(cluster(row.cluster))), paint(row.words))
            parts.append(table)
        parts += [paint(phrase("  ", *each)) for each in others]
    return Group(*parts, Text())


def answer_data(answers: Sequence[Answer], source: str, keys: Keys) -> list[dict[str, object]]:
    """All answers as JSON. ``text`` has the sentences of ``answer_view``, one a line."""
    return [
        {
            "name": each.template.name,
            "namespace": each.template.metadata["namespace"],
            "pods": each.template.pods,
            "requests": _rendered(each.requests),
            "text": "\n".join(map(plain, _sentences(each, source, keys))),
            "answer": "starts" if not each.waiting else "waits" if each.ever else "never",
            "starts": dict(each.starts),
            "preempts": dict(sorted(each.preempts.items())),
            "grows": [
                {"cluster": name, "pool": pool, "pods": pods}
                for (name, pool), pods in sorted(each.grows.items())
            ],
            "waiting": each.waiting,
            "verdicts": [
                {"cluster": row.cluster, "verdict": row.verdict, "text": plain(row.words)}
                for row in each.verdicts
            ],
            "group": None if each.group is None else msgspec.to_builtins(each.group),
            "forecast": None if each.forecast is None else msgspec.to_builtins(each.forecast),
            "smaller": None if each.smaller is None else _rendered(each.smaller),
        }
        for each in answers
    ]


def _sentences(answer: Answer, source: str, keys: Keys) -> list[Phrase]:
    """What would happen; then when the last pod starts, and what to know or to change."""
    found = [_words(answer)]
    if answer.forecast is not None:
        when = forecast_text(answer.forecast) or NO_FORECAST
        found.append(phrase("the last one " if answer.waiting > 1 else "", wait(when)))
    if answer.smaller is not None:
        found.append(phrase(good("all would start now"), _smaller(answer)))
    if not answer.template.elected(keys):
        note = f"as if it had the annotation {keys.elect}; without it, it stays in {source}"
        found.append(phrase(quiet(note)))
    return found


def _words(answer: Answer) -> Phrase:
    """How many would start, and preempt others, would wait for new nodes, and would wait."""
    parts = []
    if answer.starts:
        where = [phrase(_many(answer, n), cluster(at)) for at, n in sorted(answer.starts.items())]
        parts.append(phrase(good("would start now"), ": ", listed(where)))
    if answer.preempts:
        less = [phrase(f"{n} in ", cluster(at)) for at, n in sorted(answer.preempts.items())]
        parts.append(phrase(wait("would preempt less important pods"), ": ", listed(less)))
    if answer.grows:
        new = [
            phrase(_many(answer, pods), cluster(name), f" (pool {pool})")
            for (name, pool), pods in sorted(answer.grows.items())
        ]
        parts.append(phrase(wait("would wait for new nodes"), ": ", listed(new)))
    if left := answer.waiting - sum(answer.grows.values()):
        many = f"{left} " if answer.template.pods > 1 else ""
        why = f": {group_text(answer.group)}" if answer.group is not None else ""
        words = wait(f"{many}would wait") if answer.ever else bad("no cluster could ever run it")
        parts.append(phrase(words, why))
    return tuple(span for each in parts for span in (*phrase("; "), *each))[1:]


def _many(answer: Answer, pods: int) -> str:
    return f"{pods} in " if answer.template.pods > 1 else ""


def _smaller(answer: Answer) -> str:
    assert answer.smaller is not None
    less = [name for name, each in answer.smaller.items() if each < answer.requests[name]]
    return " with " + ", ".join(f"{amount(name, answer.smaller[name])} {name}" for name in less)


def _rendered(requests: dict[str, int]) -> dict[str, str]:
    return {name: render(name, value) for name, value in requests.items()}
