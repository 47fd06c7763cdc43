"""Monte Carlo forecasts of when waiting pods will be placed.

Each sample simulates one possible future with the scheduler's own code (see `futures`), and the
forecast consists of two quantiles of the samples. The clusters do not change in these futures. If
the simulations cannot place a pod, its forecast comes from the past waits of its workload instead.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from typing import Final

import numpy as np

from mcs.decisions.groups.group_states import GroupView
from mcs.decisions.queue.selection import create_queue
from mcs.events.forecasts import Forecast, NoForecastCause
from mcs.planning.futures.arrivals import ArrivalModel
from mcs.planning.futures.correlation import CorrelatedFractions, estimate_correlation
from mcs.planning.futures.durations import MIN_PAST_RUNS, DurationModel
from mcs.planning.futures.simulation import (
    HORIZON_S,
    EmptiedFederationSimulation,
    FutureSimulation,
)
from mcs.planning.futures.state_copy import StateCopier
from mcs.planning.futures.survival import ObservedRun, SurvivalCurve
from mcs.planning.workload import create_seeded_generator
from mcs.projections.proxy import Proxy
from mcs.projections.run_history import get_workload_key, parse_timestamp
from mcs.projections.state import State

DEFAULT_DRAWS: Final = 19
"""Number of samples. With 19, the median and the 90 % quantile are the 10th and 18th sample."""
MAX_PLACEMENTS_FOR_QUICK_FORECAST: Final = 2000
MAX_NODES_FOR_QUICK_FORECAST: Final = 10_000
MAX_UNMANAGED_PODS_FOR_QUICK_FORECAST: Final = 100_000
QUEUE_HEAD: Final = 20
"""Number of pods at the head of the queue that are always forecast together."""

_QUANTILES: Final = (0.5, 0.9)
_TRIAL_LEVELS: Final = (0.5, 0.25)
"""The levels (see `CorrelatedFractions`) of the futures that are simulated before the samples."""
_WORK_BUDGET: Final = 25_000
"""The total `FutureSimulation.work` for which a forecast aims, which takes about three seconds."""
_NODES_COPIED_PER_WORK: Final = 20
_UNMANAGED_PODS_COPIED_PER_WORK: Final = 40
_FEWER_DRAWS: Final = (9, 5)
"""The numbers of samples to use instead if futures are expensive, as they are for a long queue."""
_LONG_QUEUE: Final = 1000
_MAX_STARTUP_S: Final = 30
"""A past pod that started within this time does not count as having waited for capacity."""


def is_forecast_quick(state: State) -> bool:
    """Return whether the federation is small enough for a forecast to take only a few seconds."""
    return (
        len(state.ledger.placements) <= MAX_PLACEMENTS_FOR_QUICK_FORECAST
        and state.inventory.node_count <= MAX_NODES_FOR_QUICK_FORECAST
        and len(state.inventory.pods) <= MAX_UNMANAGED_PODS_FOR_QUICK_FORECAST
    )


def forecast_if_federation_is_small(state: State, uids: Collection[str]) -> dict[str, Forecast]:
    """Forecast when these pods start, or return nothing if the federation is too large for that."""
    return forecast(state, uids) if is_forecast_quick(state) else {}


def forecast(
    state: State, uids: Collection[str], *, draws: int = DEFAULT_DRAWS
) -> dict[str, Forecast]:
    """Predict when each of these waiting pods will be placed, from up to `draws` simulated futures.

    The state is not modified, and the same state always gives the same forecasts.
    """
    forecasts = dict.fromkeys(uids, Forecast())
    waiting = {uid for uid in uids if state.backlog.queue.get_equivalence_class(uid)}
    # Without history, only deadlines and causes can be found, which is not worth a slow forecast.
    is_futile = not state.history.kinds and state.backlog.queue.count > _LONG_QUEUE
    if not waiting or is_futile:
        return forecasts
    # The number and the length of the simulations depend on which pods are forecast together. The
    # web UI, `mcs status` and pod conditions forecast the whole head of the queue. Do the same when
    # only one of these pods is requested, so that `mcs why` shows the same forecast.
    head = set(create_queue(state).list_uids(QUEUE_HEAD))
    for batch in head, waiting - head:
        if batch & waiting:
            forecasts |= _forecast_together(state, batch, draws)
    return {uid: forecasts[uid] for uid in uids}


def _forecast_together(state: State, uids: Collection[str], draws: int) -> dict[str, Forecast]:
    """Forecast when waiting pods start, using the same simulations for all of them."""
    forecasts: dict[str, Forecast] = {}
    waiting, tied, lasting = set(uids), set[str](), set[str]()
    for key in {state.backlog.proxies[uid].group_key for uid in waiting}:
        group = GroupView(state, key)
        members = waiting & group.members.declared.keys()
        if group.record is not None and group.record.recovery.target:
            forecasts |= dict.fromkeys(members, Forecast(cause=NoForecastCause.WAITS_FOR_GROUP))
            waiting -= members
        elif _needs_waiting_members(group):
            tied |= members
            lasting.update(each.uid for each in group.active)
    forecasts |= _simulate_forecasts(state, tied, draws, lasting)
    return forecasts | _simulate_forecasts(state, waiting - tied, draws, ())


def _needs_waiting_members(group: GroupView) -> bool:
    """Return whether a group's placed members may need its waiting members in order to finish."""
    return bool(group.active) and (
        group.members.is_inferred or len(group.active) < group.needed_count or group.is_replicated
    )


