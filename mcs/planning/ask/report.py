"""Output of `mcs ask`, as text and as JSON."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from mcs.lifecycle.reason_text import NO_FORECAST, format_forecast, format_group_verdict
from mcs.planning.ask.results import AskResult, DryRunAnswer, DryRunResult, find_worst_answer
from mcs.planning.workloads.templates import PodTemplate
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

_NO_PODS: Final = "no-pods"
"""The `answer` in the JSON entry of a workload that creates no pods now."""
MAX_PRINTED_SECTIONS: Final = 300
_PRINTING_ORDER: Final = (*reversed(DryRunAnswer), _NO_PODS)
"""The answers from worst to best. If there are too many sections, the worst ones are printed."""


class _Entry(NamedTuple):
    """One section of the report, about a pod template or about an object without a template.

    Attributes:
        name: The name of the template or the object.
        namespace: The namespace of the object.
        result: The result for the template, if there is one.
        stage: The number of the template's stage, if its workflow has several stages.
        caveats: The reasons why mcs cannot tell the answer.
        notes: Assumptions and advice.
    """

    name: str
    namespace: str
    result: DryRunResult | None
    caveats: list[str]
    notes: list[str]
    stage: int | None = None

    @property
    def answer(self) -> str:
        """The short answer in the JSON output."""
        answers = [self.result.answer] if self.result else []
        if self.caveats:
            answers.append(DryRunAnswer.UNKNOWN)
        return find_worst_answer(answers) if answers else _NO_PODS


class AskReportSection(msgspec.Struct, frozen=True, kw_only=True):
    """The printed text about one pod template or object.

    Attributes:
        heading: The name, the number of pods and their requests.
        outcome: The caveats and the predicted outcome.
        verdicts: Pairs of a cluster and its verdict, which explain the outcome.
        remarks: The forecast, the suggested requests and the notes.
    """

    heading: StyledText
    outcome: list[StyledText]
    verdicts: list[tuple[str, StyledText]]
    remarks: list[StyledText]


class AskReport(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that `mcs ask` prints. The query server sends this struct to the command.

    Attributes:
        answer: The short answer for the whole input, which determines the exit code.
        sections: The sections of the text output.
        footnotes: The last lines of the text output, about the objects that have no section.
        data: The JSON output.
    """

    answer: DryRunAnswer
    sections: list[AskReportSection]
    footnotes: list[StyledText]
    data: list[dict[str, object]]


def build_ask_report(result: AskResult) -> AskReport:
    """Describe the result of `mcs ask` in sentences and as JSON data."""
    sections, footnotes = [], []
    shown = set[tuple[str, str, str]]()
    printed, omitted = _select_printed_entries(_list_entries(result))
    for full_entry in printed:
        # The templates of one object often have the same notes, which are printed only once.
        owner = (full_entry.name.partition(" ")[0], full_entry.namespace)
        entry = full_entry._replace(notes=[n for n in full_entry.notes if (*owner, n) not in shown])
        shown.update((*owner, note) for note in entry.notes)
        sections.append(_build_section(entry))
    if omitted:
        counts = ", ".join(f"{answer} ({n:,})" for answer, n in omitted.items())
        footnotes.append(build_text(f"further answers: {counts}. To see them, use -o json"))
    if result.other_kinds:
        kinds = ", ".join(f"{kind} ({n})" for kind, n in sorted(result.other_kinds.items()))
        footnotes.append(build_text(quiet(f"objects that create no pods: {kinds}")))
    data = convert_dry_run_to_json(result)
    return AskReport(answer=result.answer, sections=sections, footnotes=footnotes, data=data)


def render_ask_report(report: AskReport) -> RenderableType:
    """Render the report of `mcs ask` for a terminal."""
    parts: list[RenderableType] = []
    for section in report.sections:
        parts += [Text(), to_rich_text(section.heading)]
        parts += [Padding.indent(to_rich_text(each), 2) for each in section.outcome]
        if section.verdicts:
            table = create_table("CLUSTER", "VERDICT")
            for name, words in section.verdicts:
                table.add_row(to_rich_text(build_text(cluster(name))), to_rich_text(words))
            parts.append(Padding.indent(table, 2))
        parts += [Padding.indent(to_rich_text(each), 2) for each in section.remarks]
    for footnote in report.footnotes:
        parts += [Text(), to_rich_text(footnote)]
    return Group(*parts, Text())


def convert_dry_run_to_json(report: AskResult) -> list[dict[str, object]]:
    """Convert the result to JSON data, with the printed sentences under the key `text`.

    All entries have the same keys, including the entries for objects without pods.
    """
    return [_convert_entry(entry) for entry in _list_entries(report)]


def _build_section(entry: _Entry) -> AskReportSection:
    # The sentences begin with the caveats and then the outcome.
    sentences, outcome_length = list(_build_sentences(entry)), len(entry.caveats) + 1
    verdicts = entry.result.verdicts if entry.result else ()
    return AskReportSection(
        heading=_build_heading(entry),
        outcome=sentences[:outcome_length],
        verdicts=[(row.cluster, row.words) for row in verdicts],
        remarks=sentences[outcome_length:],
    )


