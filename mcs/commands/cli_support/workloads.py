"""The workload arguments and the common options of `mcs estimate` and `mcs what-if`."""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from mcs.commands.cli_support.options import combine_options, option_with_env_var

if TYPE_CHECKING:
    from mcs.planning.workload import SimulatedWorkload

load_option = option_with_env_var(
    "--load X",
    type=click.FloatRange(0.001, 1000),
    default=1.0,
    help="Multiply the arrival rate of pods by X.",
)


scheduling_options: Final = combine_options(
    option_with_env_var(
        "--target-scheduler default|packing",
        type=click.Choice(["default", "packing"]),
        help="How the kube-scheduler of each cluster chooses nodes: by spreading pods (default), "
        "or with the scoring strategy MostAllocated (packing).",
    ),
    option_with_env_var(
        "--reserve-after SECONDS",
        "reserve_after_s",
        envvar=None,
        type=click.IntRange(0),
        help="Time after which a waiting pod or gang reserves nodes. 0 disables "
        "reservations. Default: 30m, or the recorded setting for an event log.",
    ),
)


def load_workload(
    names: tuple[str, ...],
    *,
    clusters: int | None = None,
    nodes: int | None = None,
    pods: int | None = None,
    seed: int = 0,
) -> SimulatedWorkload:
    """Generate a synthetic workload by name, or read a recorded workload from trace files."""
    from mcs.commands.cli_support.progress import ProgressDisplay
    from mcs.planning.estimate.alibaba_trace import read_alibaba_trace
    from mcs.planning.estimate.synthetic import MODELS, WorkloadSize, generate_workload
    from mcs.planning.limits import MAX_NODES, MAX_PODS, check_limit

    models = [name for name in names if name in MODELS]
    if models and len(names) > 1:
        raise click.UsageError(
            f"{models[0]} is a model and cannot be combined with other workloads: pass either one "
            "synthetic workload model or trace files"
        )
    if models:
        if pods is not None and pods > MAX_PODS:
            raise click.UsageError(
                f"--pods {pods}: the maximum is {MAX_PODS}, which takes hours to simulate"
            )
        defaults = WorkloadSize()
        size = WorkloadSize(
            clusters=clusters or defaults.clusters,
            nodes=nodes or defaults.nodes,
            pods=pods or defaults.pods,
        )
        check_limit(
            size.clusters * size.nodes,
            MAX_NODES,
            f"{size.clusters:,} clusters of {size.nodes:,} nodes have {{}} nodes",
            "reduce --clusters or --nodes",
        )
        return generate_workload(models[0], size, seed)
    paths = [Path(name) for name in names]
    for path in paths:
        # Unlike `Path.is_file`, `os.path.isfile` does not raise an error if the name is too long.
        if not os.path.isfile(path):  # noqa: PTH113
            raise click.UsageError(f"{path}: no such file or model (models: {', '.join(MODELS)})")
    if nodes is not None:
        raise click.UsageError(
            "--nodes applies only to models of synthetic workloads: a trace file defines its own "
            "nodes"
        )
    with ProgressDisplay("lines", delay_s=1) as display:
        progress = partial(display.show, "reading the trace")
        return read_alibaba_trace(
            paths, clusters=clusters, seed=seed, limit=pods, progress=progress
        )
