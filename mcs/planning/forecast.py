"""Monte Carlo forecasts of when waiting pods will be placed.

Each sample simulates one possible future, and the forecast consists of two quantiles of the
samples. A running pod gets a duration that is drawn from the earlier runs of its kind that lasted
longer than the pod has already run. New pods arrive as they did in the recent past, starting from
a random point. A pod whose kind has too few earlier runs never finishes. The clusters do not
change.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from itertools import count
from random import Random
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.cycle_budget import CycleBudget
from mcs.decisions.placement import PlacementCycle
from mcs.events import subjects
from mcs.events.decisions import Decision, PodPlaced, Policy
from mcs.events.forecasts import Forecast
from mcs.events.observations import ProxyObserved
from mcs.planning.engine import SimulationEngine, fold_simulated_observations, remove_policy_limits
from mcs.planning.workload import create_seeded_generator
from mcs.projections.decision_folds import fold_decisions
from mcs.projections.proxy import Proxy
from mcs.projections.run_history import (
    MAX_RUNS,
    WorkloadPastRuns,
    get_start_time,
    get_workload_key,
    parse_timestamp,
)
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State

DEFAULT_DRAWS: Final = 19
"""Number of samples. With 19, the median and the 90 % quantile are the 10th and 18th sample."""
MAX_PLACEMENTS_FOR_QUICK_FORECAST: Final = 2000
"""Number of placements above which a forecast takes seconds, and is only made on request."""
MIN_PAST_RUNS: Final = 5
"""Number of earlier runs that are needed to predict the duration of a kind of pod."""

_LIKELY_QUANTILE: Final = 0.5
_UPPER_QUANTILE: Final = 0.9
_DRAWS_BEFORE_GIVING_UP: Final = 2
"""A pod that is placed in none of this many samples gets no forecast."""

# To save time, the simulated scheduler runs once per batch of events instead of after every event.
# A batch grows by one event for every 50 running pods, or for every 25 events that were already
# handled, whichever gives the larger batch.
_RUNNING_PODS_PER_EVENT: Final = 50
_HANDLED_EVENTS_PER_EVENT: Final = 25

# One simulated future is limited to ten events per initially running pod, or to 1000 events if that
# is more.
_EVENT_LIMIT_PER_POD: Final = 10
_MIN_EVENT_LIMIT: Final = 1000


def forecast_if_federation_is_small(state: State, uids: Collection[str]) -> dict[str, Forecast]:
    """Forecast when these pods start, or return nothing if the federation is too large for that.

    With many placements, a forecast would take seconds.
    """
    return (
        forecast(state, uids)
        if len(state.ledger.placements) <= MAX_PLACEMENTS_FOR_QUICK_FORECAST
        else {}
    )


def forecast(
    state: State, uids: Collection[str], *, draws: int = DEFAULT_DRAWS
) -> dict[str, Forecast]:
    """Predict when each of these waiting pods will be placed, from `draws` simulated futures.

    The state is not modified, and the same state always gives the same forecasts.
    """
    if not state.history.kinds or not uids:
        return dict.fromkeys(uids, Forecast())
    running, patterns = _list_running_pods(state), _collect_arrival_patterns(state)
    random = create_seeded_generator("forecast", state.now_ns)
    snapshot = _dump_without_pods(state, {pod.uid for pod in running})
    waits: dict[str, list[float]] = {uid: [] for uid in uids}
    for draw in range(1, draws + 1):
        future = _FutureSimulation(
            deserialize_state(snapshot), waits.keys(), running, patterns, random
        )
        future.run()
        for uid, samples in waits.items():
            samples.append(future.placed_at.get(uid, math.inf))
        if draw == _DRAWS_BEFORE_GIVING_UP:
            # A simulation takes about ten times longer if it waits for a pod that is never placed.
            # Stop forecasting the pods that none of the simulations so far has placed.
            waits = {uid: samples for uid, samples in waits.items() if min(samples) < math.inf}
        if not waits:
            break
    return {uid: _summarize_samples(waits[uid]) if uid in waits else Forecast() for uid in uids}


class _RunningPod(NamedTuple):
    """A pod that is running when the forecast is made, with its possible remaining durations."""

    uid: str
    placement: str
    remaining_s: Sequence[int]


def _list_running_pods(state: State) -> list[_RunningPod]:
    """Return the pods that hold capacity, except members of pod groups.

    Group members must stay in the state, because they affect the placement of the other members.
    """
    now_s, running = state.now_ns // 1_000_000_000, []
    for placement in state.ledger.placements.values():
        proxy = state.backlog.proxies.get(placement.uid)
        if placement.holds_capacity and proxy is not None and proxy.group is None:
            ran_s = now_s - (get_start_time(placement) or now_s)
            remaining_s = _list_remaining_durations(state, proxy, ran_s)
            running.append(_RunningPod(placement.uid, placement.id, remaining_s))
    return running


class _ArrivalPattern(NamedTuple):
    """The recent arrivals of similar pods, as their ages within the last `span_s` seconds."""

    runs: WorkloadPastRuns
    ages_s: list[int]
    span_s: int


def _collect_arrival_patterns(state: State) -> list[_ArrivalPattern]:
    """Return the recent arrival times of each workload's pods, whether finished or not."""
    now_s, kinds = state.now_ns // 1_000_000_000, state.history.kinds
    first_s = min(min(runs.created_s) for runs in kinds.values())
    patterns = {}
    for kind, runs in kinds.items():
        # The run history keeps at most `MAX_RUNS` runs and drops the oldest ones. If the history is
        # full, it covers only the time since its oldest remaining run.
        since_s = min(runs.created_s) if len(runs.created_s) == MAX_RUNS else first_s
        ages_s = [now_s - created_s for created_s in runs.created_s]
        patterns[kind] = _ArrivalPattern(runs, ages_s, now_s - since_s + 1)
    for proxy in state.backlog.proxies.values():
        pattern, created_s = patterns.get(get_workload_key(proxy)), parse_timestamp(proxy.created)
        if pattern is not None and created_s is not None and now_s - created_s < pattern.span_s:
            pattern.ages_s.append(max(0, now_s - created_s))
    return list(patterns.values())


