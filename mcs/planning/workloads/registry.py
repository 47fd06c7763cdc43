"""The rules for all kinds that mcs knows."""

from __future__ import annotations

from typing import Final

from mcs.planning.workloads import (
    argo,
    autoscalers,
    dask,
    jobset,
    kubeflow_jobs,
    leader_worker_set,
    native,
    podless,
    ray,
    runners,
    spark,
    tekton,
    trainer,
)
from mcs.planning.workloads.manifest_objects import GroupKind
from mcs.planning.workloads.rules import Rule, RuleTable, create_no_pods

RULES: Final[RuleTable] = {
    **native.RULES,
    **autoscalers.RULES,
    **jobset.RULES,
    **kubeflow_jobs.RULES,
    **leader_worker_set.RULES,
    **ray.RULES,
    **trainer.RULES,
    **argo.RULES,
    **dask.RULES,
    **runners.RULES,
    **spark.RULES,
    **tekton.RULES,
}
WORKLOAD_KINDS: Final = frozenset(
    kind for kind, rule in RULES.items() if rule is not create_no_pods
)
"""The kinds whose objects can create pods."""


def find_rule(kind: GroupKind) -> Rule | None:
    """Return the rule for a kind, or None if mcs does not know the kind."""
    return RULES.get(kind) or (create_no_pods if podless.is_known_without_pods(kind) else None)
