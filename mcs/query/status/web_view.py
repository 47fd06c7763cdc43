"""The view model of the web UI: the status at one point in time, in the form that it draws.

The field names of the structs are JSON keys. Amounts are millicores and bytes.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping
from itertools import groupby
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

import msgspec

from mcs.decisions.reason_text import format_verdict
from mcs.events.decisions import Verdict
from mcs.projections.placement import Placement, PlacementStage
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY
from mcs.query.status.model import count_running, summarize_clusters, waiting_proxies
from mcs.query.status.nodes import NodeGroup, find_elected_usage, read_nodes
from mcs.text.decision_text import describe_deferral_reasons
from mcs.text.styled_text import to_plain_text

CELLS: Final = 3000  # of all clusters: more nodes than that share cells
_NAMED: Final = 50  # pods that are listed for a reason, or on their way
_HELD: Final = 100  # rows of who holds what
_SPELLED: Final = 4  # clusters whose reasons are spelled out
_GATED: Final = "a scheduling gate of others is closed"
_NEW: Final = "not looked at yet"


class PodName(msgspec.Struct, frozen=True, order=True):
    """An elected pod; ``since``: when it was created."""

    source: str
    namespace: str
    name: str
    uid: str
    since: str


class ClusterView(msgspec.Struct, frozen=True, kw_only=True):
    """The parts of a `MemberStatus` that the web UI shows, and the cluster's nodes.

    It has no ages, because browsers receive a cluster again whenever one of its fields changes.

    Attributes:
        whole: The allocatable CPU.
        free: The CPU that is available to new pods.
        pods: The number of elected pods, by source cluster.
        cells: The nodes, in groups if the federation has more than `CELLS` of them.
    """

    name: str
    states: tuple[str, ...]
    nodes: int
    ready: int
    whole: int
    free: int
    pods: dict[str, int]
    cells: tuple[NodeGroup, ...]


class Waiting(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that wait for the same reason; ``pods``: the first of them."""

    reason: str
    count: int
    pods: tuple[PodName, ...]


class Moving(msgspec.Struct, frozen=True, kw_only=True):
    """A pod on its way to ``target``. ``problem``: what keeps it from starting."""

    pod: PodName
    target: str
    problem: str


class Holding(msgspec.Struct, frozen=True, kw_only=True):
    """What a user's pods in a namespace hold in one cluster; ``user``: empty if not known."""

    source: str
    namespace: str
    user: str
    target: str
    pods: int
    cpu: int
    memory: int


class WebView(msgspec.Struct, frozen=True, kw_only=True):
    """The federation at ``time_ms`` (Unix); counts are also of what is not listed."""

    time_ms: int
    decision: int
    observation: int
    clusters: tuple[ClusterView, ...]
    waiting: tuple[Waiting, ...]
    moving: tuple[Moving, ...]
    moving_count: int
    held: tuple[Holding, ...]
    held_count: int


class _Words(NamedTuple):
    """Why a pod waits, and the verdicts that say so: of many clusters, these are long."""

    verdicts: Mapping[str, Verdict]
    reason: str


_words: WeakKeyDictionary[State, dict[str, _Words]] = WeakKeyDictionary()


def build_web_view(state: State, time_ns: int) -> WebView:
    """Build the view of a state at the Unix time `time_ns`."""
    live = [each for each in state.ledger.placements.values() if each.holds_capacity]
    moving = [each for each in live if each.stage < PlacementStage.STARTED]
    held = _held(live, state.backlog.users)
    return WebView(
        time_ms=time_ns // 1_000_000,
        decision=state.decided.sequence,
        observation=state.observed.sequence,
        clusters=_clusters(state),
        waiting=_waiting(state),
        moving=tuple(_moving(state, each) for each in moving[:_NAMED]),
        moving_count=len(moving),
        held=held[:_HELD],
        held_count=len(held),
    )


def _clusters(state: State) -> tuple[ClusterView, ...]:
    clusters = [cluster for cluster in summarize_clusters(state) if not cluster.is_removed]
    pods: dict[str, dict[str, int]] = {}
    for running in count_running(state):
        pods.setdefault(running.target, {})[running.source] = running.count
    group_size = math.ceil(sum(cluster.nodes for cluster in clusters) / CELLS) or 1
    elected = find_elected_usage(state)
    return tuple(
        ClusterView(
            name=cluster.name,
            states=cluster.states,
            nodes=cluster.nodes,
            ready=cluster.ready,
            whole=cluster.total[CPU],
            free=cluster.free[CPU],
            pods=pods.get(cluster.name, {}),
            cells=read_nodes(state, cluster.name).group(elected.get(cluster.name, ()), group_size),
        )
        for cluster in clusters
    )


def _waiting(state: State) -> tuple[Waiting, ...]:
    reasons: dict[str, list[Proxy]] = {}
    known, words = _words.get(state, {}), dict[str, _Words]()
    for proxy in waiting_proxies(state):
        reason = _GATED if proxy.closed_gates else _NEW
        if proxy.deferred is not None and not proxy.closed_gates:
            last = known.get(proxy.uid)
            if last is None or last.verdicts is not proxy.deferred:
                last = _Words(proxy.deferred, _reason(proxy.deferred))
            words[proxy.uid], reason = last, last.reason
        reasons.setdefault(reason, []).append(proxy)
    _words[state] = words
    rows = [
        Waiting(reason=reason, count=len(pods), pods=tuple(map(_named, pods[:_NAMED])))
        for reason, pods in reasons.items()
    ]
    return tuple(sorted(rows, key=lambda row: (-row.count, row.reason)))


def _reason(verdicts: Mapping[str, Verdict]) -> str:
    """Why a pod waits; in few words, if it is the same for all clusters."""
    words = Counter(format_verdict(verdict) for verdict in verdicts.values())
    if len(words) == 1:
        return next(iter(words))
    if len(verdicts) <= _SPELLED:
        return to_plain_text(describe_deferral_reasons(verdicts))
    return "; ".join(text for text, _ in words.most_common())


def _moving(state: State, placement: Placement) -> Moving:
    proxy = state.backlog.proxies.get(placement.uid)
    named = (
        _named(proxy)
        if proxy is not None
        else PodName(placement.source, placement.namespace, placement.name, placement.uid, "")
    )
    return Moving(pod=named, target=placement.target, problem=placement.problem)


def _named(proxy: Proxy) -> PodName:
    return PodName(proxy.source, proxy.namespace, proxy.name, proxy.uid, proxy.created)


def _held(live: list[Placement], users: Mapping[str, str]) -> tuple[Holding, ...]:
    def place(each: Placement) -> tuple[str, str, str, str]:
        return each.source, each.namespace, users.get(each.uid, ""), each.target

    rows = []
    for (source, namespace, user, target), group in groupby(sorted(live, key=place), key=place):
        held = list(group)
        asked = [each.requests for each in held]
        rows.append(
            Holding(
                source=source,
                namespace=namespace,
                user=user,
                target=target,
                pods=len(held),
                cpu=sum(each.get(CPU, 0) for each in asked),
                memory=sum(each.get(MEMORY, 0) for each in asked),
            )
        )
    return tuple(sorted(rows, key=lambda row: -row.cpu))
