"""Compares a federation with separate clusters: the figures that ``mcs estimate`` prints."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn

from mcs.planning.estimate.compaction import Compaction, compact
from mcs.planning.estimate.measures import Measures, measure
from mcs.planning.growth import Growth
from mcs.planning.playback import Playback, play
from mcs.planning.workload import Workload
from mcs.text.decision_text import reasons_words
from mcs.text.phrases import plain

FEDERATION: Final = "federation"
SEPARATE: Final = "separate"


class Summary(msgspec.Struct, frozen=True, kw_only=True):
    """What was played; ``clusters``: number of nodes by name."""

    name: str
    clusters: dict[str, int]
    pods: int
    notes: tuple[str, ...]


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """The measures of one playback. ``clusters``: ``FEDERATION`` or ``SEPARATE``; ``growing``:
    whether they could buy machines; ``reasons``: why pods are unschedulable, with their number.
    """

    clusters: str
    policy: str
    measures: Measures
    reasons: dict[str, int]
    growing: bool = False


class NodesNeeded(msgspec.Struct, frozen=True, kw_only=True):
    """How few nodes are enough under a policy."""

    policy: str
    nodes: Compaction


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """All results; as JSON, the output for programs."""

    workload: Summary
    playbacks: list[Row]
    nodes_needed: list[NodesNeeded]


def compare(
    workload: Workload,
    policies: Sequence[str],
    growth: Growth,
    *,
    separate: bool,
    trials: int,
    seed: int,
) -> Comparison:
    """Play a workload as a federation under each policy, and (``separate``) as separate clusters;
    each also with its node pools, if there are any. Then find how few nodes are enough, with
    ``trials`` shuffles. Shows progress on stderr.
    """
    kinds = [(FEDERATION, policy) for policy in policies]
    if separate:
        kinds.insert(0, (SEPARATE, policies[0]))
    growths = (Growth(), growth) if growth.pools else (Growth(),)
    playbacks = [(*kind, each) for kind in kinds for each in growths]
    rows, needed = [], []
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True) as progress:
        for clusters, policy, grows in playbacks:
            task = progress.add_task(f"{clusters}, {policy}", total=len(workload.pods))
            advance, apart = partial(progress.advance, task), clusters == SEPARATE
            played = play(workload, policy, separate=apart, growth=grows, progress=advance)
            progress.remove_task(task)
            row = Row(
                clusters=clusters,
                policy=policy,
                measures=measure(played),
                reasons=_reasons(played),
                growing=bool(grows.pools),
            )
            rows.append(row)
        for policy in policies if trials else ():
            task = progress.add_task(f"nodes needed, {policy}", total=None)
            advance = partial(progress.advance, task)
            nodes = compact(workload, policy, seed=seed, trials=trials, progress=advance)
            progress.remove_task(task)
            needed.append(NodesNeeded(policy=policy, nodes=nodes))
    summary = Summary(
        name=workload.name,
        clusters={cluster.name: len(cluster.nodes) for cluster in workload.clusters},
        pods=len(workload.pods),
        notes=workload.notes,
    )
    return Comparison(workload=summary, playbacks=rows, nodes_needed=needed)


def _reasons(played: Playback) -> dict[str, int]:
    texts = Counter(plain(reasons_words(reasons)) for _, reasons in played.unschedulable)
    return dict(texts.most_common())
