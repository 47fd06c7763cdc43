"""When will waiting pods be placed? The scheduler plays on, many times, until they are.

Each running pod gets an end that is drawn from earlier runs of its kind, given that it has already
run so long; new pods come as they did in some stretch of the past. So each draw is one possible
future, and the forecast is the range of all. A pod is not expected to end if its kind has too few
earlier runs. Clusters stay as they are.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Collection, Iterator, Sequence
from itertools import count
from random import Random
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.cycle_budget import Budget
from mcs.decisions.placement import PlacementCycle
from mcs.events import subjects
from mcs.events.decisions import PodPlaced
from mcs.events.forecasts import Forecast
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    End,
    Phase,
    ProxyGone,
    ProxyObserved,
)
from mcs.names import pool_to_grow
from mcs.planning.federation import Federation
from mcs.planning.playback import unlimited_policy
from mcs.planning.workload import seeded_random
from mcs.projections.decision_folds import fold_decisions
from mcs.projections.history import RUNS_MOST, PastRuns, kind_of, started, unix_s
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.serialization import dump, restore
from mcs.projections.state import State

DRAWS: Final = 19
QUICK: Final = 2000
"""With more placements a forecast takes more than a second or two: only who asks for it waits."""
FEWEST: Final = 5
"""Earlier runs that say how long another one may take."""
_LIKELY, _SURELY = 0.5, 0.9
_FINE: Final = 50
_COARSE: Final = 25
"""A step takes the next 1/50 of what runs, or 1/25 of all that happened so far, if that is more."""
_HOPELESS: Final = 2
"""After so many draws in which a pod is not placed, there is no forecast for it."""
_EVENTS: Final = 1000
_TURNS: Final = 10
"""So far each draw looks: until everything that runs now was replaced ten times, or more."""


def quick_forecasts(state: State, uids: Collection[str]) -> dict[str, Forecast]:
    """``forecast`` beside other answers: none in a large federation."""
    return forecast(state, uids) if len(state.ledger.placements) <= QUICK else {}


def forecast(state: State, uids: Collection[str], *, draws: int = DRAWS) -> dict[str, Forecast]:
    """The forecasts for these waiting pods; the same for the same state."""
    if not state.history.kinds or not uids:
        return dict.fromkeys(uids, Forecast())
    running, demand = _running(state), _demand(state)
    random = seeded_random("forecast", state.now_ns)
    saved = _without(state, {each.uid for each in running})
    starts: dict[str, list[float]] = {uid: [] for uid in uids}
    for drawn in range(1, draws + 1):
        placed = _Future(restore(saved), running, demand, random).placed(starts)
        for uid, found in starts.items():
            found.append(placed.get(uid, math.inf))
        if drawn == _HOPELESS:  # a draw takes ten times as long if one of the pods never fits
            starts = {uid: found for uid, found in starts.items() if min(found) < math.inf}
        if not starts:
            break
    return {uid: _range(starts[uid]) if uid in starts else Forecast() for uid in uids}


class _Running(NamedTuple):
    """A pod that runs; ``ends_s``: when it may end, as earlier ones of its kind did."""

    uid: str
    placement: str
    ends_s: Sequence[int]


def _running(state: State) -> list[_Running]:
    """All pods that hold something, but for groups, which matter to their other members."""
    now_s, found = state.now_ns // 1_000_000_000, []
    for placement in state.ledger.placements.values():
        proxy = state.backlog.proxies.get(placement.uid)
        if placement.holds and proxy is not None and proxy.group is None:
            ran_s = now_s - (started(placement) or now_s)
            found.append(_Running(placement.uid, placement.id, _ends_s(state, proxy, ran_s)))
    return found


class _Demand(NamedTuple):
    """How long ago pods of a kind were created, all those of ``span_s``."""

    runs: PastRuns
    ago_s: list[int]
    span_s: int


def _demand(state: State) -> list[_Demand]:
    """The pods that were created, by kind."""
    now_s, kinds = state.now_ns // 1_000_000_000, state.history.kinds
    first_s = min(min(runs.created_s) for runs in kinds.values())
    found = {}
    for kind, runs in kinds.items():
        since_s = min(runs.created_s) if len(runs.created_s) == RUNS_MOST else first_s
        found[kind] = _Demand(runs, [now_s - each for each in runs.created_s], now_s - since_s + 1)
    for proxy in state.backlog.proxies.values():
        demand, created_s = found.get(kind_of(proxy)), unix_s(proxy.created)
        if demand is not None and created_s is not None and now_s - created_s < demand.span_s:
            demand.ago_s.append(max(0, now_s - created_s))
    return list(found.values())


def _ends_s(state: State, proxy: Proxy, ran_s: int = 0) -> Sequence[int]:
    """When a pod may end that has run so long: as each earlier one that ran longer, or, as likely,
    later than all. Nothing if the earlier runs are too few.
    """
    runs = state.history.kinds.get(kind_of(proxy))
    if runs is None or len(runs.lengths_s) < FEWEST:
        return ()
    longer = [length_s for length_s in runs.lengths_s if length_s > ran_s]
    return [each - ran_s for each in (*longer, 2 * max(ran_s, *runs.lengths_s))]


def _without(state: State, uids: Collection[str]) -> bytes:
    """The state, in which these pods are no more than what their nodes lack: that is copied
    several times as fast.
    """
    data = msgspec.json.decode(dump(state))
    for part, name in (("backlog", "proxies"), ("ledger", "placements")):
        data[part][name] = [each for each in data[part][name] if each["uid"] not in uids]
    known = {each["id"] for each in data["ledger"]["placements"]}
    data["ledger"]["names"] = [each for each in data["ledger"]["names"] if each[-1] in known]
    data["ledger"]["attention"] = [each for each in data["ledger"]["attention"] if each in known]
    return msgspec.json.encode(data)


def _range(starts: list[float]) -> Forecast:
    """The times that the truth does not exceed so often, if it is one more draw."""
    starts.sort()
    likely, surely = (
        starts[min(len(starts), math.ceil(share * (len(starts) + 1))) - 1]
        for share in (_LIKELY, _SURELY)
    )
    return Forecast(
        likely_s=None if likely == math.inf else int(likely),
        within_s=None if surely == math.inf else int(surely),
    )


class _Arrival(NamedTuple):
    in_s: float
    number: int
    runs: PastRuns


class _Future:
    """One draw; changes ``state``. Times are seconds from now."""

    def __init__(
        self,
        state: State,
        running: Sequence[_Running],
        demand: Sequence[_Demand],
        random: Random,
    ) -> None:
        self._state = state
        self._federation = Federation.of(state)
        self._random = random
        self._ends: list[tuple[float, str]] = []  # a heap: when which placement ends
        state.policy = unlimited_policy(state.policy.score)
        for each in running:
            if each.ends_s:
                heapq.heappush(self._ends, (random.choice(each.ends_s), each.placement))
        self._arrivals = self._again(demand)

    def placed(self, uids: Collection[str]) -> dict[str, float]:
        """When these pods are placed; without those that are not, as far as this looks."""
        found: dict[str, float] = {}
        arrival, done = next(self._arrivals, None), 0
        most = max(_EVENTS, _TURNS * len(self._ends))
        while done < most and len(found) < len(uids):
            size, now_s = 1 + max(len(self._ends) // _FINE, done // _COARSE), 0.0
            done += size
            for _ in range(size):
                if self._ends and (arrival is None or self._ends[0][0] <= arrival.in_s):
                    now_s, id = heapq.heappop(self._ends)
                    self._end(id)
                elif arrival is not None:
                    now_s = arrival.in_s
                    self._create(arrival)
                    arrival = next(self._arrivals, None)
            budget = Budget(self._state.policy)
            PlacementCycle(self._state, budget).place()
            fold_decisions(self._state, budget.taken, self._state.decided.sequence + 1)
            for event in budget.taken:
                assert isinstance(event, PodPlaced), event
                if event.uid in uids:
                    found[event.uid] = now_s
                self._begin(event.placement, now_s)
        return found

    def _again(self, demand: Sequence[_Demand]) -> Iterator[_Arrival]:
        """The pods that come: what came in the past, from some moment on, again."""
        back_s = self._random.uniform(0, max((each.span_s for each in demand), default=0))
        numbers = count(10**9)  # other names than those of earlier pods

        def again(each: _Demand) -> Iterator[_Arrival]:
            coming = sorted((back_s - ago_s) % each.span_s for ago_s in each.ago_s)
            for turn in count():
                for in_s in coming:
                    yield _Arrival(turn * each.span_s + in_s, next(numbers), each.runs)

        return heapq.merge(*(again(each) for each in demand))

    def _create(self, arrival: _Arrival) -> None:
        kind, name = arrival.runs.kind, f"{arrival.runs.kind.owner}-{arrival.number}"
        event = ProxyObserved(
            uid=f"~{arrival.number}",
            namespace=kind.namespace,
            name=name,
            created=f"~{arrival.number:012d}",  # after all that wait already
            digest=name,
            requests=dict(kind.requests),
            constraints=arrival.runs.constraints,
            priority=arrival.runs.priority,
        )
        self._federation.observe(kind.source, subjects.PROXY, event)

    def _begin(self, id: str, now_s: float) -> None:
        placement = self._state.ledger.placements[id]
        if not pool_to_grow(placement.node):
            self._report(placement, Phase.RUNNING)
        if ends_s := _ends_s(self._state, self._state.backlog.proxies[placement.uid]):
            heapq.heappush(self._ends, (now_s + self._random.choice(ends_s), id))

    def _end(self, id: str) -> None:
        placement = self._state.ledger.placements.get(id)
        if placement is None:
            self._state.inventory.discharge(id)
            return
        self._report(placement, Phase.SUCCEEDED)
        named = {"namespace": placement.namespace, "name": placement.name}
        channel = subjects.delegate_channel(placement.source)
        gone = DelegateGone(placement=placement.id, end=End.SUCCEEDED, **named)
        self._federation.observe(placement.target, channel, gone)
        proxy = ProxyGone(uid=placement.uid, **named)
        self._federation.observe(placement.source, subjects.PROXY, proxy)

    def _report(self, placement: Placement, phase: Phase) -> None:
        event = DelegateObserved(
            placement=placement.id,
            namespace=placement.namespace,
            name=placement.delegate,
            uid=placement.id,
            phase=phase,
            node=placement.node,
            requests=placement.requests,
            started=True,
        )
        channel = subjects.delegate_channel(placement.source)
        self._federation.observe(placement.target, channel, event)
