"""How often forecasts hold: ``python -m tests.forecasts`` prints the table of docs/quality.md.

A workload is played. At some moments, one of the pods that begin to wait gets a forecast, made from
what was seen so far; then it is compared with what happened. The first half only fills the history.
"""

import sys
from pathlib import Path
from typing import NamedTuple

from mcs.events.forecasts import Forecast
from mcs.planning.estimate.alibaba_trace import read
from mcs.planning.estimate.synthetic import MODELS, Size, generate
from mcs.planning.forecast import forecast
from mcs.planning.growth import Growth
from mcs.planning.playback import _Player
from mcs.planning.workload import seeded_random

LOADS = {"steady": 1.3, "bursts": 1.4, "diurnal": 1.3, "heavy-tail": 1.5}
"""With which pods wait, but not more and more of them."""
SEEDS = range(1000, 1010)
"""Not used for anything else."""


class Case(NamedTuple):
    """A forecast, and how long the pod waited."""

    forecast: Forecast
    waited_s: float


class Watched(_Player):
    """Plays a workload, and makes ``most`` forecasts at random moments."""

    def __init__(self, workload, seed, most):
        super().__init__(workload, "most-replicas", Growth(), separate=False, progress=None)
        self._random = seeded_random("cases", seed)
        self._most = most
        self._made = {}

    def _decide(self, second):
        super()._decide(second)
        new = [pod.name for pod in self._waiting.values() if pod.arrival_s == second]
        late = len(self._runs) > len(self._workload.pods) / 2
        if new and late and len(self._made) < self._most and self._random.random() < 0.2:
            uid = self._random.choice(new)
            self._made[uid] = forecast(self._federation.state, [uid], draws=9)[uid]

    def cases(self):
        waited_s = {run.pod.name: run.waited_s for run in self.play().runs}
        return [Case(made, waited_s[uid]) for uid, made in self._made.items() if uid in waited_s]


def cases(model, seeds, *, pods=1500, most=10):
    """The cases of a model."""
    return [
        case
        for seed in seeds
        for case in Watched(
            generate(model, Size(pods=pods), seed).faster(LOADS[model]), seed, most
        ).cases()
    ]


def held(found, field):
    """How many forecasts of a kind were made, and the share that held."""
    made = [case for case in found if getattr(case.forecast, field) is not None]
    count = sum(case.waited_s <= getattr(case.forecast, field) for case in made)
    return len(made), count / max(1, len(made))


def row(name, found):
    made, surely = held(found, "within_s")
    _, likely = held(found, "likely_s")
    return f"| {name} | {len(found)} | {made} | {likely:.0%} | {surely:.0%} |"


def write(line):
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def main(paths):
    write("| workload | pods that waited | with a forecast | the likely time held | nine in ten |")
    write("|---|---|---|---|---|")
    if paths:
        workload = read([Path(each) for each in paths], clusters=4, seed=1).faster(1000)
        write(row("Alibaba's trace", Watched(workload, 1, 60).cases()))
        return
    for model in MODELS:
        write(row(f"`{model}`", cases(model, SEEDS)))


if __name__ == "__main__":
    main(sys.argv[1:])
