"""Finds out whether the pods of a manifest would start now, for `mcs ask` and the web UI."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial

import msgspec

from mcs.planning.ask.results import AskResult, DryRunResult
from mcs.planning.ask.source_cluster import SourceCluster, resolve_source_cluster
from mcs.planning.ask.stages import dry_run_stages
from mcs.planning.workloads.discovery import ManifestContents, find_workloads
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State
from mcs.query.progress import ProgressCallback, QueryProgress, ignore_progress_or_notice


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
        cluster: The source cluster. If it is empty, the first source cluster is used.
        assume_elected: Whether pods count as elected even without the `elect` annotation.
        podless_kinds: Kinds that mcs does not know, and that count as creating no pods.
        on_progress: Receives the progress of reading the objects and of checking the pods.

    Raises:
        BadManifest: The documents contain no workload, or an invalid object.
        BadSettings: The cluster is not a source.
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
    source, templates = resolve_source_cluster(state, cluster), contents.templates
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
    answers = dry_run_stages(state, templates, create_source, report)
    doubtful = [n for n, each in enumerate(answers) if is_unknown[n] and each.waiting_pod_count]
    if doubtful:
        create_source = partial(create_source, assume_elected=True)
        if_elected = dry_run_stages(deserialize_state(snapshot), templates, create_source, report)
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
        f"{result.template.namespace}. If a label does, use --assume-elected. Otherwise, add the "
        "Namespace to the input"
    )
    return msgspec.structs.replace(result, caveats=(*result.caveats, caveat), could_ever_run=True)
