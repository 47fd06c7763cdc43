"""The arguments by which `mcs estimate` and `mcs what-if` take a workload."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from mcs.commands.cli_support.options import option

if TYPE_CHECKING:
    from mcs.planning.workload import SimulatedWorkload

_MOST_PODS: Final = 1_000_000


load_option = option(
    "--load X",
    type=click.FloatRange(0.001, 1000),
    default=1.0,
    help="Let pods arrive X times as fast.",
)


def load_workload(
    names: tuple[str, ...],
    *,
    clusters: int = 4,
    nodes: int | None = None,
    pods: int | None = None,
    seed: int = 0,
) -> SimulatedWorkload:
    """Generate the workload of a model, or read it from the files of a trace."""
    from mcs.planning.estimate.alibaba_trace import read_trace
    from mcs.planning.estimate.synthetic import MODELS, WorkloadSize, generate_workload

    models = [name for name in names if name in MODELS]
    if models and len(names) > 1:
        raise click.UsageError(f"one workload at a time: {models[0]} is a model, not a file")
    if models:
        if pods is not None and pods > _MOST_PODS:
            raise click.UsageError(
                f"--pods {pods}: a model has {_MOST_PODS} pods at most, which take hours"
            )
        defaults = WorkloadSize()
        size = WorkloadSize(
            clusters=clusters, nodes=nodes or defaults.nodes, pods=pods or defaults.pods
        )
        return generate_workload(models[0], size, seed)
    paths = [Path(name) for name in names]
    for path in paths:
        if not os.path.isfile(path):  # noqa: PTH113 (a name that is too long is no file either)
            raise click.UsageError(f"{path}: no such file, and no model ({', '.join(MODELS)})")
    if nodes is not None:
        raise click.UsageError("--nodes is for models: a trace has its own nodes")
    return read_trace(paths, clusters=clusters, seed=seed, limit=pods)