def _list_remaining_durations(state: State, proxy: Proxy, ran_s: int = 0) -> Sequence[int]:
    """Return the equally likely remaining durations of a pod that has run for `ran_s` seconds.

    There is one value for each earlier run that lasted longer, and one for the case that the pod
    outlasts them all. The result is empty if there are too few earlier runs.
    """
    runs = state.history.kinds.get(get_workload_key(proxy))
    if runs is None or len(runs.lengths_s) < MIN_PAST_RUNS:
        return ()
    longer = [length_s for length_s in runs.lengths_s if length_s > ran_s]
    return [length_s - ran_s for length_s in (*longer, 2 * max(ran_s, *runs.lengths_s))]


def _dump_without_pods(state: State, uids: Collection[str]) -> bytes:
    """Serialize the state without these pods, but keep their capacity marked as used.

    Every sample restores the result, which is several times faster without the pods.
    """
    data = msgspec.json.decode(serialize_state(state))
    for part, name in (("backlog", "proxies"), ("ledger", "placements")):
        data[part][name] = [entry for entry in data[part][name] if entry["uid"] not in uids]
    ledger = data["ledger"]
    kept = {placement["id"] for placement in ledger["placements"]}
    ledger["names"] = [entry for entry in ledger["names"] if entry[-1] in kept]
    ledger["attention"] = [id for id in ledger["attention"] if id in kept]
    return msgspec.json.encode(data)


def _summarize_samples(waits_s: list[float]) -> Forecast:
    """Return a forecast with the median and the 90th percentile of the simulated waits."""
    waits_s.sort()
    # The forecast predicts the pod's real wait, which is one more sample in addition to the n
    # simulated waits. The position of each quantile in the sorted list is therefore computed from
    # n + 1 instead of n.
    likely, upper = (
        waits_s[min(len(waits_s), math.ceil(quantile * (len(waits_s) + 1))) - 1]
        for quantile in (_LIKELY_QUANTILE, _UPPER_QUANTILE)
    )
    return Forecast(
        likely_s=None if likely == math.inf else int(likely),
        within_s=None if upper == math.inf else int(upper),
    )


class _Arrival(NamedTuple):
    """A simulated future pod, with a unique number and the run history of similar pods."""

    number: int
    runs: WorkloadPastRuns


