"""The data of a live view: clusters with their nodes, proxies with their delegates, and events.

``mcs demo`` builds scenes from its clusters, ``mcs replay --follow`` from the replayed state;
``live_panels`` draws them.
"""

from __future__ import annotations

import msgspec

from mcs.events.observations import Phase
from mcs.projections.placement import Placement, PlacementStage
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.query.status.model import summarize_clusters
from mcs.query.status.nodes import NodeGroup, find_elected_usage, read_nodes
from mcs.text.styled_text import StyledText


class ClusterPanel(msgspec.Struct, frozen=True, kw_only=True):
    """One cluster, its nodes in order. ``note``: what is wrong with it."""

    cluster: str
    gauges: tuple[NodeGroup, ...]
    note: str = ""


class Pair(msgspec.Struct, frozen=True, kw_only=True):
    """A proxy and its delegate, or an ordinary pod, with their phases as text."""

    proxy: str
    shows: str
    target: str = ""
    node: str = ""
    delegate: str = ""


class Scene(msgspec.Struct, frozen=True, kw_only=True):
    """One picture. ``rows``: lines reserved for pairs; ``heads``: their column headings; ``unit``:
    what the nodes count; ``tail``: events, newest last.
    """

    title: StyledText
    heading: StyledText
    places: tuple[ClusterPanel, ...]
    pairs: tuple[Pair, ...]
    tail: tuple[StyledText, ...]
    tail_title: str
    rows: int = 0
    heads: tuple[str, str] = ("proxy", "delegate in")
    unit: str = "pod"


def build_cluster_panels(state: State) -> tuple[ClusterPanel, ...]:
    """Return the clusters of a state with the CPU usage of their nodes."""
    elected = find_elected_usage(state)
    return tuple(
        ClusterPanel(
            cluster=cluster.name,
            gauges=read_nodes(state, cluster.name).group(elected.get(cluster.name, ())),
            note="" if cluster.states == ("ok",) else ", ".join(cluster.states),
        )
        for cluster in summarize_clusters(state)
        if not cluster.is_removed
    )


def pairs_of(state: State) -> tuple[Pair, ...]:
    """The proxies of a state: the unfinished ones, oldest first; then the finished ones, newest
    first.
    """
    proxies = sorted(state.backlog.proxies.values(), key=lambda proxy: (proxy.created, proxy.uid))
    over = [proxy for proxy in proxies if _over(state, proxy)]
    alive = [proxy for proxy in proxies if not _over(state, proxy)]
    return tuple(_pair(state, proxy) for proxy in [*alive, *reversed(over)])


def _over(state: State, proxy: Proxy) -> bool:
    latest = state.ledger.get_latest(proxy.uid)
    return proxy.ended and (latest is None or latest.stage >= PlacementStage.ENDED)


def _pair(state: State, proxy: Proxy) -> Pair:
    latest = state.ledger.get_latest(proxy.uid)
    name = f"{proxy.source} {proxy.namespace}/{proxy.name}"
    if latest is None or (not latest.live and proxy.waits):
        return Pair(proxy=name, shows=_shows(proxy, None))
    seen = latest.seen
    node = seen.node if seen is not None and seen.node else latest.node
    return Pair(
        proxy=name,
        shows=_shows(proxy, latest),
        target=latest.target,
        node=node,
        delegate=_delegate(latest),
    )


def _shows(proxy: Proxy, latest: Placement | None) -> str:
    """The proxy's phase, or what it waits for."""
    if proxy.gone:
        return "gone"
    if proxy.released:
        return "released"
    if proxy.deleting:
        return "Terminating"
    if latest is not None and (proxy.ended or latest.stage is PlacementStage.STARTED):
        return str(latest.phase)
    if proxy.ended:
        return "ended"
    if latest is not None:
        return "placed"
    return "gated" if proxy.closed_gates else "waiting"


def _delegate(latest: Placement) -> str:
    if latest.stage is PlacementStage.DECIDED:
        return "booked"
    if latest.stage is PlacementStage.REJECTED:
        return "rejected"
    if latest.stage is PlacementStage.GONE:
        return f"{latest.phase}, gone" if latest.phase is not Phase.PENDING else "gone"
    return (
        "Terminating"
        if latest.deleting and latest.stage < PlacementStage.ENDED
        else str(latest.phase)
    )
