"""Selection of the tolerations that mcs adds to a pod, such as those for tainted GPU nodes."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from mcs.agent.context import AgentContext
from mcs.decisions.capacity.taints import is_tolerated
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PodSpec, TolerationSpec
from mcs.kubernetes.pods.constraints import to_toleration
from mcs.kubernetes.pods.implied_tolerations import find_admission_tolerations


def find_missing_tolerations(
    context: AgentContext, spec: PodSpec, admission_tolerations: Sequence[TolerationSpec] = ()
) -> list[Json]:
    """Return the tolerations to add so that the pod tolerates the taints of this cluster.

    Only tolerations that the pod implies are candidates, for example by requesting a GPU.

    Only taints of this cluster's nodes and node pools count. An admission policy of the cluster
    could refuse the pod for a toleration that it does not need.

    Args:
        context: The context of the agent.
        spec: The spec of the pod.
        admission_tolerations: The tolerations that admission added in the source.
    """
    implied = find_admission_tolerations(spec, admission_tolerations)
    if not implied:
        return []
    taints = {taint for node in context.nodes.real.values() for taint in node.taints}
    taints.update(context.observer.capacity.list_pool_taints())
    declared = tuple(map(to_toleration, spec.tolerations or ()))
    untolerated = [taint for taint in taints if not is_tolerated(taint, declared)]
    return [
        msgspec.to_builtins(toleration)
        for toleration in implied
        if any(is_tolerated(taint, (to_toleration(toleration),)) for taint in untolerated)
    ]