def _generate_arrivals(
    patterns: Sequence[_ArrivalPattern], random: Random
) -> Iterator[tuple[float, _Arrival]]:
    """Return an endless iterator that repeats past pod arrivals, starting from a random point."""
    offset_s = random.uniform(0, max(pattern.span_s for pattern in patterns))
    # Each simulated pod is named after its number. The numbering starts at a large value, so that a
    # simulated pod does not get the name of an existing pod.
    numbers = count(10**9)

    def repeat(pattern: _ArrivalPattern) -> Iterator[tuple[float, _Arrival]]:
        times_s = sorted((offset_s - age_s) % pattern.span_s for age_s in pattern.ages_s)
        for period in count():
            for time_s in times_s:
                yield period * pattern.span_s + time_s, _Arrival(next(numbers), pattern.runs)

    return heapq.merge(*map(repeat, patterns))


class _FutureSimulation(SimulationEngine[float]):
    """Simulation of one possible future, in seconds from now, with random arrivals and durations.

    Attributes:
        placed_at: The time at which each of the requested pods was placed. A pod is missing if the
            simulation reached its event limit first.
    """

    ms_per_time_unit = None
    evicts_victims = False

    def __init__(
        self,
        state: State,
        uids: Collection[str],
        running: Sequence[_RunningPod],
        patterns: Sequence[_ArrivalPattern],
        random: Random,
    ) -> None:
        super().__init__(state)
        state.policy = remove_policy_limits(Policy(score=state.policy.score))
        self.placed_at: dict[str, float] = {}
        self._uids = uids
        self._random = random
        for pod in running:
            if pod.remaining_s:
                # To keep the simulated state small, running pods were removed from it, and only
                # their allocated resources were kept. When such a pod ends, the simulation just
                # frees those resources.
                free_capacity = partial(state.inventory.free_allocation, pod.placement)
                self.call_at(random.choice(pod.remaining_s), free_capacity, pod.placement)
        self._handled_events = 0
        self._event_limit = max(_MIN_EVENT_LIMIT, _EVENT_LIMIT_PER_POD * self.queued_event_count)
        self.add_external_events(_generate_arrivals(patterns, random), self._submit)

    def get_duration(self, uid: str) -> float | None:
        """Draw a duration from earlier runs of similar pods, or return None if too few ran."""
        durations_s = _list_remaining_durations(self.state, self.state.backlog.proxies[uid])
        return self._random.choice(durations_s) if durations_s else None

    def get_events_per_cycle(self) -> int:
        """Return the size of the next batch of events, and count these events as handled."""
        # The event queue holds one event for the end of each running pod, and one event for the
        # next pod arrival. Subtract the arrival to get the number of running pods.
        running_pods = self.queued_event_count - 1
        size = 1 + max(
            running_pods // _RUNNING_PODS_PER_EVENT,
            self._handled_events // _HANDLED_EVENTS_PER_EVENT,
        )
        self._handled_events += size
        return size

    def get_tie_breaker(self, placement_id: str) -> str:
        """Order pods that finish at the same time by their placement id."""
        return placement_id

    def is_finished(self) -> bool:
        """Return whether all pods to forecast are placed, or the event limit is reached."""
        return self._handled_events >= self._event_limit or len(self.placed_at) >= len(self._uids)

    def run_scheduler(self) -> Sequence[Decision]:
        """Run only the placement step of a cycle, since nothing fails in a forecast."""
        budget = CycleBudget(self.state.policy)
        PlacementCycle(self.state, budget).place_without_deferring()
        fold_decisions(self.state, budget.accepted_decisions, self.state.decided.sequence + 1)
        return budget.accepted_decisions

    def on_placed(self, event: PodPlaced) -> None:
        """Start the pod, and record the time if a forecast was requested for it."""
        if event.uid in self._uids:
            self.placed_at[event.uid] = self.now
        super().on_placed(event)

    def _submit(self, arrival: _Arrival) -> None:
        kind = arrival.runs.kind
        name = f"{kind.owner}-{arrival.number}"
        event = ProxyObserved(
            uid=f"~{arrival.number}",
            namespace=kind.namespace,
            name=name,
            # "~" sorts after every timestamp, which queues the pod behind all existing pods.
            created=f"~{arrival.number:012d}",
            digest=name,
            requests=dict(kind.requests),
            constraints=arrival.runs.constraints,
            priority=arrival.runs.priority,
        )
        fold_simulated_observations(self.state, kind.source, subjects.PROXY, event)
