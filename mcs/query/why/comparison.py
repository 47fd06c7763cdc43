"""Compares where a pod fits now with where it fit at an earlier time, for `mcs why`.

The result shows on how many nodes the pod would have fit, and which namespaces use those nodes now.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from rich.console import Group, RenderableType

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion, fits_empty_node
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.events.decisions import Excluded, Verdict
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.text.amounts import format_clock_time, format_iso_time
from mcs.text.decision_text import describe_verdict
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import StyledText, build_text, cluster, join_texts, quiet
from mcs.text.tables import create_table

_MAX_HOLDERS: Final = 3


class PlacementOptions(msgspec.Struct, frozen=True):
    """The clusters and the nodes on which a pod could be placed in one state.

    Attributes:
        verdicts: Each cluster's verdict on the pod.
        fitting_nodes: The names of the nodes on which the pod fits, by cluster.
        placed: The ids of the placements that held capacity in that state.
        adapted: The pod with the requests and node constraints that it has in each cluster.
    """

    verdicts: Mapping[str, Verdict]
    fitting_nodes: Mapping[str, frozenset[str]]
    placed: frozenset[str]
    adapted: Mapping[str, Proxy]


class NamespaceOccupyingNodes(msgspec.Struct, frozen=True, kw_only=True):
    """A namespace whose pods have filled nodes on which a waiting pod would have fit earlier.

    The field names are JSON keys. `source` and `namespace` are empty for nodes that were filled by
    something other than newly placed elected pods.

    Attributes:
        nodes: The number of those nodes.
        decision: The sequence of the decision that placed the namespace's first pod on them.
        since: The RFC 3339 time of that decision, or an empty string if it was trimmed.
    """

    source: str = ""
    namespace: str = ""
    nodes: int
    decision: int = 0
    since: str = ""


class ClusterFitChange(msgspec.Struct, frozen=True, kw_only=True):
    """The change of a pod's placement options in one cluster. The field names are JSON keys.

    Attributes:
        before: The number of nodes on which the pod would have fit at the earlier time.
        now: The number of nodes on which the pod fits now.
        gone: How many of the earlier nodes were removed, or would reject the pod even if empty.
        holders: The namespaces that have filled the other earlier nodes.
        verdict_before: The cluster's verdict at the earlier time.
        verdict: The cluster's verdict now.
    """

    cluster: str
    before: int
    now: int
    gone: int
    holders: tuple[NamespaceOccupyingNodes, ...]
    verdict_before: Verdict | None
    verdict: Verdict | None


def find_placement_options(state: State, proxy: Proxy) -> PlacementOptions:
    """Find where a pod would fit in a state if no other pod were waiting."""
    verdicts: Mapping[str, Verdict] = {}
    adapted = dict.fromkeys(state.inventory.nodes, proxy)
    if proxy.source in state.membership.members:
        evaluator = Evaluator(state, is_private=True)
        pods = state.backlog.queue.compute_equivalence_class(proxy)
        verdicts = evaluator.get_verdicts(pods)
        adapted = {name: evaluator.adapt_proxy(proxy, pods, name) for name in adapted}
    fitting_nodes = {
        name: frozenset(
            node.name
            for node in nodes.values()
            if not find_node_exclusion(adapted[name].constraints, node)
            and count_replicas(
                adapted[name].requests, node, state.inventory.get_used(name, node.name)
            )[0]
        )
        for name, nodes in state.inventory.nodes.items()
    }
    return PlacementOptions(verdicts, fitting_nodes, frozenset(state.inventory.placed), adapted)


def compare_placement_options(
    before: PlacementOptions, state: State, proxy: Proxy
) -> list[ClusterFitChange]:
    """Compare where a pod fit earlier with where it fits in `state`, for each cluster."""
    now, taken = (
        find_placement_options(state, proxy),
        defaultdict[tuple[str, str], list[Placement]](list),
    )
    for id, charge in state.inventory.placed.items():
        placement = state.ledger.placements.get(id)
        if id not in before.placed and placement is not None:
            taken[charge.cluster, charge.node].append(placement)
    changes = []
    for name in sorted(before.verdicts.keys() | now.verdicts.keys()):
        had, has = (each.fitting_nodes.get(name, frozenset()) for each in (before, now))
        nodes = state.inventory.nodes.get(name, {})
        pod = now.adapted.get(name, proxy)
        occupied = {
            node
            for node in had - has
            if node in nodes and fits_empty_node(pod.requests, pod.constraints, nodes[node])
        }
        change = ClusterFitChange(
            cluster=name,
            before=len(had),
            now=len(has),
            gone=len(had - has - occupied),
            holders=_find_holders([taken[name, node] for node in sorted(occupied)]),
            verdict_before=before.verdicts.get(name),
            verdict=now.verdicts.get(name),
        )
        changes.append(change)
    return changes


def add_decision_times(
    changes: Sequence[ClusterFitChange], times: Mapping[int, int]
) -> list[ClusterFitChange]:
    """Return the changes with the time at which each namespace began to fill the nodes.

    `times` maps the sequence of a decision to its Unix time in nanoseconds, or to 0 if it was
    trimmed.
    """
    replace = msgspec.structs.replace
    return [
        replace(
            change,
            holders=tuple(
                replace(
                    each,
                    since=format_iso_time(times[each.decision]) if times[each.decision] else "",
                )
                for each in change.holders
            ),
        )
        for change in changes
    ]


def format_cluster_fit_changes(changes: Sequence[ClusterFitChange], time_ns: int) -> RenderableType:
    """Format a table of the changes in each cluster since the Unix time `time_ns`."""
    heading = build_text(f"Compared with {format_clock_time(time_ns, date=True)[:-4]} UTC:")
    if not changes:
        return to_rich_text(
            build_text(heading, quiet(" the pod is gone, so there is nothing to compare"))
        )
    table = create_table("CLUSTER", "NODES THAT FIT", "CHANGE", right=("NODES THAT FIT",))
    for change in changes:
        count = (
            f"{change.before} → {change.now}" if change.before != change.now else str(change.now)
        )
        words = join_texts(_describe_change(change), "; ") or build_text(quiet("unchanged"))
        table.add_row(to_rich_text(build_text(cluster(change.cluster))), count, to_rich_text(words))
    return Group(to_rich_text(heading), table)


def _describe_change(change: ClusterFitChange) -> list[StyledText]:
    words = []
    before, now = change.verdict_before, change.verdict
    if before != now and isinstance(now, Excluded):
        words.append(describe_verdict(now))
    elif before != now and isinstance(before, Excluded):
        words.append(build_text("previously: ", describe_verdict(before)))
    for each in change.holders[:_MAX_HOLDERS]:
        who = f"namespace {each.namespace} of {each.source}" if each.namespace else "other pods"
        since = f" since {each.since[:16].replace('T', ' ')}" if each.since else ""
        words.append(build_text(who, f": {_format_node_count(each.nodes)}{since}"))
    if change.gone:
        words.append(build_text(f"{_format_node_count(change.gone)} removed or no longer eligible"))
    return words


def _format_node_count(count: int) -> str:
    return "1 node" if count == 1 else f"{count} nodes"


def _find_holders(nodes: Sequence[Sequence[Placement]]) -> tuple[NamespaceOccupyingNodes, ...]:
    """Count, for each namespace, the nodes on which it has the most newly placed pods."""
    counts: Counter[tuple[str, str]] = Counter()
    first: dict[tuple[str, str], int] = {}
    for placements in nodes:
        pods = Counter((each.source, each.namespace) for each in placements)
        owner = min(pods, key=lambda one: (-pods[one], one), default=("", ""))
        counts[owner] += 1
        decided = [each.decided for each in placements if (each.source, each.namespace) == owner]
        first[owner] = min([*decided, first.get(owner, 1 << 62)])
    return tuple(
        NamespaceOccupyingNodes(
            source=owner[0],
            namespace=owner[1],
            nodes=count,
            decision=first[owner] if owner[0] else 0,
        )
        for owner, count in sorted(counts.items(), key=lambda item: (-item[1], item[0]))
    )
