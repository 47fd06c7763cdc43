"""Dry runs for the stages of workflows, whose pods do not all run at the same time."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from itertools import count
from typing import Final

from mcs.errors import BadManifest
from mcs.planning.ask.dry_run import MAX_SUGGESTIONS, dry_run_pods
from mcs.planning.ask.results import DryRunResult
from mcs.planning.ask.source_cluster import SourceCluster
from mcs.planning.workloads.templates import PodTemplate
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State

MAX_REPEATED_PODS: Final = 20_000
"""The limit on the number of later stages multiplied by the number of pods outside workflows.

The dry run of each later stage has to place those pods again.
"""


def dry_run_stages(
    state: State,
    templates: Sequence[PodTemplate],
    create_source: Callable[[State], SourceCluster],
    on_progress: Callable[[int], None],
    *,
    is_brief: bool = False,
) -> list[DryRunResult]:
    """Return a result for each template. This function modifies `state`.

    The first stages of all workflows start together with the other pods. Each later stage gets its
    own copy of the current state, and shares it only with the pods that belong to no workflow.
    A claim stays in the cluster in which an earlier stage has provisioned it.
    `on_progress` receives the number of templates that have been judged so far. `is_brief` leaves
    out forecasts and suggestions.

    Raises:
        BadManifest, BadGroup, BadQuantity: The pods would be rejected, or there are too many.
    """
    first, later = list[int](), defaultdict[tuple[str, int], list[int]](list)
    for index, template in enumerate(templates):
        (later[template.workflow, template.stage] if template.stage else first).append(index)
    others = [template for template in templates if not template.workflow]
    other_pods = sum(template.pods for template in others)
    if len(later) * other_pods > MAX_REPEATED_PODS:
        raise BadManifest(
            f"the manifest has {len(later):,} later workflow stages and {other_pods:,} other pods, "
            f"but the limit on their product is {MAX_REPEATED_PODS:,}: check the workflows "
            "separately"
        )
    snapshot = serialize_state(state) if later else b""
    results: dict[int, DryRunResult] = {}
    judged, suggestions_left = count(1), 0 if is_brief else MAX_SUGGESTIONS
    provisioned: dict[ClaimKey, str] = {}
    for indexes in (first, *later.values()):
        copy = state if indexes is first else deserialize_state(snapshot)
        source = create_source(copy)
        for key, cluster in provisioned.items():
            source.volumes.provision(key, cluster)
        answers = dry_run_pods(
            copy,
            [templates[index] for index in indexes],
            source,
            alongside=() if indexes is first else others,
            max_suggestions=suggestions_left,
            with_forecast=not is_brief,
            on_result=lambda: on_progress(next(judged)),
        )
        provisioned = source.volumes.provisioned
        suggestions_left -= sum(bool(each.verdicts) for each in answers)
        results |= zip(indexes, answers, strict=True)
    return [results[index] for index in range(len(templates))]
