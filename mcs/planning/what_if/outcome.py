"""What became of pods in some time: which of them ran, where and when, and the figures of that."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import groupby
from operator import itemgetter
from typing import Final

import msgspec

from mcs.errors import BadQuantity
from mcs.events.decisions import Verdict
from mcs.planning.estimate.measures import Waits, waits_of
from mcs.planning.workload import Node
from mcs.projections.timeline import Sample
from mcs.quantities import CPU, MEMORY, Resources, parse

_HOUR_MS: Final = 3_600_000
_SAMPLES: Final = 500  # of a time line: as fine as a page draws it


class Demand(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A pod that arrived, and how long it runs; None: until it is deleted, and ``grace_ms`` longer.
    All times are milliseconds since the beginning.
    """

    source: str
    requests: Resources
    arrived_ms: int
    length_ms: int | None
    grace_ms: int = 0


class Stay(msgspec.Struct, gc=False):
    """A pod that ran on a node."""

    uid: str
    target: str
    node: str
    begin_ms: int
    end_ms: int


class Supply(msgspec.Struct):
    """A node as last observed, and when it was there."""

    cluster: str
    node: Node
    begin_ms: int
    end_ms: int


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What became of the pods of ``demand`` in ``length_ms``. ``waiting``: those that still wait,
    with the reasons by cluster.
    """

    length_ms: int
    demand: Mapping[str, Demand]
    supply: list[Supply]
    stays: list[Stay]
    waiting: Mapping[str, Mapping[str, Verdict]]


class ClusterFigures(msgspec.Struct, frozen=True, kw_only=True):
    """Of one cluster: how many pods ran there, and how many of its nodes ran none of them."""

    pods: int
    nodes: int
    unused: int


class Figures(msgspec.Struct, frozen=True, kw_only=True):
    """Of one outcome. ``remote``: pods that ran in another cluster than their source; ``used``: the
    share of what the nodes had that pods requested; ``price``: the sum of core hours, each times
    the price of its node; None if none has a price.
    """

    ran: int
    waiting: int
    remote: int
    waits: Waits
    used: dict[str, float]
    price: float | None
    clusters: dict[str, ClusterFigures]


class Difference(msgspec.Struct, frozen=True, kw_only=True):
    """Between two outcomes, for the pods that ran in both: how many ran in the ``same`` cluster,
    which others ``moved``, by cluster before and after, and by how much their waits differ on
    average.
    """

    both: int
    same: int
    waits_differ_s: float
    moved: list[tuple[str, str, int]]


def figures(outcome: Outcome) -> Figures:
    """The figures of an outcome."""
    used, there = _held(outcome), _available(outcome.supply)
    nodes = {(each.cluster, each.node.name) for each in outcome.supply}
    busy = {(stay.target, stay.node) for stay in outcome.stays}
    first = {stay.uid: stay for stay in reversed(outcome.stays)}  # one may have to begin again
    ran = Counter(stay.target for stay in first.values())
    return Figures(
        ran=len(first),
        waiting=len(outcome.waiting),
        remote=sum(stay.target != outcome.demand[stay.uid].source for stay in first.values()),
        waits=waits_of(waited_ms(outcome, stay) // 1000 for stay in first.values()),
        used={name: held / there[name] for name, held in used.items() if there.get(name)},
        price=_price(outcome),
        clusters={
            name: ClusterFigures(
                pods=ran[name],
                nodes=sum(cluster == name for cluster, _ in nodes),
                unused=sum(cluster == name for cluster, _ in nodes - busy),
            )
            for name in sorted({cluster for cluster, _ in nodes} | ran.keys())
        },
    )


def difference(before: Outcome, after: Outcome) -> Difference:
    """Where pods ran after a change, compared with before."""
    known = {stay.uid: stay for stay in before.stays}
    both = [(known[stay.uid], stay) for stay in after.stays if stay.uid in known]
    moved = Counter((one.target, other.target) for one, other in both)
    rows = [(one, other, count) for (one, other), count in moved.items() if one != other]
    waits = (abs(waited_ms(after, other) - waited_ms(before, one)) for one, other in both)
    return Difference(
        both=len(both),
        same=len(both) - sum(count for *_, count in rows),
        waits_differ_s=sum(waits) / 1000 / max(1, len(both)),
        moved=sorted(rows, key=lambda row: (-row[2], row)),
    )


def time_line(outcome: Outcome, left: Mapping[str, int], begin_ms: int) -> list[Sample]:
    """What ran and what waited over time, as the page of ``mcs ui`` draws it. ``left``: when pods
    were deleted that had not ended; ``begin_ms``: of this time (Unix).
    """
    changes: list[tuple[int, str, int]] = []  # when, in which cluster (empty: it waits), how many
    since = {uid: pod.arrived_ms for uid, pod in outcome.demand.items()}
    for stay in outcome.stays:
        changes += [(min(since[stay.uid], stay.begin_ms), "", 1), (stay.begin_ms, "", -1)]
        changes += [(stay.begin_ms, stay.target, 1), (stay.end_ms, stay.target, -1)]
        since[stay.uid] = stay.end_ms  # it may have to begin again
    ran = {stay.uid for stay in outcome.stays}
    for uid, from_ms in since.items():
        if uid in outcome.waiting or uid not in ran:
            changes += [(from_ms, "", 1), (left.get(uid, outcome.length_ms), "", -1)]
    step_ms = max(1, outcome.length_ms // _SAMPLES)
    steps = sorted((-(-at_ms // step_ms), place, more) for at_ms, place, more in changes)
    samples, now = [], Counter[str]()
    for step, group in groupby(steps, key=itemgetter(0)):
        for _, place, more in group:
            now[place] += more
        running = {name: count for name, count in sorted(now.items()) if name and count}
        samples.append(Sample(begin_ms + step * step_ms, now[""], running))
    return samples


def waited_ms(outcome: Outcome, stay: Stay) -> int:
    """How long a pod waited for its placement."""
    return max(0, stay.begin_ms - outcome.demand[stay.uid].arrived_ms)


def _held(outcome: Outcome) -> Resources:
    """What pods requested, each amount times the milliseconds for which they ran."""
    held: Counter[str] = Counter()
    for stay in outcome.stays:
        for name, amount in outcome.demand[stay.uid].requests.items():
            held[name] += amount * (stay.end_ms - stay.begin_ms)
    first = [name for name in (CPU, MEMORY) if name in held]
    return {name: held[name] for name in (*first, *sorted(held.keys() - first))}


def _available(supply: Iterable[Supply]) -> Resources:
    there: Counter[str] = Counter()
    for each in supply:
        for name, amount in each.node.allocatable.items():
            there[name] += amount * (each.end_ms - each.begin_ms)
    return there


def _price(outcome: Outcome) -> float | None:
    prices = {}
    for each in outcome.supply:
        with contextlib.suppress(KeyError, BadQuantity):
            price = parse(CPU, each.node.labels["price"])  # in thousandths
            prices[each.cluster, each.node.name] = price
    if not prices:
        return None
    total = sum(
        prices.get((stay.target, stay.node), 0)
        * outcome.demand[stay.uid].requests.get(CPU, 0)
        * (stay.end_ms - stay.begin_ms)
        for stay in outcome.stays
    )
    return total / (1000 * 1000 * _HOUR_MS)
