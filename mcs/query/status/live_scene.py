"""The data of a live view: clusters with their nodes, proxies with their delegates, and events.

`mcs demo` builds scenes from its clusters, and `mcs replay --follow` builds them from the replayed
state. The `live_panels` module draws them.
"""

from __future__ import annotations

import msgspec

from mcs.events.observations import Phase
from mcs.kubernetes.status.pod_health import compute_pod_health
from mcs.projections.placement import Placement, PlacementStage
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.query.listings.clusters import list_clusters
from mcs.query.listings.node_capacity import (
    NodeGroupCpuUsage,
    find_elected_pod_cpu_usage,
    read_available_nodes,
)
from mcs.text.styled_text import StyledText


class ClusterPanel(msgspec.Struct, frozen=True, kw_only=True):
    """One cluster in a live view.

    Attributes:
        gauges: The usage of each node, in display order.
        note: The cluster's problems, or an empty string if it has none.
    """

    cluster: str
    gauges: tuple[NodeGroupCpuUsage, ...]
    note: str = ""


class LivePodRow(msgspec.Struct, frozen=True, kw_only=True):
    """One row of a live view, which shows a proxy with its delegate, or an ordinary pod.

    Attributes:
        proxy: The name of the pod.
        shows: The pod's phase, or what it waits for.
        target: The cluster in which the pod is placed.
        node: The node of the delegate.
        delegate: The phase of the delegate.
    """

    proxy: str
    shows: str
    target: str = ""
    node: str = ""
    delegate: str = ""


class LiveViewContent(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that a live view shows in one redraw.

    Attributes:
        title: The first line.
        heading: The second line.
        places: The panels of the clusters.
        pairs: The rows of the table of pods.
        tail: The latest events, newest last.
        tail_title: The title of the panel of events.
        rows: The number of lines to reserve for the table of pods.
        heads: The headings of the pod column and the target column.
    """

    title: StyledText
    heading: StyledText
    places: tuple[ClusterPanel, ...]
    pairs: tuple[LivePodRow, ...]
    tail: tuple[StyledText, ...]
    tail_title: str
    rows: int = 0
    heads: tuple[str, str] = ("proxy", "delegate in")


def build_cluster_panels(state: State) -> tuple[ClusterPanel, ...]:
    """Return the clusters of a state with the usage of their nodes."""
    elected = find_elected_pod_cpu_usage(state)
    return tuple(
        ClusterPanel(
            cluster=cluster.name,
            gauges=read_available_nodes(state, cluster.name).sum_cpu_by_node_group(
                elected.get(cluster.name, ())
            ),
            note=", ".join(cluster.conditions),
        )
        for cluster in list_clusters(state)
    )


def build_pod_rows(state: State) -> tuple[LivePodRow, ...]:
    """Return one row for each proxy: unfinished ones oldest first, then finished newest first."""
    proxies = sorted(state.backlog.proxies.values(), key=lambda proxy: (proxy.created, proxy.uid))
    finished = [proxy for proxy in proxies if _is_finished(state, proxy)]
    alive = [proxy for proxy in proxies if not _is_finished(state, proxy)]
    return tuple(_build_row(state, proxy) for proxy in [*alive, *reversed(finished)])


def _is_finished(state: State, proxy: Proxy) -> bool:
    latest = state.ledger.get_latest_placement(proxy.uid)
    return proxy.ended and (latest is None or latest.stage >= PlacementStage.ENDED)


def _build_row(state: State, proxy: Proxy) -> LivePodRow:
    latest = state.ledger.get_latest_placement(proxy.uid)
    name = f"{proxy.source} {proxy.namespace}/{proxy.name}"
    if latest is None or (not latest.live and proxy.is_awaiting_placement):
        return LivePodRow(proxy=name, shows=_describe_proxy(proxy, None))
    seen = latest.seen
    node = seen.node if seen is not None and seen.node else latest.node
    return LivePodRow(
        proxy=name,
        shows=_describe_proxy(proxy, latest),
        target=latest.target,
        node=node,
        delegate=_describe_delegate(latest),
    )


def _describe_proxy(proxy: Proxy, latest: Placement | None) -> str:
    """Return the word shown as a proxy's status, such as `Running`, `gated` or `placed`."""
    if proxy.gone:
        return "gone"
    if proxy.released:
        return "released"
    if proxy.deleting:
        return "Terminating"
    if latest is not None and (proxy.ended or latest.stage is PlacementStage.STARTED):
        return _describe_phase(latest)
    if proxy.ended:
        return "ended"
    if latest is not None:
        return "placed"
    return "gated" if proxy.blocking_scheduling_gates else "waiting"


def _describe_delegate(latest: Placement) -> str:
    if latest.stage is PlacementStage.DECIDED:
        return "gone" if latest.is_revoked else "booked"
    if latest.stage is PlacementStage.REJECTED:
        return "rejected"
    if latest.stage is PlacementStage.GONE:
        return f"{latest.phase}, gone" if latest.phase is not Phase.PENDING else "gone"
    return (
        "Terminating"
        if latest.deleting and latest.stage < PlacementStage.ENDED
        else _describe_phase(latest)
    )


def _describe_phase(latest: Placement) -> str:
    """Return a pod's phase, or a word such as `CrashLoopBackOff` if `Running` would mislead."""
    if latest.seen is not None and latest.phase is Phase.RUNNING:
        return compute_pod_health(latest.seen).running_problem or str(latest.phase)
    return str(latest.phase)
