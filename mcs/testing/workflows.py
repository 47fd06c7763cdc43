"""Runs a small workflow of pods, like Argo Workflows.

A step's pod is created when all steps that it comes ``after`` have succeeded, and fewer than
``parallel`` pods are active. A failed step omits those after it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from mcs.kubernetes.kinds import PODS, Pod
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.testing.kubelet import RUN_FOR

RUN: Final = "mcs.demo/run"
IMAGE: Final = "busybox:1.37"
ENDED: Final = frozenset({"Succeeded", "Failed"})


@dataclass(frozen=True, kw_only=True)
class Step:
    """One pod of a workflow: it requests ``cpu`` and runs for ``run_for_s`` seconds."""

    name: str
    run_for_s: float = 10.0
    cpu: str = "200m"
    after: tuple[str, ...] = ()
    annotations: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """The end of a step: its pod's phase, ``Omitted`` or ``Gone``. Times are seconds since the
    start.
    """

    step: str
    phase: str
    begun_s: float = 0.0
    ended_s: float = 0.0


async def run_steps(
    cluster: Cluster,
    clock: Clock,
    steps: Sequence[Step],
    *,
    run: str,
    namespace: str = "default",
    parallel: int = 0,
) -> list[Outcome]:
    """Run all steps, at most ``parallel`` at a time (0: no limit); returns outcomes in order of
    steps.

    Raises:
        ClusterError: a pod could not be created.
    """
    ends: dict[str, asyncio.Future[str]] = {}  # the phases in which pods end, by name

    def changed(before: Pod | None, after: Pod | None) -> None:
        phase = after.status.phase if after is not None else "Gone"
        end = ends.get((after or before or Pod()).metadata.name)
        if end is not None and not end.done() and phase in {*ENDED, "Gone"}:
            end.set_result(phase)

    informer = Informer(
        cluster,
        PODS,
        clock,
        keep=lambda pod: pod,
        on_change=changed,
        labels=f"{RUN}={run}",
        fields=f"metadata.namespace={namespace}",
    )
    outcomes: dict[str, asyncio.Task[Outcome]] = {}
    gate = asyncio.Semaphore(parallel or max(1, len(steps)))
    start = clock.monotonic()

    async def one(step: Step) -> Outcome:
        before = [await outcomes[name] for name in step.after]
        if any(outcome.phase != "Succeeded" for outcome in before):
            return Outcome(step=step.name, phase="Omitted")
        async with gate:
            begun = clock.monotonic() - start
            end = ends[f"{run}-{step.name}"] = asyncio.get_running_loop().create_future()
            await cluster.create(PODS, _manifest(step, run), namespace=namespace)
            phase = await end
        ended = clock.monotonic() - start
        return Outcome(step=step.name, phase=phase, begun_s=begun, ended_s=ended)

    async with asyncio.TaskGroup() as group:
        watching = group.create_task(informer.run())
        await informer.synced.wait()
        async with asyncio.TaskGroup() as running:
            outcomes |= {step.name: running.create_task(one(step)) for step in steps}
        watching.cancel()
    return [outcomes[step.name].result() for step in steps]


def _manifest(step: Step, run: str) -> dict[str, object]:
    resources = {"requests": {"cpu": step.cpu}}
    command = ["sleep", f"{step.run_for_s:g}"]
    container = {"name": "main", "image": IMAGE, "resources": resources, "command": command}
    return {
        "metadata": {
            "name": f"{run}-{step.name}",
            "labels": {RUN: run},
            "annotations": {RUN_FOR: f"{step.run_for_s:g}", **step.annotations},
        },
        "spec": {"restartPolicy": "Never", "containers": [container]},
    }
