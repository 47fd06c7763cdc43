"""Finds a seed that catches each defect.

`make seeds` checks the recorded seeds, and replaces each seed that no longer catches its defect.
`python -m tests.defects.detection run NAME SEED` prints the result of one run.
"""

import json
import multiprocessing
import os
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

import click

from simulator.campaign import suppress_logging
from simulator.plan_generator import generate_plan
from simulator.runner import run
from tests.defects.table import DEFECTS

BUDGET = 499
"""The number of seeds of which one must catch a defect."""

VARIANTS = 30
"""The number of runs of a recorded seed's plan, of which one must catch the defect.

A simulated process draws all its latencies and failures from one random generator, so any new
request in mcs changes how later races end. The plan's workload and faults do not depend on mcs. A
variant keeps that plan, and only draws the latencies and failures again.
"""

FOUND = Path(__file__).parent / "found.json"


class Catch(NamedTuple):
    """A seed that catches a defect, and the violated invariant."""

    seed: int
    invariant: str


def found():
    """Return the recorded catches."""
    entries = json.loads(FOUND.read_text()) if FOUND.exists() else {}
    return {name: Catch(*entry) for name, entry in entries.items()}


def caught(defect, seed, variants=VARIANTS):
    """Run a seed's plan with the defect, and return the expected violation that occurs, or ""."""
    if "determinism" in defect.caught_by:
        runs = {_in_process(defect.what, seed, hashes) for hashes in ("1", "4")}
        return "determinism" if len(runs) > 1 else ""
    plan = generate_plan(seed)
    if defect.is_in_nats_adapter and not plan.adapter:
        return ""  # Most plans do not run the adapter, and skipping them shortens a search.
    for number in range(variants):
        variant = plan.replace(seed=seed + number * 10**9)
        with suppress_logging():
            with defect.switched_on():
                invariant = run(variant).invariant
            if invariant in defect.caught_by:
                # `tests/seeds` runs only the first variant without a defect.
                failure = run(variant).failure if number else ""
                assert not failure, f"variant {number} of {seed} fails without a defect: {failure}"
                return invariant
    return ""


def find_catch(name, recorded):
    """Return the recorded catch if it still works, or else the first one that works, or None."""
    defect = DEFECTS[name]
    if recorded and (invariant := caught(defect, recorded.seed)):
        return Catch(recorded.seed, invariant)
    for seed in range(defect.first_seed, defect.first_seed + BUDGET):
        if invariant := caught(defect, seed, variants=1):
            return Catch(seed, invariant)
    return None


def _in_process(name, seed, hashes):
    """Return the result of a run in another process, in which strings have other hashes."""
    command = [sys.executable, "-m", "tests.defects.detection", "run", name, str(seed)]
    environment = {**os.environ, "PYTHONHASHSEED": hashes}
    root = Path(__file__).parents[2]
    done = subprocess.run(
        command, env=environment, cwd=root, capture_output=True, text=True, check=True
    )
    assert done.stdout.strip()
    return done.stdout


def _print_result(name, seed):
    """Print the result of a run with a defect; the same run prints the same."""
    with suppress_logging(), DEFECTS[name].switched_on():
        result = run(generate_plan(int(seed)))
    click.echo(f"{result.digest} {result.failure}")


def _update_seeds(text):
    """Record a working seed for each defect whose name contains the text."""
    names = [name for name in DEFECTS if text in name]
    if not names:
        sys.exit(f"no planted defect has {text!r} in its name: see {FOUND}")
    catches = {name: catch for name, catch in found().items() if name in DEFECTS}
    recorded, missed = [catches.get(name) for name in names], []
    # A defect is active in the whole process, so threads cannot be used.
    with ProcessPoolExecutor(mp_context=multiprocessing.get_context("spawn")) as pool:
        for name, catch in zip(names, pool.map(find_catch, names, recorded), strict=True):
            click.echo(f"{name}: {catch or 'not caught'}")
            if catch is None:
                missed.append(name)
                continue
            catches[name] = catch
            lines = [f"  {json.dumps(each)}: {json.dumps(catches[each])}" for each in catches]
            FOUND.write_text("{\n" + ",\n".join(lines) + "\n}\n")
    if missed:
        sys.exit(f"none of {BUDGET} seeds catches {missed}: add a check or fault to the simulator")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["run", name, seed]:
            _print_result(name, seed)
        case words:
            _update_seeds(" ".join(words))