def _select_printed_entries(entries: Sequence[_Entry]) -> tuple[list[_Entry], Counter[str]]:
    """Return the sections with the worst answers in their original order, and count the others."""
    ranked = sorted(range(len(entries)), key=lambda n: _PRINTING_ORDER.index(entries[n].answer))
    printed, omitted = ranked[:MAX_PRINTED_SECTIONS], ranked[MAX_PRINTED_SECTIONS:]
    return [entries[n] for n in sorted(printed)], Counter(entries[n].answer for n in omitted)


def _list_entries(report: AskResult) -> list[_Entry]:
    """Return the sections of the report.

    A note about an object goes into the section of the object's first template, if it has one.
    """
    entries = []
    by_object: dict[tuple[str, str], _Entry] = {}
    staged = {each.template.workflow for each in report.answers if each.template.stage}
    for result in report.answers:
        name, namespace = result.template.name, result.template.namespace
        stage = result.template.stage + 1 if result.template.workflow in staged else None
        entries.append(_Entry(name, namespace, result, [*result.caveats], [*result.notes], stage))
        by_object.setdefault((result.template.object_title, namespace), entries[-1])

    def find_entry(name: str, namespace: str) -> _Entry:
        if (name, namespace) not in by_object:
            entries.append(_Entry(name, namespace, None, [], []))
        return by_object.setdefault((name, namespace), entries[-1])

    for skipped in report.skipped:
        find_entry(skipped.name, skipped.namespace).caveats.append(skipped.reason)
    for note in report.notes:
        find_entry(note.name, note.namespace).notes.append(note.text)
    return entries


def _convert_entry(entry: _Entry) -> dict[str, object]:
    result = entry.result or DryRunResult(
        template=PodTemplate(entry.name, 0, {}, {}), requests={}, starts={}, is_elected=False
    )
    return {
        "name": entry.name,
        "namespace": entry.namespace,
        "pods": result.template.pods,
        "requests": _render_requests(result.requests),
        "text": "\n".join(map(to_plain_text, _build_sentences(entry))),
        "answer": entry.answer,
        "starts": dict(result.starts),
        "preempts": dict(sorted(result.preempts.items())),
        "grows": [
            {"cluster": name, "pool": pool, "pods": pods}
            for (name, pool), pods in sorted(result.scale_ups.items())
        ],
        "waiting": result.waiting_pod_count,
        "verdicts": [
            {
                "cluster": row.cluster,
                "verdict": row.verdict,
                "text": to_plain_text(row.words),
                "never": row.cluster in result.impossible_clusters,
            }
            for row in result.verdicts
        ],
        "group": msgspec.to_builtins(result.group),
        "forecast": msgspec.to_builtins(result.forecast),
        "smaller": None
        if result.suggested_requests is None
        else _render_requests(result.suggested_requests),
        "elected": result.is_elected,
        "claims": dict(result.claims),
        "stage": entry.stage,
        "caveats": entry.caveats,
        "notes": entry.notes,
    }


def _build_heading(entry: _Entry) -> StyledText:
    if entry.result is None:
        return build_text(entry.name)
    count, requests = entry.result.template.pods, entry.result.requests
    stage = f"stage {entry.stage}, " if entry.stage else ""
    if not any(requests.values()):
        pods = f"{count} pods with " if count > 1 else ""
        return build_text(entry.name, quiet(f"  {stage}{pods}no requests"))
    pods = f"{count} pods of " if count > 1 else ""
    return build_text(entry.name, quiet(f"  {stage}{pods}"), format_amounts(requests))


def _build_sentences(entry: _Entry) -> Iterator[StyledText]:
    """Yield the predicted outcome, followed by any forecast, suggestion and note."""
    for caveat in entry.caveats:
        yield build_text(bad("cannot tell"), f": {caveat}")
    result = entry.result
    if result is not None and (outcome := _describe_outcome(result)):
        yield build_text("apart from that, " if entry.caveats else "", outcome)
    yield from map(build_text, result.advice if result else ())
    if result is not None and result.forecast is not None:
        when = format_forecast(result.forecast) or NO_FORECAST
        yield build_text("the last pod " if result.waiting_pod_count > 1 else "", wait(when))
    if result is not None and result.suggested_requests is not None:
        yield build_text(good("all would start now"), _describe_smaller_requests(result))
    # A note is easy to miss, so it is highlighted if it may be the reason why pods do not start.
    style = wait if result and result.waiting_pod_count and not result.is_elected else quiet
    for note in entry.notes:
        yield build_text(style(note))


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
        parts.append(_describe_waiting_pods(result, left))
    if not result.template.pods:
        parts.append(build_text("no node matches, so it creates no pods now"))
    return join_texts(parts, "; ")


def _describe_waiting_pods(result: DryRunResult, count: int) -> StyledText:
    many = f"{count} " if result.template.pods > 1 else ""
    if result.could_ever_run:
        why = f": {format_group_verdict(result.group)}" if result.group is not None else ""
        return build_text(wait(f"{many}would wait"), why)
    if result.oversized_group:
        why = f": the group of {result.oversized_group} pods does not fit even into empty clusters"
        return build_text(bad(f"{many}could never start"), why)
    if result.is_elected and count == result.template.pods:
        return build_text(bad("no cluster could ever run it"))
    return build_text(bad(f"{many}could never start"))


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
