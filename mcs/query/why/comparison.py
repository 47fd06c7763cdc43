"""What is different for a pod, compared with an earlier moment: where it would have found room, and
who has that now.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from rich.console import Group, RenderableType

from mcs.decisions.capacity.selection import ClusterSelector
from mcs.decisions.node_fit import count_replicas, find_node_exclusion, fits_empty_node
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


class Chances(msgspec.Struct, frozen=True):
    """Of a pod in a state: each cluster's verdict, and the nodes with room; ``placed``: the
    placements that had capacity then.
    """

    verdicts: Mapping[str, Verdict]
    room: Mapping[str, frozenset[str]]
    placed: frozenset[str]


class NodeHolder(msgspec.Struct, frozen=True, kw_only=True):
    """Whose elected pods took ``nodes`` nodes; empty names: other pods. ``decision``: the one that
    placed the first of them, ``since``: its time, if the log still has it.
    """

    source: str = ""
    namespace: str = ""
    nodes: int
    decision: int = 0
    since: str = ""


class ClusterChange(msgspec.Struct, frozen=True, kw_only=True):
    """What is different in one cluster. ``before`` and ``now``: how many nodes have room for the
    pod; ``gone``: those that had, and are not there or take no such pod any more; ``holders``: who
    has the others.
    """

    cluster: str
    before: int
    now: int
    gone: int
    holders: tuple[NodeHolder, ...]
    verdict_before: Verdict | None
    verdict: Verdict | None


def chances(state: State, proxy: Proxy) -> Chances:
    """Where a pod would have found room in a state, if it was the only one to wait."""
    room = {
        name: frozenset(
            node.name
            for node in nodes.values()
            if not find_node_exclusion(proxy.constraints, node)
            and count_replicas(proxy.requests, node, state.inventory.get_used(name, node.name))[0]
        )
        for name, nodes in state.inventory.nodes.items()
    }
    verdicts: Mapping[str, Verdict] = {}
    if proxy.source in state.membership.members:
        pods = state.backlog.queue.classify(proxy)
        verdicts = ClusterSelector(state, apart=True).reasons(pods)
    return Chances(verdicts, room, frozenset(state.inventory.placed))


def changes(before: Chances, state: State, proxy: Proxy) -> list[ClusterChange]:
    """What has changed in each cluster until this state."""
    now, taken = chances(state, proxy), defaultdict[tuple[str, str], list[Placement]](list)
    for id, charge in state.inventory.placed.items():
        placement = state.ledger.placements.get(id)
        if id not in before.placed and placement is not None:
            taken[charge.cluster, charge.node].append(placement)
    found = []
    for name in sorted(before.verdicts.keys() | now.verdicts.keys()):
        had, has = (each.room.get(name, frozenset()) for each in (before, now))
        nodes = state.inventory.nodes.get(name, {})
        there = {
            node
            for node in had - has
            if node in nodes and fits_empty_node(proxy.requests, proxy.constraints, nodes[node])
        }
        change = ClusterChange(
            cluster=name,
            before=len(had),
            now=len(has),
            gone=len(had - has - there),
            holders=_holders([taken[name, node] for node in sorted(there)]),
            verdict_before=before.verdicts.get(name),
            verdict=now.verdicts.get(name),
        )
        found.append(change)
    return found


def dated(found: Sequence[ClusterChange], times: Mapping[int, int]) -> list[ClusterChange]:
    """The same with the times of decisions (Unix, nanoseconds; 0: the log does not have it)."""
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
        for change in found
    ]


def changes_view(found: Sequence[ClusterChange], time_ns: int) -> RenderableType:
    """The changes since a moment as text."""
    heading = build_text(f"Compared with {format_clock_time(time_ns, date=True)[:-4]} UTC:")
    if not found:
        return to_rich_text(
            build_text(heading, quiet(" the pod is gone, so there is nothing to compare"))
        )
    table = create_table("cluster", "nodes with room", "", right=("nodes with room",))
    for each in found:
        room = f"{each.before} → {each.now}" if each.before != each.now else str(each.now)
        words = join_texts(_words(each), "; ") or build_text(quiet("as then"))
        table.add_row(to_rich_text(build_text(cluster(each.cluster))), room, to_rich_text(words))
    return Group(to_rich_text(heading), table)


def _words(change: ClusterChange) -> list[StyledText]:
    words = []
    before, now = change.verdict_before, change.verdict
    if before != now and isinstance(now, Excluded):
        words.append(describe_verdict(now))
    elif before != now and isinstance(before, Excluded):
        words.append(build_text("then: ", describe_verdict(before)))
    for each in change.holders[:_MAX_HOLDERS]:
        who = f"namespace {each.namespace} of {each.source}" if each.namespace else "other pods"
        since = f" since {each.since[:16].replace('T', ' ')}" if each.since else ""
        words.append(build_text(who, f": {_nodes(each.nodes)}{since}"))
    if change.gone:
        words.append(build_text(f"{_nodes(change.gone)} gone, or closed to it"))
    return words


def _nodes(count: int) -> str:
    return "1 node" if count == 1 else f"{count} nodes"


def _holders(nodes: Sequence[Sequence[Placement]]) -> tuple[NodeHolder, ...]:
    """Who took these nodes: of each, the namespace with most of the pods that were placed there."""
    counts: Counter[tuple[str, str]] = Counter()
    first: dict[tuple[str, str], int] = {}
    for placements in nodes:
        pods = Counter((each.source, each.namespace) for each in placements)
        owner = min(pods, key=lambda one: (-pods[one], one), default=("", ""))
        counts[owner] += 1
        decided = [each.decided for each in placements if (each.source, each.namespace) == owner]
        first[owner] = min([*decided, first.get(owner, 1 << 62)])
    return tuple(
        NodeHolder(
            source=owner[0],
            namespace=owner[1],
            nodes=count,
            decision=first[owner] if owner[0] else 0,
        )
        for owner, count in sorted(counts.items(), key=lambda item: (-item[1], item[0]))
    )
