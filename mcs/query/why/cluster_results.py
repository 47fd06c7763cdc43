"""Classifies each cluster's verdict on a Pending pod, and ranks the clusters for `mcs why`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from mcs.decisions.capacity.node_fit import fits_empty_node
from mcs.events.decisions import Excluded, Exclusion, Fits, Insufficient, Verdict
from mcs.lifecycle.local_wait import is_lasting_exclusion
from mcs.planning.ask.empty_federation import assume_healthy
from mcs.planning.ask.mistakes import TIED_ELSEWHERE
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.query.why.answer import ClusterAnswer, ClusterResult
from mcs.query.why.shortage import SuitableNode, list_suitable_nodes
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.oversized_requests import correct_older_verdicts
from mcs.text.styled_text import to_plain_text

_CORDONS: Final = frozenset({Exclusion.CLUSTER_CORDONED, Exclusion.VIRTUAL_NODE_CORDONED})
_RANKS: Final = {result: rank for rank, result in enumerate(ClusterResult)}


class ClassifiedVerdict(NamedTuple):
    """A cluster's verdict on a pod, together with its category, such as Full or TooSmall.

    Attributes:
        nodes: The nodes on which the pod would fit if they were empty. They are listed only for the
            categories Full and Reserved.
    """

    row: ClusterVerdict
    result: ClusterResult
    text: str
    nodes: Sequence[SuitableNode] = ()

    @property
    def name(self) -> str:
        """The name of the cluster."""
        return self.row.cluster

    @property
    def is_pod_tied_elsewhere(self) -> bool:
        """Whether the pod must run in another cluster, because of its pin, group or claims."""
        return isinstance(self.row.verdict, Excluded) and self.row.verdict.reason in TIED_ELSEWHERE

    def to_answer(self) -> ClusterAnswer:
        """Convert the verdict to a row of the cluster table that `mcs why` prints."""
        return ClusterAnswer(cluster=self.name, result=self.result, text=self.text)


def classify_clusters(
    state: State, proxy: Proxy, rows: Sequence[ClusterVerdict]
) -> list[ClassifiedVerdict]:
    """Classify each cluster's verdict on a waiting pod, in the order of `sort_clusters`."""
    verdicts = correct_older_verdicts(state, proxy, {row.cluster: row.verdict for row in rows})
    return sort_clusters([_classify(state, row, verdicts[row.cluster]) for row in rows])


def sort_clusters(clusters: Sequence[ClassifiedVerdict]) -> list[ClassifiedVerdict]:
    """Sort clusters so that the cluster that is closest to running the pod comes first.

    The clusters are sorted by category (Fits, Reserved, Full and so on), then by the scheduler's
    preference, and then by how little capacity is missing on their best node. Clusters that the
    pod's pin, group or claims rule out come last.
    """
    return sorted(
        clusters,
        key=lambda each: (
            each.is_pod_tied_elsewhere,
            _RANKS[each.result],
            not each.row.chosen,
            -each.row.score,
            min(map(_compute_lacking_share, each.nodes), default=0.0),
            each.name,
        ),
    )


def _compute_lacking_share(node: SuitableNode) -> float:
    """Return the fraction of the pod's request that a node lacks, for the scarcest resource."""
    shares = (amount / (amount + node.free[name]) for name, amount in node.lacking.items())
    return max(shares, default=0.0)


def _classify(state: State, row: ClusterVerdict, verdict: Verdict) -> ClassifiedVerdict:
    text = to_plain_text(row.words)
    match verdict:
        case Fits():
            return ClassifiedVerdict(row, ClusterResult.FITS, text)
        case Excluded(reason=reason):
            is_lasting = is_lasting_exclusion(verdict) and reason not in _CORDONS
            result = ClusterResult.EXCLUDED if is_lasting else ClusterResult.UNAVAILABLE
            return ClassifiedVerdict(row, result, text)
        case Insufficient(source_limit=True):
            return ClassifiedVerdict(row, ClusterResult.OVER_LIMIT, text)
        case Insufficient(exceeds_nodes=True):
            if _would_fit_if_nodes_were_healthy(state, row.adapted, row.cluster):
                text = "the nodes that are large enough are cordoned or not ready"
                return ClassifiedVerdict(row, ClusterResult.UNAVAILABLE, text)
            return ClassifiedVerdict(row, ClusterResult.TOO_SMALL, text)
        case _:
            nodes = list_suitable_nodes(state, row.adapted, row.cluster)
            reserved = {(each.cluster, each.name) for event in row.blocking for each in event.nodes}
            # Report the cluster as Reserved only if a reserved node has enough free capacity for
            # the pod. Otherwise, the pod would wait even without the reservation, so report Full.
            if isinstance(verdict, Insufficient) and any(
                not node.lacking and (node.cluster, node.name) in reserved for node in nodes
            ):
                return ClassifiedVerdict(row, ClusterResult.RESERVED, text, nodes)
            return ClassifiedVerdict(row, ClusterResult.FULL, text, nodes)


def _would_fit_if_nodes_were_healthy(state: State, pod: Proxy, cluster: str) -> bool:
    return any(
        fits_empty_node(pod.requests, pod.constraints, assume_healthy(node))
        for node in state.inventory.nodes.get(cluster, {}).values()
    )
