"""Tries pods that do not exist in a state of the federation: would they start now?

The scheduler's own cycle decides, after the pods that wait already. ``state`` changes with that, so
it must be one's own.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import count, islice
from typing import Final

import msgspec

from mcs.decisions.capacity.selection import Choice, Selection
from mcs.decisions.node_fit import fits_empty
from mcs.errors import BadSettings
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    GroupVerdict,
    Insufficient,
    PodPlaced,
)
from mcs.events.forecasts import Forecast
from mcs.events.observations import ObjectObserved, ProxyObserved
from mcs.kubernetes.objects.dependencies import SERVICE_ACCOUNT
from mcs.kubernetes.pods.templates import PodTemplate, stated
from mcs.names import Keys, pool_to_grow
from mcs.planning.federation import settle
from mcs.planning.forecast import quick_forecasts
from mcs.projections.prospects import new_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, Resources
from mcs.text.amounts import iso_time
from mcs.text.cluster_verdicts import ClusterVerdict, explained

_STEPS: Final = {CPU: 100, MEMORY: 64 * 2**20}
"""Smaller requests are suggested in such steps; of other resources in whole numbers."""

_PASSING: Final = {
    Exclusion.CLUSTER_LOST,
    Exclusion.CLUSTER_CORDONED,
    Exclusion.AGENT_STOPPED,
    Exclusion.CAPACITY_UNKNOWN,
    Exclusion.VIRTUAL_NODE_CORDONED,
    Exclusion.BACKOFF,
    Exclusion.NODE_NOT_READY,
    Exclusion.NODE_CORDONED,
}
"""Reasons that end without a change of the pod or of what its cluster has."""


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """What would happen to the pods of one template.

    ``starts``: how many would start now, by cluster; ``preempts``: how many less important ones
    would leave for them there; ``grows``: how many on a new node, by cluster and pool. If others
    would wait: ``verdicts`` of the clusters on the next one, or on its whole
    ``group``; ``ever``: a cluster could run it if nothing else ran there; ``smaller``: requests
    with which all would start now, if there are any; ``forecast``: when the last one is placed, if
    all are only a matter of time.
    """

    template: PodTemplate
    requests: Resources
    starts: Mapping[str, int]
    preempts: Mapping[str, int] = {}
    grows: Mapping[tuple[str, str], int] = {}
    verdicts: tuple[ClusterVerdict, ...] = ()
    group: GroupVerdict | None = None
    ever: bool = True
    smaller: Resources | None = None
    forecast: Forecast | None = None

    @property
    def waiting(self) -> int:
        """How many would not start now."""
        return self.template.pods - sum(self.starts.values())


def try_pods(
    state: State, templates: Sequence[PodTemplate], source: str, keys: Keys
) -> list[Answer]:
    """The answers for pods that are created together in cluster ``source``.

    Raises:
        BadManifest, BadGroup, BadQuantity: the pods would be refused.
    """
    created = iso_time(state.now_ns)
    numbers = count()  # two objects may have the same name
    tried = [
        each.proxies(keys, numbers=islice(numbers, each.pods), source=source, created=created)
        for each in templates
    ]
    for pods in tried:
        for pod in pods:
            state.backlog.observe(source, pod, 0)
    placed = {event.uid: event for event in settle(state) if isinstance(event, PodPlaced)}
    answers = [
        (_answer(state, template, pods, placed), pods)
        for template, pods in zip(templates, tried, strict=True)
        if pods
    ]
    lasts = [_last(state, answer, pods) for answer, pods in answers]
    known = quick_forecasts(state, [uid for uid in lasts if uid])
    return [
        msgspec.structs.replace(answer, forecast=known.get(uid))
        for (answer, _), uid in zip(answers, lasts, strict=True)
    ]


def create_accounts(state: State, documents: Sequence[object], source: str, namespace: str) -> None:
    """Create the ServiceAccounts among these documents in cluster ``source``, as their pods find
    them there; ``namespace``: of those that state none.
    """
    for _, (space, name) in stated(documents, SERVICE_ACCOUNT, namespace):
        if state.objects.get(source, SERVICE_ACCOUNT, name, space) is None:
            made = ObjectObserved(kind=SERVICE_ACCOUNT, name=name, namespace=space)
            state.objects.observe(source, made, 0, state.observed.sequence)


def source_of(state: State, asked: str) -> str:
    """The cluster in which pods would be created: ``asked``, by default the first one.

    Raises:
        BadSettings: there is no such cluster.
    """
    known = sorted(
        name
        for name, member in state.membership.members.items()
        if "source" in member.roles and not member.removed
    )
    if not known:
        raise BadSettings("no cluster has joined the federation: see `mcs status`")
    if asked and asked not in known:
        raise BadSettings(f"no pods are created in {asked!r}, but in {', '.join(known)}")
    return asked or known[0]


def _answer(
    state: State,
    template: PodTemplate,
    pods: Sequence[ProxyObserved],
    placed: Mapping[str, PodPlaced],
) -> Answer:
    begun = [placed[pod.uid] for pod in pods if pod.uid in placed]
    leaving = {(each.target, id) for each in begun for id in each.victims}
    answer = Answer(
        template=template,
        requests=pods[0].requests,
        starts=Counter(each.target for each in begun if not pool_to_grow(each.node)),
        preempts=Counter(cluster for cluster, _ in leaving),
        grows=Counter((each.target, pool) for each in begun if (pool := pool_to_grow(each.node))),
    )
    left = next((pod for pod in pods if pod.uid not in placed), None)
    if left is None:
        return answer
    proxy, selection = state.backlog.proxies[left.uid], Selection(state, apart=True)
    verdicts = explained(state, selection, proxy)
    lacking = {each.verdict.resource for each in verdicts if isinstance(each.verdict, Insufficient)}
    if proxy.deferred_group is not None:
        lacking.clear()  # it waits for members, not for room
    elif proxy.group is not None:
        lacking |= proxy.requests.keys()  # each fits by itself
    open_to = selection.open_to(state.backlog.queue.class_of(proxy))
    for each in begun:
        selection.unbook(Choice(each.target, each.node), proxy.requests)
    return msgspec.structs.replace(
        answer,
        verdicts=verdicts,
        group=proxy.deferred_group,
        ever=any(
            _is_passing(each)
            or (each.cluster in open_to and _could_run(state, proxy, each.cluster))
            for each in verdicts
        ),
        smaller=_smaller(state, selection, proxy, len(pods), lacking),
    )


def _last(state: State, answer: Answer, pods: Sequence[ProxyObserved]) -> str:
    """The pod that will be placed last, if all that wait only need time."""
    waiting = [proxy for pod in pods if (proxy := state.backlog.proxies[pod.uid]).waits]
    if not waiting or not answer.ever or answer.group is not None:
        return ""
    return max(waiting, key=lambda proxy: proxy.order).uid


def _is_passing(row: ClusterVerdict) -> bool:
    return isinstance(row.verdict, Excluded) and row.verdict.reason in _PASSING


def _could_run(state: State, proxy: Proxy, cluster: str) -> bool:
    """Whether a node of a cluster, or one that it can add, could run the pod, if nothing else ran
    there.
    """
    nodes = list(state.inventory.nodes.get(cluster, {}).values())
    for (name, _), pool in state.inventory.prospects.pools.items():
        if name == cluster:
            nodes.append(new_node(cluster, pool.seen, ""))
    return any(fits_empty(proxy.requests, proxy.constraints, node) for node in nodes)


def _smaller(
    state: State, selection: Selection, proxy: Proxy, count: int, lacking: set[str]
) -> Resources | None:
    """The largest requests with which ``count`` pods find room, if less of one resource helps."""

    def room(requests: Resources) -> int:
        pods = state.backlog.queue.class_of(msgspec.structs.replace(proxy, requests=requests))
        free = [selection.replicas(pods, name) for name in selection.open_to(pods)]
        return sum(free) if proxy.group is None or proxy.group.spread else max(free, default=0)

    best, share = None, 0.0
    for name in sorted(lacking & proxy.requests.keys()):
        asked, step = proxy.requests[name], _STEPS.get(name, 1)
        fitting = bisect_left(
            range((asked - 1) // step),
            True,
            key=lambda steps: room({**proxy.requests, name: (steps + 1) * step}) < count,
        )
        if fitting * step / asked > share:
            best, share = {**proxy.requests, name: fitting * step}, fitting * step / asked
    return best