def _simulate_forecasts(
    state: State, waiting: set[str], draws: int, lasting: Collection[str]
) -> dict[str, Forecast]:
    """Forecast when waiting pods start, assuming that the members in `lasting` keep running."""
    forecasts: dict[str, Forecast] = {}
    if not waiting:
        return forecasts
    copier, durations = StateCopier(state, lasting), DurationModel(state)
    predictable = _find_placeable_pods(copier, waiting, durations)
    blocked = _find_placeable_pods(copier, waiting - predictable, None)
    samples = _simulate_waits(state, copier, durations, predictable, draws)
    for uid in waiting:
        if uid not in predictable and uid not in blocked:
            cause = NoForecastCause.WAITS_FOR_GROUP if lasting else NoForecastCause.CANNOT_START
            forecasts[uid] = Forecast(cause=cause)
        elif (simulated := _summarize_samples(samples.get(uid, ()))) is not None:
            forecasts[uid] = simulated
        elif durations.has_enough_runs:
            cause = NoForecastCause.TOO_FAR_AHEAD
            if uid in blocked:
                cause = NoForecastCause.UNPREDICTABLE_PODS
            proxy = state.backlog.proxies[uid]
            forecasts[uid] = _forecast_from_past_waits(state, proxy) or Forecast(cause=cause)
    return forecasts


def _find_placeable_pods(
    copier: StateCopier, uids: Collection[str], durations: DurationModel | None
) -> set[str]:
    """Return the pods that fit once the running pods have ended.

    Only the pods whose end `durations` can predict are ended. If it is None, all pods are ended.
    """
    if not uids:
        return set()
    simulation = EmptiedFederationSimulation(copier, uids, durations)
    simulation.run()
    return set(simulation.placed_at)


def _simulate_waits(
    state: State, copier: StateCopier, durations: DurationModel, uids: Collection[str], draws: int
) -> dict[str, list[float]]:
    """Return each pod's wait in every simulated future, which is infinite if it was not placed."""
    if not uids:
        return {}
    # The correlation differs between users, so only the workloads with unfinished pods count.
    active = {get_workload_key(pod) for pod in state.backlog.proxies.values() if not pod.ended}
    workloads = [runs for kind, runs in state.history.kinds.items() if kind in active]
    correlation = estimate_correlation(workloads, state.now_ns // 1_000_000_000)
    arrivals = ArrivalModel(state)

    def simulate(requested: Collection[str], level: float) -> FutureSimulation:
        # The seed leaves out the time, so that a repeated request runs the same simulations.
        random = create_seeded_generator(f"forecast/{min(uids)}", round(level * 1000))
        fractions = CorrelatedFractions(random, correlation, level)
        jobs = arrivals.generate_arrivals(random)
        future = FutureSimulation(copier, requested, durations, jobs, fractions)
        future.run(until=HORIZON_S)
        return future

    # Trial runs measure the cost of a future. They also find the pods that are hardly ever placed,
    # each of which would keep every simulation running up to its limits.
    placed, work = set[str](), 0
    for level in _TRIAL_LEVELS:
        if unplaced := set(uids) - placed:
            trial = simulate(unplaced, level)
            placed.update(trial.placed_at)
            work = max(work, trial.work_until_placed)
    if not placed:
        return {}
    # Each simulation starts by copying all pods and nodes, so add the cost of that copy.
    work += state.backlog.queue.count // 2 + len(copier.running)
    work += len(state.inventory.pods) // _UNMANAGED_PODS_COPIED_PER_WORK
    work += state.inventory.node_count // _NODES_COPIED_PER_WORK
    for fewer_draws in _FEWER_DRAWS:
        if draws * work > _WORK_BUDGET:
            draws = min(draws, fewer_draws)
    # Evenly spaced levels make sure that even a few futures range from short to long durations.
    highest = max(_QUANTILES[-1], draws / (draws + 1))
    levels = np.linspace(highest, 1 - highest, draws).tolist()
    results = [simulate(placed, level).placed_at for level in levels]
    return {uid: [placed_at.get(uid, math.inf) for placed_at in results] for uid in placed}


def _summarize_samples(waits_s: Sequence[float]) -> Forecast | None:
    """Return the median and the 90th percentile of simulated waits, or None without a median."""
    if not waits_s:
        return None
    # The forecast predicts the pod's real wait, which is one more sample in addition to the n
    # simulated waits. The position of each quantile in the sorted list is therefore computed from
    # n + 1 instead of n.
    likely, upper = (
        sorted(waits_s)[min(len(waits_s), math.ceil(quantile * (len(waits_s) + 1))) - 1]
        for quantile in _QUANTILES
    )
    if likely == math.inf:
        return None
    return Forecast(likely_s=int(likely), within_s=None if upper == math.inf else int(upper))


def _forecast_from_past_waits(state: State, proxy: Proxy) -> Forecast | None:
    """Forecast from the pods of the same workload that had to wait, if there were enough."""
    runs = state.history.kinds.get(get_workload_key(proxy))
    waits_s = [wait_s for wait_s in runs.waits_s if wait_s > _MAX_STARTUP_S] if runs else []
    created_s = parse_timestamp(proxy.created)
    if len(waits_s) < MIN_PAST_RUNS or created_s is None:
        return None
    curve = SurvivalCurve([ObservedRun(wait_s, has_finished=True) for wait_s in waits_s])
    age_s = max(0, state.now_ns // 1_000_000_000 - created_s)
    likely_s, within_s = (round(curve.compute_quantile(each, age_s)) - age_s for each in _QUANTILES)
    return Forecast(likely_s=likely_s, within_s=within_s)
