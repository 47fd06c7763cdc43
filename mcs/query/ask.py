"""Finds out whether the pods of a manifest would start now, for `mcs ask` and the web UI."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.planning.ask.results import AskResult, DryRunAnswer, DryRunResult
from mcs.planning.ask.source_cluster import (
    ASSUME_ELECTED_ADVICE,
    SourceCluster,
    list_possible_sources,
)
from mcs.planning.ask.stages import dry_run_stages
from mcs.planning.workloads.discovery import ManifestContents, find_workloads
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State
from mcs.query.progress import ProgressCallback, QueryProgress, ignore_progress_or_notice

_OUTCOMES: Final = {
    DryRunAnswer.STARTS: "would start",
    DryRunAnswer.WAITS: "would wait",
    DryRunAnswer.UNKNOWN: "might not start",
    DryRunAnswer.NEVER: "could never start",
}


def simulate_submission(
    state: State,
    documents: Sequence[object],
    *,
    namespace: str,
    cluster: str,
    assume_elected: bool = False,
    podless_kinds: Collection[str] = (),
    on_progress: ProgressCallback = ignore_progress_or_notice,
) -> AskResult:
    """Simulate creating the pods that manifests describe. This function modifies `state`.

    Args:
        state: A state that the caller does not need afterwards.
        documents: Kubernetes objects.
        namespace: The namespace for objects that do not specify one.
        cluster: The source cluster. If it is empty, all sources must give the same answer.
        assume_elected: Whether pods count as elected even without the `elect` annotation.
        podless_kinds: Kinds that mcs does not know, and that count as creating no pods.
        on_progress: Receives the progress of reading the objects and of checking the pods.

    Raises:
        BadManifest: The documents contain no workload, or an invalid object.
        BadSettings: `cluster` is not a source, or it is empty and the sources' answers differ.
    """
    contents = discover_pods(documents, namespace, podless_kinds, on_progress)
    return simulate_pods(
        state, contents, cluster=cluster, assume_elected=assume_elected, on_progress=on_progress
    )


def discover_pods(
    documents: Sequence[object],
    namespace: str,
    podless_kinds: Collection[str],
    on_progress: ProgressCallback,
) -> ManifestContents:
    """Run the first step of `simulate_submission`, which does not need the event log."""

    def report(done: int, total: int) -> None:
        on_progress(QueryProgress("reading", done, total, "objects"))

    return find_workloads(documents, namespace, podless_kinds, report)


def simulate_pods(
    state: State,
    contents: ManifestContents,
    *,
    cluster: str,
    assume_elected: bool,
    on_progress: ProgressCallback = ignore_progress_or_notice,
    own_namespace_only: bool = False,
) -> AskResult:
    """Run the second step of `simulate_submission`. This function modifies `state`.

    With `own_namespace_only`, the result reveals nothing about the namespaces in which the manifest
    creates no pods.
    """
    simulate = partial(
        _simulate_in_source,
        contents=contents,
        assume_elected=assume_elected,
        on_progress=on_progress,
        own_namespace_only=own_namespace_only,
    )
    first, *others = sources = list_possible_sources(state, cluster)
    snapshot = serialize_state(state) if others else b""
    result, differing = simulate(state, first), set[int]()
    for source in others:
        answers = simulate(deserialize_state(snapshot), source, is_brief=True).answers
        for index, (shown, other) in enumerate(zip(result.answers, answers, strict=True)):
            if shown.answer != other.answer:
                raise BadSettings(
                    f"the answer depends on the source cluster ({shown.template.name} "
                    f"{_OUTCOMES[shown.answer]} if created in {first}, but "
                    f"{_OUTCOMES[other.answer]} if created in {source}): choose one of "
                    f"{', '.join(sources)} as the source cluster (in the CLI, with --cluster)"
                )
            if (shown.starts, shown.notes, shown.advice) != (
                other.starts,
                other.notes,
                other.advice,
            ):
                differing.add(index)
    note = f"every source cluster gives this answer, but the details apply only to {first}"
    for index in differing:
        shown = result.answers[index]
        result.answers[index] = msgspec.structs.replace(shown, notes=(*shown.notes, note))
    return result


def _simulate_in_source(
    state: State,
    source: str,
    *,
    contents: ManifestContents,
    assume_elected: bool,
    on_progress: ProgressCallback,
    own_namespace_only: bool,
    is_brief: bool = False,
) -> AskResult:
    templates = contents.templates
    create_source = partial(
        SourceCluster,
        name=source,
        objects=contents.objects,
        assume_elected=assume_elected,
        visible_namespaces={each.namespace for each in templates} if own_namespace_only else None,
    )

    def report(done: int) -> None:
        on_progress(QueryProgress("checking", done, len(templates), "pod templates"))

    is_unknown = list(map(create_source(state).is_election_unknown, templates))
    snapshot = serialize_state(state) if any(is_unknown) else b""
    answers = dry_run_stages(state, templates, create_source, report, is_brief=is_brief)
    doubtful = [n for n, each in enumerate(answers) if is_unknown[n] and each.waiting_pod_count]
    if doubtful:
        create_source = partial(create_source, assume_elected=True)
        if_elected = dry_run_stages(
            deserialize_state(snapshot), templates, create_source, report, is_brief=True
        )
        for index in doubtful:
            if if_elected[index].answer != answers[index].answer:
                answers[index] = _mark_election_as_unknown(answers[index])
    return AskResult(
        answers=answers,
        source=source,
        skipped=contents.skipped,
        notes=contents.notes,
        other_kinds=contents.podless_kinds,
    )


def _mark_election_as_unknown(result: DryRunResult) -> DryRunResult:
    """Add the caveat that the result depends on a namespace label which the event log lacks."""
    caveat = (
        f"the event log is too old to show whether a label elects namespace "
        f"{result.template.namespace}. If a label does, {ASSUME_ELECTED_ADVICE}. Otherwise, add "
        "the Namespace to the input"
    )
    return msgspec.structs.replace(result, caveats=(*result.caveats, caveat), could_ever_run=True)
